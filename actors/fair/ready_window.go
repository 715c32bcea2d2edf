package fair

import (
	"slices"
	"sort"

	"github.com/waystation/waystation/actors/repository"
)

// ReadyLane is a ready lane in a ReadyWindow. Its exported fields do not change while it is taken.
type ReadyLane struct {
	Repo     string
	Tenant   string  // empty if the lane has no tenant or is promoted
	Turn     float64 // lanes are taken in this order, and then in the order of their arrival
	Priority repository.Priority

	newTenant    string // the tenant that a later event has named, if it differs from Tenant
	state        laneState
	newcomer     bool                  // see IsNewcomer
	timesSkipped uint8                 // how often TakePreferred preferred a later lane
	indexMs      int64                 // its time in the ready index, which is sorted by that time; 0: unknown
	generation   uint64                // a queuedLane with another generation is stale
	pendingEvent *repository.LaneEvent // the last event that arrived while the lane was taken
}

type laneState uint8

const (
	laneReady laneState = iota + 1
	laneTaken
	laneDropped
)

// promotedTurn is the Turn of a promoted lane. All other turns are 0 or more.
const promotedTurn = -1

// IsPromoted reports whether an operator has promoted the lane.
func (l *ReadyLane) IsPromoted() bool { return l.Turn == promotedTurn }

// IsNewcomer reports whether the lane's tenant had no other lane waiting at this priority when the lane arrived, neither in the
// window nor left behind in the index. It is always false in a window without a TenantClock.
func (l *ReadyLane) IsNewcomer() bool { return l.newcomer }

// placeFor sets the lane's tenant, priority and turn from an event. A promoted lane goes to the front of the highest priority.
func (l *ReadyLane) placeFor(e *repository.LaneEvent) {
	l.Tenant, l.newTenant, l.Turn, l.Priority, l.indexMs, l.pendingEvent, l.timesSkipped = e.Tenant, "", 0, e.Priority, e.IndexMs, nil, 0
	if e.Promoted {
		l.Tenant, l.Turn, l.Priority = "", promotedTurn, repository.PriorityHigh
	}
}

// isPlacedFor reports whether the event leaves the lane where it is. A new tenant applies only from the lane's next
// turn. Otherwise a lane whose tenant keeps changing would never reach the front.
func (l *ReadyLane) isPlacedFor(e *repository.LaneEvent) bool {
	return l.IsPromoted() == e.Promoted && (e.Promoted || l.Priority == e.Priority)
}

// applyPendingEvent applies the last event that arrived while the lane was taken.
func (l *ReadyLane) applyPendingEvent() {
	if e := l.pendingEvent; e != nil && (l.indexMs == 0 || !l.isPlacedFor(e)) {
		l.placeFor(e)
	} else if e != nil {
		l.pendingEvent = nil
		l.updateInPlace(e)
	}
}

// updateInPlace applies an event that does not move the lane.
func (l *ReadyLane) updateInPlace(e *repository.LaneEvent) {
	if l.indexMs, l.newTenant = min(l.indexMs, e.IndexMs), ""; e.Tenant != l.Tenant {
		l.newTenant = e.Tenant
	}
}

// ReadyWindow is a bounded in-memory part of one group's ready index in one partition. The replicated index is authoritative. A superfluous
// lane in the window costs a state read, while a missing lane waits for the next page. So the window keeps a lane when in doubt.
//
// lane_queue.go has the order in which lanes are taken, and ready_page.go how the window is filled from the index.
type ReadyWindow struct {
	limit       int
	lanes       map[string]*ReadyLane
	queues      [repository.Priorities]laneQueue
	parked      map[string]bool // see parked_tenants.go
	unindexed   bool            // some ready lanes may not be in the index yet
	paging      bool            // a page is being read
	pageCut     bool            // the last page ended early
	nextReadyMs int64           // when the next delayed lane becomes ready; 0: none
}

