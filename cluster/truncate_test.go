package cluster_test

import (
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/space"
)

// While logs are truncated under load, every referenced payload stays readable, from the log or the
// spill.
func TestTruncationUnderLoad(t *testing.T) {
	const groups = 3
	n := openNode(t, vfs.NewMem(), groups, smallLogs)
	book := newAckLedger()
	stop := make(chan struct{})
	var wg sync.WaitGroup
	for g := range storage.RaftGroupID(groups) {
		term := n.leader(g)
		wg.Go(func() { book.produce(n, g, term, 2000, 5, stop) })
	}
	wg.Go(func() {
		r := rand.New(rand.NewPCG(1, 1))
		for {
			select {
			case <-stop:
				return
			case <-book.count:
			}
			acked := slices.Collect(maps.Keys(book.copy()))
			p := acked[r.IntN(len(acked))]
			if err := n.toys[p.group].checkAny(n.engine, p.index); err != nil {
				t.Errorf("group %d: %v", p.group, err)
				return
			}
		}
	})
	for g := range storage.RaftGroupID(groups) {
		eventually(t, "truncation", func() bool { return n.log.Truncated(g).Index > cluster.FirstIndex+150 || t.Failed() })
	}
	close(stop)
	wg.Wait()
	testkit.NoError(t, verify(n, book.copy()))
	for g := range storage.RaftGroupID(groups) {
		eventually(t, "a short log", func() bool { // truncation may lag behind the proposers
			s := n.engine.Status(g)
			return s.First > cluster.FirstIndex+150 && s.LogBytes <= 256<<10 && s.CacheBytes <= 16<<10
		})
	}
}

// Settled entries are truncated long before the log is large, up to the first entry that is still
// needed. That takes many short slices, because SpillableIndex examines few entries per call.
func TestSettledLogIsCutSoon(t *testing.T) {
	n := openStores(t, vfs.NewMem(), func(c *cluster.Config) { c.SettledLogBytes = 32 << 10 })
	testkit.NoError(t, n.add(0))
	const living = cluster.FirstIndex + 60
	n.toys[0].keep = func(i uint64) bool { return i == living }
	n.engine.Start()
	term := n.leader(0)
	for i := range 150 {
		n.mustPropose(0, term, packet(1000, byte(i)))
	}
	eventually(t, "truncation", func() bool { return n.log.Truncated(0).Index == living-1 })
}

// The few unsettled payloads may be large. No more is copied than the disk can spare, and the log
// is truncated up to that point.
func TestNoMoreIsCopiedThanIsSpare(t *testing.T) {
	const size, spare = 40_000, 200_000
	n := openStores(t, vfs.NewMem(), func(c *cluster.Config) { c.Room = cluster.RoomFor(space.SpillRest, func() int64 { return spare }) })
	testkit.NoError(t, n.add(0))
	n.toys[0].keep = func(i uint64) bool { return i%2 == 0 }
	n.toys[0].settled = func(uint64) uint64 { return n.engine.Status(0).Applied }
	n.engine.Start()
	term := n.leader(0)
	for i := range 40 {
		n.mustPropose(0, term, packet(size, byte(i)))
	}
	last, copied := n.engine.Status(0).Applied, uint64(0)
	for turns := 0; n.log.Truncated(0).Index < last; turns++ {
		before := n.log.Truncated(0).Index
		n.engine.ReclaimSpace()
		eventually(t, "truncation", func() bool { return n.log.Truncated(0).Index > before })
		if now := n.log.Truncated(0).Index; turns == 0 && (now-before)/2*size > spare+2*(64<<10) {
			t.Fatalf("%d entries are cut at once, which had twice as much as %d bytes", now-before, spare)
		}
		copied += n.log.Truncated(0).Index - before
	}
	if copied < 40 {
		t.Errorf("%d entries were cut", copied)
	}
}

// The newest entries are kept: workers are about to settle them, and truncating earlier would spill
// them.
func TestSettledLogIsCutBehindTheWorkers(t *testing.T) {
	n := openStores(t, vfs.NewMem(), func(c *cluster.Config) { c.SettledLogBytes = 64 << 10 })
	testkit.NoError(t, n.add(0))
	n.toys[0].keep = func(uint64) bool { return false }
	n.engine.Start()
	term := n.leader(0)
	for i := range 500 {
		n.mustPropose(0, term, packet(1000, byte(i)))
		if to, of := n.toys[0].spilledTo(), n.engine.Status(0).Last; to > cluster.FirstIndex && to+30 > of {
			t.Fatalf("entry %d of %d is spilled already", to, of)
		}
	}
	eventually(t, "truncation", func() bool { return n.log.Truncated(0).Index > cluster.FirstIndex+300 })
}

// On a full disk, entries kept for a lagging follower are truncated once it has caught up, even
// without new proposals.
func TestMakeRoomAfterAFollowerWasAway(t *testing.T) {
	c := newTestCluster(t).growToThree()
	c.propose(1)
	k, _ := c.leader()
	for _, n := range c.nodes {
		n.toys[0].mu.Lock()
		n.toys[0].keep = func(uint64) bool { return false }
		n.toys[0].mu.Unlock()
	}
	away := k%3 + 1
	c.mesh.isolate(away, true)
	for range 20 {
		c.propose(1000)
	}
	leader := c.nodes[k]
	last := leader.engine.Status(0).Applied
	eventually(t, "all to be found settled", func() bool {
		leader.engine.ReclaimSpace()
		return leader.toys[0].spilledTo() == last
	})
	if got := leader.log.Truncated(0).Index; got >= last {
		t.Fatalf("the log is cut up to %d, which a follower lacks", got)
	}
	c.mesh.isolate(away, false)
	eventually(t, "truncation on all nodes", func() bool {
		for _, n := range c.nodes {
			n.engine.ReclaimSpace()
			if n.log.Truncated(0).Index < last {
				return false
			}
		}
		return true
	})
	if now := leader.engine.Status(0); now.Last != last {
		t.Errorf("%d entries came in meanwhile: nothing is tested", now.Last-last)
	}
}

