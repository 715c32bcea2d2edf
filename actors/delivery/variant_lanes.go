package delivery

import (
	"cmp"
	"sort"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/fifo"
)

// variantLaneQueue holds a partition's ready lanes for the variant's workers, by priority, in the
// order of their tenants' turns, and without duplicates. Like the window, it is only a cache of the ready index. The partitionLeader's
// lock guards it.
type variantLaneQueue struct {
	queues      [repository.Priorities]fifo.Queue[lease.ReadyLane]
	clock       lease.TenantClock
	names       map[string]struct{}
	unannounced int  // lanes added since sessions were last woken
	overflowed  bool // a lane did not fit
	turn        int  // the number of lanes removed from the queue so far
}

// push reports whether the lane is in the queue now, and whether this call added it.
func (a *variantLaneQueue) push(l lease.ReadyLane, limit int) (there, added bool) {
	if _, there = a.names[l.Repo]; there {
		return true, false
	}
	if len(a.names) >= limit {
		a.overflowed = true
		return false, false
	}
	if a.names == nil {
		a.names = map[string]struct{}{}
	}
	a.names[l.Repo] = struct{}{}
	a.unannounced++
	if l.Tenant != "" {
		l.Turn = a.clock.Draw(l.Tenant, l.Priority)
	}
	q := &a.queues[l.Priority]
	q.Insert(sort.Search(q.Len(), func(i int) bool { return q.Peek(i).Turn > l.Turn }), l)
	return true, true
}

// pop removes the first lane of the highest priority. Every fourth turn starts at a lower
// priority, so that no priority starves.
func (a *variantLaneQueue) pop() (l lease.ReadyLane, ok bool) {
	first := repository.Priority(0)
	if a.turn%4 == 3 {
		first = repository.Priority(1 + a.turn/4%(repository.Priorities-1))
	}
	for i := range repository.Priority(repository.Priorities) {
		if q := &a.queues[(first+i)%repository.Priorities]; q.Len() > 0 {
			a.turn++
			if l = q.Pop(); l.Tenant != "" {
				a.clock.Charge(&l, 1)
			}
			delete(a.names, l.Repo)
			return l, true
		}
	}
	return l, false
}

// rerouteLanes makes the group's window read the index again after the route has changed.
func (pl *partitionLeader) rerouteLanes(g *consumerGroup) {
	pl.mu.Lock()
	if w := pl.windows[g.id]; w != nil {
		w.clearVariantLanes()
		w.WakeAt(pl.service.cfg.NowMs())
	}
	pl.mu.Unlock()
	pl.wake()
}

// takeVariantLanes moves up to n of the variant's lanes to cb.picked. A lane that another session
// has picked is added again when that pick ends.
func (pl *partitionLeader) takeVariantLanes(g *consumerGroup, n int, cb *commandBatch) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	w := pl.windows[g.id]
	if w == nil || !pl.serving {
		return
	}
	wanted := n
	for n > 0 {
		next, ok := w.variantLanes.pop()
		if !ok {
			break
		}
		g.variants.readyLanes.Add(-1)
		if l, free := w.Claim(next.Repo, next.Priority); free {
			l.Tenant = cmp.Or(l.Tenant, next.Tenant)
			cb.picked = append(cb.picked, pickedLane{pl, w, l, pl.term})
			n--
		} else {
			w.ReadyWindow.Add(&repository.LaneEvent{Repo: next.Repo, Tenant: next.Tenant, Priority: next.Priority}, 0)
		}
	}
	if w.variantLanes.overflowed && len(w.variantLanes.names)*4 < pl.service.cfg.WindowLanes {
		w.variantLanes.overflowed = false
		atMs := pl.service.cfg.NowMs()
		if n == wanted { // all lanes are being granted, and a page right now would find the same ones
			atMs++
		}
		w.Rewind()
		w.WakeAt(atMs)
		pl.wake()
	}
	w.updateCounts()
}
