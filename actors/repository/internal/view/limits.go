package view

import (
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/storage"
)

// Allowance describes a group's limits at the given time, or at the log time if that is later. The second result is false if no limit
// applies, as always below LevelCostly. A loan from a removed limit is still reported, so that it can be returned.
func (m *View) Allowance(id record.GroupID, now int64) (a state.Allowance, limited bool) {
	g := m.state.Group(id)
	if g == nil || !m.state.LevelCostly() {
		return a, false
	}
	a = g.Allowance(max(now, m.state.LogTimeMs))
	return a, a.Limit != record.Amount{} || a.Held
}

// Lender describes what one partition has borrowed of a group's limits, as the lending partition records it.
type Lender struct {
	Loan record.Loan   // Loan.Hold is the home partition's own hold
	Used record.Amount // the usage that the partition last reported, without the expired amounts
	// Free is how much more of each limit the partition could borrow. It is 0 if the limit is not set.
	Free record.Amount
	// Overdrawn is true if the partitions together exceed a limit. Each partition should then return what it has not used.
	Overdrawn bool
}

// Lender describes partition p's loan at the given time, or at the log time if that is later. Call it only on the lending partition.
func (m *View) Lender(id record.GroupID, p record.PartitionID, now int64) (x Lender, err error) {
	g := m.state.Group(id)
	if g == nil || !m.state.LevelCostly() {
		return x, nil
	}
	now = max(now, m.state.LogTimeMs)
	a := g.Allowance(now)
	x.Loan.Hold = a.Loan.Hold
	var others record.Amount
	own, prefix := state.CloneKey(m.state.Keys.Borrower(id, p)), m.state.Keys.GroupPrefix(record.TableBorrower, id)
	err = state.ScanChecked(m.state.Scan, prefix, storage.PrefixEnd(prefix), func(k, v []byte) (bool, error) {
		var b record.Borrower
		err := b.Decode(v)
		b.Merge(record.Loan{Hold: a.Loan.Hold})
		used, share := g.ReportedUse(&b, now), b.Share()
		if string(k) == string(own) {
			x.Loan, x.Used = b.Loan, used
			return true, state.CorruptIf(k, err)
		}
		for r := range others {
			others[r] += max(share[r], used[r])
		}
		return true, state.CorruptIf(k, err)
	})
	for r, share := range x.Loan.Share() {
		x.Free[r] = a.Limit[r] - min(a.Limit[r], others[r]+share)
		x.Overdrawn = x.Overdrawn || a.Limit[r] != 0 && others[r]+max(share, x.Used[r]) > a.Limit[r]
	}
	if a.Held {
		x.Free[record.ResourceTrials] = 0
	}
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
