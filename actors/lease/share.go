package lease

import (
	"math"

	"github.com/waystation/waystation/actors/repository"
)

// ShareRequest is a partition's request to a group's home for a share of the group's limits. It contains the
// partition's whole state, so a later request replaces an earlier request.
type ShareRequest struct {
	Loan repository.Loan
	// Used is the share in use. It is set only if the partition has a ticket or a debt, so that ordinary grants cause no new request.
	Used repository.Amount
	// Ticket identifies one wait for share, or is 0. Need is the unused share that the waiting lane's first packet
	// requires. Want is the unused share that the partition could use soon.
	Ticket     uint64
	Need, Want repository.Amount
	// Priority is the highest priority among the partition's lanes. More is true if another ticket will follow soon.
	Priority repository.Priority
	More     bool
	// The fields Cap, Overdrawn, Queued and Lacks repeat the home's last answer, so that the home can delay its reply until the answer changes.
	Cap       repository.Amount
	Overdrawn bool
	Queued    bool
	Lacks     repository.Resource
	// Last is true if the partition neither has nor wants share. The home answers as soon as it has recorded this request.
	Last bool
}

// ShareAnswer is the home's answer to a ShareRequest.
type ShareAnswer struct {
	Loan repository.Loan
	// Cap is the share that the partition may keep and reuse. The partition must return unused share above Cap,
	// because other partitions are waiting.
	Cap repository.Amount
	// Served is true if the loan now covers the ticket's need, even if that need exceeds Cap.
	Served bool
	// Overdrawn means that the partitions together exceed a limit. They must then return all unused share, regardless of
	// Cap and Served. The home then lends the remaining share again.
	Overdrawn bool
	// ByPriority means that the home divides the share by priority, because the partitions have requested different priorities.
	ByPriority bool
	// Queued is true if the ticket must wait until earlier charges end. The field Lacks then holds the exhausted resource.
	Queued bool
	Lacks  repository.Resource
}

// noCap is used as a resource's cap if no other partition waits for that resource.
const noCap = math.MaxUint64

func noCaps() (x repository.Amount) {
	for r := range x {
		x[r] = noCap
	}
	return x
}

// minus returns a-b, or 0 if b is larger than a.
func minus(a, b uint64) uint64 { return a - min(a, b) }

// HasNews reports whether the second loan would change if the first loan were merged into it.
func HasNews(a, b *repository.Loan) bool {
	merged := *b
	merged.Merge(*a)
	return merged != *b
}
