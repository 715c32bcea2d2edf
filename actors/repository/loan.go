package repository

import (
	"fmt"
	"math"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/decode"
)

// Two commands transfer a share: Lend in the home, then Borrow in the partition. Returning a share uses the
// reverse order. The leaders send the Loan to each other and choose the amounts. Whatever they propose, the
// share recorded in the home is never smaller than the share that the partition has.

// Lend is a partition's report and request to the group's home.
type Lend struct {
	Group     GroupID
	Partition PartitionID
	Loan      Loan   // the borrowing partition's copy of the loan
	Used      Amount // the partition's Allowance.Used
	Want      Amount // the total share requested, including the current share
}

// AddLend adds a command for a group's home partition. The command increases a partition's share up to x.Want, if
// enough of the limits is free: see [View.Lender]. It requires [LevelCostly].
func (e *EntryBuilder) AddLend(x *Lend) {
	e.add(cmdLend, x.Want.Append(x.Used.Append(x.Loan.Append(record.AppendUvarints(nil, uint64(x.Group), uint64(x.Partition))))))
}

func (m *Machine) applyLend(body []byte) error {
	d := decode.New(body)
	x := Lend{Group: GroupID(d.Uvarint()), Partition: PartitionID(d.Uvarint())}
	x.Loan.Read(&d)
	x.Used.Read(&d)
	if x.Want.Read(&d); d.Err() != nil {
		return fmt.Errorf("decode request for a loan: %w", d.Err())
	}
	g, err := m.mergeIntoAccount(x.Group, Loan{Hold: x.Loan.Hold})
	if g == nil {
		return err
	}
	before, err := m.Lender(x.Group, x.Partition, m.state.LogTimeMs)
	if err != nil {
		return err
	}
	b := record.Borrower{Loan: before.Loan, UsedMs: m.state.LogTimeMs}
	b.Merge(x.Loan)
	m.storeBorrower(&x, &b)
	merged, err := m.Lender(x.Group, x.Partition, m.state.LogTimeMs)
	for r, share := range b.Share() {
		lent := min(max(x.Want[r], share)-share, merged.Free[r])
		if b.Lent[r] += lent; x.Used[r] > share+lent {
			b.Used[r] = x.Used[r]
		}
	}
	m.storeBorrower(&x, &b)
	return err
}

func (m *Machine) storeBorrower(x *Lend, b *record.Borrower) {
	m.vbuf = b.Append(m.vbuf[:0])
	m.eff.set(m.state.Keys.Borrower(x.Group, x.Partition), m.vbuf)
}

// Borrow is the home's answer to a partition, or a hold from another partition.
type Borrow struct {
	Group GroupID
	Loan  Loan
	Keep  Amount // how much of its unused share the partition keeps
}

// KeepAll is a value for Borrow.Keep. It lets the partition keep its whole share.
var KeepAll = Amount{math.MaxUint64, math.MaxUint64, math.MaxUint64, math.MaxUint64}

// AddBorrow adds a command that merges a loan into the group's account, and then returns a part of the unused
// share. The next Lend reports the returned amount to the home partition. The command requires [LevelCostly].
func (e *EntryBuilder) AddBorrow(x *Borrow) {
	e.add(cmdBorrow, x.Keep.Append(x.Loan.Append(record.AppendUvarints(nil, x.Group))))
}

func (m *Machine) applyBorrow(body []byte) error {
	d := decode.New(body)
	x := Borrow{Group: GroupID(d.Uvarint())}
	x.Loan.Read(&d)
	if x.Keep.Read(&d); d.Err() != nil {
		return fmt.Errorf("decode loan: %w", d.Err())
	}
	g, err := m.mergeIntoAccount(x.Group, x.Loan)
	if g == nil {
		return err
	}
	a := g.Allowance(m.state.LogTimeMs)
	for r, share := range a.Share {
		spare := share - min(share, a.Used[r])
		g.Account.Loan.Returned[r] += spare - min(spare, x.Keep[r])
	}
	return nil
}

// mergeIntoAccount merges a loan into a group's account, and returns the group. It returns nil if the command has no effect.
func (m *Machine) mergeIntoAccount(id GroupID, loan Loan) (*state.Group, error) {
	g := m.state.Group(id)
	if g == nil || !m.state.LevelCostly() {
		return nil, nil
	}
	if err := m.openAccount(g); err != nil {
		return nil, err
	}
	g.Account.Merge(loan)
	m.touchGroup(g)
	return g, nil
}

// HomeOf returns the partition that lends a group's limits to all partitions, itself included.
func HomeOf(g GroupID, partitions int) PartitionID { return PartitionID(int(g) % partitions) }
