package fair

import (
	"time"

	"github.com/waystation/waystation/actors/repository"
)

const (
	// recentPeriod is the period over which a ledger measures how much of the group's limits its partition uses.
	recentPeriod = 100 * time.Millisecond
	// After its last grant, a partition keeps its unused loan for the time keepIdle, so that the next packet needs no new loan. While
	// lanes are ready, it keeps the loan for the time keepReady, because those lanes will use it as soon as a worker is free.
	keepIdle  = time.Second
	keepReady = 10 * time.Second
	// After more than maxUnusedLoans in a row without a grant, the home is lending what this partition cannot use. That happens while only one
	// of them has applied new limits. The Borrower then pauses after it has returned a loan, or the home would lend it again at once.
	maxUnusedLoans = 3
)

// ledger manages one partition's "share": its part of a group's cluster-wide limits. The share is borrowed from another partition, the
// group's "home". The ledger decides which grants fit, and how much to request or return. Apply enforces the share. The ledger only
// avoids grants that Apply would refuse, and keeps the order of lanes fair.
//
// If a lane does not fit into the share, the lane waits and gets a new number (a "ticket"). No other lane is granted meanwhile. Once enough
// is borrowed, the lane is "served": the amount that it needs is set aside until a session picks the lane.
//
// Each repository.Allowance argument must be current: no entry may be applied during the call.
type ledger struct {
	cap       repository.Amount
	reserved  repository.Amount // share that is reserved for grants in flight
	returning repository.Amount // share that is being returned to the home
	turn      repository.Amount // unused share that was lent for a ticket; the cap does not apply to this share
	overdrawn bool              // copied from the home's last answer
	unused    int               // the loans since the last grant

	waiting, served  Claim
	servedAmong      nextCosts // the priorities that were ready when the lane was served
	picked           bool      // true once a session has picked the served lane
	ticket           uint64
	demand           repository.Amount // the recent use of share, measured when the current ticket was created
	queued, releases bool
	lacks            repository.Resource

	fronts     Fronts                        // the argument of the last call of Choose
	turns      priorityTurns                 // counts the grants of served lanes
	costs      nextCosts                     // of the lanes that have waited, and are not served yet
	waits      [repository.Priorities]uint64 // the first tickets of those waits
	turnOf     repository.Priority           // ShareAnswer.Turn of the home's last answer
	priority   repository.Priority           // this field and the next are sent as ShareRequest.Priority and ShareRequest.More
	more       bool
	byPriority bool   // copied from the home's last answer
	active     bool   // at the last call of Choose, the partition had used its share recently
	lastCost   uint32 // of the last grant

	usedAt         time.Duration
	period         int64 // the number of the current measurement period; each lasts recentPeriod
	recent, before repository.Amount
}

// Claim is a request to grant a lane's first packets within the group's limits. The zero value means no request.
type Claim struct {
	Repo     string
	Tenant   string // empty if the group has no tenants
	Priority repository.Priority
	// Cost is the cost of the first packet.
	Cost uint32
	// Packets is the maximum size of the grant. Lanes counts the other ready lanes.
	Packets, Lanes int
	// If InTurn is true, lower priorities occasionally go first, so that they do not starve.
	InTurn bool

	free  bool // true if the lane needs no share; set by ledger.Pass
	trial bool // the lane has won a trial, so Choose does not replace it
}

// newLedger returns a ledger for one term. The argument is the current time.
func newLedger(now time.Duration) *ledger {
	return &ledger{cap: noCaps(), priority: repository.PriorityNormal, usedAt: now}
}

// need returns how much of each active limit one packet uses.
func (c *Claim) need(a *repository.Allowance) (x repository.Amount) {
	for r, limit := range a.Limit {
		if limit > 0 && c.Repo != "" && !c.free {
			x[r] = repository.Resource(r).Need(uint64(c.Cost))
		}
	}
	return x
}

func (b *ledger) spare(a *repository.Allowance, r int) uint64 {
	return minus(min(a.Share[r], a.Limit[r]), a.Used[r]+b.reserved[r]+b.returning[r])
}

// usable returns how much of limit r the partition has borrowed, has not used, and may keep.
func (b *ledger) usable(a *repository.Allowance, r int) uint64 {
	if b.overdrawn {
		return 0
	}
	return min(b.spare(a, r), max(minus(b.cap[r], a.Used[r]+b.reserved[r]), b.turn[r]))
}

// fitting returns how many of c's packets fit into the borrowed limits, without the amount set aside for a lane that has waited.
func (b *ledger) fitting(a *repository.Allowance, c *Claim) uint64 {
	if a.Held {
		return 0
	}
	n, aside := uint64(c.Packets), b.served.need(a)
	if a.OnePerLease {
		n = 1
	}
	for r, need := range c.need(a) {
		if need > 0 {
			n = min(n, minus(b.usable(a, r), aside[r])/need)
		}
	}
	return n
}

