package repository

import (
	"errors"
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/testkit"
)

func TestBehindComparesTheEightBusiestGroups(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, make([]func(*GroupConfig), 9)...))
	testkit.Equal(t, "without packets", c.first().MostBackloggedGroup()+testkit.Must(c.first().SlowestGroup([]byte("a"))), "")
	c.publishRun("a", 9)
	c.publishRun("b", 9)
	for i, settled := range [][2]int{{0, 9}, {3, 0}, {3, 0}, {2, 0}, {3, 0}, {1, 4}, {3, 0}, {3, 0}, {3, 0}} {
		for k, repo := range []string{"a", "b"} {
			for range settled[k] {
				c.fail(GroupID(i+1), repo)
			}
		}
	}
	testkit.Equal(t, "busiest", c.first().MostBackloggedGroup(), "g4")
	testkit.Equal(t, "behind", testkit.Must(c.first().SlowestGroup([]byte("a"))), "g6")
}

func TestNumericID(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil))
	c.do(publishOf("a", withID("0"), withID("1x1"), withID("99"), withID("x")))
	for i, want := range []string{"0", "", "99", ""} {
		testkit.Equal(t, "id", testkit.Must(c.first().NumericID([]byte("a"), Seq(i+1))), want)
	}
	var items []*PublishPacket
	for i := range 1021 {
		items = append(items, withID(fmt.Sprint(1000+i)))
	}
	c.do(publishOf("a", items...))
	testkit.Equal(t, "among 1,023 numbers", testkit.Must(c.first().NumericID([]byte("a"), 4)), "")
	c.do(publishOf("a", withID("5")))
	testkit.Equal(t, "among 1,024 numbers", testkit.Must(c.first().NumericID([]byte("a"), 4)), "99")
}

func TestReferencesCoverEveryKindOfRecord(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.do(publishOf("a", packet("done"), packet("redriven"), packet("dead"), packet("in a run")))
	c.do(publishOf("b", packet("alone")))
	c.finish(1, "", "")
	c.fail(1, "a")
	c.endDead(DeadRedrive, DeadFilter{Group: 1}, 9)
	c.fail(1, "a")
	want, stop := []string{"alone", "in a run", "dead", "redriven"}, errors.New("stop")
	for n := 1; n <= 5; n++ {
		var got []string
		err := c.first().References(func(ref Ref) error {
			if got = append(got, c.payload(c.replicas[0], ref)); len(got) == n {
				return stop
			}
			return nil
		})
		testkit.Equal(t, "payloads", got, want[:min(n, 4)])
		testkit.Equal(t, "stopped", errors.Is(err, stop), n <= 4)
	}
}

func TestQueriesAboutAnUnknownGroup(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.publish("a", 1)
	for name, query := range everyQuery([]byte("a"), 7, 1) {
		testkit.Equal(t, name, query(c.first()), nil)
	}
}

func TestEachMaintenanceIsDueOnTime(t *testing.T) {
	for name, x := range map[string]struct {
		group   func(*GroupConfig)
		prepare func(*testCluster)
		afterMs int64
		want    MaintenanceDue
	}{
		"time to live": {func(g *GroupConfig) { g.TimeToLiveMs = hour }, func(c *testCluster) { c.publishOne("a", expiringPacket()) }, second, MaintenanceDue{Expire: true}},
		"group's time to live": {func(g *GroupConfig) { g.TimeToLiveMs = hour }, func(c *testCluster) {
			c.do(settings(nil, nil, func(g *GroupConfig) { g.TimeToLiveMs = day }))
			c.publishOne("a", prioritized(PriorityLow))
		}, hour, MaintenanceDue{Expire: true}},
		"retention":     {nil, func(c *testCluster) { c.publish("a", 1) }, 7 * day, MaintenanceDue{Sweep: true}},
		"bytes":         {nil, func(c *testCluster) { c.publishRun("a", 101) }, 0, MaintenanceDue{Sweep: true}},
		"dead letter":   {nil, func(c *testCluster) { c.publish("a", 1); c.fail(1, "a") }, 3 * day, MaintenanceDue{Sweep: true}},
		"fence":         {nil, func(c *testCluster) { c.do(func(e *EntryBuilder) { e.AddFence([]byte("p"), 1) }) }, day, MaintenanceDue{Housekeep: true}},
		"idle producer": {nil, func(c *testCluster) { c.do(publishOf("a", positioned("p", 1, 1), positioned("q", 1, 1))) }, day, MaintenanceDue{Housekeep: true}},
		"dedup bucket":  {nil, func(c *testCluster) { c.publishOne("a", withID("x")) }, hour + hour/6, MaintenanceDue{Housekeep: true}},
		"parking":       {parks, func(c *testCluster) { c.publishRun("a", 20); c.fail(1, "a") }, 0, MaintenanceDue{Park: true}},
		"deleted group": {nil, func(c *testCluster) { c.do(dropOf(1)) }, 0, MaintenanceDue{Remove: true}},
	} {
		c := newCluster(t)
		c.do(settings(func(c *Config) { c.RetentionBytes, c.ProducerIdleMs, c.DeadRetentionMs = 100, day, 3*day }, x.group))
		c.do(backfillOf(1, 1))
		testkit.Equal(t, name+", at first", testkit.Must(c.first().MaintenanceDue(c.now)).Any(), false)
		x.prepare(c)
		if x.afterMs > 0 {
			testkit.Equal(t, name+", too early", testkit.Must(c.first().MaintenanceDue(c.now+x.afterMs-1)), MaintenanceDue{})
		}
		due := testkit.Must(c.first().MaintenanceDue(c.now + x.afterMs))
		testkit.Equal(t, name, answer(due, due.Any()), answer(x.want, true))
	}
}

