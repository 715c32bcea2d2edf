package repository

import "testing"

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
