package repository

import (
	"fmt"
	"slices"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/internal/testkit"
)

// repoIn returns a name that the given child of prepareSplit(c, 0) owns.
func repoIn(half int, prefix string) string {
	layout := partition.Layout{Initial: 4}
	for i := 0; ; i++ {
		if name := fmt.Sprint(prefix, i); layout.Owns(10+PartitionID(half), partition.HashString(0, name)) {
			return name
		}
	}
}

func TestSplitDividesLimits(t *testing.T) {
	c := newCluster(t)
	c.do(settings(func(c *Config) { c.RetentionBytes = 1000 }, func(g *GroupConfig) { g.RateLimit = 10 }))
	c.do(together(setNamespaceOf(namespace.Default, 1, Limits{DiskBytes: 500}), func(e *EntryBuilder) { e.AddNamespaceUsage(namespace.Default, 100) }))
	c.do(lendOf(Lend{Group: 1, Partition: 3, Want: amountOf(9, 0)}))
	c.do(borrowOf(Borrow{1, testkit.Must(c.first().Lender(1, 3, c.now)).Loan, KeepAll}))
	for half := range 2 {
		c.publishRun(repoIn(half, "r"), 2+half)
		c.mustGrant(1, repoIn(half, "r"), 1)
	}
	for half, child := range prepareSplit(c, 0).check() {
		m := child.m
		a, _ := m.Allowance(1, c.now)
		lent := testkit.Must(m.Home(1, c.now)).Lent
		testkit.Prints(t, "packets, retention bytes, bytes elsewhere, share, use, lent", []string{"[2 500 103 0 1 9]", "[3 500 102 0 1 0]"}[half], answer(
			m.state.Stats.Packets(), m.state.Cfg.RetentionBytes, m.state.DefaultNamespace.Usage.Elsewhere, a.Share[0], a.Used[0], lent[0]))
	}
}

// A walk's progress within one repository must not make the other child skip packets of its next repository.
func TestSplitInTheMiddleOfAComparison(t *testing.T) {
	c := newClusterAt(t, feature.Newest, nil)
	p := valued("k", "", "")
	p.Priority = PriorityHigh // the walk begins each repository there
	for half, prefix := range []string{"a", "b"} {
		c.do(publishOf(repoIn(half, prefix), slices.Repeat([]*PublishPacket{p}, 6)...))
	}
	c.changeGroup(1, newestBy("kind"))
	walk := func(c *testCluster) {
		step := testkit.Must(c.first().PlanWalk(1, 4))
		testkit.NoError(t, step.ReadKinds(func(ref Ref) ([]byte, error) { return []byte(c.payload(c.replicas[0], ref)), nil }))
		c.do(func(e *EntryBuilder) { e.AddWalk(step) })
	}
	walk(c)
	testkit.Equal(t, "the walk is within a repository", c.first().state.Group(1).Walk.Compared != 0, true)
	for _, child := range prepareSplit(c, 0).check() {
		c := &testCluster{t: t, log: slices.Clone(c.log), now: c.now, replicas: []*testReplica{child}}
		for n := 0; c.dueIn(0).Walk && n < 20; n++ {
			walk(c)
		}
		testkit.Equal(t, "packets", child.m.state.Stats.Packets(), 1)
	}
}

// The pause at a seal must not grow with the number of repositories, or with the backlog of one.
func TestCatchUpReadsOnlyWhatHasChanged(t *testing.T) {
	c := newCluster(t)
	c.replicas = c.replicas[:1]
	c.do(settings(nil, nil, nil))
	c.do(publishToMany(1000, packet("x")))
	busy := repoIn(upperHalf, "busy")
	for range 1000 {
		c.publishRun(busy, 2)
	}
	for range 50 {
		c.complete(1, busy, 19)
	}
	s := prepareSplit(c, 0)
	c.publishRun(busy, 2)
	c.complete(1, busy, 3)
	c.complete(2, busy, 3)
	g := DefaultGroupConfig("new")
	g.ID, g.Version = 3, 1
	c.do(func(e *EntryBuilder) { e.AddSetGroup(&g) })
	earlier, later := s.earlier, c.replicas[0].state
	later.gets, later.visits = 0, 0
	s.catchUp()
	if reads := earlier.gets + earlier.visits + later.gets + later.visits; reads > 100 {
		t.Errorf("%d reads", reads)
	}
	c.replicas = append(c.replicas, c.replicas[0])
	s.check()
}

// The parent's tally is the same before and after, but its lease has moved to the other child.
func TestCatchUpFollowsATenantsLease(t *testing.T) {
	c := newClusterAt(t, feature.Newest, func(g *GroupConfig) {
		g.FairBy = "owner"
		g.SetTenantLimit(tenantLimit(EveryTenant, ResourceSlots, per(1, 0)))
	})
	lower, upper := repoIn(lowerHalf, "acme/"), repoIn(upperHalf, "acme/")
	c.do(together(publishOf(lower, packet("x")), publishOf(upper, packet("x"))))
	c.mustGrant(1, lower, 1)
	s := prepareSplit(c, 0)
	c.release(1, lower)
	c.mustGrant(1, upper, 1)
	s.catchUp()
	for half, child := range s.check() {
		testkit.Equal(t, "leases", testkit.Must(child.m.TenantUse(1, "acme", c.now)).Used[ResourceSlots], uint64(half))
	}
}

