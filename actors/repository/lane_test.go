package repository

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/state"
)

// prioritized returns a packet with the given priority.
func prioritized(priority Priority, change ...func(*PublishPacket)) *PublishPacket {
	it := packet("content")
	it.Priority = priority
	for _, f := range change {
		f(it)
	}
	return it
}

func (c *testCluster) grant(g GroupID, repo string, n uint32) GrantResult {
	c.t.Helper()
	return c.do(grantOf(g, repo, n)).Grants[0]
}

func (c *testCluster) mustGrant(g GroupID, repo string, n uint32) GrantResult {
	c.t.Helper()
	res := c.grant(g, repo, n)
	if res.Code != OK {
		c.t.Fatalf("grant of %q: %+v", repo, res)
	}
	return res
}

func (c *testCluster) settle(s Settle) SettleOutcome {
	c.t.Helper()
	return c.do(settleOf(s)).Settles[0]
}

func (c *testCluster) depth(g GroupID) (waiting [Priorities]uint64, dead uint64) {
	c.first().Depths(func(x *GroupConfig, w [Priorities]uint64, d uint64) {
		if x.ID == g {
			waiting, dead = w, d
		}
	})
	return waiting, dead
}

func (c *testCluster) runnable(g GroupID) []LaneEvent {
	c.t.Helper()
	lanes, _, _, err := c.first().ReadyLanes(g, nil, c.now, 1000, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	return lanes
}

// A failing packet keeps its attempt count when higher priorities overtake it. Otherwise it would
// never become a dead letter.
func TestAttemptsSurviveOvertaking(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, func(g *GroupConfig) { g.MaxAttempts = 3 }))
	c.do(func(e *EntryBuilder) { e.AddBackfill(1, 1) })
	c.do(publishOf("a", prioritized(PriorityNormal), prioritized(PriorityNormal)))
	for attempt := uint32(1); attempt <= 3; attempt++ {
		g := c.mustGrant(1, "a", 4)
		if g.Priority != PriorityNormal || g.Attempt != attempt {
			t.Fatalf("attempt %d: %+v", attempt, g)
		}
		if attempt > 1 && len(g.Packets) != 1 {
			t.Fatalf("attempt %d of a packet that failed comes with %d others", attempt, len(g.Packets)-1)
		}
		out := c.settle(Settle{Group: 1, Repo: []byte("a"), Token: g.Token, Kind: SettleRetry, Failed: 1})
		if out.Code != OK || out.Dead != (attempt == 3) {
			t.Fatalf("attempt %d: %+v", attempt, out)
		}
		if out.Dead {
			break
		}
		c.do(publishOf("a", prioritized(PriorityHigh)))
		c.now += 10 * minute
		high := c.mustGrant(1, "a", 4)
		if high.Priority != PriorityHigh || high.Attempt != 1 {
			t.Fatalf("the urgent one: %+v", high)
		}
		c.settle(Settle{Group: 1, Repo: []byte("a"), Token: high.Token, Through: high.Packets[0].Seq})
	}
	c.compare()
}

// A lane's back-off continues when a packet of another priority expires.
func TestBackoffSurvivesExpiry(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, func(g *GroupConfig) { g.BackoffBaseMs = 5 * minute }))
	c.do(func(e *EntryBuilder) { e.AddBackfill(1, 1) })
	c.do(publishOf("a", prioritized(PriorityNormal)))
	g := c.mustGrant(1, "a", 1)
	c.settle(Settle{Group: 1, Repo: []byte("a"), Token: g.Token, Kind: SettleRetry, Failed: 1})
	c.do(publishOf("a", prioritized(PriorityHigh, func(p *PublishPacket) { p.TTLMs = 1000 })))
	c.now += 2 * second
	c.do(func(e *EntryBuilder) { e.AddExpire(10) })
	if res := c.grant(1, "a", 1); res.Code != NotReady {
		t.Fatalf("the back-off ended with another packet's life: %+v", res)
	}
	c.compare()
}

// A worker may request a longer delay than the back-off, but not a shorter or an unlimited one.
func TestRetryAfter(t *testing.T) {
	for _, x := range []struct{ after, want int64 }{
		{0, 10 * second}, {second, 10 * second}, {30 * second, 30 * second}, {48 * 60 * minute, 24 * 60 * minute},
	} {
		c := newCluster(t)
		c.do(settings(nil, func(g *GroupConfig) { g.BackoffBaseMs, g.JitterPercent = 10*second, 0 }))
		c.do(func(e *EntryBuilder) { e.AddBackfill(1, 1) })
		c.do(publishOf("a", prioritized(PriorityNormal)))
		g := c.mustGrant(1, "a", 1)
		failed := c.now
		c.settle(Settle{Group: 1, Repo: []byte("a"), Token: g.Token, Kind: SettleRetry, Failed: 1, RetryAfterMs: uint64(x.after)})
		c.now = failed + x.want - 1
		if res := c.grant(1, "a", 1); res.Code != NotReady {
			t.Errorf("after %d ms: granted %d ms after the failure: %+v", x.after, x.want-1, res)
		}
		c.now++
		c.mustGrant(1, "a", 1)
		c.compare()
	}
}

