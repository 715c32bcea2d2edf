package fair

import (
	"time"

	"github.com/waystation/waystation/actors/repository"
)

const (
	// recentPeriod is the period over which a ledger measures how much of the group's limits its partition uses.
	recentPeriod = 100 * time.Millisecond
	// keepIdle is how long a partition keeps unused share after its last grant, so that the next packet needs no new loan.
	// keepReady applies instead while lanes are ready, because they will use the share as soon as a worker is free.
	keepIdle  = time.Second
	keepReady = 10 * time.Second
	// After more than maxUnusedLoans in a row without a grant, the home is lending what this partition cannot use. That happens
	// while only one of the two has applied new limits. The Borrower then pauses after it has returned a loan, or the home would
	// lend it again at once.
	maxUnusedLoans = 3
)

// ledger tracks one partition's share. It decides which grants fit, and how much to request or return. Apply enforces the share.
// The ledger only avoids grants that Apply would refuse, and keeps the order of lanes fair.
//
// A lane that does not fit into the share becomes the "waiting" lane, and gets a new ticket. No other lane is granted meanwhile.
// Once enough is borrowed, it becomes the "served" lane: the share that it needs is set aside until a session picks it.
//
// Each repository.Allowance argument must be current: no entry may be applied during the call.
type ledger struct {
	cap           repository.Amount
	reserved      repository.Amount // share that is reserved for grants in flight
	returning     repository.Amount // share that is being returned to the home
	lentForTicket repository.Amount // unused share that was lent for a ticket; the cap does not apply to this share
	overdrawn     bool              // copied from the home's last answer
	unusedLoans   int               // the number of loans since the last grant

	waiting, served  Claim
	servedAmong      nextCosts // the priorities that were ready when the lane was served
	picked           bool      // true once a session has picked the served lane
	ticket           uint64
	useAtTicket      repository.Amount // the recent use of share, measured when the current ticket was created
	queued, releases bool
	lacks            repository.Resource

	fronts     Fronts                        // the argument of the last call of Choose
	turns      priorityTurns                 // the priorities' turns; served and refused lanes use them up
	costs      nextCosts                     // the cost of each priority's lane that has waited and is not served yet
	waits      [repository.Priorities]uint64 // the ticket with which each of those lanes began to wait
	homeTurn   repository.Priority           // ShareAnswer.Turn of the home's last answer
	priority   repository.Priority           // this field and the next are sent as ShareRequest.Priority and ShareRequest.More
	more       bool
	byPriority bool   // copied from the home's last answer
	active     bool   // at the last call of Choose, the partition had used its share recently
	lastCost   uint32 // the cost of the last grant's first packet

	usedAt           time.Duration
	period           int64 // the number of the current measurement period; each lasts recentPeriod
	recent, previous repository.Amount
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

	needsNoShare bool // set by ledger.Pass
	trial        bool // the lane has won a trial, so Choose does not replace it
}

// newLedger returns a ledger for one term. The argument is the current time.
func newLedger(now time.Duration) *ledger {
	return &ledger{cap: noCaps(), priority: repository.PriorityNormal, usedAt: now}
}

// need returns how much of each active limit one packet uses.
func (c *Claim) need(a *repository.Allowance) (x repository.Amount) {
	for r, limit := range a.Limit {
		if limit > 0 && c.Repo != "" && !c.needsNoShare {
			x[r] = repository.Resource(r).Need(uint64(c.Cost))
		}
	}
	return x
}

func (b *ledger) unusedShare(a *repository.Allowance, r int) uint64 {
	return minus(min(a.Share[r], a.Limit[r]), a.Used[r]+b.reserved[r]+b.returning[r])
}

// usable returns how much of limit r the partition has borrowed, has not used, and may keep.
func (b *ledger) usable(a *repository.Allowance, r int) uint64 {
	if b.overdrawn {
		return 0
	}
	return min(b.unusedShare(a, r), max(minus(b.cap[r], a.Used[r]+b.reserved[r]), b.lentForTicket[r]))
}

// packetsThatFit returns how many of c's packets fit into the usable share. What is set aside for the served lane does not count.
func (b *ledger) packetsThatFit(a *repository.Allowance, c *Claim) uint64 {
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

// Reserve reserves share for a grant, and returns how many packets the grant may have. The caller must pass the returned charge to
// Release when the grant has been applied or has failed.
func (b *ledger) Reserve(a *repository.Allowance, c Claim, now time.Duration) (packets int, charge repository.Amount) {
	if served := b.served; b.EndTurn(c.Repo) {
		b.turns.charge(served.Priority, uint64(served.Cost), &b.servedAmong)
	} else if b.waiting.Repo != "" {
		return 0, charge
	}
	b.advancePeriod(now)
	n := b.packetsThatFit(a, &c)
	if n == 0 {
		return 0, charge
	}
	for r, need := range c.need(a) {
		charge[r] = n * need
		b.reserved[r] += charge[r]
		b.recent[r] += charge[r]
		b.lentForTicket[r] = minus(b.lentForTicket[r], charge[r])
	}
	b.usedAt, b.lastCost, b.unusedLoans = now, c.Cost, 0
	return int(n), charge
}

// MarkWaiting makes a lane wait until the partition has borrowed enough for it. It returns false if another lane is already waiting.
func (b *ledger) MarkWaiting(c Claim) bool {
	if b.waiting.Repo != "" {
		return false
	}
	b.waiting, b.queued, b.priority = c, false, c.Priority
	b.ticket++
	for r := range b.useAtTicket {
		b.useAtTicket[r] = b.recent[r] + b.previous[r]
	}
	return true
}

func (b *ledger) advancePeriod(now time.Duration) {
	switch period := int64(now / recentPeriod); {
	case period == b.period+1:
		b.period, b.previous, b.recent = period, b.recent, repository.Amount{}
	case period > b.period:
		b.period, b.previous, b.recent = period, repository.Amount{}, repository.Amount{}
	}
}

// Release frees the amount that Reserve has reserved for a grant.
func (b *ledger) Release(charge repository.Amount) {
	for r, n := range charge {
		b.reserved[r] -= n
	}
}

// Queued reports whether the home has answered that the waiting lane must wait longer, and which limit is exhausted.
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
	b.homeTurn, b.waiting = repository.PriorityHigh, Claim{}
}

