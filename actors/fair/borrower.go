package fair

import (
	"math"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// Borrower obtains a partition's share of a group's limits from the home, during one term.
//
// How a limited group gets a packet:
//
//  1. A Grant reserves a part of the share. If the partition has borrowed enough, the remaining steps are skipped.
//  2. Otherwise the lane waits, and the window is blocked: no lane can be picked, so the workers sleep. If it is another
//     priority's or tenant's turn, another lane replaces the waiting lane (borrower_turns.go).
//  3. If the lane's tenant has room (screen.go), a request goes to the home's Lender. The call stays open until the answer changes.
//  4. The Lender lowers the amount that the other partitions may keep, so they return their unused share. It then lends that
//     share, and answers.
//  5. The Borrower proposes the loan. Once it is applied, the window is unblocked. The lane that waited is picked first.
//
// Every step is derived from the applied state. So after a lost message or a change of leader, the next step repairs the loan.
type Borrower struct {
	group   repository.GroupID
	replica Replica
	window  *Window // nil while the group has no worker on this node
	ledger  *ledger

	waitSince     time.Duration // when the waiting lane began to wait
	held          bool          // the group is held, so no share is requested and no answer is expected
	hasReadyLanes bool          // a lane would be ready without the limits
	spreadHold    repository.Hold

	// A step may be interrupted by a read, by a Round, or by a pause.
	reading     *headRead
	awaitsRound bool
	pausedUntil time.Duration

	headUnread bool // the waiting lane was chosen, but its first packet is not read yet
	checked    laneWait
	checkedAt  time.Duration
	head       Head  // the checked lane's first packet; zero once its screening has begun
	trialMs    int64 // the end of the last hold for which a trial was chosen

	call     homeCall
	mustCall bool // the home may not know the loan's current state
}

// laneWait identifies one lane's wait for share.
type laneWait struct {
	ticket uint64
	repo   string
}

// headRead receives the result of Step.Read, which is the waiting lane's packet.
type headRead struct {
	lane laneWait
	head Head
}

// homeCall is the latest call to the home.
type homeCall struct {
	sent       ShareRequest
	sentAt     time.Duration
	made, open bool
	answered   bool
	unapplied  *ShareAnswer // an answer whose loan must be applied first
	answer     *ShareAnswer // an answer that the next step passes to the ledger
}

const (
	// pollWait is how long the Lender keeps a call open while its answer is unchanged.
	pollWait = 2 * time.Second
	// CallTimeout is how long a caller waits for the Lender's answer.
	CallTimeout = pollWait + time.Second
	// repeatDelay is the minimum time between two identical requests. A request is repeated after an error, and also while only one of the
	// two partitions has applied new settings.
	repeatDelay = 50 * time.Millisecond
	// retryDelay is the pause after a command has failed.
	retryDelay = 100 * time.Millisecond
	// homeAnswerWait is how long a blocked window counts as undecided while the home has not answered. See Window.IsUndecided.
	homeAnswerWait = time.Second
	// rereadHeadEvery is how often the waiting lane's first packet is read again, because it may have been cancelled.
	rereadHeadEvery = time.Second
	// keepPlace is how long a group without workers keeps its place in a shared limit's queue: enough for a restart, or between two pulls.
	keepPlace = 15 * time.Second
)

// NewBorrower returns the Borrower of a group in a partition. Attach it to the partition's Window whenever there is one.
func NewBorrower(id repository.GroupID, replica Replica, now Time) *Borrower {
	return &Borrower{group: id, replica: replica, ledger: newLedger(now.Mono)}
}

// Workers describes a group's workers on this node.
type Workers struct {
	// Stable and Variant say which kinds are connected.
	Stable, Variant bool
	// AbsentFor is the time since a worker was last connected.
	AbsentFor time.Duration
}

// Step is what the caller must do before it calls [Borrower.Next] again. At most one of Read, Propose, Send and Rest is set.
type Step struct {
	// Read must be called, without the lock.
	Read func()
	// Propose must be proposed, and its outcome passed to Proposed.
	Propose *repository.Borrow
	// Send must be sent to the home in place of any open call, and its outcome passed to Receive.
	Send *ShareRequest
	// Rest means that the partition neither has nor wants a share.
	Rest bool
	// Wait is the time until the next step, unless there is an event: an answer, a change of the settings, the end of a lease, or Effects.Step.
	Wait time.Duration
	// Spread is a hold that must be sent to all other partitions. Keep trying while Spreads returns true.
	Spread repository.Hold
}

// Next decides what to read, return or request, from the applied state and the home's latest answer.
func (b *Borrower) Next(st *State, workers Workers, now Time) (step Step) {
	if x := b.call.unapplied; x != nil {
		b.noteSpread(x.Loan.Hold)
		return Step{Propose: &repository.Borrow{Group: b.group, Loan: x.Loan, Keep: repository.KeepAll}}
	}
	if b.awaitsRound {
		return Step{Wait: keepIdle}
	} else if now.Mono < b.pausedUntil {
		return Step{Wait: b.pausedUntil - now.Mono}
	}
	read := b.reading
	b.reading = nil
	if read == nil {
		b.chooseLane(&st.Allowance, workers, now)
	} else {
		b.endHeadRead(read, now)
		if c := b.ledger.waiting; c.Repo != "" && uint64(c.Cost) != b.ledger.costs[c.Priority] { // the turn depends on the cost
			b.chooseLane(&st.Allowance, workers, now)
		}
	}
	if step.Read = b.beginHeadRead(now); step.Read == nil {
		step = b.plan(st, now)
	}
	if b.window != nil {
		b.window.updateBlocked(now)
	}
	if h := st.Loan.Hold; h.Resumes > b.spreadHold.Resumes || st.Held && (h.Epoch != b.spreadHold.Epoch || h.UntilMs > b.spreadHold.UntilMs) {
		step.Spread, b.spreadHold = h, h
	}
	return step
}

// chooseLane chooses the lane that goes first when the limits allow a grant. A lane loses that place if no connected worker can
// take it. Under a shared limit, it also loses the place if its group is paused, or has had no worker for longer than keepPlace.
func (b *Borrower) chooseLane(a *repository.Allowance, workers Workers, now Time) {
	var fronts Fronts
	if b.call.answer != nil {
		fronts.Named = b.call.answer.Tenant
	}
	w, hasWorker := b.window, func(string) bool { return true }
	b.hasReadyLanes = false
	switch {
	case a.Pool.Shared != 0 && (workers.AbsentFor > keepPlace || w != nil && w.s.cfg.Paused):
		hasWorker = func(string) bool { return false }
	case w != nil && !w.s.cfg.Paused:
		b.ledger.turns.stagger = math.Mod(float64(w.partition)*math.Phi, 1) // the golden ratio spreads any number of partitions evenly
		fronts.Split, hasWorker = w.s.splits(), w.s.hasWorkerFor(workers)
		for r := range repository.Priority(repository.Priorities) {
			if fronts.Repos[r], fronts.Lanes[r] = w.First(r, hasWorker), w.Ready(r); w.HasTenants() {
				fronts.Tenants[r] = w.TenantFronts(r, hasWorker)
			}
		}
		if c := &b.ledger.waiting; c.Tenant == "" && !c.trial && w.HasTenants() && w.lanes[c.Repo] != nil {
			c.Tenant = w.lanes[c.Repo].Tenant // the lane may have begun to wait before the group had tenants
		}
		b.hasReadyLanes = w.blocked || len(w.variant.repos) > 0 || fronts.Repos != [repository.Priorities]string{}
	}
	waiting := b.ledger.waiting.Repo
	for _, repo := range []string{waiting, b.ledger.served.Repo} {
		if !hasWorker(repo) {
			b.ledger.Withdraw(repo)
		}
	}
	if b.ledger.Choose(a, fronts, now.Mono) {
		b.headUnread = true
		if waiting == "" {
			b.waitSince = now.Mono
		}
	}
}

// hasWorkerFor returns a filter for lanes. If only one kind of worker is connected, stable or variant, it refuses the other kind's lanes.
func (s *Scheduler) hasWorkerFor(workers Workers) func(repo string) bool {
	all := workers.Stable == workers.Variant || !s.splits()
	return func(repo string) bool { return all || s.routes(repo) == workers.Variant }
}

// beginHeadRead returns a function that reads the waiting lane's first packet, or nil if no read is due. The next step uses the result.
func (b *Borrower) beginHeadRead(now Time) func() {
	c := b.ledger.waiting
	x := headRead{lane: laneWait{b.ledger.ticket, c.Repo}}
	unscreened := x.lane != b.checked && b.window != nil && len(b.window.s.cfg.TenantLimits) > 0
	b.headUnread = b.headUnread && c.Repo != ""
	if c.Repo == "" || !b.headUnread && !unscreened && now.Mono < max(b.checkedAt, b.waitSince)+rereadHeadEvery {
		return nil
	}
	read := new(x)
	b.reading = read
	return func() {
		if head, err := readHead(b.replica, b.group, c.Repo, c.InTurn, now.Ms); err == nil {
			read.head = head
		}
	}
}

// endHeadRead updates the waiting lane's cost. The lane stops waiting if its packet was removed or costs more than the whole budget, or if
// its tenant is paused or held.
func (b *Borrower) endHeadRead(x *headRead, now Time) {
	switch {
	case x.head.Seq != 0 && !x.head.overBudget && !x.head.stopped: // the lane is still the same, because only Next replaces it
		b.ledger.waiting.Cost = max(x.head.Cost, 1)
	case b.headUnread:
		b.ledger.Pass(x.lane.repo)
	default:
		b.ledger.Withdraw(x.lane.repo)
	}
	b.headUnread, b.checked, b.checkedAt, b.head = false, x.lane, now.Mono, x.head
}

func (b *Borrower) plan(st *State, now Time) (step Step) {
	a := &st.Allowance
	if x := b.call.answer; x != nil {
		b.call.answer = nil
		b.ledger.Answered(a, &b.call.sent, x)
	}
	b.held = a.Held
	b.ledger.Serve(a, now.Mono)
	if keep, due := b.ledger.GiveBack(a, b.hasReadyLanes, now.Mono); due {
		return Step{Propose: &repository.Borrow{Group: b.group, Loan: a.Loan, Keep: keep}}
	}
	q := b.ledger.Request(a)
	if q.Ticket != 0 && b.requestRound(a.Loan.Hold, now) {
		return Step{Wait: keepIdle}
	}
	_, exists := st.view.GroupByID(b.group)
	step.Wait = b.ledger.NextCheck(a, now.Ms)
	b.mustCall = exists && (b.mustCall || !q.Last)
	c := &b.call
	switch acknowledged := c.answered && c.sent.Last && c.sent.Loan == q.Loan; {
	case q.Last && b.ledger.waiting.Repo == "" && (!b.mustCall || acknowledged):
		step.Rest, b.mustCall, b.call = true, false, homeCall{}
	case q != c.sent || !c.made || !c.open && now.Mono >= c.sentAt+repeatDelay:
		b.call, step.Send = homeCall{sent: q, sentAt: now.Mono, made: true, open: true}, new(q)
	case !c.open:
		step.Wait = min(step.Wait, c.sentAt+repeatDelay-now.Mono)
	}
	return step
}

// requestRound asks for a Round if the home must not be asked before one, and reports whether it did. The round chooses the trial
// after a hold, or screens the waiting lane's tenant.
func (b *Borrower) requestRound(h repository.Hold, now Time) bool {
	switch w := b.window; {
	case w == nil:
		return false
	case h.Trials() == 1 && h.UntilMs != b.trialMs:
		b.trialMs, b.awaitsRound = h.UntilMs, true
		w.s.trials.borrowers, w.s.gate.due = append(w.s.trials.borrowers, b), true
	case hasLimits(w.s.cfg, b.head.tenant) && b.checked == laneWait{b.ledger.ticket, b.ledger.waiting.Repo}:
		w.s.gate.screenWaiting(b, now)
		b.head = Head{}
	default:
		return false
	}
	return true
}

// Receive records the answer to the open call, or nil if the call has failed.
func (b *Borrower) Receive(x *ShareAnswer) {
	c := &b.call
	if c.open = false; x != nil && HasNews(&x.Loan, &c.sent.Loan) {
		c.unapplied = x
	} else {
		c.answer, c.answered = x, x != nil
	}
}

// Proposed records whether Step.Propose was applied.
func (b *Borrower) Proposed(applied bool, now Time) {
	c := &b.call
	if c.unapplied == nil { // the command was a return of share
		b.ledger.GaveBack()
		b.mustCall = true
		if b.ledger.unusedLoans > maxUnusedLoans {
			b.pausedUntil = now.Mono + repeatDelay
		}
	} else if applied {
		c.answer, c.answered = c.unapplied, true
	}
	if c.unapplied = nil; !applied {
		b.pausedUntil = now.Mono + retryDelay
	}
}

// Notified handles a hold from another partition. The zero Hold means that the home's audit asks for a call. Notified returns the
// command to propose before the next step, or nil.
func (b *Borrower) Notified(st *State, h repository.Hold) *repository.Borrow {
	loan := repository.Loan{Hold: h}
	if b.mustCall = true; !HasNews(&loan, &st.Loan) {
		return nil
	}
	b.noteSpread(h)
	return &repository.Borrow{Group: b.group, Loan: loan, Keep: repository.KeepAll}
}

// noteSpread records that another partition is already sending this hold to all others.
func (b *Borrower) noteSpread(h repository.Hold) {
	if h.Follows(b.spreadHold) || h.Epoch == b.spreadHold.Epoch && h.UntilMs > b.spreadHold.UntilMs {
		b.spreadHold = h
	}
}

// Spreads reports whether a hold from Step.Spread has neither expired nor been replaced. A new leader sends the hold again,
// because the previous leader may not have finished.
func (b *Borrower) Spreads(h repository.Hold, now Time) bool {
	return b.spreadHold == h && now.Ms < h.UntilMs
}