// An uncharged attempt never creates a dead letter. The back-off still grows, and charged attempts
// continue from their previous count.
func TestUncharged(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, func(g *GroupConfig) {
		g.BackoffBaseMs, g.BackoffMaxMs, g.JitterPercent, g.MaxAttempts = second, minute, 0, 2
	}))
	c.do(func(e *EntryBuilder) { e.AddBackfill(1, 1) })
	c.do(publishOf("a", prioritized(PriorityNormal)))
	busy := Settle{Group: 1, Repo: []byte("a"), Kind: SettleRetry, Failed: 1, Error: []byte("429"), Uncharged: true}
	fail := func(s Settle, attempt uint32, delay int64) {
		t.Helper()
		g := c.mustGrant(1, "a", 1)
		if s.Token = g.Token; g.Attempt != attempt {
			t.Fatalf("attempt %d, want %d", g.Attempt, attempt)
		}
		failed := c.now
		if out := c.settle(s); out.Dead != (delay == 0) {
			t.Fatalf("%+v", out)
		}
		if delay == 0 {
			return
		}
		if c.now = failed + delay - 1; c.grant(1, "a", 1).Code != NotReady {
			t.Errorf("attempt %d: granted before %d ms", attempt, delay)
		}
		c.now++
	}
	for _, delay := range []int64{1, 2, 4, 8, 16, 32, 32, 32} {
		fail(busy, 1, delay*second)
	}
	later, counts := busy, busy
	later.RetryAfterMs, counts.Uncharged = uint64(3*minute), false
	fail(later, 1, 3*minute)
	fail(counts, 1, second)
	fail(busy, 2, 32*second)
	fail(counts, 2, 0)
	c.compare()
}

// A delayed high-priority packet is served at that priority once it is due, although the lane was
// already ready at normal priority.
func TestDelayedPriority(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.do(func(e *EntryBuilder) { e.AddBackfill(1, 1) })
	c.do(publishOf("first", prioritized(PriorityNormal)))
	c.now += 10
	c.do(publishOf("a", prioritized(PriorityHigh, func(p *PublishPacket) { p.DeliverAfterMs = 5000 }), prioritized(PriorityNormal)))
	list := func() string {
		s := ""
		for _, l := range c.runnable(1) {
			s += fmt.Sprintf("%s:%v ", l.Repo, l.Priority)
		}
		return s
	}
	if got, want := list(), "first:normal a:normal "; got != want {
		t.Fatalf("before its time: %q, want %q", got, want)
	}
	if _, _, next, _ := c.first().ReadyLanes(1, nil, c.now, 100, nil); next != c.now+5000 {
		t.Fatalf("next ready at %d, want %d", next, c.now+5000)
	}
	c.now += 5000
	if got, want := list(), "a:high first:normal "; got != want {
		t.Fatalf("after it: %q, want %q", got, want)
	}
	if g := c.mustGrant(1, "a", 4); g.Priority != PriorityHigh {
		t.Fatalf("granted %+v", g)
	}
	if got, want := list(), "first:normal "; got != want {
		t.Fatalf("leased: %q, want %q", got, want)
	}
	c.compare()
}

// When one entry settles a lane and grants it again, the lane is never listed as ready.
func TestSettleAndGrantInOneEntry(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.do(func(e *EntryBuilder) { e.AddBackfill(1, 1) })
	c.publish("a", 4)
	g := c.mustGrant(1, "a", 2)
	res := c.do(func(e *EntryBuilder) {
		e.AddSettle(&Settle{Group: 1, Repo: []byte("a"), Token: g.Token, Through: 2})
		e.AddGrant(&Grant{Group: 1, Repo: []byte("a"), Session: []byte("w"), MaxPackets: 2, MaxBytes: 1 << 20})
		e.AddGrant(&Grant{Group: 1, Repo: []byte("a"), Session: []byte("v"), MaxPackets: 2, MaxBytes: 1 << 20})
	})
	if res.Settles[0].Code != OK || res.Grants[0].Code != OK || res.Grants[0].Packets[0].Seq != 3 || res.Grants[1].Code != Leased {
		t.Fatalf("settled %+v, granted %+v", res.Settles, res.Grants)
	}
	if len(res.Lanes) != 0 {
		t.Fatalf("the lane is leased, and the leader hears that it can run: %+v", res.Lanes)
	}
	if writes := c.replicas[0].eff.Len(); writes > 8 {
		t.Errorf("%d writes for a settlement and a grant", writes)
	}
	c.compare()
}

