package repository

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
)

// borrowAll makes the test's only partition borrow the whole free part of the group's limits.
func (c *testCluster) borrowAll(g GroupID) {
	a, _ := c.first().Allowance(g, c.now)
	c.do(lendOf(Lend{Group: g, Loan: a.Loan, Used: a.Used, Want: KeepAll}))
	c.do(borrowOf(Borrow{g, testkit.Must(c.first().Lender(g, 0, c.now)).Loan, KeepAll}))
}

// limitedCluster returns a partition with packets in the repositories "a" to "e". The partition has borrowed its group's whole limits.
func limitedCluster(t *testing.T, change func(*GroupConfig)) *testCluster {
	c := newCostlyCluster(t, change)
	for _, repo := range []string{"a", "b", "c", "d", "e"} {
		c.publishRun(repo, 40)
	}
	c.borrowAll(1)
	return c
}

func budgetOf(n uint64) func(*GroupConfig) {
	return func(g *GroupConfig) { g.Budget, g.BudgetPeriodMs = n, minute }
}

func (c *testCluster) grantAtCost(repo string, cost uint32) Code {
	return c.do(c.costedGrantOf(1, repo, 9, cost)).Grants[0].Code
}

// settleLease settles all packets of group 1's lease on the repository.
func (c *testCluster) settleLease(repo string, s Settle) *Results {
	l := c.lane(1, repo)
	if s.Group, s.Repo, s.Token, s.Through = 1, []byte(repo), l.Token, l.Last; s.Kind.IsFailure() {
		s.Through, s.Failed = 0, l.HeadSeq
	}
	return c.do(settleOf(s))
}

func (c *testCluster) allowance() *Allowance {
	a, _ := c.first().Allowance(1, c.now)
	return &a
}

func TestRateLimitIsASlidingWindow(t *testing.T) {
	c := limitedCluster(t, func(g *GroupConfig) { g.RateLimit, g.RatePeriodMs = 2, minute })
	start := c.now
	testkit.Equal(t, "packets of a lease", len(c.mustGrant(1, "a", 9).Packets), 1)
	c.now += 30 * second
	c.mustGrant(1, "b", 9)
	c.now = start + minute
	testkit.Equal(t, "within the period", c.grant(1, "c", 1).Code, Limited)
	c.now = c.allowance().FreesAtMs
	testkit.Equal(t, "after the first charge", answer(c.grant(1, "c", 1).Code, c.grant(1, "d", 1).Code), answer(OK, Limited))
}

func TestRateLimitPerSecondShortensALease(t *testing.T) {
	c := limitedCluster(t, func(g *GroupConfig) { g.RateLimit = 10 })
	testkit.Equal(t, "leases", answer(len(c.mustGrant(1, "a", 7).Packets), len(c.mustGrant(1, "b", 7).Packets), c.grant(1, "c", 7).Code), answer(7, 3, Limited))
}

func TestMaxInFlightCountsEarlierLeases(t *testing.T) {
	c := limitedCluster(t, nil)
	c.mustGrant(1, "a", 1)
	c.changeGroup(1, func(g *GroupConfig) { g.MaxInFlight = 2 })
	testkit.Equal(t, "without a share", c.grant(1, "b", 1).Code, Limited)
	c.borrowAll(1)
	testkit.Equal(t, "with one", answer(c.grant(1, "b", 1).Code, c.grant(1, "c", 1).Code), answer(OK, Limited))
	c.cancel("a", 1, "")
	testkit.Equal(t, "after a revocation", c.grant(1, "c", 1).Code, OK)
}

func TestSettlementCorrectsTheCost(t *testing.T) {
	c := limitedCluster(t, budgetOf(100))
	testkit.Equal(t, "grants", answer(c.grant(1, "a", 1).Code, c.grantAtCost("a", 60), c.grantAtCost("b", 60)), answer(Limited, OK, Limited))
	outdated := c.costedGrantOf(1, "a", 1, 1)
	c.settleLease("a", Settle{Cost: new(uint32(40))})
	testkit.Equal(t, "the cost of another packet", c.do(outdated).Grants[0].Code, NotReady)
	testkit.Equal(t, "after a refund", c.grantAtCost("b", 60), OK)
	c.now += 30 * second
	c.settleLease("b", Settle{Cost: new(uint32(150))})
	testkit.Equal(t, "a debt", c.allowance().Used[ResourceCost], 190)
	c.now += 35 * second
	testkit.Equal(t, "the debt counts from the settlement", answer(c.grantAtCost("c", 11), c.grantAtCost("c", 10)), answer(Limited, OK))
}