// Reserve reserves a part of the borrowed limits for a grant, and returns how many packets the grant may have. The caller must pass the
// returned charge to Release when the grant has been applied or has failed.
func (b *ledger) Reserve(a *repository.Allowance, c Claim, now time.Duration) (packets int, charge repository.Amount) {
	if served := b.served; b.EndTurn(c.Repo) {
		b.turns.take(served.Priority, uint64(served.Cost), &b.servedAmong)
	} else if b.waiting.Repo != "" {
		return 0, charge
	}
	b.advance(now)
	n := b.fitting(a, &c)
	if n == 0 {
		return 0, charge
	}
	for r, need := range c.need(a) {
		charge[r] = n * need
		b.reserved[r] += charge[r]
		b.recent[r] += charge[r]
		b.turn[r] = minus(b.turn[r], charge[r])
	}
	b.usedAt, b.lastCost, b.unused = now, c.Cost, 0
	return int(n), charge
}

// MarkWaiting makes a lane wait until the partition has borrowed enough for it. It returns false if another lane is already waiting.
func (b *ledger) MarkWaiting(c Claim) bool {
	if b.waiting.Repo != "" {
		return false
	}
	b.waiting, b.queued, b.priority = c, false, c.Priority
	b.ticket++
	for r := range b.demand {
		b.demand[r] = b.recent[r] + b.before[r]
	}
	return true
}

func (b *ledger) advance(now time.Duration) {
	switch period := int64(now / recentPeriod); {
	case period == b.period+1:
		b.period, b.before, b.recent = period, b.recent, repository.Amount{}
	case period > b.period:
		b.period, b.before, b.recent = period, repository.Amount{}, repository.Amount{}
	}
}

// Release frees the amount that Reserve has reserved for a grant.
func (b *ledger) Release(charge repository.Amount) {
	for r, n := range charge {
		b.reserved[r] -= n
	}
}

// Queued reports whether the lending partition has answered that the waiting lane must wait longer, and which limit is exhausted.
func (b *ledger) Queued() (lacks repository.Resource, ok bool) {
	return b.lacks, b.queued && b.waiting.Repo != ""
}

// Withdraw makes a lane stop waiting, and frees any amount set aside for it. Call it when the lane has no packet to grant.
func (b *ledger) Withdraw(repo string) {
	if repo != "" && b.waiting.Repo == repo {
		b.endWait()
	}
	b.EndTurn(repo)
}

func (b *ledger) endWait() {
	b.costs[b.waiting.Priority], b.waits[b.waiting.Priority] = 0, 0
	b.turnOf, b.waiting = repository.PriorityHigh, Claim{}
}

// EndTurn frees the part of the limits that was set aside for a lane, and reports whether there was any.
func (b *ledger) EndTurn(repo string) bool {
	if b.served.Repo != repo {
		return false
	}
	b.served, b.picked = Claim{}, false
	return true
}

// Answered records the lending partition's answer to q. Call it after the answer's loan has been applied.
func (b *ledger) Answered(a *repository.Allowance, q *ShareRequest, x *ShareAnswer) {
	if x.ByPriority && !b.byPriority { // keep only the served lane's share, because the earlier loan ignored priorities
		b.turn = b.served.need(a)
	}
	b.cap, b.byPriority, b.overdrawn = x.Cap, x.ByPriority, x.Overdrawn
	if a.Loan.Lent != q.Loan.Lent {
		b.unused++
	}
	if b.waiting.Repo == "" || q.Ticket != b.ticket {
		return
	}
	b.queued, b.lacks, b.releases, b.turnOf = x.Queued, x.Lacks, x.Releases, x.Turn
	if x.Served {
		for r := range b.turn {
			// The turn is what the home has meant: charges that have expired since the request do not enlarge it.
			lent := minus(a.Share[r]+minus(a.Loan.Returned[r], q.Loan.Returned[r]), q.Used[r])
			b.turn[r] = min(b.spare(a, r), q.Want[r], lent)
		}
	}
}

// Serve sets a part of the limits aside for the waiting lane if its first packet fits now. If the packet does not fit, the partition may
// no longer keep what was lent for that lane. This prevents a deadlock in which two partitions each keep a part of what both need.
func (b *ledger) Serve(a *repository.Allowance, now time.Duration) {
	if b.waiting.Repo == "" || b.picked {
		return
	}
	b.served = Claim{} // sessions no longer pick the served lane
	if b.fitting(a, &b.waiting) > 0 {
		b.served, b.usedAt, b.servedAmong = b.waiting, now, *b.nextCosts()
		b.endWait()
	} else {
		b.turn = repository.Amount{}
	}
}