func TestSplitCountsATrialInItsChild(t *testing.T) {
	c, repo := newClusterAt(t, feature.Newest, nil), repoIn(upperHalf, "r")
	c.publishRun(repo, 1)
	x := c.mustGrant(1, repo, 1)
	c.settle(Settle{Group: 1, Repo: []byte(repo), Token: x.Token, Kind: SettleRetry, Failed: x.Packets[0].Seq, HoldGroup: true})
	c.now += hour
	a, _ := c.first().Allowance(1, c.now)
	c.do(lendOf(Lend{Group: 1, Partition: 3, Loan: a.Loan, Want: Amount{ResourceTrials: 1}}))
	c.do(borrowOf(Borrow{1, testkit.Must(c.first().Lender(1, 3, c.now)).Loan, KeepAll}))
	c.mustGrant(1, repo, 1)
	for half, child := range prepareSplit(c, 0).check() {
		inChild, _ := child.m.Allowance(1, c.now)
		testkit.Equal(t, "trials", inChild.Used[ResourceTrials], uint64(half))
		testkit.Equal(t, "loan", inChild.Loan, Loan{Hold: a.Loan.Hold})
	}
}

// A sweep takes one child's repository out of a shared record of the age index. The record of its order stays in the parent.
func TestCatchUpFollowsASweepWithinAnAgeRecord(t *testing.T) {
	c, ns := newClusterAt(t, feature.Newest), namespace.ID(1)
	c.do(setNamespaceOf(ns, 1, Limits{RetentionMs: minute}))
	c.do(together(publishOf(repoIn(lowerHalf, ns.Qualify("r")), packet("x")), publishOf(repoIn(upperHalf, ns.Qualify("r")), packet("x"))))
	s := prepareSplit(c, 0)
	c.now += hour
	c.do(sweepOf(1))
	s.catchUp()
	for half, child := range s.check() {
		packets, _ := child.m.Retained()
		testkit.Equal(t, "packets", packets, uint64(half))
	}
}

// The level rises while the children are prepared. Both leases were charged in the same step of their windows.
func TestSplitMovesAChargeWithItsLease(t *testing.T) {
	c := newClusterAt(t, under(legacy.UnevenSplit), func(g *GroupConfig) {
		g.FairBy, g.Budget, g.BudgetPeriodMs = "owner", 100, day
		g.SetTenantLimit(tenantLimit(EveryTenant, ResourceCost, per(100, day)))
	})
	c.borrowAll(1)
	repos := []string{repoIn(lowerHalf, "acme/"), repoIn(upperHalf, "acme/"), repoIn(upperHalf, "acme/done")}
	for i, repo := range repos {
		c.publishRun(repo, 1)
		testkit.Equal(t, "grant", c.grantAtCost(repo, 10<<i), OK)
	}
	c.settleLease(repos[2], Settle{})
	used := func(m *Machine) []uint64 {
		a, _ := m.Allowance(1, c.now)
		return []uint64{a.Used[ResourceCost], testkit.Must(m.TenantUse(1, "acme", c.now)).Used[ResourceCost]}
	}
	s := prepareSplit(c, 0)
	testkit.Equal(t, "the upper child's use at the released level", used(s.check()[upperHalf].m), []uint64{0, 0})
	c.do(clusterSettings(9, func(c *Config) { c.FeatureLevel = feature.Newest }))
	s.catchUp()
	for half, child := range s.check() {
		testkit.Equal(t, "use", used(child.m), [][]uint64{{50, 50}, {20, 20}}[half])
		c := &testCluster{t: t, log: slices.Clone(c.log), now: c.now, replicas: []*testReplica{child}}
		c.settleLease(repos[half], Settle{Kind: SettleRelease, Unstarted: 1})
		testkit.Equal(t, "use after the refund", used(child.m), [][]uint64{{40, 40}, {0, 0}}[half])
	}
}

func retentionRecords() []goldenRecord {
	s := record.Stats{ExtraRetentionBytes: 300}
	return []goldenRecord{
		{"value/stats-extra-retention", s.Append(nil, 1, 0, nil)},
		{"entry/extra-retention", entry(1, func(e *EntryBuilder) { e.AddExtraRetention(300) })},
	}
}

func TestChildRetainsWhatItsParentDidUntilItIsToldOtherwise(t *testing.T) {
	for level, want := range map[uint64]bool{under(legacy.UnevenSplit): true, feature.Newest: false} {
		c := newCluster(t)
		c.do(settings(func(c *Config) { c.FeatureLevel, c.RetentionBytes = level, 11 }, nil))
		c.publishRun(repoIn(upperHalf, "r"), 11)
		child := prepareSplit(c, 0).check()[upperHalf]
		c = &testCluster{t: t, log: slices.Clone(c.log), now: c.now, replicas: []*testReplica{child}}
		testkit.Equal(t, "a sweep is due after the split", c.dueIn(0).Sweep, want)
		c.do(func(e *EntryBuilder) { e.AddExtraRetention(6) })
		child.restart()
		testkit.Equal(t, "a sweep is due with enough extra bytes", c.dueIn(0).Sweep, want)
		c.do(func(e *EntryBuilder) { e.AddExtraRetention(5) })
		testkit.Equal(t, "a sweep is due with one byte less", c.dueIn(0).Sweep, true)
	}
}
