package repository

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

func statefulBlocking(g *GroupConfig) { g.Stateful, g.OrderPolicy = true, OrderBlock }

// deletedWithin runs the sweeps of the given number of days, and sums up what they report as deleted.
func (c *testCluster) deletedWithin(days int) map[Deleted]int {
	sums := map[Deleted]int{}
	for range 4 * days {
		for c.now += day / 4; c.dueIn(0).Sweep; {
			for _, x := range c.do(sweepOf(4)).Deleted {
				sums[x.What] += x.Count
			}
		}
	}
	return sums
}

func TestRetentionSparesAStatefulGroupAndNoOther(t *testing.T) {
	c := newClusterAt(t, feature.Newest, statefulBlocking, withPolicy(OrderSkip))
	c.publish("r", 2)
	c.maintainFor(3*day, day)
	c.publish("r", 1)
	c.maintainFor(4*day, day)
	testkit.Equal(t, "dead letters after 7 days", [][]Seq{c.deadSeqs(1), c.deadSeqs(2)}, [][]Seq{nil, {1, 2}})
	c.maintainFor(60*day, day)
	testkit.Equal(t, "delivered after 67 days", [][]Seq{c.take(1, "r"), c.take(2, "r"), c.retainedSeqs("r")}, [][]Seq{{1, 2, 3}, nil, nil})
	c.compare()
}

func TestStatefulGroupKeepsItsBlockerOnceTheLevelIsRaised(t *testing.T) {
	for _, level := range []uint64{feature.NeededStays - 1, feature.NeededStays} {
		c := newClusterAt(t, level, statefulBlocking)
		c.publish("r", 2)
		c.fail(1, "r")
		c.do(clusterSettings(9, func(c *Config) { c.FeatureLevel = feature.Newest }))
		found := map[GroupID]OldestDead{}
		testkit.Must(c.first().FindOldestDead(found, nil))
		testkit.Equal(t, "announced, and deleted", []int{len(found), len(c.deletedWithin(70))}, []int{0, 0})
		c.redriveAll(1)
		testkit.Equal(t, fmt.Sprint("delivered, from level ", level), c.take(1, "r"), []Seq{1, 2})
		c.compare()
	}
}

func TestStatefulGroupKeepsARedrivenPacketButNotAnExpiredOne(t *testing.T) {
	c := newClusterAt(t, feature.Newest, statefulBlocking)
	c.do(publishOf("r", expiringIn(PriorityNormal, minute)))
	c.maintainFor(hour, hour)
	testkit.Equal(t, "after its time to live", c.deadSeqs(1), []Seq{1})
	c.redriveAll(1)
	c.maintainFor(40*day, day)
	testkit.Equal(t, "delivered", c.take(1, "r"), []Seq{2})
}

func TestRetentionBlocksUntilADecision(t *testing.T) {
	for action, want := range map[DeadAction][]Seq{DeadRedrive: {1, 2, 3}, DeadDiscard: {2, 3}} {
		c := newClusterAt(t, feature.Newest, withPolicy(OrderBlockUnlessRejected))
		c.publish("r", 2)
		c.maintainFor(20*day, day)
		c.publish("r", 1)
		testkit.Equal(t, "dead, and delivered", [][]Seq{c.deadSeqs(1), c.take(1, "r")}, [][]Seq{{1}, nil})
		c.endDead(action, DeadFilter{Group: 1}, 9)
		c.replicas[0].restart()
		c.maintainFor(6*day, day)
		testkit.Equal(t, "delivered six days after the decision", c.take(1, "r"), want)
		c.compare()
	}
}

func TestRedrivenPacketBlocksAtItsRetention(t *testing.T) {
	c := newClusterAt(t, feature.Newest, withPolicy(OrderBlockUnlessRejected))
	c.publish("r", 2)
	c.fail(1, "r")
	c.fail(1, "r")
	c.redriveAll(1)
	c.maintainFor(8*day, day)
	c.publish("r", 1)
	testkit.Equal(t, "dead, and delivered", [][]Seq{c.deadSeqs(1), c.take(1, "r")}, [][]Seq{{3}, nil})
	c.redriveAll(1)
	testkit.Equal(t, "after the redrive", c.take(1, "r"), []Seq{3, 4, 5})
	c.compare()
}

func TestRetentionBlocksNothingThatNeedsNoOrder(t *testing.T) {
	c := newClusterAt(t, feature.Newest, withPolicy(OrderBlockUnlessRejected), func(g *GroupConfig) {
		g.OrderPolicy, g.OnExpiry = OrderBlockUnlessRejected, ExpiryDelete
	})
	unordered := wire.UnorderedRepo("u", "x")
	c.do(publishOf(unordered, withID("x")))
	c.publish("r", 2)
	testkit.Equal(t, "deleted", c.deletedWithin(8), map[Deleted]int{DeletedExpired: 3})
	c.publish("r", 1)
	testkit.Equal(t, "delivered, and stored", answer(c.take(2, "r"), c.backlogs(unordered)), answer([]Seq{3}, []uint64{0}))
}

func TestForgottenGroupFreesItsDiskAndStaysBlocked(t *testing.T) {
	c := newClusterAt(t, feature.Newest, withPolicy(OrderBlockUnlessRejected))
	c.publish("r", 20)
	c.do(publishOf("r", prioritized(PriorityHigh)))
	testkit.Equal(t, "deleted within 36 days", len(c.deletedWithin(36)), 0)
	c.publish("r", 2)
	deleted := c.deletedWithin(1)
	testkit.Equal(t, "deleted on the next day", deleted[DeletedDeadLetters]+deleted[DeletedExpired], 21)
	testkit.Equal(t, "stored, dead, and delivered", [][]Seq{c.retainedSeqs("r"), c.deadSeqs(1), c.take(1, "r")}, [][]Seq{{22, 23}, {22}, nil})
	c.deletedWithin(36)
	testkit.Equal(t, "stored, and dead, 37 days after the last packet", [][]Seq{c.retainedSeqs("r"), c.deadSeqs(1)}, [][]Seq{nil, nil})
	c.compare()
}

func TestRetentionBytesRefusesWhatItMayNotEnd(t *testing.T) {
	for name, holder := range map[string]func(*GroupConfig){"stateful": statefulBlocking, "blocking": withPolicy(OrderBlockUnlessRejected)} {
		t.Run(name, func(t *testing.T) {
			held := func(g *GroupConfig) { holder(g); g.Filter = ofRepos("held*") }
			c := newClusterAt(t, feature.Newest, held, func(g *GroupConfig) { g.OrderPolicy, g.Filter = OrderSkip, ofRepos("other") })
			for i := range 20 {
				c.now += second
				c.publish(fmt.Sprint("held", i), 1)
			}
			c.now += second
			c.publish("other", 2)
			c.do(clusterSettings(9, func(c *Config) { c.FeatureLevel, c.RetentionBytes = feature.Newest, 1 }))
			c.maintainFor(2*hour, hour)
			g, _ := c.first().GroupByID(1)
			testkit.Equal(t, "stored, dead, and the cause of refusals", answer(c.backlogs("held0", "other"), len(c.deadSeqs(1)), c.first().FullOfExtendedBy()),
				answer([]uint64{1, 0}, 0, g.Name))
			c.compare()
		})
	}
}
