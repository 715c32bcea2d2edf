package fair

import (
	"cmp"
	"math"
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// The ready index is sorted by time, so a flood of lanes from one tenant hides the other tenants' lanes. The window therefore reads
// past the flood. It admits a bounded number of each tenant's lanes. The rest are "left behind": the window remembers only the
// range of their index times. When few of the tenant's lanes remain in the window, a page reads that range again (a "refill").
//
// So every ready lane is in one of three places: in the window, in its tenant's range, or at or after
// indexProgress.unseenMs. ADR 0060 has the reasons and the costs.

const (
	// A priority admits up to tenantFactor*limit tenants. Together they have about that many lanes at most.
	tenantFactor = 16
	// minTenantLanes is how many lanes a tenant may have in the window, however many tenants there are.
	minTenantLanes = 4
	// neverMs is later than the index time of any lane.
	neverMs = math.MaxInt64
)

// indexProgress says how much of a priority's ready index a window has seen.
type indexProgress struct {
	unseenMs     int64 // lanes from this index time on may be missing from the window
	overflow     bool  // the index has ready lanes for which the window had no room
	nextOverflow bool  // the value of overflow after the current page
	needsRefill  bool  // a tenant needs a refill

	// These fields describe the current page.
	fromMs  int64 // the page reads the unseen lanes from this time on; neverMs: the window is full
	readMs  int64 // the index time of the last lane that the page has read
	refills []*tenantQueue
}

// leftBehind is the range of index times in which a tenant may have lanes that the window lacks.
type leftBehind struct {
	firstMs  int64 // 0: the range is empty, or a refill is reading it
	lastMs   int64
	refillMs int64 // the time from which a refill is reading; 0: there is none
}

func (q *laneQueue) isFull() bool {
	return q.tenantless >= q.limit || q.activeTenants() >= tenantFactor*q.limit
}

// activeTenants omits the parked tenants, which must not keep other tenants out of the window.
func (q *laneQueue) activeTenants() int { return len(q.tenants) - q.parkedTenants }

// capacity returns how many of a tenant's lanes the window admits.
func (q *laneQueue) capacity(t *tenantQueue) int {
	return min(q.limit, max(minTenantLanes, tenantFactor*q.limit*t.weight/len(q.tenants)))
}

// admit decides whether a new lane may enter the window. If not, it records where a later page can find the lane.
func (q *laneQueue) admit(e *repository.LaneEvent, paged bool) bool {
	if e.Promoted {
		return true
	}
	t := q.tenants[e.Tenant]
	if t == nil {
		if q.isFull() || q.overflow && !paged {
			if q.overflow = true; !paged {
				q.lastRefused = *e
			}
			q.markOverflow(e.IndexMs)
			return false
		}
		return true
	}
	overtakes := t.firstMs != 0 && e.IndexMs >= t.firstMs // older lanes of the tenant are not in the window yet
	if t.refillMs != 0 {
		overtakes = !paged
	}
	if !overtakes && t.lanes < q.capacity(t) {
		return true
	}
	if paged {
		q.stopRefill(t)
	} else {
		t.lastRefused = *e
	}
	q.leaveBehind(t, e.IndexMs)
	return false
}

func (q *laneQueue) markUnseen(atMs int64) { q.unseenMs = min(q.unseenMs, atMs) }

func (q *laneQueue) markOverflow(atMs int64) {
	q.nextOverflow = true
	q.markUnseen(atMs)
}

func (q *laneQueue) leaveBehind(t *tenantQueue, atMs int64) {
	t.firstMs, t.lastMs = min(cmp.Or(t.firstMs, atMs), atMs), max(t.lastMs, atMs)
	q.refillOrForget(t)
}

// stopRefill ends a refill that has not read all of the tenant's range.
func (q *laneQueue) stopRefill(t *tenantQueue) {
	if fromMs := t.refillMs; fromMs != 0 {
		t.refillMs = 0
		q.leaveBehind(t, max(fromMs, q.readMs))
	}
}

// readAgain makes a later page read a dropped lane.
func (q *laneQueue) readAgain(l *ReadyLane) {
	if t := q.tenants[l.Tenant]; t != nil && t.firstMs != 0 { // a refill is cheaper than reading all later lanes
		q.leaveBehind(t, l.indexMs)
	} else {
		q.markUnseen(l.indexMs)
	}
}

// refillOrForget requests a refill for a tenant with few lanes left in the window, and forgets a tenant that has no lanes anywhere.
func (q *laneQueue) refillOrForget(t *tenantQueue) {
	switch {
	case t.firstMs != 0:
		q.needsRefill = q.needsRefill || t.lanes*4 <= q.capacity(t)
	case t.lanes == 0 && t.refillMs == 0:
		if delete(q.tenants, t.name); t.parked {
			q.parkedTenants--
		}
	}
}

// WantsPage reports whether a page of the index should be read now: a delayed lane has become
// ready, or the window is low and more lanes may exist.
func (w *ReadyWindow) WantsPage(nowMs int64) bool {
	if w.paging {
		return false
	}
	for r := range w.queues {
		if q := &w.queues[r]; q.needsRefill || q.overflow && q.tenantless*4 < q.limit && q.activeTenants()*4 < 3*tenantFactor*q.limit {
			return true
		}
	}
	return w.nextReadyMs != 0 && w.nextReadyMs <= nowMs || w.unindexed && w.IsLow()
}

// Postpone requests a page at atMs. Until the next page, lanes that are missing from the index do not cause an earlier one.
func (w *ReadyWindow) Postpone(atMs int64) {
	w.unindexed = false
	w.WakeAt(atMs)
}

// IsLow reports whether the window's ready lanes total less than a quarter of one priority's limit.
func (w *ReadyWindow) IsLow() bool {
	n := 0
	for r := range w.queues {
		n += w.queues[r].ready
	}
	return n*4 < w.limit
}

// NextMs returns when the passing of time alone makes WantsPage true, or 0 for never.
func (w *ReadyWindow) NextMs() int64 { return w.nextReadyMs }

// Rewind makes the next page read the index from its beginning. Call it if lanes have left the window without a grant.
func (w *ReadyWindow) Rewind() {
	for r := range w.queues {
		w.queues[r].markUnseen(0)
	}
}

// BeginPage must be called before a page is read, so that events during the read are not lost. A page covers the lanes
// that are ready at nowMs. The caller reads it in parts: it calls PlanRead, and then Fill for each of the next lanes.
func (w *ReadyWindow) BeginPage(nowMs int64) {
	w.paging, w.unindexed, w.pageCut, w.nextReadyMs = true, false, false, 0
	for r := range w.queues {
		q := &w.queues[r]
		q.indexProgress = indexProgress{unseenMs: nowMs, overflow: q.overflow, fromMs: q.unseenMs}
		if len(q.tenants) == 0 && !q.hasSkipped { // without a flood it is cheap to start at the beginning
			q.fromMs = 0
		}
		q.hasSkipped = q.hasSkipped && q.fromMs != 0
		for _, t := range q.tenants {
			if t.firstMs != 0 && t.lanes*2 <= q.capacity(t) {
				t.refillMs, t.firstMs, q.refills = t.firstMs, 0, append(q.refills, t)
			}
		}
	}
}

// PlanRead returns, for each priority, the index time from which the page must read on. If a priority is full, only its refills continue.
func (w *ReadyWindow) PlanRead() (fromMs [repository.Priorities]int64) {
	for r := range w.queues {
		q := &w.queues[r]
		if q.isFull() && q.fromMs != neverMs && q.readMs != 0 { // always read some lanes, because the caller may divert them
			q.markOverflow(max(q.fromMs, q.readMs))
			q.fromMs = neverMs
		}
		fromMs[r] = q.fromMs
		q.refills = slices.DeleteFunc(q.refills, func(t *tenantQueue) bool { return t.refillMs == 0 })
		for _, t := range q.refills {
			if t.lastMs >= q.readMs {
				fromMs[r] = min(fromMs[r], t.refillMs)
			}
		}
	}
	return fromMs
}

// Fill adds the next lane of a page, and reports whether the lane is new in the window.
func (w *ReadyWindow) Fill(e *repository.LaneEvent) bool {
	w.queues[e.Priority].readMs = e.IndexMs
	return w.insert(e, true)
}

// Skip ignores the next lane of a page. Later pages need not read the lane again, until Rewind is called.
func (w *ReadyWindow) Skip(e *repository.LaneEvent) {
	q := &w.queues[e.Priority]
	q.readMs, q.hasSkipped = e.IndexMs, true
}

// CutPage records that the page ends before it has read all that is wanted. A later page continues where this one stops.
func (w *ReadyWindow) CutPage() {
	w.pageCut = true
	for r := range w.queues {
		q := &w.queues[r]
		q.markUnseen(max(q.fromMs, q.readMs))
		for _, t := range q.refills {
			q.stopRefill(t)
		}
		q.needsRefill = false // the caller decides when to continue
	}
}

// EndPage must be called after the page's lanes were added. unindexed is true if the index may
// still lack lanes. nextMs is when the next page is due, for example because a delayed lane becomes ready, or 0.
func (w *ReadyWindow) EndPage(unindexed bool, nextMs int64) {
	w.paging, w.unindexed = false, unindexed
	for r := range w.queues {
		q := &w.queues[r]
		for _, t := range q.refills {
			if t.refillMs != 0 {
				t.refillMs = 0
				q.refillOrForget(t)
			}
		}
		q.overflow, q.refills = q.nextOverflow, nil
	}
	if nextMs > 0 {
		w.WakeAt(nextMs)
	}
}
