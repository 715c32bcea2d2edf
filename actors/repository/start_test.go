package repository

import (
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/testkit"
)

// startingAt makes a group, with the next free id, that starts at a time.
func (c *testCluster) startingAt(ms int64) GroupID {
	c.t.Helper()
	g := DefaultGroupConfig("timed")
	g.ID, g.MaxBatch, g.Start, g.StartMs = GroupID(len(c.first().Groups())+1), 1000, StartTime, ms
	c.do(func(e *EntryBuilder) { e.AddSetGroup(&g) })
	return g.ID
}

// got returns the sequences that a group receives of a repository, over all priorities.
func (c *testCluster) got(g GroupID, repo string) (seqs []Seq) {
	c.t.Helper()
	for {
		res := c.grant(g, repo, 1000)
		if res.Code != OK {
			return seqs
		}
		for _, it := range res.Packets {
			seqs = append(seqs, it.Seq)
		}
		c.settle(Settle{Group: g, Repo: []byte(repo), Token: res.Token, Through: seqs[len(seqs)-1]})
	}
}

// TestStartTime checks that a StartTime group receives and counts the packets of each priority that
// were accepted at or after its time.
func TestStartTime(t *testing.T) {
	const t0 = 1_700_000_000_000
	for _, x := range []struct {
		name string
		at   int64
		want []Seq
	}{
		{"long before the first packet", 0, []Seq{1, 2, 3, 4, 5, 6, 7}},
		{"with the first packet", t0, []Seq{1, 2, 3, 4, 5, 6, 7}},
		{"between two packets", t0 + 1, []Seq{2, 3, 4, 5, 6, 7}},
		{"with several of one moment", t0 + 10, []Seq{2, 3, 4, 5, 6, 7}},
		{"behind them", t0 + 11, []Seq{5, 6, 7}},
		{"with one of another priority", t0 + 20, []Seq{5, 6, 7}},
		{"with what a leader accepted whose clock is behind", t0 + 30, []Seq{6, 7}},
		{"behind the last packet", t0 + 31, nil},
	} {
		t.Run(x.name, func(t *testing.T) {
			c := newCluster(t)
			c.do(settings(nil))
			c.publish("a", 1)
			c.now = t0 + 10
			c.do(publishOf("a", prioritized(PriorityLow), prioritized(PriorityNormal), prioritized(PriorityNormal)))
			c.now = t0 + 20
			c.do(publishOf("a", prioritized(PriorityHigh)))
			c.now = t0 + 30
			c.publish("a", 1)
			c.now = t0 + 5 // the next leader's clock: log time does not follow it
			c.publish("a", 1)
			c.now = t0 + 40
			g := c.startingAt(x.at)
			for c.first().Backfilling(g) {
				c.do(func(e *EntryBuilder) { e.AddBackfill(g, 1) })
			}
			waiting, _ := c.depth(g)
			if n := waiting[0] + waiting[1] + waiting[2]; int(n) != len(x.want) {
				t.Errorf("%d packets wait, want %d", n, len(x.want))
			}
			if lanes := c.runnable(g); len(lanes) != min(1, len(x.want)) {
				t.Errorf("%d lanes can run", len(lanes))
			}
			for _, rep := range c.replicas {
				rep.restart()
			}
			got := c.got(g, "a")
			if slices.Sort(got); !slices.Equal(got, x.want) {
				t.Errorf("it got %v, want %v", got, x.want)
			}
			if waiting, _ := c.depth(g); waiting != [Priorities]uint64{} {
				t.Errorf("%v wait in the end", waiting)
			}
		})
	}
}

// TestStartInTheFuture checks that a group retains and receives nothing before its start time, even
// in repositories that are created after the group.
func TestStartInTheFuture(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.publish("a", 2)
	g := c.startingAt(c.now + 1000)
	if c.first().Backfilling(g) {
		t.Error("there is nothing to index")
	}
	c.publish("a", 1)
	c.publish("b", 1)
	if got := c.got(1, "a"); len(got) != 3 {
		t.Fatalf("the other group got %v", got)
	}
	if info, _, _ := c.first().Repo([]byte("a")); info.Backlog != 0 {
		t.Errorf("%d packets are held for a group that has not begun", info.Backlog)
	}
	c.now += 1000
	if lanes := c.runnable(g); len(lanes) != 0 {
		t.Errorf("lanes without a packet of its time: %+v", lanes)
	}
	c.publish("a", 1)
	c.publish("b", 1)
	c.publish("c", 1)
	for repo, want := range map[string]Seq{"a": 4, "b": 2, "c": 1} {
		if got := c.got(g, repo); !slices.Equal(got, []Seq{want}) {
			t.Errorf("%s: it got %v, want %d", repo, got, want)
		}
	}
}

// TestStartTimeHolds checks that packets settled by other groups are retained only if they are not
// older than the group's start time. Packets deleted before the group was created stay deleted.
func TestStartTimeHolds(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.publish("a", 2)
	c.now += 1000
	c.publish("a", 3)
	first := c.mustGrant(1, "a", 3) // 3 is after the start time, and is deleted
	c.settle(Settle{Group: 1, Repo: []byte("a"), Token: first.Token, Through: 3})
	c.publish("b", 1)
	c.now += 1000
	c.publish("b", 1)
	g := c.startingAt(c.now - 1000)
	later := c.startingAt(c.now)
	c.got(1, "a")
	c.got(1, "b")
	for repo, want := range map[string]uint64{"a": 2, "b": 2} {
		if info, _, _ := c.first().Repo([]byte(repo)); info.Backlog != want {
			t.Errorf("%d packets of %s are held, want %d", info.Backlog, repo, want)
		}
	}
	if got := c.got(g, "a"); !slices.Equal(got, []Seq{4, 5}) {
		t.Errorf("it got %v of a", got)
	}
	if got := c.got(g, "b"); !slices.Equal(got, []Seq{1, 2}) {
		t.Errorf("it got %v of b", got)
	}
	if info, _, _ := c.first().Repo([]byte("b")); info.Backlog != 1 {
		t.Errorf("%d packets of b are held for the last group, want 1", info.Backlog)
	}
	if got := c.got(later, "b"); !slices.Equal(got, []Seq{2}) {
		t.Errorf("the last group got %v of b", got)
	}
}

