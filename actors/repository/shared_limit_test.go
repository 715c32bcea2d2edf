package repository

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
)

// These tests cover several windows, shared limits, and limits for tenants.

func per(most uint64, period Period) Limit { return Limit{Most: most, Period: period} }

// amountOf returns the given cost for every budget, and n for every other resource.
func amountOf(n, cost uint64) (a Amount) {
	for r := range a {
		a[r] = max(n, Resource(r).Need(cost))
	}
	return a
}

func ratesOf(windows ...Limit) func(*GroupConfig) {
	return func(g *GroupConfig) {
		s := g.OwnLimits()
		s.SetWindows(ResourcePackets, windows)
		g.SetOwnLimits(s)
	}
}

func sharing(s LimitSet) func(*GroupConfig) {
	return func(g *GroupConfig) { g.SetShared(&SharedLimit{ID: 7, Name: "provider", Limits: s}) }
}

func leaving(g *GroupConfig) { g.SetShared(nil) }

func limitingTenants(list ...TenantLimit) func(*GroupConfig) {
	return func(g *GroupConfig) {
		g.FairBy = "owner"
		for _, x := range list {
			g.SetTenantLimit(x)
		}
	}
}

func tenantLimit(tenant string, kind Resource, windows ...Limit) TenantLimit {
	return TenantLimit{Tenant: tenant, Kind: kind, Windows: windows}
}

// addLevelTenantsLimits adds random limits to a group's new settings, which must have its present Shared and Joins.
func addLevelTenantsLimits(c *GroupConfig, rng *rand.Rand) {
	if rng.IntN(3) == 0 {
		c.Further = &LimitSet{4: per(4, hour), 5: per(uint64(rng.IntN(2))*20, hour)}
	}
	if id := rng.Uint64N(6); id > 2 {
		c.SetShared(&SharedLimit{ID: 1 + id/5, Limits: LimitSet{0: per(3, minute), 2: per(rng.Uint64N(3), 0), 5: per(uint64(rng.IntN(2))*9, hour)}})
	} else {
		c.SetShared(nil)
	}
	if c.FairBy != "" && rng.IntN(4) > 0 {
		c.SetTenantLimit(tenantLimit(EveryTenant, ResourcePackets, per(2, minute)))
		c.SetTenantLimit(tenantLimit(EveryTenant, ResourceCost, per(8, hour)))
		c.SetTenantLimit(tenantLimit([]string{EveryTenant, "acme", "x"}[rng.IntN(3)], ResourceSlots, per(1, 0)))
	}
}

// tenantsCluster returns a partition with packets in the repositories "a/1", "a/2", "b/1" and "b/2".
func tenantsCluster(t testing.TB, groups ...func(*GroupConfig)) *testCluster {
	c := newClusterAt(t, feature.Newest, groups...)
	for _, repo := range []string{"a/1", "a/2", "b/1", "b/2"} {
		c.publishRun(repo, 20)
	}
	return c
}

// workOff completes packets of a repository until the group's limits allow no more, and returns their number.
func (c *testCluster) workOff(g GroupID, repo string) (n int) {
	for x := c.grant(g, repo, 1); x.Code == OK; x = c.grant(g, repo, 1) {
		c.settle(Settle{Group: g, Repo: []byte(repo), Token: x.Token, Through: x.Packets[0].Seq})
		n++
	}
	return n
}

func (c *testCluster) borrowAndWorkOff(g GroupID) int {
	c.borrowAll(g)
	return c.workOff(g, "a/1")
}

func TestEveryWindowLimits(t *testing.T) {
	c := tenantsCluster(t, ratesOf(per(2, minute), per(5, hour)))
	for i, want := range []int{2, 2, 1, 0} {
		testkit.Equal(t, fmt.Sprint("round ", i), c.borrowAndWorkOff(1), want)
		c.now += 2 * minute
	}
	c.now += hour
	testkit.Equal(t, "in the next hour", c.borrowAndWorkOff(1), 2)
}

