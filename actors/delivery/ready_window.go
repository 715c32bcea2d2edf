package delivery

import (
	"sync/atomic"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

// readyWindow is the part of a group's ready index that one partition holds in memory. The
// partitionLeader's lock guards it, except for the atomic fields.
type readyWindow struct {
	*lease.ReadyWindow
	g            *consumerGroup
	ready        [repository.Priorities]atomic.Int32
	total        int
	fairness     repository.Fairness // only FairBy is set; the window is replaced when that setting changes
	first        [repository.Priorities]firstLane
	hasPromoted  bool
	backfilling  bool        // a backfill command is in flight
	backfilled   bool        // a backfill command has succeeded
	loaded       atomic.Bool // see markLoaded
	variantLanes variantLaneQueue
	closed       bool
	unscreened   map[string]bool // the tenants whose lanes have arrived since screenArrivals

	borrower  atomic.Pointer[borrower] // nil if the group has never had a limit or a hold
	blocked   bool                     // true while a lane waits for share; the window then reports no ready lanes
	undecided atomic.Bool              // true while the window is blocked and it is not yet known whether the home can lend share at once

	outOfRoom atomic.Bool // see skipExpiredIfNoRoom

	walkWaitEndMs int64        // see waitsForWalk
	busy          *busyWindows // the leader's list
	listed        bool         // the window is in that list
	gotEvents     bool         // scratch space of addLanes
	arrivals      uint64       // scratch space of the partition loop: one bit for each arrival that the group takes
}

// wantsPage reports whether a page of the index should be read now. It is false during a backfill
// command, whose end requests a page. The caller holds the leader's lock.
func (w *readyWindow) wantsPage(nowMs int64) bool { return !w.backfilling && w.WantsPage(nowMs) }

// addPage adds a part of a page. It returns the lanes that are new in the window, in the argument's memory.
func (w *readyWindow) addPage(lanes []repository.LaneEvent) (added []repository.LaneEvent) {
	added = lanes[:0]
	for i := range lanes {
		e := &lanes[i]
		if e.Skipped {
			w.Skip(e)
		} else if e.Tenant = w.fairness.TenantOf(e.Repo, e.Tenant); !w.divertsReady(e, e.Priority) && w.Fill(e) {
			added = append(added, *e)
			w.noteArrival(e.Tenant)
		}
	}
	return added
}

// markLoaded is called once the window has read the whole index, or the first lanes of a long or
// incomplete one. So no ready lane of a small index is missed, and no pull waits for the end of a
// long one. It wakes all sessions. The counts are already up to date.
func (w *readyWindow) markLoaded() {
	if w.loaded.Load() {
		return
	}
	// addLanes may have counted lanes without having woken a session yet. A pull that then found
	// the window loaded and its session idle would return nothing.
	w.g.wake(int(w.g.readyLanes.Load()))
	w.loaded.Store(true)
	w.g.wake(wakeAll)
}

// updateCounts updates the atomic counts, and returns the number of new lanes. The caller holds the
// leader's lock, and wakes that many sessions after releasing it.
func (w *readyWindow) updateCounts() int {
	if w.closed {
		return 0
	}
	w.markBusy()
	w.publishTurns()
	total := 0
	for r := range repository.Priority(repository.Priorities) {
		n := w.pickable(r)
		total += n
		if was := int(w.ready[r].Swap(int32(n))); was != n {
			w.g.readyByPriority[r].Add(int64(n - was))
		}
	}
	grown := total - w.total
	w.total = total
	w.g.readyLanes.Add(int64(grown))
	grown = max(grown, 0) + w.variantLanes.unannounced
	w.variantLanes.unannounced = 0
	return grown
}

// pickable returns the number of lanes with priority r that sessions may pick. The caller holds the leader's lock.
func (w *readyWindow) pickable(r repository.Priority) int {
	if w.blocked {
		return 0
	}
	return w.Ready(r)
}

// readyCount returns the number of ready lanes. It needs no lock.
func (w *readyWindow) readyCount() (n int32) {
	for r := range w.ready {
		n += w.ready[r].Load()
	}
	return n
}

// Add is lease.ReadyWindow.Add, except that the variant's lanes go to variantLanes. In the window,
// stable workers would keep dropping such a lane, and it would keep being read from the index.
func (w *readyWindow) Add(e repository.LaneEvent, nowMs int64) (grown bool) {
	priority := e.Priority
	if e.Promoted {
		priority = repository.PriorityHigh
	}
	e.Tenant = w.fairness.TenantOf(e.Repo, e.Tenant)
	if e.ReadyMs <= nowMs && w.divertsReady(&e, priority) {
		return false
	}
	if grown = w.ReadyWindow.Add(&e, nowMs); grown {
		w.noteArrival(e.Tenant)
	}
	return grown
}

// divertsReady queues a ready lane for the variant's workers if it belongs to them, and reports whether it did. A
// parked tenant's lane always waits in the window, and the gate learns of its priority.
func (w *readyWindow) divertsReady(e *repository.LaneEvent, priority repository.Priority) bool {
	if w.IsParked(e.Tenant) {
		w.g.gate.raisePriority(e.Tenant, w, e.Priority)
		return false
	}
	return w.routeToVariant(e.Repo, e.Tenant, priority)
}

// Put is lease.ReadyWindow.Put, unless the lane is the variant's.
func (w *readyWindow) Put(l *lease.ReadyLane) bool {
	if w.routeToVariant(l.Repo, l.Tenant, l.Priority) {
		return w.Drop(l)
	}
	return w.ReadyWindow.Put(l)
}

// routeToVariant queues a lane for the variant's workers if it belongs to them, and reports whether
// it did. When their queue is full, stable workers get the lane. The caller holds the leader's
// lock.
func (w *readyWindow) routeToVariant(repo, tenant string, priority repository.Priority) bool {
	v := w.g.variants
	if w.closed || w.blocked || !v.routes(repo) {
		return false
	}
	l := lease.ReadyLane{Repo: repo, Priority: priority}
	if w.fairness.FairBy != "" {
		l.Tenant, w.variantLanes.clock.Fairness = tenant, w.g.cfg.Load().Fairness
	}
	there, added := w.variantLanes.push(l, w.g.service.cfg.WindowLanes)
	if added {
		v.readyLanes.Add(1)
	}
	return there
}

// divertToVariant moves a lane that a stable worker has picked to the variant's queue, if it
// belongs there.
func (w *readyWindow) divertToVariant(l *lease.ReadyLane) bool {
	if !w.routeToVariant(l.Repo, l.Tenant, l.Priority) {
		return false
	}
	w.Drop(l)
	return true
}

// clearVariantLanes empties the variant's queue. The caller holds the leader's lock.
func (w *readyWindow) clearVariantLanes() {
	w.g.variants.readyLanes.Add(-int64(len(w.variantLanes.names)))
	w.variantLanes = variantLaneQueue{}
	w.Rewind()
}
