package fair

import (
	"sort"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/fifo"
)

// laneQueue holds a window's ready lanes of one priority, in the order in which they are taken.
//
// A tenant has only one lane in that order: its "front". Its other lanes wait in the tenant's own queue. When the front
// is taken, the tenant's next lane draws a turn and becomes the front. So a tenant with many lanes delays another
// tenant by one lane at most.
type laneQueue struct {
	priority repository.Priority
	limit    int
	turns    *TenantClock // nil: all turns are 0, so lanes are taken in the order of their arrival

	order      fifo.Queue[queuedLane] // sorted by turn
	tenants    map[string]*tenantQueue
	ready      int // the number of lanes, including those behind a front, but not those of parked tenants
	tenantless int // the number of lanes without a tenant

	parked        map[string]bool // the window's parked tenants
	parkedTenants int             // how many of them are in `tenants`

	indexProgress
	hasSkipped  bool                 // pages have skipped lanes, so reading the index from its start may be slow
	lastRefused repository.LaneEvent // the last arrival that found the queue full; see trialLanes
}

// tenantQueue holds a tenant's lanes. It exists only while the tenant has lanes in the window, or in its leftBehind range.
type tenantQueue struct {
	name   string
	weight int
	front  *ReadyLane
	rest   fifo.Queue[queuedLane]
	lanes  int
	parked bool

	leftBehind
	lastRefused repository.LaneEvent // the last arrival that was left behind
}

// queuedLane is a lane's place in a queue. The place becomes stale when the lane is taken or moved. Stale places are ignored.
type queuedLane struct {
	lane       *ReadyLane
	generation uint64
	turn       float64
}

func (p queuedLane) isReady() bool {
	return p.lane.generation == p.generation && p.lane.state == laneReady
}

// renewPlace marks the lane as ready, and makes all its earlier places stale.
func (l *ReadyLane) renewPlace() queuedLane {
	l.state = laneReady
	l.generation++
	return queuedLane{l, l.generation, l.Turn}
}

// first returns the lane whose turn it is, or nil. It discards the stale places before that lane.
func (q *laneQueue) first() *ReadyLane {
	for q.order.Len() > 0 && !q.order.Peek(0).isReady() {
		q.order.Pop()
	}
	return q.order.Peek(0).lane
}

// push adds a lane that has just become ready.
func (q *laneQueue) push(l *ReadyLane) {
	l.newcomer = q.turns != nil && l.Tenant != "" && q.tenants[l.Tenant] == nil
	switch t := q.countAdded(l); {
	case t == nil:
		q.enqueue(l, l.IsPromoted()) // the lane that was promoted last goes first
	case t.front == nil:
		q.makeFront(t, l)
	default:
		t.rest.Push(l.renewPlace())
	}
}

// pushFront returns a taken lane to its place. If another lane has become the tenant's front meanwhile, that lane gives up its turn.
func (q *laneQueue) pushFront(l *ReadyLane) {
	t := q.countAdded(l)
	if t != nil {
		if next := t.front; next != nil {
			next.Turn = 0
			t.rest.PushFront(next.renewPlace())
			if q.turns != nil {
				q.turns.Refund(t.name, q.priority)
			}
		}
		t.front = l
	}
	l.renewPlace()
	if t == nil || !t.parked {
		q.enqueue(l, true)
	}
}

// countAdded counts a lane that is being added. It returns the queue of the lane's tenant, creating it if needed, or nil without a tenant.
func (q *laneQueue) countAdded(l *ReadyLane) *tenantQueue {
	if l.Tenant == "" {
		q.ready++
		q.tenantless++
		return nil
	}
	t := q.tenants[l.Tenant]
	if t == nil {
		t = &tenantQueue{name: l.Tenant, weight: 1, parked: q.parked[l.Tenant]}
		if t.parked {
			q.parkedTenants++
		}
		if q.turns != nil {
			t.weight = q.turns.Weight(t.name)
		}
		if q.tenants == nil {
			q.tenants = map[string]*tenantQueue{}
		}
		q.tenants[t.name] = t
	}
	if t.lanes++; !t.parked {
		q.ready++
	}
	return t
}

func (q *laneQueue) makeFront(t *tenantQueue, l *ReadyLane) {
	if t.front = l; q.turns != nil {
		l.Turn = q.turns.Draw(t.name, q.priority)
	}
	l.renewPlace()
	if !t.parked {
		q.enqueue(l, false)
	}
}

// postpone makes the turn of a tenant's front later by step. It reports whether the tenant has a front.
func (q *laneQueue) postpone(tenant string, step float64) bool {
	t := q.tenants[tenant]
	if t == nil || t.front == nil || q.turns == nil {
		return false
	}
	t.front.Turn += step
	if !t.parked {
		q.enqueue(t.front, false)
	}
	return true
}

// refundTurns returns the turns that the fronts have drawn. Otherwise each change of leader would cost each tenant a turn.
func (q *laneQueue) refundTurns() {
	for _, t := range q.tenants {
		if t.front != nil && q.turns != nil {
			q.turns.Refund(t.name, q.priority)
		}
	}
}

// enqueue inserts a lane into the order, before or after the lanes with the same turn.
func (q *laneQueue) enqueue(l *ReadyLane, before bool) {
	items := q.order.Items()
	follows := func(i int) bool { return items[i].turn > l.Turn || before && items[i].turn == l.Turn }
	if len(items) == 0 || !follows(len(items)-1) {
		q.order.Push(l.renewPlace())
		return
	}
	q.order.Insert(sort.Search(len(items), follows), l.renewPlace())
}

// remove marks a ready lane as taken.
func (q *laneQueue) remove(l *ReadyLane) {
	l.state = laneTaken
	if l.Tenant == "" {
		q.ready--
		q.tenantless--
		return
	}
	t := q.tenants[l.Tenant]
	if !t.parked {
		q.ready--
	}
	if t.lanes--; t.front == l {
		t.front = nil
	}
	for t.front == nil && t.rest.Len() > 0 {
		if p := t.rest.Pop(); p.isReady() {
			q.makeFront(t, p.lane)
		}
	}
	q.refillOrForget(t)
}
