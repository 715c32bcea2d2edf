package fair

import (
	"math"
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// When the partitions' highest priorities differ, the Lender divides the free part of the limits among the priorities by weight. Partitions
// with the same priority take turns. A partition must then borrow anew for each packet, so that the Lender can count every packet.
//
// After a partition has got a loan, its next request takes a moment to arrive. If the partition has more packets, the Lender meanwhile
// reserves the turns of that partition's priority. Otherwise a single urgent partition would get no more than any other partition.

// planSteps is the approximate number of portions in which a large free amount is lent, so that the priorities can take turns.
const planSteps = 256

// hasMixedPriorities reports whether the partitions that are borrowing, and the savers, differ in the priority of their packets.
func (l *loanQueue) hasMixedPriorities(accounts []account) bool {
	if l.standIn(repository.PriorityNormal, accounts) != nil || l.standIn(repository.PriorityLow, accounts) != nil {
		return true
	}
	first := slices.IndexFunc(accounts, func(x account) bool { return !x.Last })
	return first >= 0 && slices.ContainsFunc(accounts, func(x account) bool { return !x.Last && x.Priority != accounts[first].Priority })
}

// serveByPriority divides the free part of the limits among the partitions, weighted by priority.
func (l *loanQueue) serveByPriority(accounts []account) {
	queues, turns := l.queuesByPriority(accounts), l.turns // the copy also counts what is only reserved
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
		n := x.nextPart()
		if !x.take(n) {
			continue
		}
		if turns.take(priority, n*costs[priority], &costs); x.asks() && !x.isForWrongTenant() { // chargeTurns holds such a loan back
			l.turns.take(priority, n*costs[priority], &costs)
		}
		if x.nextPart() > 0 {
			queues[priority] = append(queues[priority], x)
		}
	}
}

// costOf returns what a packet with the given need counts in the turns of the priorities. Without a budget, each packet costs 1.
func (l *loanQueue) costOf(need *repository.Amount) uint64 {
	return max(slices.Max(need[l.countsFrom:]), 1)
}

// queuesByPriority returns, for each priority, the partitions that wait for a loan. If none waits, it lists one that will ask soon.
func (l *loanQueue) queuesByPriority(accounts []account) (queues [repository.Priorities][]*account) {
	for r := range repository.Priority(repository.Priorities) {
		if x := l.standIn(r, accounts); x != nil {
			queues[r] = append(queues[r], x)
		}
	}
	for i := range accounts {
		if x := &accounts[i]; x.asks() {
			queues[x.Priority] = append(queues[x.Priority], x)
		}
	}
	for i := range accounts {
		if x := &accounts[i]; x.More && x.lastNeed != (repository.Amount{}) && len(queues[x.Priority]) == 0 {
			queues[x.Priority] = append(queues[x.Priority], x)
		}
	}
	return queues
}

// nextPart returns the size of the partition's loan in its next turn, as a number of packets.
func (x *account) nextPart() uint64 {
	if x.packets == 0 {
		return 1
	}
	n := uint64(math.MaxUint64)
	for r, need := range x.lastNeed {
		if need > 0 {
			n = min(n, minus(x.lastWant[r]/need, x.packets), 1+x.stock.supplies[r].offered/need/planSteps)
		}
		if need > 0 && x.stock.supplies[r].contested {
			n = min(n, x.spare(r)/need)
		}
	}
	return n
}

// take subtracts the amount for n packets from the free amount, and lends it if the partition waits for a loan. If too little is free, take
// reserves the whole free amount and returns false.
func (x *account) take(n uint64) bool {
	amounts := x.lastNeed
	for r := range amounts {
		amounts[r] *= n
	}
	if x.packets == 0 && x.asks() {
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
			fits = fits && amount <= supply.released(false) // further packets get no part of a burst's remainder, and no preference
		}
		target[r], supply.free = target[r]+amount, minus(supply.free, amount)
	}
	if x.packets += n; fits && x.asks() {
		x.target = target
	}
	return fits
}
