package repository

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
)

// tenantPurgeRecords returns the golden records of a tenant's purge.
func tenantPurgeRecords() []goldenRecord {
	x := Mark{Group: 3, Request: 9, Kind: MarkPurge, AtMs: 1_700_000_000_123, Index: 77, Scope: TenantScope{Tenant: "acme"}}
	command := entry(1, markOf(x))
	x.Scope = TenantScope{Tenant: "acme", FairBy: "meta:customer", Request: 9, Counted: 77}
	g := record.Group{Cfg: DefaultGroupConfig("g"), Walk: &record.Walk{Requests: []uint64{9}, Pending: []Mark{x}}}
	l := record.Lane{LaneExtras: record.LaneExtras{Tenant: "beta", Naming: &record.TenantNaming{Index: 80, Purges: []uint64{9}}}}
	return []goldenRecord{{"entry/tenant-purge", command}, {"value/group-with-tenant-purge", g.Append(nil)}, {"value/lane-with-naming", l.Append(nil)}}
}

func fairBy(by string) func(*GroupConfig) { return func(g *GroupConfig) { g.FairBy = by } }

// countTenant returns the purge of the packets that a tenant has in group 1 now.
func (c *testCluster) countTenant(tenant string) Mark {
	x := c.purgeOfCount(1, c.index())
	x.Scope.Tenant = tenant
	return x
}

// sendAs publishes two packets whose metadata "v" names a tenant.
func (c *testCluster) sendAs(tenant, repo string) {
	c.do(publishOf(repo, valued("k", tenant, ""), valued("k", tenant, "")))
}

func (c *testCluster) skipCause(repo string, seq Seq) string {
	return testkit.Must(c.first().PacketStatus(1, []byte(repo), seq, c.now)).Skipped.String()
}

func TestTenantsPurgeLooksCompleteAndStopsNobodyElse(t *testing.T) {
	for _, by := range []string{"owner", "meta:v"} {
		c := newClusterAt(t, feature.Newest, fairBy(by), fairBy(by))
		for _, tenant := range []string{"acm", "acme", "acme2"} {
			c.sendAs(tenant, tenant+"/a")
			c.sendAs(tenant, tenant+"/b")
		}
		lost, kept := c.mustGrant(1, "acme/a", 1), c.mustGrant(1, "acme2/a", 1)
		purge := c.countTenant("acme")
		c.sendAs("acme", "acme/b")
		revoked := c.do(markOf(purge)).Revoked
		testkit.Equal(t, "revoked", answer(len(revoked), revoked[0].Token), answer(1, lost.Token))
		c.replicas[0].restart()

		testkit.Equal(t, "before the walk", answer(c.skipCause("acme/a", 2), c.skipCause("acme/b", 2), c.take(1, "acme/a"), c.take(1, "acme/b")), answer("purged", "purged", []Seq(nil), []Seq(nil)))
		testkit.Equal(t, "another tenant's settlement", c.settle(Settle{Group: 1, Repo: []byte("acme2/a"), Token: kept.Token, Through: 1}).Code, OK)
		testkit.Equal(t, "another tenant's cancel", c.do(cancelInOf(1, "acme2/b", 1)).Withdrawn[0].Cancelled, true)
		testkit.Equal(t, "others before the walk", [][]Seq{c.take(1, "acm/a"), c.take(1, "acme2/a"), c.take(2, "acme/a")}, [][]Seq{{1, 2}, {2}, {1, 2}})

		c.changeGroup(1, fairBy("")) // a stored purge does not depend on the setting
		c.walkAll(1)
		testkit.Equal(t, "after the walk", [][]Seq{c.take(1, "acme/a"), c.take(1, "acme/b"), c.take(1, "acm/b"), c.take(1, "acme2/b")}, [][]Seq{nil, {3, 4}, {1, 2}, {2}})
		c.compare()
	}
}

