package state

import (
	"cmp"
	"math"
	"slices"
	"strconv"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// Allowance is a group's use of its limits in one partition.
type Allowance struct {
	// Limit applies to the whole group; 0 means unlimited, and Used is then 0. Share is the amount that this
	// partition may use. Used can exceed Share after a packet has cost more than expected.
	Limit, Share, Used record.Amount
	Loan               record.Loan
	Pool               record.Pool
	Held               bool  // true until Loan.Hold.UntilMs; no lease is granted meanwhile
	FreesAtMs          int64 // log time at which a charge next expires, or the hold ends; 0: never
	OnePerLease        bool
}

// Room returns the amount of a resource that is still available for grants, or math.MaxUint64 if the resource is unlimited.
func (a *Allowance) Room(r record.Resource) uint64 {
	switch most := min(a.Share[r], a.Limit[r]); {
	case r == record.ResourceTrials && a.Held:
		return 0
	case a.Limit[r] == 0:
		return math.MaxUint64
	default:
		return most - min(most, a.Used[r])
	}
}

// Lacks returns a limit that prevents the grant of one more packet with the given cost. The ramp-up after a hold is checked first.
func (a *Allowance) Lacks(cost uint64) (record.Resource, bool) {
	if a.Room(record.ResourceTrials) == 0 {
		return record.ResourceTrials, true
	}
	for r := range record.Resource(record.Resources) {
		if a.Room(r) < r.Need(cost) {
			return r, true
		}
	}
	return 0, false
}

// Applies reports whether any limit or hold restricts the group's grants.
func (a *Allowance) Applies() bool { return a.Limit != record.Amount{} || a.Held || a.OnePerLease }

// MayBeLimited reports whether a limit or a hold may apply to the group. It must be fast, because every grant calls it.
func (st *Partition) MayBeLimited(g *Group) bool {
	return (g.Cfg.HasLimits() || g.Account != nil) && !st.Replays(legacy.NoLimits)
}

// noAccount stands for the account of a group that has none. It is never modified.
var noAccount record.Account

// Allowance returns a group's use of its limits at a log time.
func (st *Partition) Allowance(g *Group, now int64) Allowance {
	account := cmp.Or(g.Account, &noAccount)
	hold, limits := account.Loan.Hold, g.Cfg.AllLimits()
	a := Allowance{Pool: g.Cfg.Pool(), Share: account.Loan.Share(), Loan: account.Loan, Held: now < hold.UntilMs, OnePerLease: len(g.Cfg.TenantLimits) > 0}
	limits[record.ResourceTrials].Most = hold.Trials()
	if hold.Trials() > 0 && !st.Replays(legacy.NoLateTrials) {
		limits[record.ResourceTrials].Most += record.LateTrials(hold.UntilMs, now)
	}
	for i, limit := range limits {
		r, used, freesAtMs := record.Resource(i), account.Leases, int64(0)
		if r == record.ResourceTrials {
			used, freesAtMs = account.Trials, hold.UntilMs
		} else if r.HasPeriod() {
			used, freesAtMs = account.Windows[r].Sum(limit.Period, now)
		}
		if limit.Most != 0 {
			a.Limit[r], a.Used[r] = limit.Most, used
			// Grant one packet per lease, because further packets would wait in the worker and start long after they were charged.
			a.OnePerLease = a.OnePerLease || r.Kind() != record.ResourcePackets || limit.Period > record.Second
		}
		if freesAtMs > now && (a.FreesAtMs == 0 || freesAtMs < a.FreesAtMs) {
			a.FreesAtMs = freesAtMs
		}
	}
	return a
}

// leaseReportMs is how long the lender trusts a partition's report that its leases exceed its loan.
const leaseReportMs = record.Minute

// ReportedUse returns the usage that a partition has reported, without the expired amounts. Reports expire
// because an idle partition may never send a new report.
func (g *Group) ReportedUse(b *record.Borrower, now int64) (used record.Amount) {
	for i, limit := range g.Cfg.AllLimits() {
		r, keptMs := record.Resource(i), int64(leaseReportMs)
		if r.HasPeriod() {
			keptMs = limit.Period.KeptMs()
		}
		if r != record.ResourceTrials && now < b.UsedMs+keptMs {
			used[r] = b.Used[r]
		}
	}
	return used
}

// PoolMembers returns the groups that borrow from the same pool as g, including g.
func (g *Group) PoolMembers() []*Group {
	if g.Cfg.Shared == nil {
		return []*Group{g}
	}
	return slices.DeleteFunc(slices.Clone(g.Namespace.Groups), func(x *Group) bool { return x.Cfg.Pool() != g.Cfg.Pool() })
}

// TallyName returns the name of a tenant's tally. It has the namespace's prefix, by which a deleted namespace's expiry checks are found.
func (g *Group) TallyName(tenant string) string { return g.Namespace.Cfg.ID.Qualify(tenant) }

// DeliveredTenant returns the tenant that a worker is told. It is empty in a group without tenants.
func (st *Partition) DeliveredTenant(g *Group, r *Repo, l *Lane) string {
	if g.Cfg.FairBy == "" {
		return ""
	}
	return cmp.Or(g.Cfg.ShownTenant(r.ID, l.Tenant), wire.UnnamedTenant) // otherwise the worker would hold the whole group for this tenant's failure
}

// FormerTallyName returns the name of the tally for the groups that have left a shared limit.
func FormerTallyName(limit uint64) string { return strconv.FormatUint(limit, 10) }