// Each record of a lane hides itself from the time at which a higher priority's record is due.
func TestDelayedLaneIsListedOnceAtEachTime(t *testing.T) {
	c := newCluster(t)
	c.do(together(settings(nil, nil), backfillOf(1, 1)))
	start := c.now
	listed := func(want map[int64]string) {
		t.Helper()
		for ms, text := range want {
			lanes, _, nextMs, err := c.first().ReadyLanes(1, nil, start+ms, 9, nil)
			var names []string
			for _, e := range lanes {
				names = append(names, e.Repo, e.Priority.String())
			}
			testkit.Equal(t, fmt.Sprint("after ", ms, " ms"), answer(fmt.Sprint(names, max(nextMs-start, 0)), err), answer(text, nil))
		}
	}
	c.publishOne("a", prioritized(PriorityLow))
	testkit.Equal(t, "event", c.do(publishOf("a", delayedBy(PriorityHigh, 20))).Lanes, []LaneEvent{{Group: 1, Repo: "a", Priority: PriorityHigh, ReadyMs: start + 20, IndexMs: start + 20}})
	listed(map[int64]string{19: "[a low] 20", 20: "[a high] 0", 21: "[a high] 0"})
	c.publishOne("a", prioritized(PriorityNormal, func(p *PublishPacket) { p.DeliverAfterMs, p.TTLMs = 10, 5 }))
	listed(map[int64]string{9: "[a low] 10", 10: "[a normal] 20", 20: "[a high] 0"})
	c.publishOne("a", prioritized(PriorityLow))
	c.replicas[0].eff.Each(func(_ OpKind, k, _ []byte) {
		testkit.Equal(t, "an unchanged record is written", k[2] == record.TableReady, false)
	})
	c.now += 5
	c.do(expireOf(9))
	listed(map[int64]string{10: "[a low] 20", 20: "[a high] 0"})
	replay(t, c)
}

func TestPacketWithADamagedDeadLetterIsNotDone(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.publish("a", 1)
	first := c.fail(1, "a")
	c.endDead(DeadRedrive, DeadFilter{Group: 1}, 9)
	c.replicas[0].state.set(c.first().DeadKey(1, []byte("a"), c.fail(1, "a")), []byte{0xff})
	var corrupt *CorruptError
	if x, err := c.first().PacketStatus(1, []byte("a"), first, 0); !errors.As(err, &corrupt) {
		t.Errorf("standing %+v, error %v", x, err)
	}
}

func TestDemandOfExpandsOnlyANamespaceWithWork(t *testing.T) {
	rep := newReplica(t, Options{})
	rep.next(clusterSettings(1, nil))
	for id := namespace.ID(1); id <= 3; id++ {
		rep.next(together(setNamespaceOf(id, 1, Limits{}), setGroupIn(id, GroupID(id), nil)))
	}
	rep.next(publishOf(namespace.ID(2).Qualify("r"), packet("x")))
	rep.m.state.Namespaces.MaxQueued = 0
	rep.m.state.PackIdleNamespaces()
	rep.m.state.Namespaces.MaxQueued = 10
	var visited []GroupID
	for id := range GroupID(5) {
		rep.m.DemandOf(id, func(g *GroupConfig, _ [Priorities]uint64, _ bool) { visited = append(visited, g.ID) })
	}
	testkit.Equal(t, "visited, expanded", answer(visited, len(rep.m.state.Namespaces.Expanded)), answer([]GroupID{2}, 1))
}

// The leader repeats these queries all the time. Only the first may step over deleted records.
func TestRepeatedQueriesSkipTombstones(t *testing.T) {
	c := newCluster(t)
	state := c.replicas[0].state
	state.tombstones = newMemState()
	c.do(together(settings(nil, func(g *GroupConfig) { g.OrderPolicy, g.TimeToLiveMs = OrderPark, day }), backfillOf(1, 1)))
	c.do(publishOf("a", expiringPacket(), packet("x")))
	c.fail(1, "a")
	c.endDead(DeadDiscard, DeadFilter{Group: 1}, 9)
	c.now += 31 * day
	c.do(sweepOf(9))
	for round := range 2 {
		for _, name := range []string{"Runnable", "Due", "DeadLetters"} {
			state.skipped = 0
			testkit.Equal(t, name, everyQuery(nil, 1, 0)[name](c.first()), nil)
			testkit.Equal(t, fmt.Sprint(name, " steps over tombstones in round ", round), state.skipped > 0, round == 0)
		}
	}
}

func TestLaneChangesNameCursorsAndDeadLetters(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.do(publishOf("a", prioritized(PriorityHigh), withID("id"), prioritized(PriorityLow)))
	lane, dead := string(c.first().LaneKey(1, []byte("a"))), string(c.first().DeadKey(1, []byte("a"), 1))
	changes := func(what string, want ...[]any) {
		t.Helper()
		var got [][]any
		c.replicas[0].eff.EachLaneChange(func(key []byte, cursors [Priorities]Seq, dead bool) {
			got = append(got, answer(string(key), cursors, dead))
		})
		testkit.Equal(t, what, got, want)
	}
	c.fail(1, "a")
	changes("rejected", answer(dead, [Priorities]Seq{}, true), answer(lane, [Priorities]Seq{1, 1, 2}, false))
	c.got(1, "a")
	c.now += day
	c.do(housekeepOf(9))
	changes("other tables")
	c.endDead(DeadDiscard, DeadFilter{Group: 1}, 9)
	changes("discarded", answer(dead, [Priorities]Seq{}, true))
}