func TestWindowKeepsItsCountWhenOthersChange(t *testing.T) {
	c := tenantsCluster(t, ratesOf(per(2, minute), per(5, hour)))
	c.borrowAndWorkOff(1)
	c.changeGroup(1, ratesOf(per(5, hour)))
	testkit.Equal(t, "after a removal", c.borrowAndWorkOff(1), 3)
	c.changeGroup(1, ratesOf(per(9, second), per(9, minute), per(6, hour)))
	c.now += 2 * minute
	testkit.Equal(t, "after an addition", c.borrowAndWorkOff(1), 1)
}

func TestLeaseIsRefundedOnlyWhereItWasCharged(t *testing.T) {
	for name, change := range map[string]func(*GroupConfig){
		"a further window": ratesOf(per(9, minute), per(2, hour)),
		"a shared limit":   sharing(LimitSet{per(2, hour)}),
	} {
		c := tenantsCluster(t, func(g *GroupConfig) {
			ratesOf(per(9, minute))(g)
			if name == "a shared limit" {
				g.SetShared(&SharedLimit{ID: 1, Limits: LimitSet{per(9, hour)}})
			}
		})
		c.borrowAll(1)
		c.mustGrant(1, "b/1", 1)
		c.changeGroup(1, change)
		before := c.borrowAndWorkOff(1)
		c.settleLease("b/1", Settle{Kind: SettleRelease, Unstarted: 1})
		testkit.Equal(t, name, answer(before, c.workOff(1, "a/1")), answer(2, 0))
	}
}

func TestLoansNeverExceedASharedLimit(t *testing.T) {
	for name, end := range map[string]func(*testCluster){
		"left":    func(c *testCluster) { c.changeGroup(1, leaving) },
		"deleted": func(c *testCluster) { c.do(together(dropOf(1), removeOf(999))) },
	} {
		shared := sharing(LimitSet{per(5, minute)})
		c := tenantsCluster(t, shared, shared)
		c.do(lendOf(Lend{Group: 1, Partition: 1, Loan: c.allowance().Loan, Want: Amount{SetResources: 3}}))
		testkit.Equal(t, "beside the other group's loan", c.borrowAndWorkOff(2), 2)
		end(c)
		c.now += minute
		testkit.Equal(t, "a period after the other group has "+name, c.borrowAndWorkOff(2), 0)
		c.now += 2 * second
		testkit.Equal(t, "afterwards", c.borrowAndWorkOff(2), 5)
		c.housekeepAll(9)
		testkit.Equal(t, "records left", c.records(record.TableTally, record.TableExpiry), []int{0, 0})
	}
}

func TestLoanOfAnotherHomeIsNoShare(t *testing.T) {
	c := tenantsCluster(t, sharing(LimitSet{per(5, minute)}))
	for _, joins := range []uint32{0, 2} {
		c.do(borrowOf(Borrow{1, Loan{Lent: amountOf(5, 5), Joins: joins}, KeepAll}))
		c.do(lendOf(Lend{Group: 1, Loan: Loan{Joins: joins}, Want: KeepAll}))
		testkit.Equal(t, "granted, and lent", answer(c.workOff(1, "a/1"), testkit.Must(c.first().Home(1, c.now)).Lent), answer(0, Amount{}))
	}
	testkit.Equal(t, "with a loan from the present home", c.borrowAndWorkOff(1), 5)
}

func TestHoldStopsAllGroupsOfASharedLimit(t *testing.T) {
	c := tenantsCluster(t, sharing(LimitSet{}), sharing(LimitSet{}), nil)
	c.mustGrant(1, "a/1", 1)
	testkit.Equal(t, "held", c.settleLease("a/1", Settle{Kind: SettleRetry, HoldGroup: true, RetryAfterMs: hour}).Held, []GroupID{1, 2})
	grants := func(repo string) []any {
		return answer(c.grant(1, repo, 1).Code, c.grant(2, repo, 1).Code, c.grant(3, repo, 1).Code)
	}
	testkit.Equal(t, "during the hold", grants("b/1"), answer(Limited, Limited, OK))
	c.changeGroup(2, func(g *GroupConfig) { g.Resumes++ })
	testkit.Equal(t, "after one group was resumed", grants("b/2"), answer(Limited, OK, OK))
}