// EndTurn frees the share that was set aside for the served lane. It returns false if the given lane is not the served lane.
func (b *ledger) EndTurn(repo string) bool {
	if b.served.Repo != repo {
		return false
	}
	b.served, b.picked = Claim{}, false
	return true
}

// Answered records the home's answer to q. Call it after the answer's loan has been applied.
func (b *ledger) Answered(a *repository.Allowance, q *ShareRequest, x *ShareAnswer) {
	if x.ByPriority && !b.byPriority { // keep only the served lane's share, because the earlier loan ignored priorities
		b.lentForTicket = b.served.need(a)
	}
	b.cap, b.byPriority, b.overdrawn = x.Cap, x.ByPriority, x.Overdrawn
	if a.Loan.Lent != q.Loan.Lent {
		b.unusedLoans++
	}
	if b.waiting.Repo == "" || q.Ticket != b.ticket {
		return
	}
	b.queued, b.lacks, b.releases, b.homeTurn = x.Queued, x.Lacks, x.Releases, x.Turn
	if x.Served {
		for r := range b.lentForTicket {
			// Count only what the home lent for the ticket, and not the charges that have expired since the request.
			lent := minus(a.Share[r]+minus(a.Loan.Returned[r], q.Loan.Returned[r]), q.Used[r])
			b.lentForTicket[r] = min(b.unusedShare(a, r), q.Want[r], lent)
		}
	}
}

// Serve sets share aside for the waiting lane if its first packet fits now. If the packet does not fit, the partition may no longer
// keep what was lent for that lane. This prevents a deadlock in which two partitions each keep a part of what both need.
func (b *ledger) Serve(a *repository.Allowance, now time.Duration) {
	if b.waiting.Repo == "" || b.picked {
		return
	}
	b.served = Claim{} // a previously served lane loses its place
	if b.packetsThatFit(a, &b.waiting) > 0 {
		b.served, b.usedAt, b.servedAmong = b.waiting, now, *b.nextCosts()
		b.endWait()
	} else {
		b.lentForTicket = repository.Amount{}
	}
}

// GiveBack reports whether the partition should return some share, and how much unused share to keep. If so, propose a borrow
// command, and call GaveBack when it has ended. Set `ready` if the partition has lanes for the group's workers.
func (b *ledger) GiveBack(a *repository.Allowance, ready bool, now time.Duration) (keep repository.Amount, due bool) {
	b.advancePeriod(now)
	idle, keepTime := now-b.usedAt, b.keepTime()
	if idle >= keepTime && !b.served.needsNoShare {
		b.EndTurn(b.served.Repo)
	}
	ready = b.waiting.Repo != "" || (ready || b.served.Repo != "") && idle < keepTime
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
			b.lentForTicket[r] = 0
			n = min(b.usable(a, r), b.recent[r]+b.previous[r])
		}
		if outlastsGroup(a, r) {
			n = min(n, max(b.lentForTicket[r], b.waiting.need(a)[r]+b.served.need(a)[r], 2*(b.recent[r]+b.previous[r])))
		}
		if n += b.reserved[r]; a.Share[r] > a.Used[r]+n {
			keep[r], b.returning[r], due = n, a.Share[r]-a.Used[r]-n, true
		}
	}
	return keep, due
}

// outlastsGroup reports whether r is a shared rate limit or budget. When a group leaves it or is deleted, the home partition has no
// record of the group's use, and counts its whole loan for one more period. So a partition borrows only for its next grants.
func outlastsGroup(a *repository.Allowance, r int) bool {
	return a.OnePerLease && repository.Resource(r).IsShared() && repository.Resource(r).HasPeriod()
}

// GaveBack records that the command requested by GiveBack has ended.
func (b *ledger) GaveBack() { b.returning = repository.Amount{} }

// Request returns the request to send to the home. Call it only when GiveBack has nothing to return.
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
				q.Want[r] = max(want, 2*b.useAtTicket[r]) // with twice the recent use, the share reaches any rate after a few loans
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
		if b.cap[r] != noCap && b.unusedShare(a, r) > 0 && b.waiting.Repo == "" {
			wait = recentPeriod
		}
	}
	if a.FreesAtMs > nowMs {
		wait = min(wait, time.Duration(a.FreesAtMs-nowMs)*time.Millisecond)
	}
	return wait
}
