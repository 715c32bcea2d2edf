package fair

import (
	"math"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// Borrower obtains a partition's share of a group's cluster-wide limits, during one term. One partition, the group's "home",
// divides the limits and lends the shares.
//
// How a limited group gets a packet:
//
//  1. A Grant reserves a part of the share. If the partition has borrowed enough, the remaining steps are skipped.
//  2. Otherwise the lane waits, and the window is blocked: it shows no lanes, so the workers sleep. If it is another
//     priority's or tenant's turn, another lane replaces the waiting lane (borrower_turns.go).
//  3. If the lane's tenant has room (screen.go), a request goes to the home's Lender. The call stays open until the answer changes.
//  4. The Lender lowers the amount that the other partitions may keep, so they return their unused share. It then lends that
//     share, and answers.
//  5. The Borrower has the loan applied, and opens the window. The lane that waited is picked first.
//
// Every step is derived from the applied state. So after a lost message or a change of leader, the next step repairs the loan.
type Borrower struct {
	group   repository.GroupID
	replica Replica
	window  *Window // nil while the group has no worker on this node
	book    *ledger

	waitSince time.Duration // when the waiting lane began to wait
	held      bool          // during a group hold no share is requested, and the home sends no verdict
	ready     bool          // a lane would be ready without the limits
	spread    repository.Hold

	// A step may be interrupted by a read, by a Round, or by a pause.
	reading     *borrowerRead
	awaitsRound bool
	pausedUntil time.Duration

	chosen    bool // the waiting lane was chosen without a look at its packet
	checked   waitingLane
	checkedAt time.Duration
	head      Head  // of the checked lane; zero once it is screened
	trialMs   int64 // the end of the last hold for which a trial was chosen

	call     homeCall
	mustCall bool // the home may not know the loan's current state
}

// waitingLane identifies one lane's wait for share.
type waitingLane struct {
	ticket uint64
	repo   string
}

// borrowerRead receives the result of Step.Read, which is the waiting lane's packet.
type borrowerRead struct {
	lane waitingLane
	head Head
}

// homeCall is the latest call to the home.
type homeCall struct {
	sent       ShareRequest
	sentAt     time.Duration
	made, open bool
	answered   bool
	unapplied  *ShareAnswer // an answer whose loan must be applied first
	answer     *ShareAnswer // one that the ledger has yet to get
}

const (
	// pollWait is how long the Lender keeps a call open while its answer is unchanged.
	pollWait = 2 * time.Second
	// CallTimeout is how long a caller waits for the Lender's answer.
	CallTimeout = pollWait + time.Second
	// repeatDelay is the minimum time between two identical requests. A request is repeated after an error, and also while only one of the
	// two partitions has applied new settings.
	repeatDelay = 50 * time.Millisecond
	// retryDelay follows a command that has failed.
	retryDelay = 100 * time.Millisecond
	// verdictWait limits how long workers keep credit for waiting lanes while the Lender's answer is outstanding.
	verdictWait = time.Second
	// recheckHead is how often the waiting lane's first packet is read again, because it may have been cancelled.
	recheckHead = time.Second
	// placeKept is how long a group without a worker keeps its place in a shared limit's queue. It covers a restart, and the time between
	// two pulls.
	placeKept = 15 * time.Second
)

// NewBorrower returns the Borrower of a group in a partition. Attach it to the partition's Window whenever there is one.
func NewBorrower(id repository.GroupID, replica Replica, now Time) *Borrower {
	return &Borrower{group: id, replica: replica, book: newLedger(now.Mono)}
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
	// Spread is set if a hold must be sent to all other partitions, for as long as Spreads says so.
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
		b.choose(&st.Allowance, workers, now)
	} else {
		b.takeHead(read, now)
		if c := b.book.waiting; c.Repo != "" && uint64(c.Cost) != b.book.costs[c.Priority] { // the turn depends on the cost
			b.choose(&st.Allowance, workers, now)
		}
	}
	if step.Read = b.checkWaiting(now); step.Read == nil {
		step = b.plan(st, now)
	}
	if b.window != nil {
		b.window.followBorrower(now)
	}
	if h := st.Loan.Hold; h.Resumes > b.spread.Resumes || st.Held && (h.Epoch != b.spread.Epoch || h.UntilMs > b.spread.UntilMs) {
		step.Spread, b.spread = h, h
	}
	return step
}

// choose chooses the lane that goes first when the limits allow a grant. A lane that no connected worker can take loses that place. So do
// all lanes of a group that could not use its turn at a shared limit.
func (b *Borrower) choose(a *repository.Allowance, workers Workers, now Time) {
	var fronts Fronts
	if b.call.answer != nil {
		fronts.Named = b.call.answer.Tenant
	}
	w, hasWorker := b.window, func(string) bool { return true }
	switch b.ready = false; {
	case a.Pool.Shared != 0 && (workers.AbsentFor > placeKept || w != nil && w.s.cfg.Paused):
		hasWorker = func(string) bool { return false }
	case w != nil && !w.s.cfg.Paused:
		b.book.turns.lead = math.Mod(float64(w.partition)*math.Phi, 1) // the golden ratio spreads any number of partitions evenly
		fronts.Split, hasWorker = w.s.splits(), w.s.hasWorkerFor(workers)
		for r := range repository.Priority(repository.Priorities) {
			if fronts.Repos[r], fronts.Lanes[r] = w.First(r, hasWorker), w.Ready(r); w.HasTenants() {
				fronts.Tenants[r] = w.TenantFronts(r, hasWorker)
			}
		}
		b.ready = w.blocked || len(w.variant.names) > 0 || fronts.Repos != [repository.Priorities]string{}
	}
	waiting := b.book.waiting.Repo
	for _, repo := range []string{waiting, b.book.served.Repo} {
		if !hasWorker(repo) {
			b.book.Withdraw(repo)
		}
	}
	if b.book.Choose(a, fronts, now.Mono) {
		if b.chosen = true; waiting == "" {
			b.waitSince = now.Mono
		}
	}
}