func TestOnlyAnOutagesFirstHoldIsShared(t *testing.T) {
	c := tenantsCluster(t, sharing(LimitSet{}), sharing(LimitSet{}), nil)
	attempt := func(afterMs int64, repo string, s Settle) []GroupID {
		c.now += afterMs
		c.borrowAll(1)
		c.mustGrant(1, repo, 1)
		return c.settleLease(repo, s).Held
	}
	hold := Settle{Kind: SettleRetry, HoldGroup: true, RetryAfterMs: second}
	testkit.Equal(t, "the first failure", attempt(0, "a/1", hold), []GroupID{1, 2})
	testkit.Equal(t, "a failed trial", attempt(10*second, "a/1", hold), []GroupID{1})
	testkit.Equal(t, "a failure after an idle time", attempt(2*minute, "a/1", hold), []GroupID{1, 2})
	attempt(10*second, "a/1", Settle{})
	testkit.Equal(t, "a failure after a success", attempt(0, "b/1", hold), []GroupID{1, 2})
}

func TestTenantHasItsOwnLimitOrTheDefault(t *testing.T) {
	c := tenantsCluster(t, limitingTenants(
		tenantLimit(EveryTenant, ResourcePackets, per(2, minute)), tenantLimit("b", ResourcePackets, per(3, minute)), tenantLimit("c", ResourcePackets),
		tenantLimit(EveryTenant, ResourceSlots, per(1, 0))))
	c.publishRun("c/1", 9)
	testkit.Equal(t, "in flight", answer(len(c.mustGrant(1, "b/1", 9).Packets), c.grant(1, "b/2", 1).Code), answer(1, Limited))
	c.cancel("b/1", 1, "")
	testkit.Equal(t, "packets", answer(c.workOff(1, "a/1"), c.workOff(1, "a/2"), c.workOff(1, "b/2"), c.workOff(1, "c/1")), answer(2, 0, 2, 9))
}

func TestTenantIsChargedTheRealCost(t *testing.T) {
	c := tenantsCluster(t, limitingTenants(tenantLimit("a", ResourceCost, per(10, minute))))
	testkit.Equal(t, "grants", answer(c.grantAtCost("a/1", 8), c.grantAtCost("a/2", 8)), answer(OK, Limited))
	c.settleLease("a/1", Settle{Cost: new(uint32(2))})
	testkit.Equal(t, "after a refund", c.grantAtCost("a/2", 8), OK)
	c.settleLease("a/2", Settle{Kind: SettleRelease, Unstarted: 1})
	testkit.Equal(t, "used", testkit.Must(c.first().TenantUse(1, "a", c.now)).Used[ResourceCost], 2)
	testkit.Equal(t, "above the whole budget", answer(c.grantAtCost("a/1", 11), c.grantAtCost("b/1", 11)), answer(NotReady, OK))
	dead, _, _ := c.first().DeadLetter(1, []byte("a/1"), 2)
	testkit.Equal(t, "dead letter", answer(dead.Reason, strings.Contains(dead.Error(), "its tenant's whole budget of 10")), answer(ReasonBudget, true))
}

func TestIdleTenantLeavesNoRecord(t *testing.T) {
	c := tenantsCluster(t, limitingTenants(tenantLimit(EveryTenant, ResourcePackets, per(2, 10*minute))))
	after := func(ms int64) []int {
		c.now += ms
		c.housekeepAll(9)
		return c.records(record.TableTally, record.TableExpiry)
	}
	c.workOff(1, "a/1")
	c.mustGrant(1, "b/1", 1)
	testkit.Equal(t, "within the period", after(10*minute), []int{2, 2})
	testkit.Equal(t, "while a lease is open", after(minute), []int{1, 1})
	c.settleLease("b/1", Settle{})
	testkit.Equal(t, "afterwards", after(minute), []int{0, 0})
}

