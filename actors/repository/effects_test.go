package repository

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/testkit"
)

// Reads during an entry see the state as if the entry's writes so far were made.
func TestReadsOverOwnWritesAgreeWithTheWrittenState(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	key := func(table int) []byte { return []byte{0, 0, byte(table), byte(rng.IntN(12))} }
	list := func(scan record.ScanFunc, lower, upper []byte) (got []string) {
		testkit.Equal(t, "error", scan(lower, upper, func(k, v []byte) bool { got = append(got, string(k)+string(v)); return true }), nil)
		return got
	}
	m, want := writingTo(newMemState()), newMemState()
	for i := range 600 {
		if k := key(rng.IntN(3)); rng.IntN(2) == 0 {
			m.eff.delete(k)
			want.delete(k)
		} else {
			m.eff.set(k, fmt.Append(nil, i))
			want.set(k, fmt.Append(nil, i))
		}
		table := rng.IntN(3)
		if lower, upper := key(table), key(table); i%30 > 9 && bytes.Compare(lower, upper) < 0 {
			testkit.Equal(t, "scan", list(m.state.Scan, lower, upper), list(want.Scan, lower, upper))
			testkit.Equal(t, "get", fmt.Sprint(m.state.Get(lower)), fmt.Sprint(want.Get(lower)))
		}
		if i%30 == 29 {
			m.state.Reader.(*memState).write(m.eff)
			m.eff.Reset()
		}
	}
}

// writingTo returns a Machine that accepts writes, as if it were applying an entry.
func writingTo(r Reader) *Machine {
	m := &Machine{state: state.Partition{Reader: r}}
	m.writeTo(&Effects{})
	return m
}