// NewReadyWindow returns a window that holds, for each priority, at most limit ready lanes without a tenant. It also
// holds a bounded number of each tenant's lanes. If turns is nil, each tenant gets as many turns as one lane without a
// tenant. The window starts empty and wants a page.
func NewReadyWindow(limit int, turns *TenantClock) *ReadyWindow {
	w := &ReadyWindow{limit: max(limit, 1), lanes: map[string]*ReadyLane{}, parked: map[string]bool{}, unindexed: true}
	for r := range w.queues {
		w.queues[r] = laneQueue{priority: repository.Priority(r), limit: w.limit, turns: turns, parked: w.parked}
	}
	return w
}

// Ready returns how many lanes of a priority can be taken.
func (w *ReadyWindow) Ready(r repository.Priority) int { return w.queues[r].ready }

// Add records that a lane is ready now or at e.ReadyMs, and reports whether there is one more lane to take. If older lanes of the
// priority found no room in the window, the new lane stays in the index behind them. Otherwise busy lanes would starve them.
func (w *ReadyWindow) Add(e *repository.LaneEvent, nowMs int64) (grown bool) {
	if e.ReadyMs > nowMs {
		w.queues[e.Priority].markUnseen(e.ReadyMs)
		w.WakeAt(e.ReadyMs)
		return false
	}
	return w.insert(e, false)
}

// insert adds or moves a lane. paged is true if the lane comes from a page, and false for an event.
func (w *ReadyWindow) insert(e *repository.LaneEvent, paged bool) (grown bool) {
	switch l := w.lanes[e.Repo]; {
	case l == nil:
		if grown = w.queues[e.Priority].admit(e, paged); grown {
			l = &ReadyLane{Repo: e.Repo}
			w.lanes[e.Repo] = l
			w.push(l, e)
		}
	case l.state == laneTaken:
		l.pendingEvent = new(*e)
	case l.isPlacedFor(e):
		l.updateInPlace(e)
		w.leaveParkedTenant(l)
	default:
		w.queues[l.Priority].remove(l)
		w.push(l, e)
	}
	return grown
}

func (w *ReadyWindow) push(l *ReadyLane, e *repository.LaneEvent) {
	l.placeFor(e)
	w.queues[l.Priority].push(l)
}

// WakeAt records that some lane becomes ready at readyMs, so that a page is wanted then.
func (w *ReadyWindow) WakeAt(readyMs int64) {
	if w.nextReadyMs == 0 || readyMs < w.nextReadyMs {
		w.nextReadyMs = readyMs
	}
}

// Take returns the lane of a priority whose turn it is. The caller must return it with Put, Drop or DropUntil.
func (w *ReadyWindow) Take(priority repository.Priority) (*ReadyLane, bool) {
	q := &w.queues[priority]
	l := q.first()
	if l != nil {
		q.order.Pop()
		q.remove(l)
	}
	return l, l != nil
}

// First returns the first lane of the given priority that the callback accepts, or "". The lane stays in the window.
func (w *ReadyWindow) First(priority repository.Priority, accept func(repo string) bool) string {
	q := &w.queues[priority]
	q.first() // drop stale elements, because Claim does not remove its lane from the queue
	for _, p := range q.order.Items() {
		if p.isReady() && accept(p.lane.Repo) {
			return p.lane.Repo
		}
	}
	for _, p := range q.order.Items() {
		if !p.isReady() || p.lane.Tenant == "" {
			continue
		}
		for _, x := range q.tenants[p.lane.Tenant].rest.Items() {
			if x.isReady() && accept(x.lane.Repo) {
				return x.lane.Repo
			}
		}
	}
	return ""
}

// TenantFronts returns the fronts of up to ListedTenants tenants of a priority, without those that the callback refuses. The lane
// whose turn it is comes first. The others are sorted by their tenants' latest turns on this node. Their own turns would mislead,
// because a lane's turn stays the same while its tenant is served in other partitions.
func (w *ReadyWindow) TenantFronts(priority repository.Priority, accept func(repo string) bool) (list []ReadyLane) {
	q := &w.queues[priority]
	var turns []float64
	for _, p := range q.order.Items() {
		if !p.isReady() {
			continue
		}
		turn := 0.0
		if len(list) > 0 && q.turns != nil {
			turn = q.turns.latestTurn(p.lane.Tenant, priority)
		}
		if at := sort.Search(len(turns), func(i int) bool { return turns[i] > turn }); at < ListedTenants && accept(p.lane.Repo) {
			keep := min(len(list), ListedTenants-1)
			list, turns = slices.Insert(list[:keep], at, *p.lane), slices.Insert(turns[:keep], at, turn)
		}
	}
	return list
}

