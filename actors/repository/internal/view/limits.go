package view

import (
	"encoding/binary"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/storage"
)

// Allowance describes a group's limits at the given time, or at the log time if that is later. The second result is false if no limit
// applies. A loan from a removed limit is still reported, so that it can be returned.
func (m *View) Allowance(id record.GroupID, now int64) (a state.Allowance, limited bool) {
	g := m.state.Group(id)
	if g == nil {
		return a, false
	}
	a = m.state.Allowance(g, max(now, m.state.LogTimeMs))
	return a, a.Applies()
}

// FreesAtMs returns when this partition's oldest charge to one of a group's windows expires, or 0 if it has none.
func (m *View) FreesAtMs(id record.GroupID, r record.Resource, now int64) (atMs int64) {
	if g := m.state.Group(id); g != nil && g.Account != nil {
		_, atMs = g.Account.Windows[r].Sum(g.Cfg.AllLimits()[r].Period, now)
	}
	return atMs
}

// TenantUse returns how much of its limits a tenant has used in this partition, at the given time or at the log time if that is later.
func (m *View) TenantUse(id record.GroupID, tenant string, now int64) (record.Use, error) {
	g := m.state.Group(id)
	if g == nil {
		return record.Use{}, nil
	}
	var t record.Tally
	_, err := m.state.GetRecord(m.state.Keys.Tally(id, g.TallyName(tenant)), t.Decode)
	limits, now := g.Cfg.LimitsOf(tenant), max(now, m.state.LogTimeMs)
	use := t.Use(&limits, now)
	use.Expiries = t.Expiries(&limits, now)
	return use, err
}

// SharedUse returns a group's shared limit, and how much of it the group uses in this partition. Both are zero if it has none.
func (m *View) SharedUse(id record.GroupID, now int64) (limits record.LimitSet, use record.Use) {
	g := m.state.Group(id)
	if g == nil || g.Cfg.Shared == nil {
		return limits, use
	}
	if limits = g.Cfg.Shared.Limits; g.Account == nil {
		return limits, use
	}
	for r, limit := range limits {
		used, freesAtMs := g.Account.Windows[record.SetResources+r].Sum(limit.Period, now)
		use.Used[r], use.FreesInMs[r] = used, uint64(max(freesAtMs-now, 0))
	}
	use.Used[record.ResourceSlots] = g.Account.Leases
	return limits, use
}

// Home describes the loans of one group, as the partition that lends its limits records them.
type Home struct {
	Group record.GroupID
	// Limit is as in Allowance. Lent is what the group's partitions have borrowed, or have used if that is more. Taken
	// also includes what other groups have of the shared limit.
	Limit, Lent, Taken record.Amount
	// Blank is the loan of a partition that has never borrowed. Its Hold is the home partition's own hold.
	Blank record.Loan

	held      bool
	borrowers map[record.PartitionID]record.Borrower
}

// Account returns a partition's loan, and the usage that it last reported without the expired amounts.
func (h *Home) Account(p record.PartitionID) (loan record.Loan, used record.Amount) {
	if b, ok := h.borrowers[p]; ok {
		return b.Loan, b.Used
	}
	return h.Blank, used
}

// Free returns how much more of each limit can be lent. It is 0 for a limit that is not set.
func (h *Home) Free() (free record.Amount) {
	for r, limit := range h.Limit {
		free[r] = limit - min(limit, h.Taken[r])
	}
	if h.held {
		free[record.ResourceTrials] = 0
	}
	return free
}

// Overdrawn reports whether the partitions together exceed a limit. Each partition should then return what it has not used.
func (h *Home) Overdrawn() bool {
	for r, limit := range h.Limit {
		if limit != 0 && h.Taken[r] > limit {
			return true
		}
	}
	return false
}

