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
	// Prefers reports whether a lane may pass the few lanes before it. It may be nil.
	Prefers func(repo string) bool
}

// Pick is a lane that has been taken from its window.
type Pick struct {
	Window    *Window
	Lane      *ReadyLane
	usedTurn  bool // the pick has used a turn of its priority
	continues bool // Continue has made the pick
}

// Pick appends the next lanes to dst. It divides them among the priorities, and then among the tenants or the partitions.
func (s *Scheduler) Pick(want Want, dst []Pick, now Time) []Pick {
	if s.cfg.Paused || !want.Variant && s.Ready() == 0 {
		return dst
	}
	if want.Variant {
		return s.pickForVariant(want.Lanes, dst, now)
	}
	if s.promotedWindows > 0 {
		return s.earliestWindow(repository.PriorityHigh, false).take(repository.PriorityHigh, 1, &want, dst, now)
	}
	for _, x := range s.splitByPriority(want.Lanes) {
		if want.OldestFirst || s.cfg.FairBy != "" {
			dst = s.pickInTurn(x, &want, dst, now)
		} else {
			dst = s.pickEvenly(x, &want, dst, now)
		}
	}
	return dst
}

// splitByPriority divides up to n lanes among the priorities. If only one priority has lanes, it uses no turns.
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

// pickEvenly takes equal parts from the partitions that have lanes, and continues where the priority's last pick has ended.
func (s *Scheduler) pickEvenly(x PriorityShare, want *Want, dst []Pick, now Time) []Pick {
	r, active := x.Priority, 0
	for _, w := range s.windows {
		active += min(w.pickable[r], 1)
	}
	for left := x.Lanes; left > 0 && s.ready[r] > 0; {
		s.nextWindow[r] = (s.nextWindow[r] + 1) % len(s.windows)
		if w := s.windows[s.nextWindow[r]]; w.pickable[r] > 0 {
			n := min(left, w.pickable[r], (x.Lanes+active-1)/active)
			dst, left = w.take(r, n, want, dst, now), left-n
		}
	}
	return dst
}

// pickInTurn takes each lane from the partition that has the earliest turn.
func (s *Scheduler) pickInTurn(x PriorityShare, want *Want, dst []Pick, now Time) []Pick {
	from := len(dst)
	for n := 0; n < x.Lanes && s.ready[x.Priority] > 0; n++ {
		dst = s.earliestWindow(x.Priority, want.OldestFirst).take(x.Priority, 1, want, dst, now)
	}
	// The grants of one partition are prepared together. The order hardly matters: the worker's credit covers all but the last few.
	slices.SortStableFunc(dst[from:], func(a, b Pick) int { return cmp.Compare(a.Window.partition, b.Window.partition) })
	return dst
}

// earliestWindow returns the window whose first lane of priority r has the lowest turn. In a tie, as between new tenants, the
// oldest lane wins. If oldestFirst is set and all lanes belong to one tenant, turns are ignored and the oldest lane wins.
func (s *Scheduler) earliestWindow(r repository.Priority, oldestFirst bool) *Window {
	var earliest, oldest Pick
	for _, w := range s.windows {
		if w.pickable[r] == 0 {
			continue
		}
		q := &w.queues[r]
		l := q.first()
		if best := earliest.Lane; best == nil || l.Turn < best.Turn || l.Turn == best.Turn && l.indexMs < best.indexMs {
			earliest = Pick{Window: w, Lane: l}
		}
		oldestFirst = oldestFirst && q.tenantless == 0 && len(q.tenants) == 1 && l.Tenant == cmp.Or(oldest.Lane, l).Tenant
		if oldest.Lane == nil || l.indexMs < oldest.Lane.indexMs {
			oldest = Pick{Window: w, Lane: l}
		}
	}
	if oldestFirst {
		return oldest.Window
	}
	return earliest.Window
}

// take appends up to n lanes of a priority to dst. The lane that has waited for the group's limits goes first.
func (w *Window) take(r repository.Priority, n int, want *Want, dst []Pick, now Time) []Pick {
	if b := w.borrower; b != nil && b.ledger.served.Repo != "" && !w.s.routes(b.ledger.served.Repo) {
		if l, ok := w.Claim(b.ledger.served.Repo, r); ok {
			dst, n = append(dst, w.markPicked(l, true)), n-1
			if l.Priority != r {
				w.s.priorities.Refund(r)
			}
		}
	}
	for range n {
		l, ok := w.TakePreferred(r, want.Prefers)
		if !ok {
			break
		}
		if p := (Pick{Window: w, Lane: l, usedTurn: true}); !p.Divert() {
			dst = append(dst, w.markPicked(l, true))
		}
	}
	x := w.recount()
	x.Page = x.Page || w.WantsPage(now.Ms)
	return dst
}

func (w *Window) markPicked(l *ReadyLane, usedTurn bool) Pick {
	if b := w.borrower; b != nil && b.ledger.served.Repo == l.Repo {
		b.ledger.picked = true
	}
	return Pick{Window: w, Lane: l, usedTurn: usedTurn}
}

// Continue picks the lane of a worker that is about to end its lease and wants the next one. Call it only if no other lane is ready.
func (w *Window) Continue(repo string) (p Pick, ok bool) {
	if w.closed || w.blocked {
		return p, false
	}
	l, ok := w.Claim(repo, repository.PriorityNormal)
	w.recount()
	return Pick{Window: w, Lane: l, continues: true}, ok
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
	p.refundTurn()
	switch {
	case x.Err != nil:
		p.dropUntil(nowMs + refusedGrantDelayMs)
	case x.ReadyMs > nowMs:
		p.dropUntil(x.ReadyMs)
	default:
		p.Drop()
	}
}

// PutBack returns a lane that is still ready to its place. Return several lanes in reverse order.
func (p Pick) PutBack() {
	p.refundTurn()
	if p.Window.routeToVariant(p.Lane.Repo, p.Lane.Tenant, p.Lane.Priority) {
		p.Drop()
		return
	}
	p.Window.Put(p.Lane)
	p.end()
}

// Drop ends the pick of a lane that is leased or empty. A later event adds the lane to the window again.
func (p Pick) Drop() {
	p.Window.Drop(p.Lane)
	p.end()
}

func (p Pick) dropUntil(readyMs int64) {
	p.Window.DropUntil(p.Lane, readyMs)
	p.end().Page = true
}

// end updates the counts. If the lane got no grant, it also frees the share that was set aside for the lane.
func (p Pick) end() *Effects {
	x := p.Window.recount()
	if b := p.Window.borrower; b != nil && b.ledger.picked && b.ledger.EndTurn(p.Lane.Repo) {
		x.Step = true
	}
	return x
}

func (p Pick) refundTurn() {
	if p.usedTurn {
		p.Window.s.priorities.Refund(p.Lane.Priority)
	}
}

// A lease "overtakes" if the worker starts it before its other leases. One in overtakingInterval may, and overtakingBurst in a row.
const (
	overtakingInterval = 2
	overtakingBurst    = 8
)

// OvertakingQuota limits how many of a session's leases overtake, so that the others do not starve. The zero value allows a full burst.
type OvertakingQuota struct {
	debt int // in leases: each lease repays one
}

// Admit counts a new lease, and reports whether it may overtake.
func (q *OvertakingQuota) Admit(wanted bool) bool {
	q.debt = max(q.debt-1, 0)
	if !wanted || q.debt > (overtakingBurst-1)*(overtakingInterval-1) {
		return false
	}
	q.debt += overtakingInterval
	return true
}
