package repository

import (
	"fmt"
	"math"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/decode"
)

// Two commands transfer a share: Lend in the home, then Borrow in the partition. Returning a share uses the
// reverse order. The leaders send the Loan to each other and choose the amounts. Whatever they propose, the
// share recorded in the home is never smaller than the share that the partition has.

// Lend is a partition's request for a part of a group's limits. It is applied in the partition that lends these limits.
type Lend struct {
	Group     GroupID
	Partition PartitionID
	Loan      Loan   // the borrowing partition's copy of the loan
	Used      Amount // the partition's Allowance.Used
	Want      Amount // the total share requested, including the current share
}

// AddLend adds a command for the partition that lends a group's limits. The command raises another partition's part to x.Want, as far as
// the limits have room.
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
	if g == nil || x.Loan.Joins != g.Cfg.Joins { // one of the two partitions has not heard of the group's new home yet
		return err
	}
	var before record.Borrower
	if _, err := m.state.GetRecord(m.state.Keys.Borrower(x.Group, x.Partition), before.Decode); err != nil {
		return err
	}
	b := record.Borrower{Loan: before.Loan, UsedMs: m.state.LogTimeMs}
	b.Merge(Loan{Hold: g.Account.Loan.Hold, Joins: g.Cfg.Joins}) // Home.Blank, which View.Lender also merges into each loan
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

// Borrow updates a partition's borrowed part of a group's limits. It carries the lender's answer, or a hold from another partition.
type Borrow struct {
	Group GroupID
	Loan  Loan
	Keep  Amount // how much of its unused share the partition keeps
}

// KeepAll is a value for Borrow.Keep. It lets the partition keep all that it has borrowed.
var KeepAll = Amount(slices.Repeat([]uint64{math.MaxUint64}, Resources))

// AddBorrow adds a command that updates this partition's loan of a group's limits, and gives up any unused amount above x.Keep. The
// lending partition learns of that with the next Lend command.
func (e *EntryBuilder) AddBorrow(x *Borrow) {
	keep := x.Keep.Inverted()
	e.add(cmdBorrow, keep.Append(x.Loan.Append(record.AppendUvarints(nil, x.Group))))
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
	a, keep := m.state.Allowance(g, m.state.LogTimeMs), x.Keep.Inverted()
	for r, share := range a.Share {
		spare := share - min(share, a.Used[r])
		g.Account.Loan.Returned[r] += spare - min(spare, keep[r])
	}
	return nil
}

// mergeIntoAccount updates this partition's copy of a group's loan, and returns the group. It returns nil if the command has no effect.
func (m *Machine) mergeIntoAccount(id GroupID, loan Loan) (*state.Group, error) {
	g := m.state.Group(id)
	if g == nil {
		return nil, nil
	}
	if err := m.openAccount(g); err != nil {
		return nil, err
	}
	if loan.Joins != g.Cfg.Joins { // the amounts were lent by another home, so they are no share of the present limits
		loan = Loan{Hold: loan.Hold}
	}
	g.Account.Merge(loan)
	m.touchGroup(g)
	return g, nil
}