// An oversized log is truncated, however long the spill of settled entries takes.
func TestSettledHoldsUpNoLongLog(t *testing.T) {
	n := openStores(t, vfs.NewMem(), smallLogs, func(c *cluster.Config) { c.SettledLogBytes = 8 << 10 })
	testkit.NoError(t, n.add(0))
	turns := uint64(0)
	n.toys[0].settled = func(uint64) uint64 { turns++; return turns % 2 } // there is always something
	n.engine.Start()
	term := n.leader(0)
	for i := range 100 {
		n.mustPropose(0, term, packet(1000, byte(i)))
	}
	eventually(t, "truncation", func() bool { return n.log.Truncated(0).Index > cluster.FirstIndex+50 })
}

// The log keeps unsettled entries while there is space. Without space it is truncated as far as
// necessary, and no payload is lost.
func TestLogRoom(t *testing.T) {
	var free atomic.Int64
	free.Store(4 << 20)
	n := openNode(t, vfs.NewMem(), 1, smallLogs, func(c *cluster.Config) {
		c.Room = cluster.AboveReserve(free.Load)
	})
	term := n.leader(0)
	for i := range 200 {
		n.mustPropose(0, term, packet(1000, byte(i)))
	}
	if s := n.engine.Status(0); s.First != cluster.FirstIndex || n.toys[0].spilledTo() > cluster.FirstIndex {
		t.Fatalf("%d are spilled, with room for all: %+v", n.toys[0].spilledTo(), s)
	}
	free.Store(0)
	n.mustPropose(0, term, packet(5000, 0)) // the next entry triggers the check
	n.mustPropose(0, term, packet(5000, 0))
	if to := n.toys[0].spilledTo(); to > cluster.FirstIndex {
		t.Fatalf("%d are spilled, with room for none", to)
	}
	free.Store(40 << 10)
	n.mustPropose(0, term, packet(5000, 0))
	eventually(t, "truncation", func() bool { return n.log.Truncated(0).Index > cluster.FirstIndex+100 })
	if err := n.toys[0].checkAny(n.engine, cluster.FirstIndex+10); err != nil {
		t.Error(err)
	}
}

// Files that are partly settled are freed only after they have left the log. So the log must not fill a small disk.
func TestLogTakesAQuarterOfASmallDisk(t *testing.T) {
	const groups = 4
	n := openNode(t, vfs.NewMem(), groups, func(c *cluster.Config) {
		c.GroupLogBytes, c.TotalLogBytes, c.MayDetach = 100<<10, 800<<10, func() bool { return true }
		c.Room = cluster.AboveReserve(func() int64 { return 200 << 10 })
	})
	for g := range storage.RaftGroupID(groups) {
		term := n.leader(g)
		for i := range 60 {
			n.mustPropose(g, term, packet(1000, byte(i)))
		}
	}
	eventually(t, "truncation", func() bool { return n.log.Truncated(0).Index > cluster.FirstIndex+10 })
}

// Many small entries are truncated because of their number.
func TestManyEntriesAreCut(t *testing.T) {
	n := openNode(t, vfs.NewMem(), 1, func(c *cluster.Config) { c.LogEntries, c.SettledLogBytes = 100, 16<<10 })
	term := n.leader(0)
	for i := range 300 {
		n.mustPropose(0, term, packet(50, byte(i)))
	}
	eventually(t, "no more than 100 to be left", func() bool {
		s := n.engine.Status(0)
		return s.Last-s.First < 100
	})
	if left := n.engine.Status(0); left.Last-left.First < 40 {
		t.Errorf("only entries %d to %d are left", left.First, left.Last)
	}
}

// A log that was left long by a crash is cut without a new load.
func TestLongLogIsCutAtStart(t *testing.T) {
	fs := vfs.NewMem()
	n := openNode(t, fs, 1)
	term := n.leader(0)
	for i := range 100 {
		n.mustPropose(0, term, packet(1000, byte(i)))
	}
	n.close()
	n = openNode(t, fs, 1, smallLogs)
	n.leader(0)
	eventually(t, "truncation", func() bool { return n.log.Truncated(0).Index > cluster.FirstIndex+70 })
}

// A spill that fails stops the replica; its log is not cut.
func TestSpillErrorKeepsTheLog(t *testing.T) {
	n := openStores(t, vfs.NewMem(), smallLogs)
	testkit.NoError(t, n.add(0))
	broken := errors.New("no room")
	n.toys[0].spillErr = broken
	n.engine.Start()
	term := n.leader(0)
	for i := 0; n.engine.Status(0).Err == nil; i++ {
		n.wait(n.propose(0, term, packet(1000, byte(i))))
	}
	if s := n.engine.Status(0); !errors.Is(s.Err, broken) || s.First != cluster.FirstIndex {
		t.Fatalf("%+v", s)
	}
}