// GiveBack reports whether the partition should return some of its borrowed limits, and how much unused capacity to keep. If so, propose a
// borrow command, and call GaveBack when it has ended. Set `ready` if the partition has lanes for the group's workers.
func (b *ledger) GiveBack(a *repository.Allowance, ready bool, now time.Duration) (keep repository.Amount, due bool) {
	b.advance(now)
	idle, patience := now-b.usedAt, b.patience()
	if idle >= patience && !b.served.free {
		b.EndTurn(b.served.Repo)
	}
	ready = b.waiting.Repo != "" || (ready || b.served.Repo != "") && idle < patience
	_, queued := b.Queued()
	keep = repository.KeepAll
	for r := range keep {
		n := b.usable(a, r)
		switch {
		case a.Held, !ready && idle >= keepIdle:
			n = 0
		case b.cap[r] != noCap && !b.picked && n < b.waiting.need(a)[r]:
			n = 0 // return a remainder that is too small for a packet, so that the home can combine the remainders
		case queued && idle >= keepIdle: // avoid a deadlock: an earlier ticket may need this share while it reserves another resource
			n = 0
		case !ready && b.cap[r] != noCap:
			b.turn[r] = 0
			n = min(b.usable(a, r), b.recent[r]+b.before[r])
		}
		if outlastsGroup(a, r) {
			n = min(n, max(b.turn[r], b.waiting.need(a)[r]+b.served.need(a)[r], 2*(b.recent[r]+b.before[r])))
		}
		if n += b.reserved[r]; a.Share[r] > a.Used[r]+n {
			keep[r], b.returning[r], due = n, a.Share[r]-a.Used[r]-n, true
		}
	}
	return keep, due
}

// outlastsGroup reports whether a share of limit r keeps counting for long if the group leaves its shared limit or is deleted. The home
// does not know how much of it was used. So a partition borrows and keeps only what it is about to use, however many lanes are ready.
func outlastsGroup(a *repository.Allowance, r int) bool {
	return a.OnePerLease && repository.Resource(r).IsShared() && repository.Resource(r).HasPeriod()
}

// GaveBack records that the command requested by GiveBack has ended.
func (b *ledger) GaveBack() { b.returning = repository.Amount{} }

// Request returns the request to send to the lending partition. Call it only when GiveBack has nothing to return.
func (b *ledger) Request(a *repository.Allowance) ShareRequest {
	q := ShareRequest{Pool: a.Pool, Loan: a.Loan, Cap: b.cap, Overdrawn: b.overdrawn, Priority: b.priority, More: b.more}
	asks := b.waiting.Repo != "" && !b.picked && !a.Held
	if (asks || b.active || b.served.Repo != "") && !a.Held && !b.waiting.trial { // otherwise the partition would not use the turn
		q.Waits = b.waits
	}
	if asks {
		q.Ticket, q.Need, q.Queued, q.Lacks = b.ticket, b.waiting.need(a), b.queued, b.lacks
		if q.Packets = 1; !a.OnePerLease {
			q.Packets = uint64(b.waiting.Packets)
		}
		packets := max(q.Packets, uint64(1+b.waiting.Lanes))
		if b.waiting.Tenant != "" { // a loan for all ready lanes would take the turns of other partitions' tenants
			packets, q.Tenants = q.Packets, b.listTenants()
		}
		for r, need := range q.Need {
			want := need * packets
			if outlastsGroup(a, r) {
				want = need
			}
			if need > 0 {
				q.Want[r] = max(want, 2*b.demand[r]) // request twice the recent use, so that the share reaches any rate after a few loans
			}
		}
	}
	for r, limit := range a.Limit {
		if limit > 0 && (asks || a.Used[r] > a.Share[r]) {
			q.Used[r] = a.Used[r]
		}
	}
	q.Last = !asks && !q.More && a.Share == repository.Amount{} && q.Used == repository.Amount{}
	return q
}

// NextCheck returns the delay after which Serve, GiveBack or Request may decide differently, even without a new event.
func (b *ledger) NextCheck(a *repository.Allowance, nowMs int64) time.Duration {
	wait := keepIdle
	for r := range b.cap {
		if b.cap[r] != noCap && b.spare(a, r) > 0 && b.waiting.Repo == "" {
			wait = recentPeriod
		}
	}
	if a.FreesAtMs > nowMs {
		wait = min(wait, time.Duration(a.FreesAtMs-nowMs)*time.Millisecond)
	}
	return wait
}
