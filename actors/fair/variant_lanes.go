package fair

import (
	"cmp"
	"sort"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/fifo"
)

// variantLaneQueue holds a partition's ready lanes for the variant's workers, by priority, in the
// order of their tenants' turns, and without duplicates. Like the window, it is only a cache of the ready index.
type variantLaneQueue struct {
	queues     [repository.Priorities]fifo.Queue[ReadyLane]
	clock      TenantClock
	repos      map[string]struct{}
	overflowed bool // a lane did not fit
	popped     int  // the number of lanes removed from the queue so far
}

// push adds a lane unless it is queued already or the queue is full. It reports whether the lane is queued now, and whether it is new.
func (a *variantLaneQueue) push(l ReadyLane, limit int) (there, added bool) {
	if _, there = a.repos[l.Repo]; there {
		return true, false
	}
	if len(a.repos) >= limit {
		a.overflowed = true
		return false, false
	}
	if a.repos == nil {
		a.repos = map[string]struct{}{}
	}
	a.repos[l.Repo] = struct{}{}
	if l.Tenant != "" {
		l.Turn = a.clock.Draw(l.Tenant, l.Priority)
	}
	q := &a.queues[l.Priority]
	q.Insert(sort.Search(q.Len(), func(i int) bool { return q.Peek(i).Turn > l.Turn }), l)
	return true, true
}

// pop removes the first lane of the highest priority. Every fourth pop starts at a lower priority, so that no priority starves.
func (a *variantLaneQueue) pop() (l ReadyLane, ok bool) {
	first := repository.Priority(0)
	if a.popped%4 == 3 {
		first = repository.Priority(1 + a.popped/4%(repository.Priorities-1))
	}
	for i := range repository.Priority(repository.Priorities) {
		if q := &a.queues[(first+i)%repository.Priorities]; q.Len() > 0 {
			a.popped++
			if l = q.Pop(); l.Tenant != "" {
				a.clock.Charge(&l, 1)
			}
			delete(a.repos, l.Repo)
			return l, true
		}
	}
	return l, false
}

// Router divides a group's lanes between its stable workers and those of its variant, such as a canary. Its answers may change at
// any time. Call [Scheduler.Reroute] afterwards.
type Router interface {
	// Splits reports whether a variant gets lanes.
	Splits() bool
	// Routes reports whether a repository belongs to the variant.
	Routes(repo string) bool
}

func (s *Scheduler) splits() bool { return s.router != nil && s.router.Splits() }

func (s *Scheduler) routes(repo string) bool { return s.router != nil && s.router.Routes(repo) }

// routeToVariant queues a lane for the variant's workers if it belongs to them, and reports whether it did. When their queue is
// full, stable workers get the lane.
func (w *Window) routeToVariant(repo, tenant string, priority repository.Priority) bool {
	if w.closed || w.blocked || !w.s.routes(repo) {
		return false
	}
	l := ReadyLane{Repo: repo, Priority: priority}
	if w.HasTenants() {
		l.Tenant, w.variant.clock.Fairness = tenant, w.s.cfg.Fairness
	}
	there, added := w.variant.push(l, w.limit)
	if added {
		w.s.variantLanes++
		w.s.newLanes++
	}
	return there
}

// Divert moves a lane that a stable worker has picked to the variant's queue, if it belongs there.
func (p Pick) Divert() bool {
	if !p.Window.routeToVariant(p.Lane.Repo, p.Lane.Tenant, p.Lane.Priority) {
		return false
	}
	p.refundTurn()
	p.Drop()
	return true
}

// Reroute routes all lanes anew.
func (s *Scheduler) Reroute(now Time) {
	for _, w := range s.windows {
		w.reroute(now)
	}
}

// reroute empties the variant's queue, and makes the window read the index again.
func (w *Window) reroute(now Time) {
	w.s.variantLanes -= len(w.variant.repos)
	w.variant = variantLaneQueue{}
	w.rereadAt(now.Ms)
}

func (w *Window) rereadAt(atMs int64) {
	w.Rewind()
	w.WakeAt(atMs)
	w.touch().Page = true
}

// pickForVariant appends up to n of the variant's lanes to dst. Successive calls start at different partitions.
func (s *Scheduler) pickForVariant(n int, dst []Pick, now Time) []Pick {
	s.nextForVariant++
	for i, most := 0, len(dst)+n; i < len(s.windows) && len(dst) < most && s.variantLanes > 0; i++ {
		dst = s.windows[(s.nextForVariant+i)%len(s.windows)].takeForVariant(most, dst, now)
	}
	return dst
}

// takeForVariant fills dst up to the length most. A lane that another session has picked is added again when that pick ends.
func (w *Window) takeForVariant(most int, dst []Pick, now Time) []Pick {
	atMs := now.Ms + 1 // if all lanes are being granted, a page right now would find the same ones
	for len(dst) < most {
		next, ok := w.variant.pop()
		if !ok {
			break
		}
		w.s.variantLanes--
		if l, free := w.Claim(next.Repo, next.Priority); free {
			l.Tenant = cmp.Or(l.Tenant, next.Tenant)
			dst, atMs = append(dst, w.markPicked(l, false)), now.Ms
		} else {
			w.ReadyWindow.Add(&repository.LaneEvent{Repo: next.Repo, Tenant: next.Tenant, Priority: next.Priority}, 0)
		}
	}
	if w.variant.overflowed && len(w.variant.repos)*4 < w.limit {
		w.variant.overflowed = false
		w.rereadAt(atMs)
	}
	w.recount()
	return dst
}
