package repository

import (
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

func paidRecords() []goldenRecord {
	g := DefaultGroupConfig("g")
	g.MaxAttempts, g.MaxPaidAttempts, g.OrderPolicy = 25, 5, OrderBlockUnlessRejected
	s := Settle{Group: 3, Repo: []byte("acme/api"), Token: 500, Kind: SettleRetry, Failed: 7, Unstarted: 1, Paid: true}
	return []goldenRecord{{"value/group-settings-paid", g.Append(nil)}, {"entry/settle-paid", entry(1, settleOf(s))}}
}

func blockingAfterOneAttempt(g *GroupConfig) {
	g.OrderPolicy, g.MaxAttempts = OrderBlockUnlessRejected, 1
}

func TestOnlyADecisionLetsALaterPacketPass(t *testing.T) {
	for _, x := range []struct {
		reason Reason
		end    func(*testCluster)
		blocks Seq
	}{
		{ReasonAttempts, func(c *testCluster) { c.retry(1, "a") }, 1},
		{ReasonPoison, func(c *testCluster) {
			token := c.mustGrant(1, "a", 1).Token
			c.settle(Settle{Group: 1, Repo: []byte("a"), Token: token, Kind: SettleExpire})
		}, 1},
		{ReasonBudget, func(c *testCluster) {
			c.changeGroup(1, func(g *GroupConfig) { g.Budget = 100 })
			c.grantAtCost("a", 101)
		}, 1},
		{ReasonRejected, func(c *testCluster) { c.fail(1, "a") }, 0},
		{ReasonExpired, func(c *testCluster) {
			c.now += minute
			c.runMaintenance()
		}, 0},
	} {
		c := newCostlyCluster(t, blockingAfterOneAttempt)
		c.do(publishOf("a", expiringIn(PriorityNormal, 30*second), prioritized(PriorityNormal)))
		x.end(c)
		dead, _, _ := c.first().DeadLetter(1, []byte("a"), 1)
		testkit.Equal(t, "reason, blocker", answer(dead.Reason, c.lane(1, "a").Blocked), answer(x.reason, x.blocks))
	}
}

func TestBlockerStopsEveryPriorityAndValueUntilItIsSuperseded(t *testing.T) {
	c := newCostlyCluster(t, func(g *GroupConfig) { blockingAfterOneAttempt(g); g.NewestBy = "kind" })
	c.push("a", "b")
	c.retry(1, "r")
	c.do(publishOf("r", prioritized(PriorityHigh)))
	testkit.Equal(t, "while blocked", c.take(1, "r"), []Seq(nil))
	c.push("a")
	testkit.Equal(t, "with a successor", c.take(1, "r"), []Seq{3, 2, 4})
}

func TestUnorderedPacketNeverBlocks(t *testing.T) {
	c, repo := newCostlyCluster(t, blockingAfterOneAttempt), wire.UnorderedRepo("r", "id")
	c.do(publishOf(repo, withID("id")))
	c.retry(1, repo)
	testkit.Equal(t, "dead letters, blocker", answer(len(c.deadSeqs(1)), c.lane(1, repo).Blocked), answer(1, Seq(0)))
}

func TestChangedPolicyFreesOnlyTheLanesThatItDoesNotBlock(t *testing.T) {
	c := newCostlyCluster(t, func(g *GroupConfig) { g.OrderPolicy, g.MaxAttempts = OrderBlock, 1 })
	c.publish("failed", 2)
	c.publish("rejected", 2)
	c.retry(1, "failed")
	c.fail(1, "rejected")
	for _, x := range []struct {
		policy           OrderPolicy
		failed, rejected Seq
	}{{OrderBlockUnlessRejected, 1, 0}, {OrderBlock, 1, 0}, {OrderBlockUnlessRejected, 1, 0}, {OrderSkip, 0, 0}} {
		c.changeGroup(1, ordered(x.policy))
		c.runMaintenance()
		testkit.Equal(t, x.policy.String(), answer(c.lane(1, "failed").Blocked, c.lane(1, "rejected").Blocked), answer(x.failed, x.rejected))
	}
}

func TestRejectedPacketsHideNoBlockedLaneFromTheWatch(t *testing.T) {
	c := newCostlyCluster(t, blockingAfterOneAttempt)
	for _, repo := range []string{"a", "b", "c"} {
		c.publish(repo, 1)
		c.fail(1, repo)
	}
	c.publish("z", 1)
	c.retry(1, "z")
	names, capped, err := c.first().LanesToWatch(1, c.now, 2, 1)
	testkit.Equal(t, "watched", answer(names, capped, err), answer([]string{"z"}, false, nil))
}

func TestPaidFailureEndsAPacketEarlier(t *testing.T) {
	c := newCostlyCluster(t, func(g *GroupConfig) {
		g.OrderPolicy, g.MaxAttempts, g.MaxPaidAttempts = OrderBlockUnlessRejected, 25, 2
	})
	var decoded record.GroupConfig
	testkit.NoError(t, decoded.Decode(paidRecords()[0].bytes))
	testkit.Equal(t, "decoded", decoded.MaxPaidAttempts, 5)
	c.publish("a", 2)
	for i, paid := range []bool{true, false, false, true} {
		testkit.Equal(t, "blocker before the last attempt", answer(i, c.lane(1, "a").Blocked), answer(i, Seq(0)))
		c.now += minute
		c.mustGrant(1, "a", 1)
		c.settleLease("a", Settle{Kind: SettleRetry, Paid: paid})
	}
	dead, _, _ := c.first().DeadLetter(1, []byte("a"), 1)
	testkit.Equal(t, "reason, blocker", answer(dead.Reason, c.lane(1, "a").Blocked), answer(ReasonAttempts, Seq(1)))
}
