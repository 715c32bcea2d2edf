package repository

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
)

func ordered(p OrderPolicy) func(*GroupConfig) {
	return func(g *GroupConfig) { g.OrderPolicy = p }
}

// reorder changes a group's policy.
func (c *testCluster) reorder(p OrderPolicy) {
	c.t.Helper()
	c.do(func(e *EntryBuilder) {
		g := DefaultGroupConfig("g1")
		g.ID, g.Version, g.OrderPolicy = 1, c.first().state.Group(1).Cfg.Version+1, p
		e.AddSetGroup(&g)
	})
}

// An expired packet is obsolete, so under every policy the lane continues with the next packet.
func TestExpiryNeitherHoldsNorParks(t *testing.T) {
	for _, p := range []OrderPolicy{OrderSkip, OrderBlock, OrderPark} {
		for _, granted := range []bool{false, true} {
			t.Run(fmt.Sprint(p, granted), func(t *testing.T) {
				c := newCluster(t)
				c.do(settings(nil, ordered(p)))
				c.do(publishOf("a", prioritized(PriorityNormal, func(it *PublishPacket) { it.TTLMs = minute }), packet("next")))
				c.now += minute
				if !granted { // otherwise the grant expires it
					c.runMaintenance()
				}
				if x := c.mustGrant(1, "a", 10); len(x.Packets) != 1 || x.Packets[0].Seq != 2 {
					t.Errorf("granted %+v", x)
				}
				if d, ok, err := c.first().DeadLetter(1, []byte("a"), 1); err != nil || !ok || d.Reason != ReasonExpired {
					t.Errorf("dead letter: %+v, %v, %v", d, ok, err)
				}
				c.compare()
			})
		}
	}
}

// A delayed packet holds back the later packets of its priority, and no others.
func TestDelayHoldsWhatIsBehind(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	delayed := prioritized(PriorityNormal, func(it *PublishPacket) { it.DeliverAfterMs = minute })
	c.do(publishOf("a", delayed, packet("behind"), prioritized(PriorityLow)))
	c.do(publishOf("b", packet("another repository")))
	if x := c.mustGrant(1, "a", 10); len(x.Packets) != 1 || x.Packets[0].Seq != 3 {
		t.Errorf("granted %+v, want the low one", x)
	}
	c.mustGrant(1, "b", 10)
	c.settle(Settle{Group: 1, Repo: []byte("a"), Token: c.lane(1, "a").Token, Through: 3})
	if x := c.grant(1, "a", 10); x.Code != NotReady || x.ReadyMs != c.now+minute {
		t.Errorf("granted %+v", x)
	}
	c.now += minute
	if x := c.mustGrant(1, "a", 10); len(x.Packets) != 2 {
		t.Errorf("granted %+v", x)
	}
}

// When a group's policy changes away from block, its blocked lanes continue under the new policy, a
// limited number per entry.
func TestPolicyFreesHeldLanes(t *testing.T) {
	const lanes = 10
	held := func(t *testing.T) *testCluster {
		c := newCluster(t)
		c.do(settings(nil, ordered(OrderBlock), ordered(OrderBlock)))
		for i := range lanes {
			repo := fmt.Sprintf("r%d", i)
			c.publish(repo, 4)
			c.fail(1, repo)
			c.fail(2, repo)
		}
		if n := len(c.runnable(1)); n != 0 {
			t.Fatalf("%d lanes can run", n)
		}
		return c
	}
	for _, p := range []OrderPolicy{OrderSkip, OrderPark} {
		t.Run(fmt.Sprint("policy ", p), func(t *testing.T) {
			c := held(t)
			c.reorder(p)
			c.do(func(e *EntryBuilder) { e.AddPark(3) })
			if n := len(c.runnable(1)); n > 3 {
				t.Errorf("one entry freed %d lanes", n)
			}
			c.replicas[1].restart()
			c.runMaintenance()
			waiting, dead := c.depth(1)
			if n := len(c.runnable(1)); p == OrderSkip && (n != lanes || dead != lanes || waiting[PriorityNormal] != 3*lanes) ||
				p == OrderPark && (n != 0 || dead != 4*lanes || waiting[PriorityNormal] != 0) {
				t.Errorf("%d lanes can run, %v wait, %d are dead", n, waiting, dead)
			}
			if n := len(c.runnable(2)); n != 0 {
				t.Errorf("%d lanes of the other group can run", n)
			}
			c.compare()
			checkState(t, c.replicas[0])
		})
	}
	t.Run("and blocks again", func(t *testing.T) {
		c := held(t)
		c.reorder(OrderSkip)
		c.reorder(OrderBlock)
		c.runMaintenance()
		if n := len(c.runnable(1)); n != 0 {
			t.Errorf("%d lanes can run", n)
		}
		c.compare()
	})
}

// A redrive or discard follows the new policy, even before the background task has unblocked the lane.
func TestChangedPolicyAppliesAtOnce(t *testing.T) {
	for _, x := range []struct {
		policy          OrderPolicy
		action          DeadAction
		delivered, dead []Seq
	}{
		{OrderSkip, DeadRedrive, []Seq{2, 3}, nil},
		{OrderPark, DeadRedrive, []Seq{3}, []Seq{2}},
		{OrderPark, DeadDiscard, nil, []Seq{2}},
	} {
		for _, unblocked := range []bool{true, false} {
			c := newCluster(t)
			c.do(settings(nil, ordered(OrderBlock)))
			c.publish("a", 2)
			c.fail(1, "a")
			if c.reorder(x.policy); unblocked {
				c.runMaintenance()
			}
			c.endDead(x.action, DeadFilter{Group: 1, Repo: []byte("a"), Seq: 1}, 9)
			c.runMaintenance()
			testkit.Equal(t, fmt.Sprint(x, unblocked), [][]Seq{c.take(1, "a"), c.deadSeqs(1)}, [][]Seq{x.delivered, x.dead})
			c.compare()
			checkState(t, c.replicas[0])
		}
	}
}

// Lanes that stayed blocked after such a change with legacy.BlocksStay continue once the level rises.
func TestCorrectedRulesFreeHeldLanes(t *testing.T) {
	c := newCluster(t)
	c.do(settings(func(cfg *Config) { cfg.FeatureLevel = under(legacy.BlocksStay) }, ordered(OrderBlock), ordered(OrderBlock)))
	for _, repo := range []string{"a", "b"} {
		c.publish(repo, 2)
		c.fail(1, repo)
		c.fail(2, repo)
	}
	c.reorder(OrderSkip)
	c.runMaintenance()
	if n := len(c.runnable(1)); n != 0 {
		t.Fatalf("under the former rules %d lanes can run", n)
	}
	c.do(settings(func(cfg *Config) { cfg.Version = 2 }))
	c.replicas[1].restart()
	c.runMaintenance()
	if one, two := len(c.runnable(1)), len(c.runnable(2)); one != 2 || two != 0 {
		t.Errorf("%d lanes can run, and %d of the group that blocks", one, two)
	}
	if x := c.mustGrant(1, "a", 10); len(x.Packets) != 1 {
		t.Errorf("granted %+v", x)
	}
	c.compare()
	checkState(t, c.replicas[0])
}

// Other builds write the task only after a policy that blocks, and the replicas must agree.
func TestUnblockingIsScheduledOnlyWhereNeeded(t *testing.T) {
	c := newClusterAt(t, feature.Newest, ordered(OrderSkip))
	c.publish("a", 1)
	c.fail(1, "a")
	c.reorder(OrderPark)
	testkit.Equal(t, "tasks", c.records(record.TableParking), []int{0})
}