// TestStartTimeCosts checks that creating a StartTime group costs the same for any number of
// repositories. Finding a lane's start takes a binary search, and counting is spread over several
// entries.
func TestStartTimeCosts(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil))
	const packets = 1000
	for range packets {
		c.now++
		c.do(publishOf("a", packet("x")))
	}
	for _, repo := range []string{"b", "c", "d"} {
		c.publish(repo, 1)
	}
	stored := c.replicas[1].state // this replica's cache is tiny
	stored.visits = 0
	g := c.startingAt(c.now - 499)
	if stored.visits != 0 {
		t.Errorf("to make the group visits %d records", stored.visits)
	}
	res := c.mustGrant(g, "a", 1)
	if res.Packets[0].Seq != 501 {
		t.Errorf("it begins with %d", res.Packets[0].Seq)
	}
	if most := 1 + 10 + state.PacketsPerScan; stored.visits > most { // the last packet, the binary search, one delivery
		t.Errorf("its first delivery visits %d records, more than %d", stored.visits, most)
	}
	c.settle(Settle{Group: g, Repo: []byte("a"), Token: res.Token, Through: 501})
	entries := 0
	for ; c.first().Backfilling(g); entries++ {
		if res := c.do(func(e *EntryBuilder) { e.AddBackfill(g, 100) }); res.WorkDone > 100 {
			t.Fatalf("an entry of 100 works on %d", res.WorkDone)
		}
		if entries == 2 { // during the backfill
			c.publish("a", 1)
			res := c.mustGrant(g, "a", 10)
			c.settle(Settle{Group: g, Repo: []byte("a"), Token: res.Token, Through: res.Packets[9].Seq})
		}
	}
	if entries < 5 {
		t.Errorf("%d entries have counted 500 packets", entries)
	}
	if waiting, _ := c.depth(g); waiting != [Priorities]uint64{PriorityNormal: 500 - 1 + 1 - 10 + 3} {
		t.Errorf("%v wait", waiting)
	}
	c.now++
	g = c.startingAt(c.now)
	c.do(func(e *EntryBuilder) { e.AddBackfill(g, 100) })
	for k := range c.replicas[0].state.all() {
		if prefix := string(record.AppendU32(c.first().state.Keys.Table(record.TableLane), uint32(g))); strings.HasPrefix(k, prefix) {
			t.Errorf("a lane without a packet of the group's time has a record: %q", k)
		}
	}
}

// TestStartTimeSurvivesARestore checks that a partition restored in the middle of a backfill
// indexes and counts the rest correctly.
func TestStartTimeSurvivesARestore(t *testing.T) {
	r, index, now := newReplica(t, Options{}), uint64(0), int64(1_700_000_000_000)
	do := func(build func(*EntryBuilder)) *Results {
		index++
		now++
		return r.apply(index, entry(now, build))
	}
	do(settings(nil))
	for range 6 {
		do(publishOf("a", packet("x")))
		do(publishOf("b", packet("x")))
	}
	g := DefaultGroupConfig("timed")
	g.ID, g.Start, g.StartMs = 1, StartTime, now-5 // the last three of each
	do(func(e *EntryBuilder) { e.AddSetGroup(&g); e.AddBackfill(1, 2) })
	index += RecoveryIndexGap
	r = r.moved(index)
	now -= minute // another cluster's clocks
	do(publishOf("a", packet("x")))
	for n := 0; r.m.Backfilling(1); n++ {
		if n == 10 {
			t.Fatal("the backfill does not end")
		}
		do(func(e *EntryBuilder) { e.AddBackfill(1, 2) })
	}
	r.m.Depths(func(_ *GroupConfig, waiting [Priorities]uint64, _ uint64) {
		if waiting[PriorityNormal] != 3+3+1 {
			t.Errorf("%v wait, want 7", waiting)
		}
	})
	for repo, want := range map[string][]Seq{"a": {4, 5, 6, RecoveryIndexGap + 1}, "b": {4, 5, 6}} {
		var got []Seq
		for _, it := range do(grantOf(1, repo, 10)).Grants[0].Packets {
			got = append(got, it.Seq)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: granted %v, want %v", repo, got, want)
		}
	}
	checkState(t, r)
}

// The search for a lane's start is stored by the first entry that needs it, and never by a query.
func TestStartOfALaneIsStoredOnce(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.do(publishOf("a", prioritized(PriorityLow)))
	c.now++
	c.publish("a", 1)
	c.publishOne("a", prioritized(PriorityHigh))
	g := c.startingAt(c.now)
	testkit.Equal(t, "cursors", c.lane(g, "a").Cursors, [Priorities]Seq{2, 1, 1})
	c.do(sweepOf(1))
	testkit.Equal(t, "records after a query", c.keysOf(g)[record.TableLane], 0)
	c.finish(1, "", "")
	testkit.Equal(t, "records after another group's settlement", c.keysOf(g)[record.TableLane], 1)
}
