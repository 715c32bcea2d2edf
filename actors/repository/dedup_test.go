package repository

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/testkit"
)

func withID(id string) *PublishPacket {
	it := packet("content")
	it.ID = []byte(id)
	return it
}

func positioned(producer string, epoch, position uint64) *PublishPacket {
	it := packet("content")
	it.Producer, it.Epoch, it.Sequence = []byte(producer), epoch, position
	return it
}

func (c *testCluster) publishOne(repo string, it *PublishPacket) PublishResult {
	c.t.Helper()
	return c.do(publishOf(repo, it)).Publish[0]
}

// An id is found until the exact millisecond at which its window ends, across buckets and
// housekeeping. There are at most seven buckets, however the window changes.
func TestIDWindow(t *testing.T) {
	c := newCluster(t)
	window := int64(hour)
	c.do(settings(nil, nil))
	firstAt, seqs := map[string]int64{}, map[string]Seq{}
	version := uint64(1)
	for round := range 3000 {
		c.now += int64(round * 7919 % 97_000)
		if round%1000 == 999 { // the window changes during the test
			version++
			cfg := DefaultConfig()
			cfg.Version = version
			cfg.DedupWindowMs = []uint64{2 * minute, 3 * hour}[version%2]
			window = int64(cfg.DedupWindowMs)
			c.do(func(e *EntryBuilder) { e.AddConfigure(&cfg) })
			firstAt = map[string]int64{} // ids that the old window dropped need not be found
		}
		id := fmt.Sprint("id", round*31%700)
		res := c.publishOne("a", withID(id))
		at, known := firstAt[id]
		switch known = known && at+window > c.now; {
		case known && (res.Code != Duplicate || res.Seq != seqs[id]):
			t.Fatalf("round %d: %s, accepted %d ms ago as %d: %+v", round, id, c.now-at, seqs[id], res)
		case res.Code == OK:
			firstAt[id], seqs[id] = c.now, res.Seq
			c.complete(1, "a", 1) // a waiting packet would keep its id
		case !known && firstAt[id] != 0:
			t.Fatalf("round %d: %s was forgotten %d ms ago, and yet: %+v", round, id, c.now-at-window, res)
		}
		if round%13 == 0 {
			c.housekeepAll(10)
		}
		if round%50 == 0 {
			c.replicas[round/50%2].restart()
		}
		if n := len(c.first().state.Buckets); n > 2*maxBuckets || round%13 == 0 && n > maxBuckets { // housekeeping drops the expired ones
			t.Fatalf("round %d: %d buckets", round, n)
		}
	}
	c.compare()
}

// The window ends at its exact millisecond, wherever the id is in its bucket, with or without
// housekeeping.
func TestIDWindowEdge(t *testing.T) {
	type idLookup struct {
		at   int64
		id   int
		want Code
	}
	var looks []idLookup
	const bucket = hour / 6
	for i := range 8 * 13 {
		at := int64(i/8)*bucket + []int64{0, 1, 97, 300, 450, 598, 599, 600}[i%8]*second
		if i%8 >= 6 {
			at-- // this includes the last millisecond of a bucket
		}
		looks = append(looks, idLookup{at, i, OK}, idLookup{at + hour - 1, i, Duplicate}, idLookup{at + hour, i, OK})
	}
	slices.SortStableFunc(looks, func(a, b idLookup) int { return cmp.Compare(a.at, b.at) })
	for _, kept := range []bool{false, true} {
		t.Run(fmt.Sprintf("housekeeping=%v", kept), func(t *testing.T) {
			c := newCluster(t)
			c.do(settings(nil, nil))
			start, seqs := c.now, map[int]Seq{}
			for _, x := range looks {
				c.now = start + x.at
				if kept {
					c.do(func(e *EntryBuilder) { e.AddHousekeep(10) })
				}
				res := c.publishOne("a", withID(fmt.Sprint("id", x.id)))
				if res.Code != x.want || x.want == Duplicate && res.Seq != seqs[x.id] {
					t.Fatalf("id%d after %d ms: %+v, want code %d", x.id, x.at, res, x.want)
				}
				if seqs[x.id] = res.Seq; res.Code == OK {
					c.complete(1, "a", 1) // a waiting packet would keep its id
				}
			}
		})
	}
}

