package repository

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// tenantRecords returns the golden records of tenants and promotions.
func tenantRecords() []goldenRecord {
	g := record.Group{Cfg: DefaultGroupConfig("g"), Promoted: record.Promotions{{Repo: "acme/api", Through: 7}}}
	g.Cfg.FairBy = "meta:customer"
	g.Cfg.SetWeight("acme", 3)
	l := record.Lane{LaneExtras: record.LaneExtras{Tenant: "acme", EndedWait: record.EndedWait{Priority: PriorityLow, Seq: 7, AtMs: 1_700_000_000_123}}}
	return []goldenRecord{
		{"value/group-with-tenants", g.Append(nil)},
		{"value/lane-with-tenant", l.Append(nil)},
		{"value/ready-with-tenant", record.AppendReadyValue(nil, 0, "acme")},
	}
}

// tenantHoldRecords returns the golden records of a tenant's hold, pause and purge.
func tenantHoldRecords() []goldenRecord {
	const at = 1_700_000_000_123
	hold := TenantHold{AtMs: at, UntilMs: at + hour}
	t := record.Tally{Leases: 1, Restraint: Restraint{Hold: hold, Paused: true}}
	l := record.Lane{Heads: [Priorities]record.HeadAttempts{{Seq: 3, Failures: record.FailureHistory{{AtMs: at, Error: "429", Blame: record.BlameTenant}}}}}
	return []goldenRecord{
		{"value/tally-held", t.Append(nil)},
		{"value/lane-blame", l.Append(nil)},
		{"entry/tenant", entry(1, func(e *EntryBuilder) {
			e.AddSettle(&Settle{Group: 3, Repo: []byte("acme/api"), Token: 500, Kind: SettleRetry, Failed: 7, HoldTenant: true})
			e.AddTenantChange(&TenantChange{Group: 3, Tenant: "acme", Action: CopyHold, Hold: hold})
			e.AddPurgeLane(&Mark{Group: 3, Index: 77, AtMs: at}, "acme/api", 100)
		})},
	}
}

func (c *testCluster) expedite(x Expedite) ExpediteEffect {
	c.t.Helper()
	return c.do(func(e *EntryBuilder) { e.AddExpedite(&x) }).Expedited[0].Effect
}

func delayedPacket() *PublishPacket {
	p := packet("later")
	p.DeliverAfterMs = hour
	return p
}

func TestEndedDelayAppliesToOnePacketInOneGroup(t *testing.T) {
	c := newClusterAt(t, feature.Newest, nil, nil)
	c.do(publishOf("a", delayedPacket(), delayedPacket()))
	x := Expedite{Group: 1, Repo: []byte("a"), Action: EndBackoff}
	testkit.Equal(t, "only back-offs", c.expedite(x), Unchanged)
	x.Action, x.Seq = EndWait, 2
	testkit.Equal(t, "a packet that is not the next", c.expedite(x), Unchanged)
	x.Seq, x.Before = 0, 1
	testkit.Equal(t, "a packet that is newer than the request", c.expedite(x), Unchanged)
	x.Before = c.index()
	testkit.Equal(t, "twice", answer(c.expedite(x), c.expedite(x)), answer(DelayEnded, Unchanged))
	c.replicas[0].restart()
	testkit.Equal(t, "delivered", [][]Seq{c.take(1, "a"), c.take(2, "a")}, [][]Seq{{1}, nil})
	testkit.Equal(t, "the wait that began with that delivery", c.expedite(x), Unchanged)
	c.compare()
}

func TestEndedBackoffKeepsTheAttempts(t *testing.T) {
	c := newClusterAt(t, feature.Newest, nil)
	c.publish("a", 3)
	c.retry(1, "a")
	testkit.Equal(t, "effect", c.expedite(Expedite{Group: 1, Repo: []byte("a"), Action: EndBackoff}), BackoffEnded)
	x := c.mustGrant(1, "a", 9)
	testkit.Equal(t, "attempt, and packets of the lease", answer(x.Attempt, len(x.Packets)), answer(uint32(2), 1))
}

