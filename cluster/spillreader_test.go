package cluster

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A spill reads only the needed bytes, and entries are applied while it waits for the disk.
func TestSpillReadsBesideTheApplyLoop(t *testing.T) {
	for _, readErr := range []error{nil, errInjected} { // after an error, the apply loop reads the entry
		withRig(t, func(r *engineRig) {
			tracing, m, done := r.traceChunkReads(), r.planner(0), make(chan spillResult, 1)
			index := m.publish(200_000, byteSpan{100_001, 100_003}, byteSpan{300, 302})
			tracing.Store(true)
			resume := make(chan struct{})
			r.on("read", func() error { <-resume; return readErr })
			r.spiller.requests.push(&spillRequest{group: r.group(0), upTo: index, done: done})
			r.equal("reads so far", r.count("read"), 1)
			m.publish(100)
			r.equal("ended early", len(done), 0)
			close(resume)
			r.must((<-done).err)
			r.equal("bytes", m.copyOf(index), []byte{100_001 % 256, 100_002 % 256, 300 % 256, 301 % 256})
			if readErr == nil {
				r.equal("further reads", r.count("read"), 1)
			}
			r.equal("slices in memory", len(r.spillReader.loaded), 0)
		})
	}
}

// The memory of a slice depends on the needed bytes, not on the size of their entries.
func TestSpillReadsNothingAfterTheLastSpan(t *testing.T) {
	withRig(t, func(r *engineRig) {
		m := r.planner(0)
		e := &spillEntry{index: m.publish(200_000), spans: []byteSpan{{100, 1100}}, bytes: 1000, end: 1100}
		r.group(0).cache.Clear()
		r.spillReader.read(r.group(0), e)
		r.equal("bytes read", len(e.data), 1100)
	})
}

func TestSpillIsNotPacedOnAFullDisk(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.planner(0)
		s := &spillRequest{group: r.group(0), givesWay: true}
		r.equal("paced", s.isPaced(), true)
		r.truncator.diskFull.Store(true)
		r.equal("paced on a full disk", s.isPaced(), false)
	})
}

// busyState admits no payloads while busy is set.
type busyState struct {
	StateStore
	busy  atomic.Bool
	asked atomic.Int64 // bytes
}

func (s *busyState) AdmitPayloads(bytes int) bool {
	s.asked.Add(int64(bytes))
	return !s.busy.Load()
}

func TestSpillGivesWay(t *testing.T) {
	withRig(t, func(r *engineRig) {
		state := &busyState{StateStore: r.cfg.State}
		r.cfg.State, r.cfg.GroupLogBytes = state, 10_000
		m, done := r.planner(0), make(chan spillResult, 1)
		spill := func(givesWay bool) (ended bool) {
			index := m.publish(100, byteSpan{0, 100})
			r.spiller.requests.push(&spillRequest{group: r.group(0), upTo: index, givesWay: givesWay, done: done})
			time.Sleep(100 * time.Millisecond)
			synctest.Wait()
			ended = len(done) == 1
			r.must((<-done).err)
			return ended
		}
		r.background.reserve(startBackgroundRate / 2)
		r.equal("an urgent spill ends beside other background work", spill(false), true)
		r.equal("another spill does", spill(true), false)
		r.background.reserve(startBackgroundRate / 2)
		r.group(0).sizes.mu.Lock()
		r.group(0).sizes.total += 9000 // near the limit
		r.group(0).sizes.mu.Unlock()
		r.truncator.updatePressure()
		r.equal("it does near the log's limit", spill(true), true)
		state.busy.Store(true)
		r.equal("a spill ends at once although the state is busy", spill(false), false)
	})
}

func TestPlannedBytesAreReadAndPutInPlace(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := r.addWithEntries(0, 2, 100)
		p := r.tracePlans(g)
		for _, c := range []struct {
			needs []byteSpan
			want  string
		}{
			{[]byteSpan{{6, 8}, {1, 3}}, "[1 4 [0 1 2 0 0 0 6 7]]"},
			{[]byteSpan{{5, 8}, {1, 3}}, "[1 5 [0 1 2 3 4 5 6 7]]"}, // more than half: with the gaps
			{[]byteSpan{{99, 101}, {1, 2}}, "[1 3 []]"},
			{[]byteSpan{{0, 101}}, "[1 101 []]"},
		} {
			p.needs = c.needs
			s, err := planSlice(p, 7, 1)
			r.must(err)
			r.spillReader.read(g, &s.entries[0])
			r.equal("entries, bytes, data", all(len(s.entries), s.bytes, s.entryData(7, new([]byte))), c.want)
			r.equal("entries that were not planned", all(s.entryData(6, new([]byte)), s.entryData(8, new([]byte))), "[[] []]")
		}
		g.cache.Put([]*pb.Entry{{Index: new(uint64(7)), Data: []byte{9, 9}}})
		cached := spillEntry{index: 7, bytes: 2, end: 2}
		r.spillReader.read(g, &cached)
		r.equal("from the cache", cached.data, "[9 9]")
	})
}
