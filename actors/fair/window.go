package fair

import (
	"cmp"
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// Window holds a Scheduler's ready lanes in one partition, during one term. The caller fills it with events and pages of the ready index.
type Window struct {
	*ReadyWindow
	// Owner is for the caller.
	Owner any

	s          *Scheduler
	group      repository.GroupID
	partition  repository.PartitionID
	replica    Replica
	fairness   repository.Fairness // only FairBy is set
	variant    variantLaneQueue
	unscreened map[string]bool // the tenants with limits that got a new lane since the last call of Screen
	closed     bool

	borrower  *Borrower // nil if the group has never had a limit or a hold
	blocked   bool      // a lane waits for share, so no lane can be picked
	undecided bool

	pickable [repository.Priorities]int // what the window contributes to Scheduler.ready
	promoted bool
	touched  bool
	effects  Effects
}

// Open adds a partition's window, which starts empty and wants a page. The limit is as in NewReadyWindow.
func (s *Scheduler) Open(p repository.PartitionID, replica Replica, limit int) *Window {
	w := &Window{s: s, group: s.cfg.ID, partition: p, replica: replica, fairness: repository.Fairness{FairBy: s.cfg.FairBy}}
	var turns *TenantClock
	if w.HasTenants() {
		turns = &s.tenantClock
	}
	w.ReadyWindow = NewReadyWindow(limit, turns)
	at, _ := slices.BinarySearchFunc(s.windows, p, func(x *Window, p repository.PartitionID) int { return cmp.Compare(x.partition, p) })
	s.windows = slices.Insert(s.windows, at, w)
	return w
}

// Attach gives the window its partition's Borrower.
func (w *Window) Attach(b *Borrower) { w.borrower, b.window = b, w }

// Close removes the window from its Scheduler. Its picks must still be ended.
func (w *Window) Close() {
	w.closed = true
	for r := range w.queues {
		w.queues[r].refundTurns()
	}
	w.reroute(Time{})
	w.recount()
	w.s.windows = slices.DeleteFunc(w.s.windows, func(x *Window) bool { return x == w })
	if b := w.borrower; b != nil && b.window == w {
		b.window = nil
	}
}

// IsClosed reports whether Close has been called.
func (w *Window) IsClosed() bool { return w.closed }

// HasTenants reports whether the group had tenants when the window was opened.
func (w *Window) HasTenants() bool { return w.fairness.FairBy != "" }

// IsOutdated reports whether the group's FairBy has changed since the window was opened.
func (w *Window) IsOutdated() bool { return w.fairness.FairBy != w.s.cfg.FairBy }

// IsBlocked reports whether a lane waits for the group's limits.
func (w *Window) IsBlocked() bool { return w.blocked }

// IsUndecided reports whether the window is blocked, but the home may still lend at once. A pull should wait for the home's answer.
func (w *Window) IsUndecided() bool { return w.undecided }

// Pickable returns the number of lanes that the stable workers and the variant's may pick.
func (w *Window) Pickable() (stable, variant int) {
	for _, n := range w.pickable {
		stable += n
	}
	return stable, len(w.variant.repos)
}

// IsQuiet reports whether only a new event can give the window work.
func (w *Window) IsQuiet() bool { return w.Idle() && w.NextMs() == 0 && len(w.variant.repos) == 0 }

// Add updates the window with an event from Apply.
func (w *Window) Add(e repository.LaneEvent, now Time) {
	if e.Changed {
		if l := w.lanes[e.Repo]; l != nil && w.IsParked(l.Tenant) {
			w.s.gate.recheckTenant(l.Tenant, now)
		}
		return
	}
	priority := e.Priority
	if e.Promoted {
		priority = repository.PriorityHigh
	}
	e.Tenant = w.fairness.TenantOf(e.Repo, e.Tenant)
	if (e.ReadyMs > now.Ms || !w.divertToVariant(&e, priority, now)) && w.ReadyWindow.Add(&e, now.Ms) {
		w.markUnscreened(e.Tenant)
	}
	x := w.recount()
	x.Step = x.Step || w.blocked // the lane may have a higher priority than the one that waits for share
	x.Page = x.Page || e.ReadyMs > now.Ms
}

// AddPage adds a part of a page. It returns the lanes that are new in the window. The result overwrites the argument.
func (w *Window) AddPage(lanes []repository.LaneEvent, now Time) (added []repository.LaneEvent) {
	added = lanes[:0]
	for i := range lanes {
		e := &lanes[i]
		if e.Skipped {
			w.Skip(e)
		} else if e.Tenant = w.fairness.TenantOf(e.Repo, e.Tenant); !w.divertToVariant(e, e.Priority, now) && w.Fill(e) {
			added = append(added, *e)
			w.markUnscreened(e.Tenant)
		}
	}
	w.recount()
	return added
}

// divertToVariant queues a ready lane for the variant's workers if it belongs to them, and reports whether it did. A parked
// tenant's lane is never diverted: it waits in the window, and may raise the priority of the tenant's claim.
func (w *Window) divertToVariant(e *repository.LaneEvent, priority repository.Priority, now Time) bool {
	if w.IsParked(e.Tenant) {
		w.s.gate.raisePriority(e.Tenant, w, e.Priority, now)
		return false
	}
	return w.routeToVariant(e.Repo, e.Tenant, priority)
}

// touch makes Flush visit the window, and returns its effects.
func (w *Window) touch() *Effects {
	if !w.touched {
		w.touched, w.s.touched = true, append(w.s.touched, w)
	}
	return &w.effects
}

// recount updates the Scheduler's counts after a change of the window, and calls touch.
func (w *Window) recount() *Effects {
	s, grown := w.s, 0
	for r, before := range w.pickable {
		n := w.queues[r].ready
		if w.blocked || w.closed {
			n = 0
		}
		w.pickable[r], s.ready[r], grown = n, s.ready[r]+n-before, grown+n-before
	}
	s.newLanes += max(grown, 0)
	if w.promoted {
		s.promotedWindows--
	}
	if w.promoted = w.pickable[repository.PriorityHigh] > 0 && w.queues[repository.PriorityHigh].first().IsPromoted(); w.promoted {
		s.promotedWindows++
	}
	return w.touch()
}

// updateBlocked blocks the window while one of its lanes waits for share, and unblocks it afterwards.
func (w *Window) updateBlocked(now Time) {
	b, was := w.borrower, w.blocked
	_, queued := b.ledger.Queued()
	w.blocked = b.ledger.waiting.Repo != ""
	w.undecided = w.blocked && !queued && !b.held && now.Mono-b.waitSince < homeAnswerWait
	if was && !w.blocked && w.s.splits() { // the variant's lanes are reloaded from the ready index
		w.reroute(now)
		if b.ledger.served.Repo != "" {
			w.routeToVariant(b.ledger.served.Repo, "", repository.PriorityHigh) // so that it is picked first
		}
	}
	w.recount()
}

// unpark lets the workers pick a tenant's lanes again.
func (w *Window) unpark(tenant string) {
	w.Unpark(tenant)
	for _, l := range w.LanesOf(tenant) {
		w.s.priorities.KeepTurn(l.Priority) // parked lanes do not count as ready, so their priority would lose its place
		w.routeToVariant(l.Repo, l.Tenant, l.Priority)
	}
	x := w.recount()
	x.Step = x.Step || w.blocked // the home must learn that the tenant waits again
}
