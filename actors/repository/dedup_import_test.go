package repository

import (
	"fmt"
	"iter"
	"slices"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

func TestImportedIDsAreDuplicates(t *testing.T) {
	const from, to = 1000, 1000 + 25*minute
	var ranges [][2]int64
	ids := func(fromMs, toMs int64) iter.Seq[ImportedID] {
		ranges = append(ranges, [2]int64{fromMs, toMs})
		return slices.Values([]ImportedID{{"a", fmt.Append(nil, len(ranges)), Seq(len(ranges)), 7, fromMs}})
	}
	r := newReplica(t, Options{})
	write := func(k, v []byte) error { r.state.set(k, v); return nil }
	testkit.Equal(t, "import", answer(r.m.ImportIDs(from, to, ids, write, &r.eff)), answer(true, nil))
	r.state.write(&r.eff)
	r.restart()
	testkit.Equal(t, "second import", answer(r.m.ImportIDs(from, to, ids, write, &Effects{})), answer(false, nil))
	testkit.Equal(t, "ranges", ranges, [][2]int64{{from, from + 10*minute}, {from + 10*minute, from + 20*minute}, {from + 20*minute, to}})
	testkit.Equal(t, "log time", r.m.LogTime(), to)
	for i, x := range ranges {
		id := fmt.Append(nil, i+1)
		testkit.Equal(t, "in its window", idAnswer(r.m.FindID([]byte("a"), id, x[0]+hour-1)), answer(Seq(i+1), uint32(7), true, nil))
		testkit.Equal(t, "after its window", idAnswer(r.m.FindID([]byte("a"), id, x[0]+hour)), answer(Seq(0), uint32(0), false, nil))
	}

	later := newReplica(t, Options{})
	later.apply(1, entry(day, sweepOf(1)))
	testkit.Must(later.m.ImportIDs(from, to, ids, write, &Effects{}))
	testkit.Equal(t, "a later log time", later.m.LogTime(), day)
	fail := func(_, _ []byte) error { return errReadFault }
	testkit.Equal(t, "failed write", answer(newReplica(t, Options{}).m.ImportIDs(from, to, ids, fail, &Effects{})), answer(false, errReadFault))
}
