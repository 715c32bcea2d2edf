package repository

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/testkit"
)

// A packet may end before or after the backfill has counted it.
func TestWaitingCountIsRightWhereverTheBackfillWasInterrupted(t *testing.T) {
	for steps := range 13 {
		c := newCluster(t)
		c.publishRun("b", 2) // from before the start
		c.now++
		for _, repo := range []string{"a", "b", "c"} {
			for i := range uint64(2) {
				c.do(publishOf(repo, prioritized(PriorityHigh), packet("x"), expiringIn(PriorityNormal, (2-i)*second), prioritized(PriorityLow)))
			}
		}
		g := c.startingAt(c.now)
		for range steps {
			c.do(backfillOf(g, 2))
		}
		c.replicas[1].restart()
		c.now += second
		c.do(expireOf(9))
		c.publishOne("c", prioritized(PriorityLow))
		c.publishOne("b", prioritized(PriorityHigh))
		for _, n := range []uint32{3, 3, 1} {
			c.complete(g, "b", n)
		}
		c.do(backfillOf(g, 99))
		testkit.Equal(t, fmt.Sprint("after ", steps, " steps"), answer(c.depth(g)), answer([Priorities]uint64{4, 6, 6}, uint64(3)))
	}
}

func TestPacketOfTheCreatingEntryIsCountedOnceWhereverTheBackfillStands(t *testing.T) {
	for limit := range uint32(8) {
		c := newCluster(t)
		mixed := func(repo string) func(*EntryBuilder) {
			return publishOf(repo, prioritized(PriorityHigh), packet("x"), prioritized(PriorityLow))
		}
		both := together(mixed("a"), mixed("b"))
		c.do(both)
		timed := settings(nil, func(g *GroupConfig) { g.Start, g.StartMs = StartTime, c.now })
		c.do(together(timed, backfillOf(1, limit), both))
		c.replicas[1].restart()
		c.do(backfillOf(1, 99))
		testkit.Equal(t, fmt.Sprint("limit ", limit), answer(c.depth(1)), answer([Priorities]uint64{4, 4, 4}, uint64(0)))
	}
}

func dormantOf(groups ...GroupID) func(*EntryBuilder) {
	return func(e *EntryBuilder) {
		for _, g := range groups {
			e.AddDormant(g)
		}
	}
}

// Only a plain group with a complete ready index becomes dormant.
func TestWhichGroupsAreDormant(t *testing.T) {
	c := newCluster(t)
	c.do(publishToMany(3, packet("x")))
	step := func(what string, build func(*EntryBuilder), active int, candidates, pending []GroupID) {
		t.Helper()
		testkit.Equal(t, what+": active", c.do(build).ActiveGroups, active)
		c.replicas[1].restart()
		for _, r := range c.replicas {
			testkit.Equal(t, what, answer(r.m.ActiveGroups(), r.m.DormancyCandidates(0), r.m.PendingBackfills()), answer(active, candidates, pending))
		}
	}
	step("new", settings(nil, nil, canary, func(g *GroupConfig) { g.TimeToLiveMs = hour }, func(g *GroupConfig) { g.Start = StartLatest }), 3, nil, []GroupID{3})
	step("during a backfill", backfillOf(1, 1), 4, nil, []GroupID{1, 3})
	step("the backfill does not restart", dormantOf(1), 4, nil, []GroupID{1, 3})
	step("complete", together(backfillOf(1, 9), backfillOf(2, 9), backfillOf(3, 9), backfillOf(9, 9)), 4, []GroupID{1}, nil)
	step("dormant", dormantOf(1, 2, 3, 4, 9), 3, nil, nil)
	for g := GroupID(1); g <= 5; g++ {
		testkit.Equal(t, fmt.Sprint("group ", g, " needs a backfill"), c.first().Backfilling(g), g == 1)
	}
}

func TestDormantGroupCostsNothingAndLosesNothing(t *testing.T) {
	c := newCluster(t)
	c.do(together(settings(nil, nil), backfillOf(1, 9)))
	c.publish("a", 1)
	c.got(1, "a")
	c.do(dormantOf(1))
	res := c.do(together(publishOf("a", packet("x")), publishOf("b", packet("x"))))
	testkit.Equal(t, "events and records", answer(len(res.Lanes), c.records(record.TableLane, record.TableReady)), answer(0, []int{1, 0}))
	c.do(backfillOf(1, 9))
	testkit.Equal(t, "ready", c.runnable(1), []LaneEvent{{Group: 1, Repo: "a", Priority: PriorityNormal, IndexMs: c.now}, {Group: 1, Repo: "b", Priority: PriorityNormal, IndexMs: c.now}})
}
