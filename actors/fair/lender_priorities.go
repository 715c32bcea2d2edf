package fair

import (
	"math"
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// When the partitions' highest priorities differ, the Lender divides the free part of the limits among the priorities by weight. Partitions
// with the same priority take turns. While a limit is short, no partition may reuse its share, so that the Lender sees every packet.
//
// After a partition has got a loan, its next request takes a moment to arrive. If the partition has more packets, the Lender meanwhile
// reserves the turns of that partition's priority. Otherwise a single urgent partition would get no more than any other partition.

// planSteps is the approximate number of portions in which a large free amount is lent, so that the priorities can take turns.
const planSteps = 256

// hasMixedPriorities reports whether the partitions that are borrowing, and the savers, differ in the priority of their packets.
func (l *loanQueue) hasMixedPriorities(allotments []allotment) bool {
	if l.standIn(repository.PriorityNormal, allotments) != nil || l.standIn(repository.PriorityLow, allotments) != nil {
		return true
	}
	first := slices.IndexFunc(allotments, func(x allotment) bool { return !x.Last })
	return first >= 0 && slices.ContainsFunc(allotments, func(x allotment) bool { return !x.Last && x.Priority != allotments[first].Priority })
}

// serveByPriority divides the free part of the limits among the partitions, weighted by priority.
func (l *loanQueue) serveByPriority(allotments []allotment) {
	queues, turns := l.queuesByPriority(allotments), l.turns // a copy, because it also counts the turns that are only reserved
	for {
		var costs nextCosts
		for r, queue := range queues {
			if len(queue) > 0 {
				costs[r] = l.costOf(&queue[0].lastNeed)
			}
		}
		priority, ok := turns.next(&costs)
		if !ok {
			return
		}
		x := queues[priority][0]
		queues[priority] = queues[priority][1:]
		n := x.nextLoanPackets()
		if !x.allot(n) {
			continue
		}
		turns.charge(priority, n*costs[priority], &costs)
		if x.needsLoan() && !x.isForWrongTenant() { // chargeTurns defers a loan for the wrong tenant
			l.turns.charge(priority, n*costs[priority], &costs)
		}
		if x.nextLoanPackets() > 0 {
			queues[priority] = append(queues[priority], x)
		}
	}
}

// costOf returns what a packet with the given need counts in the turns of the priorities. Without a budget, each packet costs 1.
func (l *loanQueue) costOf(need *repository.Amount) uint64 {
	return max(slices.Max(need[l.countsFrom:]), 1)
}

// queuesByPriority returns, for each priority, the partitions that wait for a loan. If none waits, it lists one that will ask soon.
func (l *loanQueue) queuesByPriority(allotments []allotment) (queues [repository.Priorities][]*allotment) {
	for r := range repository.Priority(repository.Priorities) {
		if x := l.standIn(r, allotments); x != nil {
			queues[r] = append(queues[r], x)
		}
	}
	for i := range allotments {
		if x := &allotments[i]; x.needsLoan() {
			queues[x.Priority] = append(queues[x.Priority], x)
		}
	}
	for i := range allotments {
		if x := &allotments[i]; x.More && x.lastNeed != (repository.Amount{}) && len(queues[x.Priority]) == 0 {
			queues[x.Priority] = append(queues[x.Priority], x)
		}
	}
	return queues
}

// nextLoanPackets returns the size of the partition's loan in its next turn, as a number of packets.
func (x *allotment) nextLoanPackets() uint64 {
	if x.packets == 0 {
		return 1
	}
	n := uint64(math.MaxUint64)
	for r, need := range x.lastNeed {
		if need > 0 {
			n = min(n, minus(x.lastWant[r]/need, x.packets), 1+x.stock.supplies[r].freeAtStart/need/planSteps)
		}
		if need > 0 && x.stock.supplies[r].contested {
			n = min(n, x.extraAvailable(r)/need)
		}
	}
	return n
}

// allot subtracts the amount for n packets from the free amount, and lends it if the partition waits for a loan. If too little is
// free, allot reserves what is free and returns false.
func (x *allotment) allot(n uint64) bool {
	amounts := x.lastNeed
	for r := range amounts {
		amounts[r] *= n
	}
	if x.packets == 0 && x.needsLoan() {
		amounts = x.lack
		x.noteShortages(&amounts)
	}
	fits, target := true, x.target
	for r, amount := range amounts {
		if r == repository.SetResources && !fits { // see noteShortages
			break
		}
		supply := x.stock.supplies[r]
		if x.packets == 0 {
			fits = fits && supply.allows(amount, x.isPreferred())
		} else {
			fits = fits && amount <= supply.released(false) // further packets get only what is released, and are never preferred
		}
		target[r], supply.free = target[r]+amount, minus(supply.free, amount)
	}
	x.packets += n
	if fits && x.needsLoan() {
		x.target = target
	}
	return fits
}