// A lane is no longer ready once its last waiting packet has expired from the middle of a run.
func TestLaneEmptiedByExpiry(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil, nil))
	c.do(func(e *EntryBuilder) { e.AddBackfill(1, 1); e.AddBackfill(2, 1) })
	c.do(publishOf("a", packet("x"), prioritized(PriorityNormal, func(p *PublishPacket) { p.TTLMs = 1000 })))
	g := c.mustGrant(1, "a", 1)
	c.now += 2000
	c.do(func(e *EntryBuilder) { e.AddExpire(10) }) // sequence 2 expires in the middle of both lanes
	c.settle(Settle{Group: 1, Repo: []byte("a"), Token: g.Token, Through: 1})
	if lanes := c.runnable(1); len(lanes) != 0 {
		t.Fatalf("nothing waits, and yet %+v", lanes)
	}
	if lane := c.lane(1, "a"); lane.Waiting {
		t.Fatalf("lane: %+v", lane)
	}
	c.compare()
}

// With a StartLatest group that has no lane record, a publish to a long backlog costs as much as
// one to a short backlog.
func TestLatestCostsNothing(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.do(func(e *EntryBuilder) { e.AddBackfill(1, 1) })
	c.publish("a", 300)
	c.do(settings(nil, nil, func(g *GroupConfig) { g.Start = StartLatest }))
	state := c.replicas[1].state // this replica's cache is tiny
	c.publish("b", 1)
	state.visits = 0
	c.publish("a", 1)
	if state.visits > 10 {
		t.Errorf("the first packet after the group's start visits %d records", state.visits)
	}
	if g := c.mustGrant(2, "a", 10); len(g.Packets) != 1 || g.Packets[0].Seq != 301 {
		t.Fatalf("latest got %+v", g)
	}
	c.compare()
}

// A new repository's first packets are published, granted and settled without a state read. So are
// those of a repository that is loaded from the record cache.
func TestNewLaneReadsNothing(t *testing.T) {
	r := newReplica(t, Options{CachedRepositories: 2, RecordCacheBytes: state.ShardBytes})
	r.apply(1, entry(5, settings(nil, nil)))
	r.apply(2, entry(5, func(e *EntryBuilder) { e.AddBackfill(1, 1) }))
	index := uint64(2)
	do := func(build func(*EntryBuilder)) *Results {
		index++
		return r.apply(index, entry(6, build))
	}
	r.state.gets, r.state.scans = 0, 0
	for _, repo := range []string{"a", "b", "c", "d"} {
		do(publishOf(repo, packet("x"), packet("y")))
		if g := do(grantOf(1, repo, 2)); len(g.Grants) != 1 || len(g.Grants[0].Packets) != 2 {
			t.Fatalf("%s: %+v", repo, g.Grants)
		}
	}
	if r.state.gets != 0 || r.state.scans != 0 {
		t.Errorf("%d gets and %d scans", r.state.gets, r.state.scans)
	}
	if seq, _, err := r.m.Receipt([]byte("a"), []byte("nobody"), 1, 1); err != nil || seq != 0 {
		t.Errorf("receipt of nobody: %d, %v", seq, err)
	}
	if r.state.gets != 0 {
		t.Errorf("%d gets for a repository that is on the shelf", r.state.gets)
	}
}

// A repeatedly failing packet keeps its last ten failures, and its lane can be read after a
// restart.
func TestLastFailuresAreKept(t *testing.T) {
	const attempts = 13
	c := newCluster(t)
	c.do(settings(nil, func(g *GroupConfig) { g.MaxAttempts = attempts }))
	c.publish("a", 1)
	for i := range attempts {
		c.now += hour
		x := c.mustGrant(1, "a", 1)
		c.settle(Settle{Group: 1, Repo: []byte("a"), Token: x.Token, Kind: SettleRetry, Failed: 1, Error: fmt.Append(nil, i)})
		for _, r := range c.replicas {
			r.restart()
		}
	}
	d, ok, err := c.first().DeadLetter(1, []byte("a"), 1)
	if err != nil || !ok || d.Attempts != attempts || len(d.Failures) != 10 || d.Failures[0].Error != "3" || d.Error() != "12" {
		t.Errorf("dead letter: %+v, %v, %v", d, ok, err)
	}
}