// hasWorkerFor returns a function that refuses the lanes of a variant without workers, or the ordinary lanes if only the variant has workers.
func (s *Scheduler) hasWorkerFor(workers Workers) func(repo string) bool {
	all := workers.Stable == workers.Variant || !s.splits()
	return func(repo string) bool { return all || s.routes(repo) == workers.Variant }
}

// checkWaiting returns the read of the waiting lane's first packet, if that is due.
func (b *Borrower) checkWaiting(now Time) func() {
	c := b.book.waiting
	x := borrowerRead{lane: waitingLane{b.book.ticket, c.Repo}}
	unscreened := x.lane != b.checked && b.window != nil && len(b.window.s.cfg.TenantLimits) > 0
	if b.chosen = b.chosen && c.Repo != ""; c.Repo == "" || !b.chosen && !unscreened && now.Mono < max(b.checkedAt, b.waitSince)+recheckHead {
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

// takeHead updates the waiting lane's cost. The lane stops waiting if its packet was removed or costs more than the whole budget, or if its
// tenant is paused or held.
func (b *Borrower) takeHead(x *borrowerRead, now Time) {
	switch {
	case x.head.Seq != 0 && !x.head.overBudget && !x.head.stopped: // only a step replaces the waiting lane
		b.book.waiting.Cost = max(x.head.Cost, 1)
	case b.chosen:
		b.book.Pass(x.lane.repo)
	default:
		b.book.Withdraw(x.lane.repo)
	}
	b.chosen, b.checked, b.checkedAt, b.head = false, x.lane, now.Mono, x.head
}

func (b *Borrower) plan(st *State, now Time) (step Step) {
	a := &st.Allowance
	if x := b.call.answer; x != nil {
		b.call.answer = nil
		b.book.Answered(a, &b.call.sent, x)
	}
	b.held = a.Held
	b.book.Serve(a, now.Mono)
	if keep, due := b.book.GiveBack(a, b.ready, now.Mono); due {
		return Step{Propose: &repository.Borrow{Group: b.group, Loan: a.Loan, Keep: keep}}
	}
	q := b.book.Request(a)
	if q.Ticket != 0 && b.needsRound(a.Loan.Hold, now) {
		return Step{Wait: keepIdle}
	}
	_, exists := st.view.GroupByID(b.group)
	step.Wait = b.book.NextCheck(a, now.Ms)
	b.mustCall = exists && (b.mustCall || !q.Last)
	c := &b.call
	switch acknowledged := c.answered && c.sent.Last && c.sent.Loan == q.Loan; {
	case q.Last && b.book.waiting.Repo == "" && (!b.mustCall || acknowledged):
		step.Rest, b.mustCall, b.call = true, false, homeCall{}
	case q != c.sent || !c.made || !c.open && now.Mono >= c.sentAt+repeatDelay:
		b.call, step.Send = homeCall{sent: q, sentAt: now.Mono, made: true, open: true}, new(q)
	case !c.open:
		step.Wait = min(step.Wait, c.sentAt+repeatDelay-now.Mono)
	}
	return step
}

// needsRound reports whether a Round must precede the request for the waiting lane: to choose the trial after a hold, or to screen the lane.
func (b *Borrower) needsRound(h repository.Hold, now Time) bool {
	switch w := b.window; {
	case w == nil:
		return false
	case h.Trials() == 1 && h.UntilMs != b.trialMs:
		b.trialMs, b.awaitsRound = h.UntilMs, true
		w.s.trials.borrowers, w.s.gate.due = append(w.s.trials.borrowers, b), true
	case hasLimits(w.s.cfg, b.head.tenant) && b.checked == waitingLane{b.book.ticket, b.book.waiting.Repo}:
		w.s.gate.screenWaiting(b, now)
		b.head = Head{}
	default:
		return false
	}
	return true
}

// Receive takes the answer to the open call, or nil if the call has failed.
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
	if c.unapplied == nil { // it has returned share
		b.book.GaveBack()
		if b.mustCall = true; b.book.unused > maxUnusedLoans {
			b.pausedUntil = now.Mono + repeatDelay
		}
	} else if applied {
		c.answer, c.answered = c.unapplied, true
	}
	if c.unapplied = nil; !applied {
		b.pausedUntil = now.Mono + retryDelay
	}
}

// Notified takes a hold from another partition, or the zero Hold from the home's audit. It returns the command to propose before the
// next step, or nil.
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
	if h.Follows(b.spread) || h.Epoch == b.spread.Epoch && h.UntilMs > b.spread.UntilMs {
		b.spread = h
	}
}

// Spreads reports whether a hold from Step.Spread has neither expired nor been replaced. A new leader sends the hold again,
// because the previous leader may not have finished.
func (b *Borrower) Spreads(h repository.Hold, now Time) bool {
	return b.spread == h && now.Ms < h.UntilMs
}
