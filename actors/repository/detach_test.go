package repository

import (
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

func (r *testReplica) detached() DetachedEntries {
	return DetachedEntries{Partition: 3, State: r.state}
}

// detachNext detaches the first entry that is not spilled. Each segment has five entries.
func (r *testReplica) detachNext(log [][]byte) {
	r.t.Helper()
	index := r.m.Spilled() + 1
	r.eff.Reset()
	place := storage.EntryPlace{Segment: storage.SegmentNumber(1 + index/5), Nonce: 9, Offset: 4096, Size: uint32(len(log[index-1]))}
	testkit.NoError(r.t, r.m.Detach(index, place, &r.eff))
	r.inFiles[index] = true
	r.state.write(&r.eff)
}

// spillDetached spills an entry at which a range starts. It passes only the bytes that the plan names.
func (r *testReplica) spillDetached(log [][]byte, index uint64) {
	r.t.Helper()
	planned := make([]byte, len(log[index-1]))
	testkit.Must(r.m.PlanSpillAfter(index-1, index, 1<<30, func(_ uint64, from, to int) { copy(planned[from:to], log[index-1][from:to]) }))
	r.eff.Reset()
	testkit.NoError(r.t, r.m.SpillDetached(index, func() ([]byte, error) { return planned, nil }, &r.eff))
	delete(r.inFiles, index)
	r.state.write(&r.eff)
}

// spillSomeDetached spills up to n detached entries, from ranges in no particular order.
func (r *testReplica) spillSomeDetached(log [][]byte, n int) {
	r.t.Helper()
	for ranges := testkit.Must(r.detached().Ranges()); n > 0 && len(ranges) > 0; ranges = testkit.Must(r.detached().Ranges()) {
		r.spillDetached(log, ranges[n%len(ranges)].First)
		n--
	}
}

// The ranges say which files must be kept, so they must cover exactly the detached entries.
func TestRangesCoverTheDetachedEntries(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	for range 8 {
		c.publish("acme/api", 1)
	}
	r := c.replicas[0]
	ranges := func() []storage.DetachedRange { return testkit.Must(r.detached().Ranges()) }
	for range 6 {
		r.detachNext(c.log)
	}
	testkit.Prints(t, "one range for each segment", "[{1 1 4} {2 5 6}]", ranges())
	r.spillDetached(c.log, 5)
	r.spillDetached(c.log, 3) // no range starts here
	r.detachNext(c.log)
	testkit.Prints(t, "after a spill", "[{1 1 4} {2 6 6} {2 7 7}]", ranges())
	r.restart()
	r.detachNext(c.log)
	testkit.Prints(t, "after a restart", "[{1 1 4} {2 6 6} {2 7 7} {2 8 8}]", ranges())
	for index := uint64(1); index <= c.index(); index++ {
		_, detached, err := r.detached().Place(index)
		testkit.NoError(t, err)
		testkit.Equal(t, "detached", detached, index != 5 && index <= 8)
	}
	if r.m.Detach(c.index()+5, storage.EntryPlace{}, &r.eff) == nil {
		t.Error("an entry was detached out of order")
	}
}