func TestReportedDebtIsNotLentToOthers(t *testing.T) {
	c := newCostlyCluster(t, budgetOf(100))
	c.do(lendOf(Lend{Group: 1, Partition: 1, Want: Amount{ResourceCost: 30}}))
	c.do(lendOf(Lend{Group: 1, Partition: 1, Used: Amount{ResourceCost: 80}}))
	free := func() uint64 { return testkit.Must(c.first().Lender(1, 2, c.now)).Free[ResourceCost] }
	testkit.Equal(t, "free", free(), 20)
	c.now += 2 * minute
	testkit.Equal(t, "free once the debt has expired", free(), 70)
}

func TestPacketAboveTheWholeBudgetBlocksOnlyAStatefulGroup(t *testing.T) {
	for stateful, want := range map[bool]Code{false: OK, true: Halted} {
		c := newCostlyCluster(t, func(g *GroupConfig) { g.Budget, g.OrderPolicy, g.Stateful = 100, OrderBlock, stateful })
		c.do(publishOf("a", prioritized(PriorityLow), prioritized(PriorityLow)))
		c.grantAtCost("a", 101)
		c.borrowAll(1)
		testkit.Equal(t, "dead letters, next grant", answer(len(c.deadSeqs(1)), c.grantAtCost("a", 100)), answer(1, want))
	}
}

func TestRechargeMovesTheCharge(t *testing.T) {
	c := limitedCluster(t, budgetOf(100))
	c.grantAtCost("a", 70)
	token := c.lane(1, "a").Token
	recharge := func(e *EntryBuilder) { e.AddRecharge(1, []byte("a"), token) }
	c.now += 50 * second
	c.do(together(recharge, recharge))
	c.now += 50 * second
	testkit.Equal(t, "used", c.allowance().Used[ResourceCost], 70)
	c.settleLease("a", Settle{Cost: new(uint32(5))})
	c.do(recharge)
	testkit.Equal(t, "used after a refund", c.allowance().Used[ResourceCost], 5)
}

func TestHoldEndsGradually(t *testing.T) {
	c := limitedCluster(t, nil)
	c.mustGrant(1, "a", 1)
	c.mustGrant(1, "e", 1)
	testkit.Equal(t, "held", c.settleLease("a", Settle{Kind: SettleRetry, HoldGroup: true, RetryAfterMs: minute}).Held, []GroupID{1})
	c.settleLease("e", Settle{}) // this lease does not count as a trial, because it was granted before the hold
	c.borrowAll(1)
	testkit.Equal(t, "during the hold", answer(c.grant(1, "b", 1).Code, c.allowance().FreesAtMs), answer(Limited, c.now+minute))
	c.now += minute
	for _, want := range []int{1, 2, 4} {
		c.borrowAll(1)
		var leased []string
		for _, repo := range []string{"a", "b", "c", "d", "e"} {
			if x := c.grant(1, repo, 9); x.Code == OK {
				leased = append(leased, repo)
				testkit.Equal(t, "attempt, packets", answer(x.Attempt, len(x.Packets)), answer(uint32(1), 1))
			}
		}
		testkit.Equal(t, "trials", len(leased), want)
		for _, repo := range leased {
			c.settleLease(repo, Settle{})
		}
	}
	for range HoldAnswers - 7 {
		c.complete(1, "a", 1)
	}
	_, limited := c.first().Allowance(1, c.now)
	testkit.Equal(t, "after the hold", answer(limited, len(c.mustGrant(1, "a", 9).Packets)), answer(false, 9))
}

func TestHoldOfAnotherPartitionIsKept(t *testing.T) {
	c := limitedCluster(t, nil)
	hold := func(epoch uint64, forMs int64) {
		c.do(borrowOf(Borrow{1, Loan{Hold: Hold{Epoch: epoch, UntilMs: c.now + forMs}}, KeepAll}))
	}
	hold(5, minute)
	hold(6, second)
	hold(4, second)
	c.now += minute - 1
	c.borrowAll(1)
	testkit.Equal(t, "hold, grant", answer(c.allowance().Loan.Hold, c.grant(1, "a", 1).Code), answer(Hold{Epoch: 6, UntilMs: c.now + 1}, Limited))
}