// An id that comes twice in one entry is a duplicate the second time; a duplicate
// advances its producer's position, and a refused packet does not.
func TestDuplicatesWithinAnEntry(t *testing.T) {
	c := newCluster(t)
	c.do(settings(func(c *Config) { c.BacklogPackets = 3 }))
	first, again := withID("x"), positioned("p", 1, 1)
	again.ID = []byte("x")
	res := c.do(publishOf("a", first, again, positioned("p", 1, 2), positioned("p", 1, 3), positioned("p", 1, 4), positioned("p", 1, 5), positioned("p", 1, 3))).Publish
	want := []PublishResult{
		{Seq: 1},
		{Seq: 1, Code: Duplicate},
		{Seq: 2},
		{Seq: 3},
		{Code: BacklogFull},
		{Code: Gap, Expected: 4},
		{Seq: 3, Code: Duplicate},
	}
	for i := range want {
		if res[i] != want[i] {
			t.Errorf("packet %d: %+v, want %+v", i, res[i], want[i])
		}
	}
	if res := c.publishOne("a", again); res.Code != Duplicate || res.Seq != 1 {
		t.Errorf("a resend into a full backlog: %+v", res)
	}
	c.compare()
}

// Producers that alternate within an entry have their records written once each.
func TestProducersTakeTurns(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil))
	var items []*PublishPacket
	for i := range uint64(20) {
		items = append(items, positioned(fmt.Sprint("p", i%2), 1, i/2+1))
	}
	c.do(publishOf("a", items...))
	writes := 0
	c.replicas[0].eff.Each(func(_ OpKind, k, _ []byte) {
		if k[2] == record.TableProducer {
			writes++
		}
	})
	if writes != 2 {
		t.Errorf("%d writes of two producers' records", writes)
	}
	c.replicas[0].restart()
	for i := range uint64(20) {
		seq, code, err := c.first().Receipt([]byte("a"), fmt.Appendf(nil, "p%d", i%2), 1, i/2+1)
		if err != nil || code != Duplicate || seq != Seq(i+1) {
			t.Errorf("packet %d: number %d, code %d, %v", i, seq, code, err)
		}
	}
}

// A producer that gets its own record keeps its receipts when another becomes the inline producer.
// One of very many producers is still known after its eviction from the cache.
func TestProducersMoveOut(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil))
	var items []*PublishPacket
	for i := range uint64(maxInlineRanges + 1) {
		items = append(items, positioned("first", 1, i+1), packet("between"))
	}
	c.do(publishOf("a", items...))
	for position := range uint64(2) {
		for i := range state.MaxProducersCached + 2 {
			if res := c.publishOne("a", positioned(fmt.Sprint("p", i), 1, position+1)); res.Code != OK {
				t.Fatalf("producer %d, position %d: %+v", i, position+1, res)
			}
			if seq, code, err := c.first().Receipt([]byte("a"), []byte("first"), 1, 1); seq != 1 || code != Duplicate || err != nil {
				t.Fatalf("the first packet: number %d, code %d, %v", seq, code, err)
			}
		}
	}
}

// A producer that is dropped and returns in the same entry is a new producer, and will be dropped
// again, whether or not the inline producer is still active.
func TestProducerComesBackWithinAnEntry(t *testing.T) {
	for _, sends := range []bool{false, true} {
		c := newCluster(t)
		c.do(settings(nil))
		c.publishOne("a", positioned("own", 1, 1))
		c.publishOne("a", positioned("p", 1, 1))
		c.now += 4 * day
		if sends {
			c.publishOne("a", positioned("own", 1, 2))
		}
		c.now += 4 * day
		res := c.do(func(e *EntryBuilder) {
			e.AddHousekeep(10)
			publishOf("a", positioned("p", 1, 2), positioned("p", 1, 1))(e)
		}).Publish
		if res[0].Code != UnknownProducer || res[1].Code != OK {
			t.Fatalf("after the housekeeping: %+v", res)
		}
		c.now += 8 * day
		c.do(func(e *EntryBuilder) { e.AddHousekeep(10) })
		if res := c.publishOne("a", positioned("p", 1, 2)); res.Code != UnknownProducer {
			t.Fatalf("idle for 8 days: %+v", res)
		}
		for k := range c.replicas[0].state.all() {
			if k[2] == record.TableProducer || k[2] == record.TableIdleProducer {
				t.Fatalf("left of the producer: %x", k)
			}
		}
		c.compare()
	}
}

