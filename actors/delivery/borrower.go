package delivery

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
)

// borrower obtains this partition's share of a group's cluster-wide limits, during one term. One partition, the group's "home",
// divides the limits and lends the shares. A group has a borrower only if it has had a limit or a hold.
//
// How a limited group gets a packet:
//
//  1. A session with credit picks a lane, and reserves a part of the share for the grant (session_limits.go). If the partition has
//     borrowed enough, the remaining steps are skipped.
//  2. Otherwise the lane waits, and the group's window is blocked: it shows no lanes, so the sessions sleep. If it is another
//     priority's or tenant's turn, another lane replaces the waiting lane (borrower_turns.go).
//  3. If the lane's tenant has room (tenant_screen.go), the method run sends a request to the leader of the group's home
//     (borrower_call.go). There the lender queues the request (lender.go). The call stays open until the lender's answer changes.
//  4. The lender lowers the amount that the other partitions may keep, so they return their unused share. The lender then lends that
//     share, and answers.
//  5. The method run applies the loan, and opens the window. The lane that waited is picked first.
//
// The goroutine runs only while the partition has or wants a share. Every step is derived from the applied state. So after a lost
// message or a change of leader, the next step repairs the loan.
type borrower struct {
	pl      *partitionLeader
	group   repository.GroupID
	ctx     context.Context // cancelled when the term ends
	wakeup  chan struct{}
	inForce atomic.Bool // true if the group had a limit or a hold at the last check

	// Only the borrower's goroutine uses these times.
	reportedAt, changedAt time.Duration // when the last report was made, and when a report last differed from its predecessor
	screenAt              time.Duration // see screenPause
	screened              waitingLane   // zero if the waiting lane must be screened again
	trialChosenMs         int64         // the end of the last hold for which chooseTrial has run

	mu        sync.Mutex // may be locked inside Partition.View, or while pl.mu is held
	core      *lease.Borrower
	reporter  lease.Reporter
	waitSince time.Duration // the time at which the waiting lane began to wait for share
	held      bool          // true during a group hold; the borrower then requests no share, and the home sends no verdict
	running   bool
	woken     bool            // true if the wake method has been called since the current step began
	mustCall  bool            // true if the home may not know the loan's current state
	spread    repository.Hold // the newest group hold that any partition has begun to send to the others
}

const (
	// verdictWait limits how long sessions keep credit for waiting lanes while the lender's answer is outstanding.
	verdictWait = time.Second
	// recheckHead is how often a delayed lane rereads the cost of its first packet, because that packet may have been cancelled.
	recheckHead = time.Second
)

// borrowerFor returns the group's borrower, and creates it if necessary. It returns nil if this node does not lead the partition.
func (pl *partitionLeader) borrowerFor(id repository.GroupID) *borrower {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	b := pl.borrowers[id]
	if b != nil || pl.term == 0 {
		return b
	}
	b = &borrower{pl: pl, group: id, ctx: pl.termCtx, wakeup: make(chan struct{}, 1), core: lease.NewBorrower(pl.service.mono())}
	b.inForce.Store(true)
	pl.borrowers[id] = b
	if w := pl.windows[id]; w != nil {
		w.borrower.Store(b)
	}
	return b
}

// reviewLimits wakes the borrowers and lenders of groups whose settings or leader have changed.
func (pl *partitionLeader) reviewLimits(groups []repository.GroupConfig) {
	now := pl.service.cfg.NowMs()
	for i := range groups {
		id, needed := groups[i].ID, false
		_ = pl.partition.View(func(m *repository.View) error { // ignore the error, because the first grant also starts the borrower
			a, inForce := m.Allowance(id, now)
			pl.hasCharged.CompareAndSwap(false, inForce)
			needed = inForce || a.Share != repository.Amount{}
			return nil
		})
		pl.mu.Lock()
		b, l := pl.borrowers[id], pl.lenders[groups[i].Pool()]
		pl.mu.Unlock()
		if b == nil && needed {
			b = pl.borrowerFor(id)
		}
		b.wake()
		if l != nil {
			cadence.Wake(l.wakeup)
		}
	}
}

// wake makes the borrower check whether it must borrow or return a part of the limits. It does not block, and b may be nil.
func (b *borrower) wake() {
	if b == nil {
		return
	}
	b.mu.Lock()
	start := !b.running
	b.running, b.woken = true, true
	b.mu.Unlock()
	if start {
		b.pl.service.spawn(b.run)
	} else {
		cadence.Wake(b.wakeup)
	}
}

type borrowStep struct {
	giveBack bool
	keep     repository.Amount
	request  lease.ShareRequest
	wait     time.Duration
	reports  bool // true if the request needs a lease.Report
	idle     bool // true if the partition has no share and no lane waits for share
}

// run borrows parts of the group's limits from the lending partition, and returns unused parts. It ends when the borrower is idle.
func (b *borrower) run() {
	call := homeCall{b: b}
	defer call.stop()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for checkedAt := b.pl.service.mono(); b.ctx.Err() == nil; {
		b.mu.Lock()
		b.woken = false
		b.mu.Unlock()
		changed, ready := b.chooseWaiting(call.answer)
		if now := b.pl.service.mono(); changed || now-checkedAt >= recheckHead {
			checkedAt, b.screened = now, waitingLane{}
			b.recheckWaiting(changed)
		}
		step, err := b.plan(&call, ready)
		b.updateWindow()
		if err == nil && step.giveBack {
			err = b.propose(&repository.Borrow{Group: b.group, Loan: step.request.Loan, Keep: step.keep})
			b.mu.Lock()
			b.core.GaveBack()
			b.mustCall = true
			pause := b.core.LoansGoUnused()
			b.mu.Unlock()
			if pause {
				cadence.Sleep(b.ctx, repeatDelay)
			}
			if err == nil {
				continue
			}
		}
		if err != nil {
			cadence.Sleep(b.ctx, refuse.RetrySoon)
			continue
		}
		if h := step.request.Loan.Hold; step.request.Ticket != 0 && h.Trials() == 1 && h.UntilMs != b.trialChosenMs {
			b.trialChosenMs = h.UntilMs
			b.chooseTrial(h.UntilMs)
			continue
		}
		if b.screenWaiting(step.request.Ticket) {
			continue
		}
		if b.addReport(&step, call.sent); step.idle && b.rest(&call, &step.request) {
			return
		}
		timer.Reset(min(step.wait, call.send(&step.request)))
		select {
		case x := <-call.results:
			call.receive(x)
		case <-b.wakeup:
		case <-timer.C:
		case <-b.ctx.Done():
		}
	}
}

