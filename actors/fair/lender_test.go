package fair

import (
	"testing"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

func cost(n uint64) repository.Amount { return repository.Amount{repository.ResourceCost: n} }

// budgetHome returns a lender's state for a budget of 100. The arguments are the amounts that the partitions have borrowed.
func budgetHome(shares ...uint64) *Home {
	h := &Home{Limit: cost(100), Free: cost(100)}
	for _, n := range shares {
		h.Free[repository.ResourceCost] -= n
	}
	h.Account = func(p repository.PartitionID) (loan repository.Loan, debt repository.Amount) {
		return repository.Loan{Lent: cost(shares[p])}, debt
	}
	return h
}

func TestLenderHoldsShareBackForTheFirstTicket(t *testing.T) {
	var l loanQueue
	holder := ShareRequest{Loan: repository.Loan{Lent: cost(60)}, Cap: noCaps()}
	l.Put(0, &holder)
	l.Put(1, &ShareRequest{Ticket: 1, Need: cost(70), Want: cost(70), Cap: noCaps()})
	l.Put(2, &ShareRequest{Ticket: 1, Need: cost(5), Want: cost(50), Cap: noCaps()})
	lends, replies := l.Plan(0, budgetHome(60, 0, 0))
	testkit.Equal(t, "commands", len(lends), 0)
	testkit.Equal(t, "the holder's cap, and who is answered", []any{replies[0].Cap[repository.ResourceCost], replies[0].Due, replies[1].Due}, []any{uint64(10), true, false})

	holder.Cap = replies[0].Cap
	l.Put(0, &holder)
	_, replies = l.Plan(0, budgetHome(60, 0, 0))
	testkit.Equal(t, "once the holder knows", []any{replies[0].Due, replies[1].Queued, replies[1].Lacks}, []any{false, true, repository.ResourceCost})

	holder.Loan.Returned = cost(50)
	l.Put(0, &holder)
	lends, _ = l.Plan(0, budgetHome(60, 0, 0))
	testkit.Equal(t, "commands after a return", lends, []repository.Lend{{Loan: holder.Loan}, {Partition: 1, Want: cost(70)}, {Partition: 2, Want: cost(20)}})
}

func TestLenderSendsANewTicketToTheEnd(t *testing.T) {
	var l loanQueue
	for _, x := range [][2]uint64{{0, 1}, {1, 1}, {2, 1}, {0, 2}, {1, 1}} {
		l.Put(repository.PartitionID(x[0]), &ShareRequest{Ticket: x[1], Need: cost(100), Want: cost(100)})
	}
	lends, _ := l.Plan(0, budgetHome(0, 0, 0))
	testkit.Equal(t, "commands", lends, []repository.Lend{{Partition: 1, Want: cost(100)}})
}

func TestLenderRecordsADebt(t *testing.T) {
	var l loanQueue
	q := ShareRequest{Loan: repository.Loan{Lent: cost(100)}, Used: cost(130)}
	l.Put(0, &q)
	lends, _ := l.Plan(0, budgetHome(100))
	testkit.Equal(t, "commands", lends, []repository.Lend{{Loan: q.Loan, Used: cost(130)}})
}

// The Lender plans again for each request of any partition. If a loan that it holds back used a turn each time, the
// priorities would keep changing places, and each change would cause further answers and requests.
func TestLoanThatIsHeldBackUsesNoTurnOfItsPriority(t *testing.T) {
	var l loanQueue
	ask := func(p repository.PartitionID, ticket uint64, r repository.Priority, tenants [ListedTenants]string) {
		l.Put(p, &ShareRequest{Ticket: ticket, Priority: r, Tenants: tenants, Packets: 1, Need: cost(100), Want: cost(100), Cap: noCaps()})
	}
	ask(0, 1, repository.PriorityHigh, [ListedTenants]string{"served", "next"})
	l.Plan(0, budgetHome(0, 0))
	ask(0, 2, repository.PriorityHigh, [ListedTenants]string{"served", "next"})
	ask(1, 1, repository.PriorityNormal, [ListedTenants]string{"other"})
	for range 10 {
		lends, replies := l.Plan(0, budgetHome(0, 0))
		if len(lends) > 0 || replies[0].Tenant != "next" {
			t.Fatalf("before the urgent partition has asked for the tenant whose turn it is: %+v", lends)
		}
	}
	ask(0, 2, repository.PriorityHigh, [ListedTenants]string{"next", "served"})
	lends, _ := l.Plan(0, budgetHome(0, 0))
	testkit.Equal(t, "commands", lends, []repository.Lend{{Want: cost(100)}})
}

// The partition replaces its waiting lane as soon as the reply arrives, so it would use the loan for the named tenant.
func TestPartitionGetsNoLoanUntilItHasAskedAgainForANamedTenant(t *testing.T) {
	var l loanQueue
	ask := func(p repository.PartitionID, ticket, need uint64, tenants [ListedTenants]string) {
		l.Put(p, &ShareRequest{Ticket: ticket, Tenants: tenants, Packets: 1, Need: cost(need), Want: cost(need), Cap: noCaps()})
	}
	ask(0, 1, 10, [ListedTenants]string{"served"})
	l.Plan(0, budgetHome(0, 0))
	ask(0, 2, 10, [ListedTenants]string{"served", "next"})
	ask(1, 1, 50, [ListedTenants]string{"next"})
	lends, replies := l.Plan(0, budgetHome(0, 0))
	testkit.Equal(t, "the named tenant, which also borrows elsewhere", []any{replies[0].Tenant, lends}, []any{"next", []repository.Lend{{Partition: 1, Want: cost(50)}}})

	lends, _ = l.Plan(0, budgetHome(0, 50))
	testkit.Equal(t, "commands for the outdated request", len(lends), 0)
	ask(0, 2, 10, [ListedTenants]string{"served", "next"})
	lends, _ = l.Plan(0, budgetHome(0, 50))
	testkit.Equal(t, "commands for the next request", lends, []repository.Lend{{Want: cost(10)}})
}