func TestEndedBackoffKeepsTheDebounce(t *testing.T) {
	for level, want := range map[uint64][]Seq{feature.RetryKeepsDelays - 1: {1}, feature.RetryKeepsDelays: nil} {
		c := newClusterAt(t, level, nil)
		c.changeGroup(1, func(g *GroupConfig) { g.NewestBy = "repo" })
		c.walkAll(1)
		c.publish("a", 1)
		c.retry(1, "a")
		c.changeGroup(1, func(g *GroupConfig) { g.DebounceMs = hour })
		testkit.Equal(t, "effect", c.expedite(Expedite{Group: 1, Repo: []byte("a"), Action: EndBackoff}), BackoffEnded)
		testkit.Equal(t, fmt.Sprint("delivered at level ", level), c.take(1, "a"), want)
	}
}

func TestExpediteLeavesOtherNamespacesAlone(t *testing.T) {
	c, repo := newClusterAt(t, feature.Newest, nil), namespace.ID(7).Qualify("a")
	c.do(together(setNamespaceOf(7, 1, Limits{}), publishOf(repo, delayedPacket())))
	for _, action := range []ExpediteAction{EndWait, Promote} {
		testkit.Equal(t, fmt.Sprint(action), c.expedite(Expedite{Group: 1, Repo: []byte(repo), Action: action}), Unchanged)
	}
}

func TestOldestOfTooManyPromotionsEnds(t *testing.T) {
	c := newClusterAt(t, feature.Newest, nil)
	for i := range record.MaxPromotions + 1 {
		c.publish(fmt.Sprint(i), 1)
		c.expedite(Expedite{Group: 1, Repo: fmt.Append(nil, i), Action: Promote})
	}
	c.replicas[0].restart()
	list := testkit.Must(c.first().PromotedLanes(1))
	testkit.Equal(t, "promotions, and the oldest", answer(len(list), list[0].Repo), answer(record.MaxPromotions, "1"))
}

func TestLaneHasTheTenantThatWasNamedLast(t *testing.T) {
	byMetadata := func(filter Filter) func(*GroupConfig) {
		return func(c *GroupConfig) { c.FairBy, c.Filter = "meta:V", filter }
	}
	c := newClusterAt(t, feature.Newest, byMetadata(Filter{}), byMetadata(ofKinds("k")), nil)
	c.finishWalks()
	for _, x := range [][2]string{{"", ""}, {"acme", "acme"}, {"", "acme"}, {"other", "other"}} {
		c.do(publishOf("r", valued("k", x[0], "")))
		c.replicas[0].restart()
		testkit.Equal(t, "after "+x[0], []string{c.runnable(1)[0].Tenant, c.runnable(2)[0].Tenant, c.runnable(3)[0].Tenant}, []string{x[1], x[1], ""})
	}
}

func TestPacketOfAnotherKindNamesTheTenant(t *testing.T) {
	c := newClusterAt(t, feature.Newest, func(c *GroupConfig) { c.Filter = ofKinds("first") }, func(c *GroupConfig) { c.Filter = ofKinds("second") })
	c.finishWalks()
	c.do(publishOf("r", valued("first", "earlier", "")))
	c.changeGroup(2, func(c *GroupConfig) { c.FairBy = "meta:v" })
	c.do(publishOf("r", valued("first", "acme", "")))
	testkit.Equal(t, "ready lanes before the second step", len(c.runnable(2)), 0)
	c.replicas[0].restart()
	c.do(publishOf("r", valued("second", "", "")))
	testkit.Equal(t, "tenant of the second step", c.runnable(2)[0].Tenant, "acme")
}

func TestWhoSharesTurns(t *testing.T) {
	const slash = namespace.ID('/')
	for _, x := range []struct {
		fairBy string
		a, b   string
		same   bool
	}{
		{"owner", "acme/api", "acme/web/app", true},
		{"owner", "acme", wire.UnorderedRepo("acme", "1"), true},
		{"owner", "acme/api", wire.UnorderedRepo("acme/jobs", "1"), true},
		{"owner", "acme/api", "acme2/api", false},
		{"owner", slash.Qualify("acme/api"), slash.Qualify("other/api"), false},
		{"owner", "/a", "/b", true},
		{"meta:customer", "acme/api", "other/api", true},
		{"", wire.UnorderedRepo("jobs", "1"), wire.UnorderedRepo("jobs", "2"), true},
		{"", wire.UnorderedRepo("acme/a", "1"), wire.UnorderedRepo("acme/b", "1"), false},
		{"", "acme/api", "acme/web", false},
	} {
		f := Fairness{FairBy: x.fairBy}
		a, b := f.TenantOf(x.a, ""), f.TenantOf(x.b, "")
		testkit.Equal(t, fmt.Sprintf("%+v", x), a == b && a != "", x.same)
	}
}