// maxSkips limits how often TakePreferred skips one lane, and how many lanes it examines.
const maxSkips = 16

// TakePreferred is like Take, but returns a preferred lane if there is one among the next few. It never
// skips a lane more than maxSkips times, and never a lane with an earlier Turn.
func (w *ReadyWindow) TakePreferred(priority repository.Priority, preferred func(repo string) bool) (*ReadyLane, bool) {
	if preferred == nil {
		return w.Take(priority)
	}
	q := &w.queues[priority]
	first, queued := q.first(), q.order.Items()
	var before [maxSkips]*ReadyLane
	n := 0
	for i := 0; i < len(queued) && n < maxSkips; i++ {
		l := queued[i].lane
		if !queued[i].isReady() {
			continue
		}
		if l.timesSkipped >= maxSkips || l.Turn > first.Turn {
			break
		}
		if preferred(l.Repo) {
			for _, x := range before[:n] {
				x.timesSkipped++
			}
			q.remove(l)
			return l, true
		}
		before[n] = l
		n++
	}
	return w.Take(priority)
}

// Claim takes a lane even if it is not ready, unless it is already taken. It is for a worker that
// is about to end its lease on the lane and wants the next one.
func (w *ReadyWindow) Claim(repo string, priority repository.Priority) (*ReadyLane, bool) {
	l := w.lanes[repo]
	switch {
	case l == nil:
		l = &ReadyLane{Repo: repo, Priority: priority, state: laneTaken}
		w.lanes[repo] = l
	case l.state == laneTaken:
		return nil, false
	default:
		w.queues[l.Priority].remove(l)
	}
	return l, true
}

// Idle reports whether no lane is ready, in the window or in the index.
func (w *ReadyWindow) Idle() bool {
	for r := range w.queues {
		if q := &w.queues[r]; q.ready > 0 || q.overflow || len(q.tenants) > 0 {
			return false
		}
	}
	return !w.unindexed && !w.paging && !w.pageCut
}

// ClaimAhead claims a lane that is about to become ready. It succeeds only if the window is idle,
// because ready lanes have precedence.
func (w *ReadyWindow) ClaimAhead(repo string, priority repository.Priority) (*ReadyLane, bool) {
	if !w.Idle() || w.lanes[repo] != nil {
		return nil, false
	}
	return w.Claim(repo, priority)
}

// Put returns a taken lane that is still ready to the place that it had. Return several lanes in reverse order.
// It reports whether there is one more lane to take.
func (w *ReadyWindow) Put(l *ReadyLane) bool {
	if l.state != laneTaken {
		return false
	}
	l.applyPendingEvent()
	w.queues[l.Priority].pushFront(l)
	w.leaveParkedTenant(l)
	return true
}

// Drop removes a taken lane that is now leased or empty. If an event for the lane arrived
// meanwhile, the lane is added again as by Add, and Drop reports whether it is back in the window.
func (w *ReadyWindow) Drop(l *ReadyLane) (back bool) {
	if l.state != laneTaken {
		return false
	}
	if e := l.pendingEvent; e != nil && w.queues[e.Priority].admit(e, false) {
		w.push(l, e)
		return true
	}
	l.state = laneDropped
	delete(w.lanes, l.Repo)
	return false
}

// DropUntil is Drop for a lane that may still be in the index, and should be read again at readyMs.
func (w *ReadyWindow) DropUntil(l *ReadyLane, readyMs int64) (back bool) {
	w.WakeAt(readyMs)
	if l.indexMs == 0 || l.IsPromoted() { // its place in the index is unknown
		w.Rewind()
	} else {
		w.queues[l.Priority].readAgain(l)
	}
	return w.Drop(l)
}
