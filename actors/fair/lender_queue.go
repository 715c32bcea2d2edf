package fair

import (
	"cmp"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// loanQueue holds a Lender's requests, and decides which get a loan. The zero value is an empty queue.
//
// Requests are served in order of arrival. Whatever becomes free is reserved for a request until its whole need is covered ("saving"), so
// that cheap packets cannot starve an expensive packet. Meanwhile each other partition may keep an equal part of the remaining limit (its
// "cap"). The cap lets a busy partition reuse its part without asking. If the limit is small, the partitions use it in turns.
//
// The groups that share a limit have one Lender, and so one queue. Each partition of each group is a separate borrower.
//
// lender_release.go spreads rate limits and budgets over their periods.
//
// These rules apply while all partitions have the same priority. See lender_priorities.go and lender_savers.go for mixed
// priorities, and lender_turns.go and lender_overdue.go for the turns of tenants and groups.
type loanQueue struct {
	requests []queuedRequest
	turns    priorityTurns
	savers   [repository.Priorities]saver
	// countsFrom is the first resource that counts in the priorities' turns. With several groups, only their shared limit counts.
	countsFrom int
	orders     map[contest]*turnOrder
	plannedAt  time.Duration
	supplies   map[limitKey]*supply // the rate limits and budgets of the last Plan
	retryIn    time.Duration        // when the next Plan is due, even without a new request
}

type queuedRequest struct {
	partition repository.PartitionID
	ShareRequest
	lastNeed, lastWant repository.Amount     // Need and Want of the partition's latest ticket
	lastTenants        [ListedTenants]string // likewise
	bids               []string              // the listed tenants, in the order of their turns
	nextTenant         string                // the listed tenant whose turn it is
	behind             bool                  // nextTenant or the group is new, or others have passed its turn
	redirected         bool                  // a reply has named another tenant, so the waiting lane is being replaced
	charged            bool                  // the ticket has used the turns of its tenant and its group
}

// Put records a partition's latest request for a group. A request for a new wait (a new q.Ticket) goes to the end of the queue,
// unless it resumes an interrupted saving.
func (l *loanQueue) Put(p repository.PartitionID, q *ShareRequest) {
	x := queuedRequest{partition: p, ShareRequest: *q, lastNeed: q.Need, lastWant: q.Want, lastTenants: q.Tenants}
	i := slices.IndexFunc(l.requests, func(x queuedRequest) bool { return x.partition == p && x.Group == q.Group })
	if i >= 0 && q.Ticket == 0 {
		x.lastNeed, x.lastWant, x.lastTenants = l.requests[i].lastNeed, l.requests[i].lastWant, l.requests[i].lastTenants
	}
	l.endSavings(&x)
	if s := &l.savers[q.Priority]; i >= 0 && s.isInterrupted(&l.requests[i], q.Priority) && !s.isInterrupted(&x, q.Priority) {
		l.requests = slices.Insert(slices.Delete(l.requests, i, i+1), 0, x)
		return
	}
	if i >= 0 && l.requests[i].Ticket == q.Ticket {
		x.charged = l.requests[i].charged
		l.requests[i] = x
		return
	}
	if i >= 0 {
		l.chargeReusedShare(&l.requests[i])
	}
	l.Remove(q.Group, p)
	l.requests = append(l.requests, x)
}

// Remove forgets a partition's request for a group.
func (l *loanQueue) Remove(g repository.GroupID, p repository.PartitionID) {
	l.requests = slices.DeleteFunc(l.requests, func(x queuedRequest) bool { return x.partition == p && x.Group == g })
}

// Home is what the home's applied state says about one group.
type Home struct {
	Group repository.GroupID
	// Joins counts how often the group has joined or left a shared limit. A request is not answered while its own count differs.
	Joins uint32
	// Fairness has the weights of the group's tenants.
	Fairness repository.Fairness
	// Limit holds the group's limits. After a hold, each trial packet needs a new loan, so the limit on trial packets is 0 here.
	Limit repository.Amount
	// Periods has the period of each rate limit and budget that is set.
	Periods [repository.Resources]time.Duration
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
	Caller
	ShareAnswer
	Due bool
}

// Plan returns the commands that the caller must propose, and a reply for each partition that needs no command. A
// command is returned only if it would change the state. Call Plan again once the commands are applied. There is one
// Home for each group of the pool.
func (l *loanQueue) Plan(now time.Duration, homes ...*Home) (lends []repository.Lend, replies []Reply) {
	if l.countsFrom = 0; len(homes) > 1 {
		l.countsFrom = repository.SetResources
	}
	elapsed := now - l.plannedAt
	l.countWaits(now)
	l.orderByTurns(homes)
	allotments := l.newAllotments(homes)
	l.updateReleases(allotments, elapsed)
	byPriority := l.hasMixedPriorities(allotments)
	if byPriority {
		l.serveByPriority(allotments)
	} else {
		serveInOrder(allotments)
	}
	l.chargeTurns(allotments)
	l.noteSavers(allotments)
	capsKnown := setCaps(allotments, byPriority)
	l.retryIn = nextRelease(allotments)
	var raises []repository.Lend
	for i := range allotments {
		x := &allotments[i]
		lend := repository.Lend{Group: x.Group, Partition: x.partition, Loan: x.Loan, Used: x.Used}
		switch {
		case x.target != x.share:
			if x.changed { // loans to other partitions may need the share that this partition returns
				lends = append(lends, lend)
			}
			if lend.Want = x.target; !byPriority {
				l.turns.reset(x.Priority)
			}
			raises = append(raises, lend)
			for r, s := range x.stock.supplies {
				s.noteLoan(minus(x.target[r], x.share[r]))
			}
		case x.changed:
			lends = append(lends, lend)
		default:
			replies = append(replies, x.reply(capsKnown))
			x.redirected = x.redirected || x.answer.Tenant != ""
		}
	}
	return append(lends, raises...), replies
}

// allotment holds what one call of Plan has worked out for one request.
type allotment struct {
	*queuedRequest
	stock   *stock
	answer  ShareAnswer
	changed bool              // true if the request reports returned share, a hold or a debt that the home has not applied yet
	share   repository.Amount // the share or the debt, whichever is larger, after the request is applied
	target  repository.Amount // the share after this plan
	lack    repository.Amount // the additional share that the ticket needs
	short   [repository.Resources]bool
	packets uint64 // the number of packets for which serveByPriority has taken share
}

func (x *allotment) needsLoan() bool { return x.lack != repository.Amount{} }

func (x *allotment) isPreferred() bool { return x.behind || x.Priority == repository.PriorityHigh }

func (x *allotment) isShort() bool { return x.short != [repository.Resources]bool{} }

// newAllotments returns one allotment for each queued request that belongs to one of the homes. Afterwards the supplies say how
// much of each limit will be free once all returned loans are recorded.
func (l *loanQueue) newAllotments(homes []*Home) (allotments []allotment) {
	stocks := newStocks(homes)
	for i := range l.requests {
		if s := stocks[l.requests[i].Group]; s != nil && s.Joins == l.requests[i].Loan.Joins {
			allotments = append(allotments, newAllotment(&l.requests[i], s))
		}
	}
	for _, h := range homes {
		stocks[h.Group].noteOverdraft()
	}
	for _, h := range homes {
		stocks[h.Group].subtractDebts()
	}
	return allotments
}

func newAllotment(q *queuedRequest, s *stock) allotment {
	x := allotment{queuedRequest: q, stock: s}
	s.borrowers++
	loan, reported := s.Account(x.partition)
	merged := loan
	merged.Merge(x.Loan)
	x.answer.Loan, x.changed, x.share = loan, merged != loan, merged.Share()
	for r, before := range loan.Share() {
		debt, supply := uint64(0), s.supplies[r]
		if x.Used[r] > x.share[r] && s.Limit[r] > 0 {
			debt = x.Used[r]
		}
		x.changed = x.changed || debt != reported[r] && s.Limit[r] > 0
		x.share[r], before = max(x.share[r], debt), max(before, reported[r])
		if supply.debts += minus(x.share[r], before); !s.isOverdrawn(r) && s.Limit[r] > 0 {
			supply.free += minus(before, x.share[r])
		}
		if s.borrowers == 1 {
			supply.groups++
		}
		if x.Need[r] > 0 {
			x.lack[r] = minus(x.Used[r]+x.Need[r], x.share[r])
			supply.largestLack = max(supply.largestLack, x.lack[r])
		}
	}
	x.target = x.share
	return x
}

func serveInOrder(allotments []allotment) {
	for i := range allotments {
		for _, supply := range allotments[i].stock.supplies {
			if allotments[i].needsLoan() {
				supply.unserved++
			}
		}
	}
	for i := range allotments {
		if x := &allotments[i]; x.needsLoan() {
			x.serve()
		}
	}
}

// serve lends the amount that the partition needs, plus a part of the remaining free amount. If too little is free, serve reserves the
// whole free amount for this partition.
func (x *allotment) serve() {
	reservable := x.noteShortages(&x.lack)
	for r, n := range x.lack {
		supply := x.stock.supplies[r]
		if !x.isShort() && x.Need[r] > 0 {
			n = max(n, min(minus(x.Used[r]+x.Want[r], x.share[r]), x.extraAvailable(r)/supply.unserved))
			x.target[r] += n
		}
		supply.unserved--
		if r < reservable {
			supply.free = minus(supply.free, n)
		}
	}
}

// extraAvailable returns how much of resource r the partition may borrow for lanes other than the waiting one. Such lanes bypass
// the Lender's turns. So if the limit is contested, they must leave enough for two packets.
func (x *allotment) extraAvailable(r int) uint64 {
	s := x.stock.supplies[r]
	if s.contested {
		return minus(s.released(false), 2*x.lastNeed[r])
	}
	return s.released(false)
}

// noteShortages marks the limits that cannot supply the amount. The request may reserve only the resources below the returned
// index. A group that waits for its own limits may wait for hours, so it must not reserve the limit that it shares with others.
func (x *allotment) noteShortages(amount *repository.Amount) (reservable int) {
	for r, n := range amount {
		if r == repository.SetResources && x.isShort() {
			return r
		}
		s := x.stock.supplies[r]
		x.short[r] = !s.allows(n, x.isPreferred())
		if x.short[r] {
			x.answer.Releases = x.answer.Releases || s.withheld >= 1
			s.retryIn = cmp.Or(s.retryIn, s.untilReleased(n, x.isPreferred()))
		}
	}
	return repository.Resources
}

// setCaps writes into each answer how much of each limit the partition may keep (its cap). It reports whether all partitions already know
// their caps, which means that they have returned all that they can.
func setCaps(allotments []allotment, byPriority bool) (capsKnown bool) {
	for i := range allotments {
		x := &allotments[i]
		for r, supply := range x.stock.supplies {
			if x.short[r] {
				supply.waiters, supply.largestNeed = supply.waiters+1, max(supply.largestNeed, x.Need[r])
			}
		}
	}
	capsKnown = true
	for i := range allotments {
		x := &allotments[i]
		x.answer.Cap, x.answer.ByPriority, x.answer.Overdrawn = noCaps(), byPriority, x.stock.overdrawn
		for r, supply := range x.stock.supplies {
			if byPriority && supply.waiters > 0 || supply.contested && !x.mayReuse(r, allotments) {
				x.answer.Cap[r] = 0
			} else if supply.contested {
				x.answer.Cap[r] = x.share[r]
			} else if x.stock.isOverdrawn(r) || supply.waiters > 1 || supply.waiters == 1 && !x.short[r] {
				x.answer.Cap[r] = minus(x.stock.Limit[r], supply.largestNeed) / supply.groups / x.stock.borrowers
			}
			capsKnown = capsKnown && !x.mustLearnCap(r)
		}
	}
	return capsKnown
}

// Contested share may be reused only if its period is at most maxReusePeriod. A new loan (three log entries) is slow for such a period.
const maxReusePeriod = 2 * time.Second

// mayReuse reports whether the partition may use its share of a contested limit again without a new loan. That is fair only if it has
// lanes of every tenant that another partition would serve next.
func (x *allotment) mayReuse(r int, allotments []allotment) bool {
	s := x.stock.supplies[r]
	if x.stock.Periods[r] > maxReusePeriod || repository.Resource(r).IsShared() || s.freeAtStart < s.headroom || x.stock.isOverdrawn(r) {
		return false
	}
	for i := range allotments {
		if y := &allotments[i]; y.isShort() && (y.Group != x.Group || y.nextTenant == "" || !slices.Contains(x.lastTenants[:], y.nextTenant)) {
			return false
		}
	}
	return true
}

// mustLearnCap reports whether the partition must be answered now, because it would otherwise keep too much of limit r.
func (x *allotment) mustLearnCap(r int) bool {
	return x.answer.Cap[r] < min(x.Cap[r], x.share[r]) || x.answer.Overdrawn && !x.Overdrawn && x.share[r] > 0
}

func (x *allotment) reply(capsKnown bool) Reply {
	out := Reply{Caller: Caller{x.Group, x.partition}, ShareAnswer: x.answer}
	out.Served = x.Ticket != 0 && !x.isShort() && out.Tenant == ""
	if out.Queued = x.isShort() && (capsKnown || x.Queued); out.Queued {
		out.Lacks = repository.Resource(slices.Index(x.short[:], true))
	}
	out.Due = x.Last || out.Served || out.Tenant != "" || out.Turn > x.Priority || out.Queued && (!x.Queued || out.Lacks != x.Lacks) || HasNews(&out.Loan, &x.Loan)
	for r := range out.Cap {
		out.Due = out.Due || x.mustLearnCap(r)
	}
	return out
}
