package state

import (
	"cmp"
	"math"

	"github.com/waystation/waystation/actors/repository/internal/record"
)

// Allowance is a group's use of its limits in one partition.
type Allowance struct {
	// Limit applies to the whole group; 0 means unlimited, and Used is then 0. Share is the amount that this
	// partition may use. Used can exceed Share after a packet has cost more than expected.
	Limit, Share, Used record.Amount
	Loan               record.Loan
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
	need := record.Amount{record.ResourcePackets: 1, record.ResourceCost: cost, record.ResourceSlots: 1, record.ResourceTrials: 1}
	for _, r := range [...]record.Resource{record.ResourceTrials, record.ResourcePackets, record.ResourceCost, record.ResourceSlots} {
		if a.Room(r) < need[r] {
			return r, true
		}
	}
	return 0, false
}

// MayBeLimited reports whether a limit or a hold may apply to the group. It must be fast, because every grant calls it.
func (st *Partition) MayBeLimited(g *Group) bool {
	return (g.Cfg.RateLimit|g.Cfg.Budget|g.Cfg.MaxInFlight != 0 || g.Account != nil) && st.LevelCostly()
}

func (g *Group) RatePeriod() record.Period { return record.Period(g.Cfg.RatePeriodMs) }

func (g *Group) BudgetPeriod() record.Period { return record.Period(g.Cfg.BudgetPeriodMs) }

func (g *Group) Allowance(now int64) Allowance {
	c, account := &g.Cfg, cmp.Or(g.Account, &record.Account{})
	hold := account.Loan.Hold
	a := Allowance{
		Limit: record.Amount{record.ResourcePackets: c.RateLimit, record.ResourceCost: c.Budget, record.ResourceSlots: c.MaxInFlight, record.ResourceTrials: hold.Trials()},
		Share: account.Loan.Share(), Loan: account.Loan, Held: now < hold.UntilMs,
	}
	// Grant one packet per lease, because further packets would wait in the worker and start long after they were charged.
	a.OnePerLease = c.Budget|c.MaxInFlight|hold.Trials() != 0 || c.RateLimit != 0 && c.RatePeriodMs > record.Second
	used, freesAtMs := record.Amount{record.ResourceSlots: account.Leases, record.ResourceTrials: account.Trials}, [record.Resources]int64{record.ResourceTrials: hold.UntilMs}
	used[record.ResourcePackets], freesAtMs[record.ResourcePackets] = account.Packets.Sum(g.RatePeriod(), now)
	used[record.ResourceCost], freesAtMs[record.ResourceCost] = account.Cost.Sum(g.BudgetPeriod(), now)
	for r, at := range freesAtMs {
		if a.Limit[r] != 0 {
			a.Used[r] = used[r]
		}
		if at > now && (a.FreesAtMs == 0 || at < a.FreesAtMs) {
			a.FreesAtMs = at
		}
	}
	return a
}

// leaseReportMs is how long the lender trusts a partition's report that its leases exceed its loan.
const leaseReportMs = record.Minute

// ReportedUse returns the usage that a partition has reported, without the expired amounts. Reports expire
// because an idle partition may never send a new report.
func (g *Group) ReportedUse(b *record.Borrower, now int64) (used record.Amount) {
	for r, keptMs := range [...]int64{record.ResourcePackets: g.RatePeriod().KeptMs(), record.ResourceCost: g.BudgetPeriod().KeptMs(), record.ResourceSlots: leaseReportMs} {
		if now < b.UsedMs+keptMs {
			used[r] = b.Used[r]
		}
	}
	return used
}
