package repository

import (
	"cmp"
	"math"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/storage"
)

// HomeOf returns the partition that lends a group's limits to all partitions, itself included.
func HomeOf(g GroupID, partitions int) PartitionID { return PartitionID(int(g) % partitions) }

// Allowance is a group's use of its limits in one partition.
type Allowance struct {
	// Limit applies to the whole group; 0 means unlimited, and Used is then 0. Share is the amount that this
	// partition may use. Used can exceed Share after a packet has cost more than expected.
	Limit, Share, Used Amount
	Loan               Loan
	Held               bool  // true until Loan.Hold.UntilMs; no lease is granted meanwhile
	FreesAtMs          int64 // log time at which a charge next expires, or the hold ends; 0: never
	OnePerLease        bool
}

// Room returns the amount of a resource that is still available for grants, or math.MaxUint64 if the resource is unlimited.
func (a *Allowance) Room(r Resource) uint64 {
	switch most := min(a.Share[r], a.Limit[r]); {
	case r == ResourceTrials && a.Held:
		return 0
	case a.Limit[r] == 0:
		return math.MaxUint64
	default:
		return most - min(most, a.Used[r])
	}
}

// Lacks returns a resource whose limit prevents the grant of one more packet with the given cost. It checks ResourceTrials first.
func (a *Allowance) Lacks(cost uint64) (Resource, bool) {
	need := Amount{ResourcePackets: 1, ResourceCost: cost, ResourceSlots: 1, ResourceTrials: 1}
	for _, r := range [...]Resource{ResourceTrials, ResourcePackets, ResourceCost, ResourceSlots} {
		if a.Room(r) < need[r] {
			return r, true
		}
	}
	return 0, false
}

// Allowance describes a group's limits at the given time, or at the log time if that is later. The second result is false if no limit
// applies, which is always so below [LevelCostly]. The loan is set even then, because the partition may have to return its share.
func (m *View) Allowance(id GroupID, now int64) (a Allowance, limited bool) {
	g := m.group(id)
	if g == nil || !m.levelCostly() {
		return a, false
	}
	a = g.allowance(max(now, m.logTimeMs))
	return a, a.Limit != Amount{} || a.Held
}

// mayBeLimited reports whether a limit or a hold may apply to the group. It must be fast, because every grant calls it.
func (m *View) mayBeLimited(g *group) bool {
	return (g.Cfg.RateLimit|g.Cfg.Budget|g.Cfg.MaxInFlight != 0 || g.Account != nil) && m.levelCostly()
}

func (g *group) ratePeriod() record.Period { return record.Period(g.Cfg.RatePeriodMs) }

func (g *group) budgetPeriod() record.Period { return record.Period(g.Cfg.BudgetPeriodMs) }

func (g *group) allowance(now int64) Allowance {
	c, account := &g.Cfg, cmp.Or(g.Account, &record.Account{})
	hold := account.Loan.Hold
	a := Allowance{
		Limit: Amount{ResourcePackets: c.RateLimit, ResourceCost: c.Budget, ResourceSlots: c.MaxInFlight, ResourceTrials: hold.Trials()},
		Share: account.Loan.Share(), Loan: account.Loan, Held: now < hold.UntilMs,
	}
	// Grant one packet per lease, because further packets would wait in the worker and start long after they were charged.
	a.OnePerLease = c.Budget|c.MaxInFlight|hold.Trials() != 0 || c.RateLimit != 0 && c.RatePeriodMs > second
	used, freesAtMs := Amount{ResourceSlots: account.Leases, ResourceTrials: account.Trials}, [Resources]int64{ResourceTrials: hold.UntilMs}
	used[ResourcePackets], freesAtMs[ResourcePackets] = account.Packets.Sum(g.ratePeriod(), now)
	used[ResourceCost], freesAtMs[ResourceCost] = account.Cost.Sum(g.budgetPeriod(), now)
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

// Lender describes one partition's loan, as recorded by the group's home partition.
type Lender struct {
	Loan Loan   // Loan.Hold is the home partition's own hold
	Used Amount // the usage that the partition last reported, without the expired amounts
	// Free is the amount by which the partition's share could grow. It is 0 for an unlimited resource.
	Free Amount
	// Overdrawn is true if the partitions together exceed a limit. Each partition should then return its unused share.
	Overdrawn bool
}

// leaseReportMs is how long the home counts the leases that a partition has reported beyond its share.
const leaseReportMs = minute

// Lender describes a partition's loan at the given time, or at the log time if that is later. Call it only on the group's home partition.
func (m *View) Lender(id GroupID, p PartitionID, now int64) (x Lender, err error) {
	g := m.group(id)
	if g == nil || !m.levelCostly() {
		return x, nil
	}
	now = max(now, m.logTimeMs)
	a := g.allowance(now)
	x.Loan.Hold = a.Loan.Hold
	var others Amount
	own, prefix := cloneKey(m.keys.Borrower(id, p)), m.keys.GroupPrefix(record.TableBorrower, id)
	err = scanChecked(m.scan, prefix, storage.PrefixEnd(prefix), func(k, v []byte) (bool, error) {
		var b record.Borrower
		err := b.Decode(v)
		b.Merge(Loan{Hold: a.Loan.Hold})
		used, share := g.reportedUse(&b, now), b.Share()
		if string(k) == string(own) {
			x.Loan, x.Used = b.Loan, used
			return true, corruptIf(k, err)
		}
		for r := range others {
			others[r] += max(share[r], used[r])
		}
		return true, corruptIf(k, err)
	})
	for r, share := range x.Loan.Share() {
		x.Free[r] = a.Limit[r] - min(a.Limit[r], others[r]+share)
		x.Overdrawn = x.Overdrawn || a.Limit[r] != 0 && others[r]+max(share, x.Used[r]) > a.Limit[r]
	}
	if a.Held {
		x.Free[ResourceTrials] = 0
	}
	return x, err
}

// reportedUse returns the usage that a partition has reported, without the expired amounts. Reports expire
// because an idle partition may never send a new report.
func (g *group) reportedUse(b *record.Borrower, now int64) (used Amount) {
	for r, keptMs := range [...]int64{ResourcePackets: g.ratePeriod().KeptMs(), ResourceCost: g.budgetPeriod().KeptMs(), ResourceSlots: leaseReportMs} {
		if now < b.UsedMs+keptMs {
			used[r] = b.Used[r]
		}
	}
	return used
}

// NextToGrant returns the first packet that a grant of the lane would lease at the given log time. The result's
// sequence is 0 if no packet is ready.
func (m *View) NextToGrant(id GroupID, repo []byte, inTurn bool, now int64) (GrantedPacket, error) {
	g := m.group(id)
	if g == nil {
		return GrantedPacket{}, nil
	}
	defer m.repos.trim()
	r, l, err := m.loadRepoLane(g, repo)
	if err != nil {
		return GrantedPacket{}, err
	}
	priorities, _ := l.priorityOrder(r, inTurn)
	for _, priority := range priorities {
		if !hasWaiting(r, l, priority) {
			continue
		}
		readyMs, err := m.headReadyMs(g, r, l, priority)
		if err != nil {
			return GrantedPacket{}, err
		}
		if readyMs <= max(now, m.logTimeMs) {
			head, err := m.nextWaiting(g, r, l, priority, l.Cursors[priority])
			return granted(&head), err
		}
	}
	return GrantedPacket{}, nil
}