// sharedLimitLog builds a log that reads a tally in every possible way, including each kind of revocation.
func sharedLimitLog(t testing.TB) [][]byte {
	shared := sharing(LimitSet{per(50, minute)})
	c := newClusterAt(t, feature.Newest, func(g *GroupConfig) {
		shared(g)
		limitingTenants(tenantLimit(EveryTenant, ResourcePackets, per(20, minute)))(g)
		g.NewestBy, g.StopSuperseded = "kind", true
	}, shared)
	c.push("a", "b", "c", "d")
	c.borrowAll(1)
	for _, end := range []func(){
		func() { c.push("a") },
		func() { c.cancel("r", 2, "") },
		func() { c.settleLease("r", Settle{}) },
		func() { c.markAndWalk(Mark{Group: 1, Request: 1, Kind: MarkSeek}) },
		func() { c.markAndWalk(Mark{Group: 1, Request: 2, Kind: MarkPurge, AtMs: c.now, Index: c.index()}) },
	} {
		token := c.mustGrant(1, "r", 1).Token
		c.do(func(e *EntryBuilder) { e.AddRecharge(1, []byte("r"), token) })
		end()
		testkit.Equal(t, "lease", c.lane(1, "r").Token, 0)
	}
	c.changeGroup(1, leaving)
	c.borrowAll(2)
	c.do(together(dropOf(2), removeOf(99)))
	c.maintainFor(2*minute, minute)
	return c.log
}

func TestFailedReadsAndDamageOfTalliesAreReported(t *testing.T) {
	checkFaultsAreReported(t, sharedLimitLog(t))
}

// FuzzSharedLimitCommands applies arbitrary commands after a prefix of sharedLimitLog. The Machine must not panic.
func FuzzSharedLimitCommands(f *testing.F) { fuzzAfterLog(f, sharedLimitLog(f)) }

// sharedLimitRecords returns the golden records of these limits.
func sharedLimitRecords() []goldenRecord {
	const at = 1_700_000_000_123
	keys, loan := record.Keys{Partition: 0x0102}, Loan{Lent: Amount{4: 1000, SetResources: 50}, Returned: Amount{1, 2, 3, 4}, Joins: 1}
	g := record.Group{Cfg: DefaultGroupConfig("g"), Account: &record.Account{Loan: loan}}
	ratesOf(per(50, minute), per(1000, day))(&g.Cfg)
	sharing(LimitSet{per(60, minute), per(40_000, hour), per(4, 0)})(&g.Cfg)
	limitingTenants(tenantLimit(EveryTenant, ResourceCost, per(100, hour), per(900, day)), tenantLimit("acme", ResourceCost))(&g.Cfg)
	tally := record.Tally{Leases: 2}
	tally.Follow(new(g.Cfg.LimitsOf("other")))
	g.Account.AppendMeters(tally.Meters, &g.Cfg, g.Cfg.WindowSet()).Charge(ResourceCost, at, 70)
	l := record.Lane{LaneExtras: record.LaneExtras{Charge: &record.Charge{AtMs: at, Cost: 70, Tenant: "other", Windows: g.Cfg.WindowSet()}}}
	return []goldenRecord{
		{"value/group-shared-limit", g.Append(nil)},
		{"value/lane-charged-tenant", l.Append(nil)},
		{"value/borrower-shared", (&record.Borrower{Loan: loan, UsedMs: at}).Append(nil)},
		{"value/tally", tally.Append(nil)},
		{"key/tally", state.CloneKey(keys.Tally(3, "acme"))},
		{"key/former-tally", state.CloneKey(keys.Tally(0, state.FormerTallyName(7)))},
		{"key/tally-check", state.CloneKey(keys.Expiry(at, 3, "acme", tallyCheck))},
		{"entry/shared-loans", entry(1, together(lendOf(Lend{Group: 3, Loan: loan, Want: Amount{SetResources: 9}}), borrowOf(Borrow{Group: 3, Loan: loan})))},
	}
}

func TestSharedLimitGroupAndLaneRoundTrip(t *testing.T) {
	list := sharedLimitRecords()
	var g record.Group
	var l record.Lane
	testkit.Equal(t, "errors", answer(g.Decode(list[0].bytes), l.Decode(list[1].bytes)), answer(nil, nil))
	testkit.Equal(t, "bytes", answer(g.Append(nil), l.Append(nil)), answer(list[0].bytes, list[1].bytes))
}