// plan decides what to return or request next, from the applied state and the lending partition's latest answer.
func (b *borrower) plan(call *homeCall, ready bool) (step borrowStep, err error) {
	var hold repository.Hold
	now, nowMs := b.pl.service.mono(), b.pl.service.cfg.NowMs()
	err = b.pl.partition.View(func(m *repository.View) error {
		a, inForce := m.Allowance(b.group, nowMs)
		c, exists := m.GroupByID(b.group)
		step.reports = sharesWindows(&c)
		b.inForce.Store(inForce)
		b.mu.Lock()
		defer b.mu.Unlock()
		if x := call.takeAnswer(); x != nil {
			b.core.Answered(&a, &call.sent, x)
		}
		b.held = a.Held
		b.core.Serve(&a, now)
		step.keep, step.giveBack = b.core.GiveBack(&a, ready, now)
		step.request, step.wait = b.core.Request(&a), b.core.NextCheck(&a, nowMs)
		step.idle = step.request.Last && b.core.Waiting().Repo == ""
		b.mustCall = exists && (b.mustCall || !step.request.Last)
		if h := a.Loan.Hold; h.Resumes > b.spread.Resumes || a.Held && (h.Epoch != b.spread.Epoch || h.UntilMs > b.spread.UntilMs) {
			hold, b.spread = h, h
		}
		return nil
	})
	if hold.UntilMs != 0 {
		b.pl.service.spawn(func() { b.spreadHold(hold) })
	}
	if step.request.Loan.Hold.UntilMs > nowMs {
		if g := b.pl.service.knownGroup(b.group); g != nil {
			g.everHeld.Store(true)
		}
	}
	return step, err
}

// rest marks the borrower as stopped and returns true, unless wake was called meanwhile or the lender has yet to acknowledge q.
func (b *borrower) rest(call *homeCall, q *lease.ShareRequest) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.woken || b.mustCall && !call.acknowledged(q) {
		return false
	}
	b.running, b.mustCall = false, false
	return true
}

func (b *borrower) propose(x *repository.Borrow) error {
	return b.pl.await(b.ctx, func(e *repository.EntryBuilder) { e.AddBorrow(x) })
}

// await proposes commands, and blocks until they finish or ctx ends.
func (pl *partitionLeader) await(ctx context.Context, add func(*repository.EntryBuilder)) error {
	return cadence.Await(ctx, func(done func(error)) {
		pl.partition.Command(add, func(_ *repository.Results, err error) { done(err) })
	})
}

// recheckWaiting rereads the first packet of the lane that a limit delays, and updates the lane's cost. The lane stops waiting if that
// packet was removed or costs more than the whole budget, or if its tenant is paused or held.
func (b *borrower) recheckWaiting(justChosen bool) {
	b.mu.Lock()
	repo, inTurn := b.core.Waiting().Repo, b.core.Waiting().InTurn
	b.mu.Unlock()
	if repo == "" {
		return
	}
	head, err := b.pl.readHead(b.group, repo, inTurn)
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case err == nil && head.seq != 0 && !head.overBudget && !head.stopped:
		b.core.SetCost(repo, max(head.cost, 1))
	case justChosen:
		b.core.Pass(repo)
	default:
		b.core.Withdraw(repo)
	}
}

// updateWindow hides the group's ready lanes from the sessions while a limit delays one of the lanes, and shows them again afterwards.
func (b *borrower) updateWindow() {
	pl := b.pl
	pl.mu.Lock()
	w := pl.windows[b.group]
	if w == nil || w.borrower.Load() != b {
		pl.mu.Unlock()
		return
	}
	b.mu.Lock()
	blocked, served := b.core.Waiting().Repo != "", b.core.Served()
	_, queued := b.core.Queued()
	undecided := blocked && !queued && !b.held && pl.service.mono()-b.waitSince < verdictWait
	b.mu.Unlock()
	if undecided {
		w.undecided.Store(true)
	}
	reroute, grown := w.blocked && !blocked && w.g.variants.route.Load() != nil, 0
	if w.blocked != blocked {
		if w.blocked = blocked; reroute { // the variant's lanes are reloaded from the ready index
			w.clearVariantLanes()
			if served != "" {
				w.routeToVariant(served, "", repository.PriorityHigh) // use high priority, so that the served lane is picked first
			}
			w.WakeAt(pl.service.cfg.NowMs())
		}
		grown = w.updateCounts()
	}
	decided := !undecided && w.undecided.Load()
	pl.mu.Unlock()
	if reroute {
		pl.wake()
	}
	w.g.wake(grown) // wake the sessions before w.undecided is cleared, as markLoaded does
	if decided {
		pl.mu.Lock()
		w.undecided.Store(w.blocked && !blocked) // true if a session has blocked the window again meanwhile
		pl.mu.Unlock()
		w.g.wake(wakeAll)
	}
}
