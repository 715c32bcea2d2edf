package lease

import (
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// Lender queues the partitions that want to borrow a part of a group's cluster-wide limits. It runs on the leader of the one partition that
// manages these limits. The zero value is an empty queue. After a change of leader, the partitions ask again.
//
// Requests are served in order of arrival. Free capacity is reserved for a request until its whole need is covered, so that cheap packets
// cannot starve an expensive packet. Meanwhile each other partition may keep an equal part of the remaining limit (its "cap"). The cap lets
// a busy partition reuse its part without asking. If the limit is small, the partitions use it in turns.
//
// These rules apply while all partitions have the same priority. See lender_priorities.go for mixed priorities.
type Lender struct {
	askers []asker
	// These fields implement weighted turns: the priority with the lowest value in `due` goes next. virtualTime is the last turn's value.
	virtualTime uint64
	due         [repository.Priorities]uint64
}

type asker struct {
	partition repository.PartitionID
	ShareRequest
	lastNeed, lastWant repository.Amount // Need and Want of the partition's latest ticket
}

// Put records a partition's latest request. A request for a new wait (a new q.Ticket) goes to the end of the queue.
func (l *Lender) Put(p repository.PartitionID, q *ShareRequest) {
	x, i := asker{p, *q, q.Need, q.Want}, slices.IndexFunc(l.askers, func(x asker) bool { return x.partition == p })
	if i >= 0 && q.Ticket == 0 {
		x.lastNeed, x.lastWant = l.askers[i].lastNeed, l.askers[i].lastWant
	}
	if i >= 0 && l.askers[i].Ticket == q.Ticket {
		l.askers[i] = x
		return
	}
	l.Remove(p)
	l.askers = append(l.askers, x)
}

// Remove forgets a partition's request.
func (l *Lender) Remove(p repository.PartitionID) {
	l.askers = slices.DeleteFunc(l.askers, func(x asker) bool { return x.partition == p })
}

// Home is the applied state of a group's home: the partition that lends the group's limits to all partitions.
type Home struct {
	Group repository.GroupID
	// Limit holds the group's limits. After a hold, each trial packet needs a new loan, so the limit on trial packets is 0 here.
	Limit repository.Amount
	// Free is the part of each limit that no partition has borrowed or used.
	Free repository.Amount
	// Overdrawn means that the partitions together exceed a limit, because it was lowered or they used more than they borrowed.
	Overdrawn bool
	// Account returns a partition's loan. If the partition has reported using more than that, debt is the reported use.
	Account func(repository.PartitionID) (loan repository.Loan, debt repository.Amount)
}

// isOverdrawn reports whether the partitions together may have exceeded the limit of resource r.
func (h *Home) isOverdrawn(r int) bool { return h.Overdrawn && h.Free[r] == 0 && h.Limit[r] > 0 }

// Reply is the current answer to a partition's request. Due is true if the answer has new information and should be sent now.
type Reply struct {
	Partition repository.PartitionID
	ShareAnswer
	Due bool
}

// Plan returns the commands that the caller must propose, and a reply for each partition that needs no command. A
// command is returned only if it would change the state. Call Plan again once the commands are applied.
func (l *Lender) Plan(h *Home) (lends []repository.Lend, replies []Reply) {
	accounts, free, overdrawn := l.openAccounts(h)
	byPriority := l.hasMixedPriorities()
	if byPriority {
		l.serveByPriority(accounts, free)
	} else {
		serveInOrder(accounts, free)
	}
	settled := setCaps(h, accounts, byPriority, overdrawn)
	var raises []repository.Lend
	for i := range accounts {
		x := &accounts[i]
		lend := repository.Lend{Group: h.Group, Partition: x.partition, Loan: x.Loan, Used: x.Used}
		switch {
		case x.target != x.share:
			if x.changed { // loans to other partitions may need the share that this partition returns
				lends = append(lends, lend)
			}
			lend.Want = x.target
			raises = append(raises, lend)
		case x.changed:
			lends = append(lends, lend)
		default:
			replies = append(replies, x.reply(settled))
		}
	}
	if !byPriority && len(raises) > 0 { // only one priority is in use, so no priority is owed a turn
		l.virtualTime, l.due = 0, [repository.Priorities]uint64{}
	}
	return append(lends, raises...), replies
}

// account holds the intermediate results of Plan for one partition.
type account struct {
	*asker
	answer  ShareAnswer
	changed bool              // true if the request reports returned share, a hold or a debt that the home has not applied yet
	share   repository.Amount // the share or the debt, whichever is larger, after the request is applied
	target  repository.Amount // the share after this plan
	lack    repository.Amount // the additional share that the ticket needs
	short   [repository.Resources]bool
	packets uint64 // the number of packets for which serveByPriority has taken share
}

func (x *account) asks() bool { return x.lack != repository.Amount{} }

func (x *account) waits() bool { return x.short != [repository.Resources]bool{} }

// openAccounts returns one account for each queued request, and how much of each limit will be free once all returned loans are recorded.
// The result `overdrawn` includes reports of overuse that are not yet applied, so that the other partitions stop sooner.
func (l *Lender) openAccounts(h *Home) (accounts []account, free repository.Amount, overdrawn bool) {
	accounts, free, overdrawn = make([]account, len(l.askers)), h.Free, h.Overdrawn
	var debts repository.Amount
	for i := range accounts {
		x := &accounts[i]
		x.asker = &l.askers[i]
		loan, reported := h.Account(x.partition)
		merged := loan
		merged.Merge(x.Loan)
		x.answer.Loan, x.changed, x.share = loan, merged != loan, merged.Share()
		for r, before := range loan.Share() {
			debt := uint64(0)
			if x.Used[r] > x.share[r] && h.Limit[r] > 0 {
				debt = x.Used[r]
			}
			x.changed = x.changed || debt != reported[r] && h.Limit[r] > 0
			x.share[r], before = max(x.share[r], debt), max(before, reported[r])
			if debts[r] += minus(x.share[r], before); !h.isOverdrawn(r) && h.Limit[r] > 0 {
				free[r] += minus(before, x.share[r])
			}
			if x.Need[r] > 0 {
				x.lack[r] = minus(x.Used[r]+x.Need[r], x.share[r])
			}
		}
		x.target = x.share
	}
	for r := range free {
		overdrawn = overdrawn || h.Limit[r] > 0 && debts[r] > free[r]
		free[r] = minus(free[r], debts[r])
	}
	return accounts, free, overdrawn
}

func serveInOrder(accounts []account, free repository.Amount) {
	waiters := 0
	for i := range accounts {
		if accounts[i].asks() {
			waiters++
		}
	}
	for i := range accounts {
		if x := &accounts[i]; x.asks() {
			x.serve(&free, waiters)
			waiters--
		}
	}
}

// serve lends the amount that the partition needs, plus a part of the remaining free amount. If too little is free, serve reserves the
// whole free amount for this partition. The last argument counts the requests that remain to be served, including this one.
func (x *account) serve(free *repository.Amount, waiters int) {
	for r, lack := range x.lack {
		x.short[r] = lack > free[r]
	}
	for r, n := range x.lack {
		if !x.waits() && x.Need[r] > 0 {
			n = max(n, min(minus(x.Used[r]+x.Want[r], x.share[r]), free[r]/uint64(waiters)))
			x.target[r] += n
		}
		free[r] = minus(free[r], n)
	}
}

// setCaps writes into each answer how much of each limit the partition may keep (its cap). It reports whether all partitions already know
// their caps, which means that they have returned all that they can.
func setCaps(h *Home, accounts []account, byPriority, overdrawn bool) (settled bool) {
	settled = true
	for r := range h.Limit {
		waiters, largest := 0, uint64(0)
		for i := range accounts {
			if x := &accounts[i]; x.short[r] {
				waiters, largest = waiters+1, max(largest, x.Need[r])
			}
		}
		for i := range accounts {
			x := &accounts[i]
			x.answer.Cap[r], x.answer.ByPriority, x.answer.Overdrawn = noCap, byPriority, overdrawn
			if byPriority && waiters > 0 {
				x.answer.Cap[r] = 0
			} else if h.isOverdrawn(r) || waiters > 1 || waiters == 1 && !x.short[r] {
				x.answer.Cap[r] = minus(h.Limit[r], largest) / uint64(len(accounts))
			}
			settled = settled && !x.mustLearnCap(r)
		}
	}
	return settled
}

// mustLearnCap reports whether the partition must be answered now, because it would otherwise keep too much of limit r.
func (x *account) mustLearnCap(r int) bool {
	return x.answer.Cap[r] < min(x.Cap[r], x.share[r]) || x.answer.Overdrawn && !x.Overdrawn && x.share[r] > 0
}

func (x *account) reply(settled bool) Reply {
	out := Reply{Partition: x.partition, ShareAnswer: x.answer}
	out.Served = x.Ticket != 0 && !x.waits()
	if out.Queued = x.waits() && (settled || x.Queued); out.Queued {
		out.Lacks = repository.Resource(slices.Index(x.short[:], true))
	}
	out.Due = x.Last || out.Served || out.Queued && (!x.Queued || out.Lacks != x.Lacks) || HasNews(&out.Loan, &x.Loan)
	for r := range out.Cap {
		out.Due = out.Due || x.mustLearnCap(r)
	}
	return out
}
