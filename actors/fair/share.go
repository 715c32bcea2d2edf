package fair

import (
	"math"

	"github.com/waystation/waystation/actors/repository"
)

// ShareRequest is a partition's request to the home for share. It contains the sender's whole state, so it replaces any earlier request.
type ShareRequest struct {
	// Pool determines the home. Group is set by Lender.Put, when the request arrives there.
	Group repository.GroupID
	Pool  repository.Pool
	Loan  repository.Loan
	// Used is the amount in use. It is set only if a lane waits or if Used is above the loan, so that ordinary grants cause no request.
	Used repository.Amount
	// Ticket identifies one lane's wait for a loan. It is 0 if no lane waits. Need is the unused amount that this lane's first packet
	// requires. Want is the unused amount that the partition could use soon.
	Ticket     uint64
	Need, Want repository.Amount
	// Priority is the highest priority among the partition's lanes. More is true if another lane will need a loan soon.
	Priority repository.Priority
	More     bool
	// Waits holds, for each priority, the ticket with which its lane began to wait, or 0. It stays set while more urgent lanes go first.
	Waits [repository.Priorities]uint64
	// Tenants lists the waiting lane's tenant, and then other tenants with ready lanes. It is empty in a group without tenants.
	// Packets is the most packets of the waiting lane's grant.
	Tenants [ListedTenants]string
	Packets uint64
	// These fields repeat the home's last answer, so that the home can delay its reply until the answer changes.
	Cap       repository.Amount
	Overdrawn bool
	Queued    bool
	Lacks     repository.Resource
	// Last is true if the partition neither has nor wants a loan. The home answers as soon as it has recorded this request.
	Last bool
}

// ShareAnswer is the home's answer to a ShareRequest.
type ShareAnswer struct {
	Loan repository.Loan
	// Cap is how much of each limit the partition may keep and reuse. The partition must return any unused amount above Cap, because other
	// partitions are waiting.
	Cap repository.Amount
	// Served is true if the loan now covers the waiting lane's first packet, even if that packet needs more than Cap.
	Served bool
	// Overdrawn means that the partitions together exceed a limit. Each must then return all that it has not used, regardless of Cap and
	// Served. Any part of the limit that remains is then lent again.
	Overdrawn bool
	// ByPriority means that the limits are lent by priority, because the partitions' packets have different priorities.
	ByPriority bool
	// Tenant is set if it is another listed tenant's turn. The partition must ask again, for a lane of that tenant.
	Tenant string
	// Turn is a priority that has the turn while the home saves up for its lane. No more urgent lane may replace that lane.
	Turn repository.Priority
	// Queued is true if the lane must wait until earlier grants stop counting against a limit. Lacks then names that limit.
	Queued bool
	Lacks  repository.Resource
	// Releases is true if the even release of a limit may serve the lane before any earlier grant stops counting (lender_release.go).
	Releases bool
}

// noCap means that a partition may keep any amount of a limit, because no other partition waits for that limit.
const noCap = math.MaxUint64

func noCaps() (x repository.Amount) {
	for r := range x {
		x[r] = noCap
	}
	return x
}

// minus returns a-b, or 0 if b is larger than a.
func minus(a, b uint64) uint64 { return a - min(a, b) }

// HasNews reports whether merging a into b would change b.
func HasNews(a, b *repository.Loan) bool {
	merged := *b
	merged.Merge(*a)
	return merged != *b
}
