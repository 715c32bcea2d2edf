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

// hasMixedPriorities reports whether the partitions that are borrowing differ in the priority of their packets.
func hasMixedPriorities(accounts []account) bool {
	first := slices.IndexFunc(accounts, func(x account) bool { return !x.Last })
	return first >= 0 && slices.ContainsFunc(accounts, func(x account) bool { return !x.Last && x.Priority != accounts[first].Priority })
}

// serveByPriority divides the free part of the limits among the partitions, weighted by priority.
func (l *loanQueue) serveByPriority(accounts []account) {
	for r, stride := range strides { // a priority's first turn is due after one stride
		l.due[r] = max(l.due[r], stride)
	}
	queues, due := queuesByPriority(accounts), l.due
	var unsatisfied [repository.Priorities]bool
	for {
		priority := -1
		for r := range queues {
			if len(queues[r]) > 0 && (priority < 0 || due[r] < due[priority]) {
				priority = r
			}
		}
		if priority < 0 {
			break
		}
		x := queues[priority][0]
		queues[priority] = queues[priority][1:]
		n := x.nextPart()
		if x.packets == 0 && x.asks() && !x.chooseTenant() || !x.take(n) {
			unsatisfied[priority] = true
			continue
		}
		if due[priority] += n * strides[priority]; x.asks() {
			l.virtualTime, l.due[priority] = max(l.virtualTime, l.due[priority]), due[priority]
		}
		if x.nextPart() > 0 {
			queues[priority] = append(queues[priority], x)
		}
	}
	for r := range l.due {
		if !unsatisfied[r] { // a priority that needs no more share must not accumulate turns
			l.due[r] = max(l.due[r], l.virtualTime+strides[r])
		}
	}
}

// queuesByPriority returns, for each priority, the partitions that wait for a loan. If none waits, it lists one that will ask soon.
func queuesByPriority(accounts []account) (queues [repository.Priorities][]*account) {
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
		if need > 0 && x.isContested(r) {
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
		fits, target[r], supply.free = fits && amount <= supply.free, target[r]+amount, minus(supply.free, amount)
	}
	if x.packets += n; fits && x.asks() {
		x.target = target
		x.countLoan(x.next, &amounts)
	}
	return fits
}