// Fences expire once they can no longer apply to any producer, a few at a time, and make
// housekeeping due.
func TestFencesEnd(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil))
	c.do(func(e *EntryBuilder) {
		for i := range 5 {
			e.AddFence(fmt.Appendf(nil, "p%d", i), 3)
		}
	})
	c.now += 4 * day
	c.do(func(e *EntryBuilder) { e.AddFence([]byte("p0"), 4) })
	c.now += 4 * day
	if due, err := c.first().MaintenanceDue(c.now); err != nil || !due.Housekeep {
		t.Fatalf("housekeeping due: %v, %v", due, err)
	}
	if res := c.do(func(e *EntryBuilder) { e.AddHousekeep(3) }); res.WorkDone != 3 {
		t.Fatalf("worked %d, want the limit's 3", res.WorkDone)
	}
	c.replicas[0].restart()
	if res := c.do(func(e *EntryBuilder) { e.AddHousekeep(3) }); res.WorkDone != 1 {
		t.Fatalf("worked %d, want 1: p0 was fenced again since", res.WorkDone)
	}
	if due, err := c.first().MaintenanceDue(c.now); err != nil || due.Housekeep {
		t.Fatalf("housekeeping due: %v, %v", due, err)
	}
	if res := c.publishOne("a", positioned("p0", 3, 1)); res.Code != Fenced {
		t.Fatalf("an epoch that was fenced 4 days ago: %+v", res)
	}
	if res := c.publishOne("a", positioned("p1", 2, 1)); res.Code != OK {
		t.Fatalf("a fence of 8 days ago: %+v", res)
	}
	c.compare()
}

func TestPositionOutsideTheWindowIsTooOld(t *testing.T) {
	c := newCluster(t)
	c.do(settings(func(c *Config) { c.ProducerWindowItems = 2 }))
	for position := range uint64(5) {
		c.do(publishOf("a", packet("between"), positioned("p", 1, position+1)))
	}
	res := c.do(publishOf("a", positioned("p", 1, 3), positioned("p", 1, 4)))
	testkit.Equal(t, "results", res.Publish, []PublishResult{{Code: TooOld, Expected: 6}, {Code: Duplicate, Seq: 8}})
}

func TestNewestBucketIsExtendedWhenAllAreInUse(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil))
	for i := range maxBuckets {
		c.now += 10 * minute
		c.publishOne("a", withID(fmt.Sprint(i)))
	}
	c.now += 20 * minute
	c.do(together(settings(func(c *Config) { c.Version, c.DedupWindowMs = 2, day }), publishOf("a", withID("late"))))
	testkit.Equal(t, "buckets", len(c.first().state.Buckets), maxBuckets)
	c.now += day - 1
	c.do(housekeepOf(9))
	testkit.Equal(t, "at the end of its window", c.publishOne("a", withID("late")).Code, Duplicate)
}

func TestFenceIsReplacedOnlyByAHigherEpoch(t *testing.T) {
	c := newCluster(t)
	for _, epoch := range []uint64{3, 3, 2} {
		c.do(func(e *EntryBuilder) { e.AddFence([]byte("p"), epoch) })
		c.now += day
	}
	testkit.Equal(t, "an older epoch", c.publishOne("a", positioned("p", 2, 1)).Code, Fenced)
	c.now += 4 * day
	c.do(housekeepOf(9))
	testkit.Equal(t, "seven days after the first fence", c.publishOne("a", positioned("p", 2, 1)).Code, OK)
}

func TestProducerStaysInlineWhileItHasFewRanges(t *testing.T) {
	c := newCluster(t)
	position := uint64(0)
	addRange := func(e *EntryBuilder) {
		publishOf("a", packet("between"), positioned("p", 1, position+1))(e)
		publishOf("a", positioned("p", 1, position+2))(e)
		position += 2
	}
	for range maxInlineRanges {
		c.do(addRange)
	}
	testkit.Equal(t, "records", c.records(record.TableProducer), []int{0})
	testkit.Equal(t, "the entry in which it moves", c.do(addRange).Publish, []PublishResult{{Seq: 25}, {Seq: 26}, {Seq: 27}})
	testkit.Equal(t, "records and housekeeping", answer(c.records(record.TableProducer), c.dueIn(7*day-1).Housekeep), answer([]int{1}, false))
	replay(t, c)
}

func TestNewEpochBeginsWithTheFirstPosition(t *testing.T) {
	c := newCluster(t)
	res := c.do(publishOf("a", positioned("p", 1, 1), positioned("p", 2, 2), positioned("p", 1, 2), positioned("p", 2, 1), positioned("p", 1, 3)))
	testkit.Equal(t, "results", res.Publish, []PublishResult{{Seq: 1}, {Code: Gap, Expected: 1}, {Seq: 2}, {Seq: 3}, {Code: Fenced}})
}
