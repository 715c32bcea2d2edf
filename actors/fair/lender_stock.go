package fair

import (
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// supply is the state of one limit during loanQueue.Plan.
type supply struct {
	free        uint64 // what is neither lent nor reserved
	freeAtStart uint64 // the value of free before the first request was served
	debts       uint64 // reported use that the home has not applied yet
	groups      uint64 // the number of groups that borrow the limit
	unserved    uint64 // the number of partitions that need a loan and are still to be served
	waiters     uint64 // the number of partitions for which too little is free
	largestNeed uint64 // the largest need of such a partition
	contested   bool   // several tenants or groups have work, so a partition keeps its share only if mayReuse says so

	largestLack uint64        // the largest lack of any request or saver
	retryIn     time.Duration // when the release covers the first request that waits, or 0
	releaseState
}

// stock holds the supplies from which a Lender lends to one group. The groups of a pool point to the same supplies for their shared limit.
type stock struct {
	*Home
	supplies  [repository.Resources]*supply
	borrowers uint64 // the number of the group's partitions that have a request
	// overdrawn also covers reports of overuse that are not applied yet, so that the other partitions stop sooner.
	overdrawn bool
}

func newStocks(homes []*Home) map[repository.GroupID]*stock {
	stocks := make(map[repository.GroupID]*stock, len(homes))
	for i, h := range homes {
		s, own := &stock{Home: h, overdrawn: h.Overdrawn}, make([]supply, repository.Resources)
		for r, free := range h.Free {
			if own[r].free, s.supplies[r] = free, &own[r]; i > 0 && repository.Resource(r).IsShared() {
				s.supplies[r] = stocks[homes[0].Group].supplies[r]
				s.supplies[r].free = min(s.supplies[r].free, free) // the values differ while a changed limit reaches the groups
			}
		}
		stocks[h.Group] = s
	}
	return stocks
}

func (s *stock) noteOverdraft() {
	for r, supply := range s.supplies {
		s.overdrawn = s.overdrawn || s.Limit[r] > 0 && supply.debts > supply.free
	}
}

func (s *stock) subtractDebts() {
	for _, supply := range s.supplies {
		supply.free, supply.debts = minus(supply.free, supply.debts), 0
		supply.freeAtStart = supply.free
	}
}
