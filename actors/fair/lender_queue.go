package fair

import (
	"cmp"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// loanQueue queues the partitions that want to borrow a part of a group's cluster-wide limits. It runs on the leader of the one partition that
// manages these limits. The zero value is an empty queue. After a change of leader, the partitions ask again.
//
// Requests are served in order of arrival. Free capacity is reserved for a request until its whole need is covered, so that cheap packets
// cannot starve an expensive packet. Meanwhile each other partition may keep an equal part of the remaining limit (its "cap"). The cap lets
// a busy partition reuse its part without asking. If the limit is small, the partitions use it in turns.
//
// The groups that share a limit have one Lender, and so one queue. Each partition of each group is a separate borrower.
//
// lender_release.go spreads rate limits and budgets over their periods.
//
// These rules apply while all partitions have the same priority. See lender_priorities.go and lender_savers.go for mixed priorities, and
// lender_turns.go and lender_overdue.go for the shares of tenants and groups.
type loanQueue struct {
	askers []asker
	turns  priorityTurns
	savers [repository.Priorities]saver
	// countsFrom is the first resource that counts in those turns. Several groups have only their shared limit in common.
	countsFrom int
	orders     map[contest]*turnOrder
	plannedAt  time.Duration
	supplies   map[limitKey]*supply // the rate limits and budgets of the last Plan
	retryIn    time.Duration        // when the next Plan is due, even without a new request
}

type asker struct {
	partition repository.PartitionID
	ShareRequest
	lastNeed, lastWant repository.Amount     // Need and Want of the partition's latest ticket
	lastTenants        [ListedTenants]string // likewise
	bids               []string              // the listed tenants, in the order of their turns
	next               string                // the listed tenant whose turn it is
	behind             bool                  // the first of bids, or the group, is new or has been passed by others
	overdue            bool                  // the first of bids, or the group, is overdue
	redirected         bool                  // a reply has named another tenant, so the waiting lane is being replaced
	charged            bool                  // the ticket has used the turns of its tenant and its group
}

// Put records a partition's latest request for a group. A request for a new wait (a new q.Ticket) goes to the end of the queue,
// unless it resumes an interrupted saving.
func (l *loanQueue) Put(p repository.PartitionID, q *ShareRequest) {
	x := asker{partition: p, ShareRequest: *q, lastNeed: q.Need, lastWant: q.Want, lastTenants: q.Tenants}
	i := slices.IndexFunc(l.askers, func(x asker) bool { return x.partition == p && x.Group == q.Group })
	if i >= 0 && q.Ticket == 0 {
		x.lastNeed, x.lastWant, x.lastTenants = l.askers[i].lastNeed, l.askers[i].lastWant, l.askers[i].lastTenants
	}
	l.endSavings(&x)
	if s := &l.savers[q.Priority]; i >= 0 && s.isPassed(&l.askers[i], q.Priority) && !s.isPassed(&x, q.Priority) {
		l.askers = slices.Insert(slices.Delete(l.askers, i, i+1), 0, x)
		return
	}
	if i >= 0 && l.askers[i].Ticket == q.Ticket {
		x.charged = l.askers[i].charged
		l.askers[i] = x
		return
	}
	if i >= 0 {
		l.chargeReusedShare(&l.askers[i])
	}
	l.Remove(q.Group, p)
	l.askers = append(l.askers, x)
}

// Remove forgets a partition's request for a group.
func (l *loanQueue) Remove(g repository.GroupID, p repository.PartitionID) {
	l.askers = slices.DeleteFunc(l.askers, func(x asker) bool { return x.partition == p && x.Group == g })
}

// Home is the applied state of a group's home: the partition that lends the group's limits to all partitions.
type Home struct {
	Group repository.GroupID
	// Joins is as in the group's settings. A request with another value is not answered, until one of the two has caught up.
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
	accounts := l.openAccounts(homes)
	l.withhold(accounts, elapsed)
	byPriority := l.hasMixedPriorities(accounts)
	if byPriority {
		l.serveByPriority(accounts)
	} else {
		serveInOrder(accounts)
	}
	l.chargeTurns(accounts)
	l.noteSavers(accounts)
	settled := setCaps(accounts, byPriority)
	l.retryIn = nextRelease(accounts)
	var raises []repository.Lend
	for i := range accounts {
		x := &accounts[i]
		lend := repository.Lend{Group: x.Group, Partition: x.partition, Loan: x.Loan, Used: x.Used}
		switch {
		case x.target != x.share:
			if x.changed { // loans to other partitions may need the share that this partition returns
				lends = append(lends, lend)
			}
			if lend.Want = x.target; !byPriority {
				l.turns.restart(x.Priority)
			}
			raises = append(raises, lend)
			for r, s := range x.stock.supplies {
				s.noteLoan(minus(x.target[r], x.share[r]))
			}
		case x.changed:
			lends = append(lends, lend)
		default:
			replies = append(replies, x.reply(settled))
			x.redirected = x.redirected || x.answer.Tenant != ""
		}
	}
	return append(lends, raises...), replies
}

// account holds the intermediate results of Plan for one partition.
type account struct {
	*asker
	stock   *stock
	answer  ShareAnswer
	changed bool              // true if the request reports returned share, a hold or a debt that the home has not applied yet
	share   repository.Amount // the share or the debt, whichever is larger, after the request is applied
	target  repository.Amount // the share after this plan
	lack    repository.Amount // the additional share that the ticket needs
	short   [repository.Resources]bool
	packets uint64 // the number of packets for which serveByPriority has taken share
}

func (x *account) asks() bool { return x.lack != repository.Amount{} }

func (x *account) isPreferred() bool { return x.behind || x.Priority == repository.PriorityHigh }

func (x *account) waits() bool { return x.short != [repository.Resources]bool{} }

// openAccounts returns one account for each queued request that belongs to one of the homes. Afterwards the supplies say how much of each
// limit will be free once all returned loans are recorded.
func (l *loanQueue) openAccounts(homes []*Home) (accounts []account) {
	stocks := newStocks(homes)
	for i := range l.askers {
		if s := stocks[l.askers[i].Group]; s != nil && s.Joins == l.askers[i].Loan.Joins {
			accounts = append(accounts, openAccount(&l.askers[i], s))
		}
	}
	for _, h := range homes {
		stocks[h.Group].noteOverdraft()
	}
	for _, h := range homes {
		stocks[h.Group].payDebts()
	}
	return accounts
}

func openAccount(q *asker, s *stock) account {
	x := account{asker: q, stock: s}
	s.accounts++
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
		if s.accounts == 1 {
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

func serveInOrder(accounts []account) {
	for i := range accounts {
		for _, supply := range accounts[i].stock.supplies {
			if accounts[i].asks() {
				supply.unserved++
			}
		}
	}
	for i := range accounts {
		if x := &accounts[i]; x.asks() {
			x.serve()
		}
	}
}

// serve lends the amount that the partition needs, plus a part of the remaining free amount. If too little is free, serve reserves the
// whole free amount for this partition.
func (x *account) serve() {
	relevant := x.noteShortages(&x.lack)
	for r, n := range x.lack {
		supply := x.stock.supplies[r]
		if !x.waits() && x.Need[r] > 0 {
			n = max(n, min(minus(x.Used[r]+x.Want[r], x.share[r]), x.spare(r)/supply.unserved))
			x.target[r] += n
		}
		if supply.unserved--; r < relevant {
			supply.free = minus(supply.free, n)
		}
	}
}

// spare returns how much of resource r the partition may borrow for further lanes. Those bypass the Lender's turns, so a contested
// limit offers none of the few packets that become free at a time.
func (x *account) spare(r int) uint64 {
	s := x.stock.supplies[r]
	if s.contested {
		return minus(s.released(false), 2*x.lastNeed[r])
	}
	return s.released(false)
}

// noteShortages records of which limits less than the amount is free. It returns the number of resources that the request may reserve.
// A group that waits for its own limits may wait for hours, so it must not reserve the limit that it shares with others.
func (x *account) noteShortages(amount *repository.Amount) (relevant int) {
	for r, n := range amount {
		if r == repository.SetResources && x.waits() {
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
func setCaps(accounts []account, byPriority bool) (settled bool) {
	for i := range accounts {
		x := &accounts[i]
		for r, supply := range x.stock.supplies {
			if x.short[r] {
				supply.waiters, supply.largest = supply.waiters+1, max(supply.largest, x.Need[r])
			}
		}
	}
	settled = true
	for i := range accounts {
		x := &accounts[i]
		x.answer.Cap, x.answer.ByPriority, x.answer.Overdrawn = noCaps(), byPriority, x.stock.overdrawn
		for r, supply := range x.stock.supplies {
			if byPriority && supply.waiters > 0 || supply.contested && !x.mayReuse(r, accounts) {
				x.answer.Cap[r] = 0
			} else if supply.contested {
				x.answer.Cap[r] = x.share[r]
			} else if x.stock.isOverdrawn(r) || supply.waiters > 1 || supply.waiters == 1 && !x.short[r] {
				x.answer.Cap[r] = minus(x.stock.Limit[r], supply.largest) / supply.groups / x.stock.accounts
			}
			settled = settled && !x.mustLearnCap(r)
		}
	}
	return settled
}

// reusedPeriod is the longest period of which a new loan can take a noticeable part. A loan takes three entries in the logs.
const reusedPeriod = 2 * time.Second

// mayReuse reports whether the partition may use its share of a contested limit again without a new loan. That is fair only if it has
// lanes of every tenant that another partition would serve next.
func (x *account) mayReuse(r int, accounts []account) bool {
	s := x.stock.supplies[r]
	if x.stock.Periods[r] > reusedPeriod || repository.Resource(r).IsShared() || s.offered < s.headroom || x.stock.isOverdrawn(r) {
		return false
	}
	for i := range accounts {
		if y := &accounts[i]; y.waits() && (y.Group != x.Group || y.next == "" || !slices.Contains(x.lastTenants[:], y.next)) {
			return false
		}
	}
	return true
}

// mustLearnCap reports whether the partition must be answered now, because it would otherwise keep too much of limit r.
func (x *account) mustLearnCap(r int) bool {
	return x.answer.Cap[r] < min(x.Cap[r], x.share[r]) || x.answer.Overdrawn && !x.Overdrawn && x.share[r] > 0
}

func (x *account) reply(settled bool) Reply {
	out := Reply{Caller: Caller{x.Group, x.partition}, ShareAnswer: x.answer}
	out.Served = x.Ticket != 0 && !x.waits() && out.Tenant == ""
	if out.Queued = x.waits() && (settled || x.Queued); out.Queued {
		out.Lacks = repository.Resource(slices.Index(x.short[:], true))
	}
	out.Due = x.Last || out.Served || out.Tenant != "" || out.Turn > x.Priority || out.Queued && (!x.Queued || out.Lacks != x.Lacks) || HasNews(&out.Loan, &x.Loan)
	for r := range out.Cap {
		out.Due = out.Due || x.mustLearnCap(r)
	}
	return out
}
