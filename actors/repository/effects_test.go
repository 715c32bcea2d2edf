package repository

import (
	"fmt"
	"testing"
)

// A scan can be stopped at a stored, a new and an overwritten record.
func TestScanOverOwnWritesStopsWhereAsked(t *testing.T) {
	key := func(c byte) []byte { return []byte{0, 0, 1, c} }
	state := newMemState()
	for _, c := range []byte("bcdf") {
		state.set(key(c), []byte{c})
	}
	m := &Machine{state: state, eff: &Effects{}}
	for _, c := range []byte("acegh") {
		m.eff.set(key(c), []byte{c - 'a' + 'A'})
	}
	m.eff.delete(key('d'))
	const all = "AbCEfGH"
	for n := 1; n <= len(all); n++ {
		var got []byte
		err := m.scan(key('a'), key('z'), func(_, v []byte) bool {
			got = append(got, v...)
			return len(got) < n
		})
		equal(t, "error", err, nil)
		equal(t, "visited", string(got), all[:n])
	}
}

func TestResetEffectsKeepLittleMemory(t *testing.T) {
	for size, kept := range map[int]bool{1000: true, 1 << 20: false} {
		var e Effects
		e.set([]byte("key"), make([]byte, size))
		e.delete([]byte("key"))
		equal(t, "writes and bytes", answer(e.Len(), e.Bytes()), answer(2, size+6))
		e.Reset()
		equal(t, "after Reset", answer(e.Len(), e.Bytes(), cap(e.buf) > 0), answer(0, 0, kept))
	}
}

// The first lookups search the writes, and later ones use an index. Both must agree.
func TestReadsSeeTheLastWriteOfTheEntry(t *testing.T) {
	key := func(c byte) []byte { return []byte{0, 0, 1, c} }
	state := newMemState()
	state.set(key('a'), []byte("stored"))
	state.set(key('b'), []byte("stored"))
	m := &Machine{state: state, eff: &Effects{}}
	m.eff.deleteRange(key('a'), key('a'))
	m.eff.delete(key('b'))
	for i := range maxLinearLookups {
		m.eff.setNew(key('c'), fmt.Append(nil, i))
		for k, want := range []string{"stored", "", fmt.Sprint(i)} {
			v, ok, err := m.get(key('a' + byte(k)))
			equal(t, "value", answer(string(v), ok, err), answer(want, want != "", nil))
		}
	}
	equal(t, "indexed", m.eff.byKey != nil, true)
}