// Three partitions grant as much as they may, while their loan messages are repeated, lost and reordered. The limits must still hold.
func TestLoansNeverExceedTheLimits(t *testing.T) {
	const rate, budget, slots = 12, 60, 4
	type charge struct {
		atMs int64
		cost uint32
	}
	for seed := range uint64(3) {
		rng := rand.New(rand.NewPCG(seed, 3))
		var partitions []*testCluster
		for range 3 {
			partitions = append(partitions, newCostlyCluster(t, func(g *GroupConfig) {
				g.RateLimit, g.RatePeriodMs, g.Budget, g.BudgetPeriodMs, g.MaxInFlight = rate, minute, budget, minute, slots
			}))
		}
		home, leased := partitions[0], 0
		var messages []func()
		var charges []charge
		for range 3000 {
			id, repo := PartitionID(rng.IntN(3)), fmt.Sprint(rng.IntN(3))
			switch c, k := partitions[id], rng.IntN(10); {
			case k < 2:
				a := c.allowance()
				x := Lend{Group: 1, Partition: id, Loan: a.Loan, Used: a.Used, Want: Amount{rng.Uint64N(rate), rng.Uint64N(budget), rng.Uint64N(slots)}}
				keep := []Amount{{}, KeepAll, KeepAll}[rng.IntN(3)]
				messages = append(messages, func() {
					home.do(lendOf(x))
					answer := Borrow{1, testkit.Must(home.first().Lender(1, id, home.now)).Loan, keep}
					messages = append(messages, func() { c.do(borrowOf(answer)) })
				})
			case k < 6 && len(messages) > 0:
				messages[max(len(messages)-1-rng.IntN(1+rng.IntN(12)), 0)]()
			case c.lane(1, repo).Token != 0:
				c.settleLease(repo, Settle{})
				leased--
			default:
				if cost := 1 + rng.Uint32N(9); c.lane(1, repo).Waiting && c.grantAtCost(repo, cost) == OK {
					charges, leased = append(charges, charge{c.now, cost}), leased+1
				} else if !c.lane(1, repo).Waiting {
					c.publishRun(repo, 1)
				}
			}
			var packets, cost uint32
			for i := len(charges) - 1; i >= 0 && charges[i].atMs >= home.now-minute; i-- {
				packets, cost = packets+1, cost+charges[i].cost
			}
			if packets > rate || cost > budget || leased > slots {
				t.Fatalf("seed %d: %d packets and a cost of %d in a minute, and %d leases", seed, packets, cost, leased)
			}
			for _, c := range partitions {
				c.now += 200
			}
		}
		testkit.Equal(t, fmt.Sprint(len(charges), " grants are enough to tell"), len(charges) > 4*rate, true)
	}
}

func TestUsedShareIsNotReturned(t *testing.T) {
	c := limitedCluster(t, func(g *GroupConfig) { g.RateLimit = 20 })
	c.mustGrant(1, "a", 7)
	c.do(borrowOf(Borrow{Group: 1, Loan: c.allowance().Loan}))
	testkit.Equal(t, "share", c.allowance().Share[ResourcePackets], 7)
}

func TestPacketAboveTheBudgetStopsNoRepository(t *testing.T) {
	for _, policy := range []OrderPolicy{OrderBlock, OrderPark} {
		c := limitedCluster(t, func(g *GroupConfig) { g.Budget, g.OrderPolicy = 100, policy })
		testkit.Equal(t, "grants", answer(c.grantAtCost("a", 101), c.grantAtCost("a", 100)), answer(NotReady, OK))
	}
}

func TestPacketAboveTheWholeBudgetIsDeadAndStopsNoOther(t *testing.T) {
	for _, policy := range []OrderPolicy{OrderSkip, OrderBlock, OrderPark} {
		c := newClusterAt(t, feature.Newest, func(g *GroupConfig) { g.Budget, g.OrderPolicy = 100, policy })
		c.do(publishOf("a", prioritized(PriorityLow), prioritized(PriorityLow), prioritized(PriorityLow)))
		c.grantAtCost("a", 101)
		c.borrowAll(1)
		dead, _, _ := c.first().DeadLetter(1, []byte("a"), 1)
		testkit.Equal(t, "dead letter", answer(dead.Reason, strings.Contains(dead.Error(), "costs 101")), answer(ReasonBudget, true))
		testkit.Equal(t, "dead letters, next grant", answer(len(c.deadSeqs(1)), c.grantAtCost("a", 100)), answer(1, OK))
	}
}

func TestUnstartedPacketsAreRefunded(t *testing.T) {
	c := limitedCluster(t, func(g *GroupConfig) { g.RateLimit = 20 })
	token := c.mustGrant(1, "a", 7).Token
	for range 2 {
		c.do(settleOf(Settle{Group: 1, Repo: []byte("a"), Token: token, Kind: SettleRelease, Unstarted: 5}))
	}
	testkit.Equal(t, "used", c.allowance().Used[ResourcePackets], 2)
}