func TestTenantsPurgeOfRepositoriesThatChangeTheirTenant(t *testing.T) {
	c := newClusterAt(t, feature.Newest, fairBy("meta:v"))
	c.sendAs("acme", "leaves")
	c.sendAs("beta", "joins")
	c.sendAs("beta", "joins after the count")
	purge := c.countTenant("acme")
	c.sendAs("acme", "joins after the count")
	c.do(markOf(purge))
	c.sendAs("beta", "leaves")
	c.sendAs("gamma", "leaves")
	c.sendAs("acme", "joins")
	c.replicas[0].restart()
	testkit.Equal(t, "before the walk", c.skipCause("leaves", 2), "purged")
	c.walkAll(1)
	testkit.Equal(t, "delivered", [][]Seq{c.take(1, "leaves"), c.take(1, "joins"), c.take(1, "joins after the count")}, [][]Seq{{3, 4, 5, 6}, {1, 2, 3, 4}, {1, 2, 3, 4}})
	c.compare()
}

func TestTenantsPurgeDefersOnlyItsOwnSuperseding(t *testing.T) {
	c := newClusterAt(t, feature.Newest, func(g *GroupConfig) { g.FairBy, g.NewestBy = "meta:v", "kind" })
	c.sendAs("acme", "a")
	c.do(markOf(c.countTenant("acme")))
	c.sendAs("acme", "a")
	c.sendAs("beta", "b")
	testkit.Equal(t, "the other tenant before the walk", c.take(1, "b"), []Seq{2})
	c.walkAll(1)
	testkit.Equal(t, "after the walk", answer(c.skipCause("a", 2), c.take(1, "a")), answer("purged", []Seq{4}))
}

func TestPurgeOfAnOwnerVisitsOnlyItsRepositories(t *testing.T) {
	c := newClusterAt(t, feature.Newest, fairBy("owner"))
	for i := range 10 {
		c.publishRun(fmt.Sprint("a/", i), 1)
		c.publishRun(fmt.Sprint("c/", i), 1)
	}
	c.publishRun("b/r", 1)
	c.do(markOf(c.countTenant("b")))
	testkit.Equal(t, "steps, and packets left", answer(c.walkAll(4), c.take(1, "b/r")), answer(1, []Seq(nil)))
}

func TestSplitInTheMiddleOfATenantsPurge(t *testing.T) {
	for _, by := range []string{"owner", "meta:v"} {
		c := newClusterAt(t, feature.Newest, fairBy(by))
		for half := range 2 {
			c.sendAs("acme", repoIn(half, "acme/"))
			c.sendAs("beta", repoIn(half, "beta/"))
		}
		c.do(markOf(c.countTenant("acme")))
		c.do(walkOf(c.planWalk(1)))
		for half, child := range prepareSplit(c, 0).check() {
			c := &testCluster{t: t, log: slices.Clone(c.log), now: c.now, replicas: []*testReplica{child}}
			testkit.Equal(t, "before the walk", answer(c.skipCause(repoIn(half, "acme/"), 2), c.take(1, repoIn(half, "acme/"))), answer("purged", []Seq(nil)))
			for step := c.planWalk(1); step != nil; step = c.planWalk(1) {
				c.do(walkOf(step))
			}
			testkit.Equal(t, "after the walk", [][]Seq{c.take(1, repoIn(half, "acme/")), c.take(1, repoIn(half, "beta/"))}, [][]Seq{nil, {1, 2}})
		}
	}
}

func TestTenantsMarkNeedsTenants(t *testing.T) {
	c := newClusterAt(t, feature.Newest, fairBy(""))
	c.publishRun("acme/r", 1)
	c.markAndWalk(c.countTenant("acme"))
	testkit.Equal(t, "delivered", c.take(1, "acme/r"), []Seq{1})
}

func TestTenantsPurgesInMixedEntries(t *testing.T) {
	for i := range uint64(cmp.Or(*modelSeeds, 4)) {
		t.Run(fmt.Sprint(*modelFirst+i), func(t *testing.T) {
			x := &mixedRun{testCluster: newCluster(t), rng: rand.New(rand.NewPCG(*modelFirst+i, 2)), level: feature.Newest, purgesTenants: true}
			x.do(together(x.configure(), x.setNamespace(1), x.setNamespace(2)))
			for step := 0; step < 300 && !t.Failed(); step++ {
				x.now += int64(x.oneOf(0, 0, 1, 1, second, second, minute, 10*minute))
				if x.runEntry(); step%5 == 0 {
					x.check(x.replicas[step/5%2])
				}
			}
			x.endAll()
		})
	}
}
