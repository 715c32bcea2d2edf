package fair

import (
	"cmp"
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// Want describes the lanes that a worker asks for.
type Want struct {
	Lanes int
	// Variant is true for a worker of the group's variant.
	Variant bool
	// OldestFirst means that the partitions do not take turns: the lane that has waited longest goes first.
	OldestFirst bool
	// Prefers names the lanes to take first among the next few. It may be nil.
	Prefers func(repo string) bool
}

// Pick is a lane that has been taken from its window.
type Pick struct {
	Window   *Window
	Lane     *ReadyLane
	usedTurn bool // of its priority
}

// Pick appends the next lanes to dst. It divides them among the priorities, and then among the tenants or the partitions.
func (s *Scheduler) Pick(want Want, dst []Pick, now Time) []Pick {
	if s.cfg.Paused || !want.Variant && s.Ready() == 0 {
		return dst
	}
	if want.Variant {
		return s.pickForVariant(want.Lanes, dst, now)
	}
	if s.promoted > 0 {
		if picks := s.earliestTurn(repository.PriorityHigh).take(repository.PriorityHigh, 1, &want, dst, now); len(picks) > len(dst) {
			return picks
		}
	}
	for _, x := range s.splitByPriority(want.Lanes) {
		if want.OldestFirst || s.cfg.FairBy != "" {
			dst = s.pickInTurn(x, &want, dst, now)
			continue
		}
		s.counts = s.counts[:0]
		for _, w := range s.windows {
			s.counts = append(s.counts, w.counted[x.Priority])
		}
		s.nextWindow[x.Priority]++ // a rotation shared by the priorities could skip the same partitions every time
		s.partitionShares = PlanShares(s.counts, x.Lanes, s.nextWindow[x.Priority], s.partitionShares[:0])
		for _, share := range s.partitionShares {
			dst = s.windows[share.Partition].take(x.Priority, share.Lanes, &want, dst, now)
		}
	}
	return dst
}

// splitByPriority divides up to n lanes among the priorities. A priority that is alone uses no turns.
func (s *Scheduler) splitByPriority(n int) []PriorityShare {
	if only := slices.Index(s.ready[:], s.Ready()); only >= 0 {
		s.priorityShares = append(s.priorityShares[:0], PriorityShare{repository.Priority(only), min(n, s.ready[only])})
		return s.priorityShares
	}
	if s.cfg.HasLimits() { // KeepTurn can restore only one turn if a limit refuses the lanes
		n = 1
	}
	s.priorityShares = s.priorities.Split(s.ready, n, s.priorityShares[:0])
	return s.priorityShares
}

// pickInTurn takes each lane from the partition that has the earliest turn.
func (s *Scheduler) pickInTurn(x PriorityShare, want *Want, dst []Pick, now Time) []Pick {
	from := len(dst)
	for n := 0; n < x.Lanes && s.ready[x.Priority] > 0; n++ {
		w := s.earliestTurn(x.Priority)
		if want.OldestFirst {
			w = cmp.Or(s.oldestOfSoleTenant(x.Priority), w)
		}
		dst = w.take(x.Priority, 1, want, dst, now)
	}
	// The grants of one partition are prepared together. Only the last few picks can lack credit, so their order hardly matters.
	slices.SortStableFunc(dst[from:], func(a, b Pick) int { return cmp.Compare(a.Window.partition, b.Window.partition) })
	return dst
}

// earliestTurn returns the window whose first lane of a priority has the lowest turn, or nil if no lane is ready.
// Among equal turns, as those of new tenants are, the lane that has waited longest goes first.
func (s *Scheduler) earliestTurn(r repository.Priority) (earliest *Window) {
	var best *ReadyLane
	for _, w := range s.windows {
		if w.counted[r] == 0 {
			continue
		}
		if l := w.queues[r].first(); best == nil || l.Turn < best.Turn || l.Turn == best.Turn && l.indexMs < best.indexMs {
			earliest, best = w, l
		}
	}
	return earliest
}

// oldestOfSoleTenant returns the window whose first lane of a priority has waited longest, if one tenant has all
// ready lanes. Turns then have no purpose, and would mix that tenant's lanes. Otherwise it returns nil.
func (s *Scheduler) oldestOfSoleTenant(r repository.Priority) (oldest *Window) {
	var best *ReadyLane
	for _, w := range s.windows {
		if w.counted[r] == 0 {
			continue
		}
		q := &w.queues[r]
		l := q.first()
		if !w.HasTenants() || q.alone > 0 || len(q.tenants) > 1 || best != nil && l.Tenant != best.Tenant {
			return nil
		}
		if best == nil || l.indexMs < best.indexMs {
			oldest, best = w, l
		}
	}
	return oldest
}

// take appends up to n lanes of a priority to dst. The lane that has waited for the group's limits goes first.
func (w *Window) take(r repository.Priority, n int, want *Want, dst []Pick, now Time) []Pick {
	if b := w.borrower; b != nil && b.book.served.Repo != "" && !w.s.routes(b.book.served.Repo) {
		if l, ok := w.Claim(b.book.served.Repo, r); ok {
			if dst, n = append(dst, w.picked(l, true)), n-1; l.Priority != r {
				w.s.priorities.Refund(r)
			}
		}
	}
	for range n {
		l, ok := w.TakePreferred(r, want.Prefers)
		if !ok {
			break
		}
		if p := (Pick{w, l, true}); !p.Divert() {
			dst = append(dst, w.picked(l, true))
		}
	}
	x := w.recount()
	x.Page = x.Page || w.WantsPage(now.Ms)
	return dst
}

func (w *Window) picked(l *ReadyLane, usedTurn bool) Pick {
	if b := w.borrower; b != nil && b.book.served.Repo == l.Repo {
		b.book.picked = true
	}
	return Pick{w, l, usedTurn}
}

// Continue picks the lane of a worker that is about to end its lease and wants the next one. Call it only if no other lane is ready.
func (w *Window) Continue(repo string) (p Pick, ok bool) {
	if w.closed || w.blocked {
		return p, false
	}
	l, ok := w.Claim(repo, repository.PriorityNormal)
	w.recount()
	return Pick{Window: w, Lane: l}, ok
}

// PickAhead picks a lane that is about to become ready, unless another lane is ready.
func (w *Window) PickAhead(repo string) (p Pick, ok bool) {
	if !w.closed {
		p.Lane, ok = w.ClaimAhead(repo, repository.PriorityNormal)
	}
	return Pick{Window: w, Lane: p.Lane}, ok
}

// Skip ends the pick of a lane whose Preview is not ready.
func (p Pick) Skip(x *Preview, nowMs int64) {
	switch p.returnTurn(); {
	case x.Err != nil:
		p.delay(nowMs + refusedGrantDelayMs)
	case x.ReadyMs > nowMs:
		p.delay(x.ReadyMs)
	default:
		p.Drop()
	}
}

// PutBack returns a lane that is still ready to its place. Return several lanes in reverse order.
func (p Pick) PutBack() {
	if p.returnTurn(); p.Window.routeToVariant(p.Lane.Repo, p.Lane.Tenant, p.Lane.Priority) {
		p.Drop()
		return
	}
	p.Window.Put(p.Lane)
	p.end()
}

// Drop ends the pick of a lane that is leased or empty. An event brings it back.
func (p Pick) Drop() {
	p.Window.Drop(p.Lane)
	p.end()
}

func (p Pick) delay(readyMs int64) {
	p.Window.DropUntil(p.Lane, readyMs)
	p.end().Page = true
}

// end frees the share that is still set aside for the lane, because it got no grant.
func (p Pick) end() *Effects {
	x := p.Window.recount()
	if b := p.Window.borrower; b != nil && b.book.picked && b.book.EndTurn(p.Lane.Repo) {
		x.Step = true
	}
	return x
}

func (p Pick) returnTurn() {
	if p.usedTurn {
		p.Window.s.priorities.Refund(p.Lane.Priority)
	}
}

// Of a session's leases, one in overtakingInterval may start first in the worker, and overtakingBurst may do so in a row.
const (
	overtakingInterval = 4
	overtakingBurst    = 8
)

// OvertakingQuota limits how many of a session's leases start first, so that the worker's other leases do not starve. The zero
// value allows a full burst.
type OvertakingQuota struct {
	debt int // in leases: each lease repays one
}

// Admit counts a new lease, and reports whether the lease starts first.
func (q *OvertakingQuota) Admit(wanted bool) bool {
	q.debt = max(q.debt-1, 0)
	if !wanted || q.debt > (overtakingBurst-1)*(overtakingInterval-1) {
		return false
	}
	q.debt += overtakingInterval
	return true
}
