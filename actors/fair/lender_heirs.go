package fair

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/partition"
)

// A partition that is split is "retired", and cannot return its loan. Its "heirs" are the partitions that replace it. They start
// without share, but with its charges and leases. They report that use as a "debt": use above their share. The home clears the
// retired loan once it has recorded the debts of all heirs. So the same use may count twice for a moment, but it is never missed.

// auditHeirsEvery replaces auditEvery while the loan of a retired partition blocks a part of the limits.
const auditHeirsEvery = 200 * time.Millisecond

// findRetiredLoans adds the retired partitions for which the home still counts something to l.retiredLoans. It returns
// their heirs that must be asked for a report.
func (l *Lender) findRetiredLoans(h *repository.Home, layout partition.Layout) (silent []Caller) {
	for id := range layout.NextParent() {
		if !hasLoanOrDebt(h, id) {
			continue
		}
		l.retiredLoans = append(l.retiredLoans, Caller{h.Group, id})
		for _, heir := range layout.Heirs(id) {
			if key := (Caller{h.Group, heir}); !l.reported[key] && l.isSilent(key) {
				silent = append(silent, key)
			}
		}
	}
	return silent
}

// clearRetiredLoans returns the commands for the retired partitions whose heirs have all reported.
func (l *Lender) clearRetiredLoans(homes []repository.Home, layout partition.Layout) (lends []repository.Lend) {
	for _, key := range l.retiredLoans {
		at := slices.IndexFunc(homes, func(h repository.Home) bool { return h.Group == key.Group })
		isMissing := func(heir repository.PartitionID) bool { return !l.reported[Caller{key.Group, heir}] }
		if at < 0 || slices.ContainsFunc(layout.Heirs(key.Partition), isMissing) {
			continue
		}
		if hasLoanOrDebt(&homes[at], key.Partition) {
			lends = append(lends, clearingLend(&homes[at], key.Partition))
		}
	}
	return lends
}

// hasLoanOrDebt reports whether the home has a loan or a debt of a partition.
func hasLoanOrDebt(h *repository.Home, id repository.PartitionID) bool {
	loan, debt := h.Account(id)
	return loan.Share() != repository.Amount{} || debt != repository.Amount{}
}

// clearingLend returns the command that ends a partition's loan and debt.
func clearingLend(h *repository.Home, id repository.PartitionID) repository.Lend {
	loan, _ := h.Account(id)
	loan.Returned = loan.Lent
	return repository.Lend{Group: h.Group, Partition: id, Loan: loan}
}