// Homes describes the loans of the given group, and of all groups that share a limit with it. It uses the given time, or
// the log time if that is later. Call it only on the lending partition.
func (m *View) Homes(id record.GroupID, now int64) (homes []Home, err error) {
	g := m.state.Group(id)
	if g == nil {
		return nil, nil
	}
	now = max(now, m.state.LogTimeMs)
	var shared record.Use
	if x := g.Cfg.Shared; x != nil {
		var former record.Tally
		if _, err := m.state.GetRecord(m.state.Keys.Tally(0, state.FormerTallyName(x.ID)), former.Decode); err != nil {
			return nil, err
		}
		shared = former.Use(&x.Limits, now)
	}
	for _, member := range g.PoolMembers() {
		h, err := m.readLoans(member, now)
		if err != nil {
			return nil, err
		}
		shared.Add(&record.Use{Used: [record.SetResources]uint64(h.Lent[record.SetResources:])})
		homes = append(homes, h)
	}
	for i := range homes {
		homes[i].Taken = homes[i].Lent
		copy(homes[i].Taken[record.SetResources:], shared.Used[:])
	}
	return homes, nil
}

// Home returns the element of Homes for the group itself. The result is empty if the partition does not know the group.
func (m *View) Home(id record.GroupID, now int64) (Home, error) {
	homes, err := m.Homes(id, now)
	for i := range homes {
		if homes[i].Group == id {
			return homes[i], nil
		}
	}
	return Home{Group: id}, err
}

func (m *View) readLoans(g *state.Group, now int64) (Home, error) {
	a := m.state.Allowance(g, now)
	h := Home{
		Group: g.Cfg.ID, Limit: a.Limit, Blank: record.Loan{Hold: a.Loan.Hold, Joins: g.Cfg.Joins},
		held: a.Held, borrowers: map[record.PartitionID]record.Borrower{},
	}
	prefix := m.state.Keys.GroupPrefix(record.TableBorrower, g.Cfg.ID)
	err := state.ScanChecked(m.state.Scan, prefix, storage.PrefixEnd(prefix), func(k, v []byte) (bool, error) {
		var b record.Borrower
		err := b.Decode(v)
		b.Merge(h.Blank)
		b.Used = g.ReportedUse(&b, now)
		for r, share := range b.Share() {
			h.Lent[r] += max(share, b.Used[r])
		}
		h.borrowers[record.PartitionID(binary.BigEndian.Uint32(k[len(k)-4:]))] = b
		return true, state.CorruptIf(k, err)
	})
	return h, err
}

// Lender describes what one partition has borrowed of a group's limits, as the lending partition records it.
type Lender struct {
	Loan record.Loan   // Loan.Hold is the home partition's own hold
	Used record.Amount // the usage that the partition last reported, without the expired amounts
	// Free is how much more of each limit the partition could borrow. Unlike Home.Free, it includes the partition's own debt.
	Free      record.Amount
	Overdrawn bool
}

// Lender describes partition p's loan, like Homes.
func (m *View) Lender(id record.GroupID, p record.PartitionID, now int64) (x Lender, err error) {
	h, err := m.Home(id, now)
	x.Loan, x.Used = h.Account(p)
	x.Overdrawn = h.Overdrawn()
	for r, share := range x.Loan.Share() {
		h.Taken[r] -= max(share, x.Used[r]) - share
	}
	x.Free = h.Free()
	return x, err
}

// NextToGrant returns the first packet that a grant of the lane would lease at the given log time. The result's
// sequence is 0 if no packet is ready.
func (m *View) NextToGrant(id record.GroupID, repo []byte, inTurn bool, now int64) (state.GrantedPacket, error) {
	g := m.state.Group(id)
	if g == nil {
		return state.GrantedPacket{}, nil
	}
	defer m.state.Repos.Trim()
	r, l, err := m.state.LoadRepoLane(g, repo)
	if err != nil {
		return state.GrantedPacket{}, err
	}
	priorities, _ := l.PriorityOrder(r, inTurn)
	for _, priority := range priorities {
		if !state.HasWaiting(r, l, priority) {
			continue
		}
		readyMs, err := m.state.HeadReadyMs(g, r, l, priority)
		if err != nil {
			return state.GrantedPacket{}, err
		}
		if readyMs <= max(now, m.state.LogTimeMs) {
			head, err := m.state.NextWaiting(g, r, l, priority, l.Cursors[priority])
			return state.Granted(&head), err
		}
	}
	return state.GrantedPacket{}, nil
}
