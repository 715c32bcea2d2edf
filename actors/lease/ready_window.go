package lease

import (
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/fifo"
)

// ReadyLane is a ready lane in a ReadyWindow.
type ReadyLane struct {
	Repo     string
	Priority repository.Priority

	state        laneState
	generation   uint64 // only the queuedLane with this generation is valid
	readyAgain   bool   // true if an event arrived while the lane was taken; nextPriority is that event's priority
	skipped      uint8  // how often TakePreferred preferred a later lane
	nextPriority repository.Priority
}

type laneState uint8

const (
	laneReady laneState = iota + 1
	laneTaken
	laneDropped
)

type queuedLane struct {
	lane       *ReadyLane
	generation uint64
}

func (p queuedLane) isReady() bool {
	return p.lane.generation == p.generation && p.lane.state == laneReady
}

// ReadyWindow is a bounded in-memory part of one group's ready index in one partition. The
// replicated index is authoritative. A superfluous lane in the window costs a state read, while a
// missing lane waits for the next page. So in doubt the window keeps a lane.
type ReadyWindow struct {
	limit        int
	lanes        map[string]*ReadyLane
	queues       [repository.Priorities]fifo.Queue[queuedLane]
	ready        [repository.Priorities]int
	overflow     [repository.Priorities]bool // the index has ready lanes that the window lacks
	unindexed    bool                        // the index itself may still lack lanes
	paging       bool                        // a page is being read
	nextOverflow [repository.Priorities]bool // the value of overflow after the current page
	nextReadyMs  int64                       // when the next delayed lane becomes ready; 0: none
	generation   uint64
}

// NewReadyWindow returns a window for at most limit ready lanes per priority. It starts empty and wants
// a page.
func NewReadyWindow(limit int) *ReadyWindow {
	return &ReadyWindow{limit: max(limit, 1), lanes: map[string]*ReadyLane{}, unindexed: true}
}

// Ready returns how many lanes of a priority can be taken.
func (w *ReadyWindow) Ready(r repository.Priority) int { return w.ready[r] }

// Add records that a lane is ready now or at readyMs, and reports whether there is one more lane to
// take. If the priority has overflowed, a new lane stays in the index behind the lanes that wait
// there. Otherwise lanes that become ready again and again would starve them.
func (w *ReadyWindow) Add(repo string, priority repository.Priority, readyMs, nowMs int64) (grown bool) {
	if readyMs > nowMs {
		w.WakeAt(readyMs)
		return false
	}
	l := w.lanes[repo]
	if l == nil && w.overflow[priority] { // also while a page is being read: that page brings the lanes that waited
		w.nextOverflow[priority] = true
		return false
	}
	return w.insert(l, repo, priority)
}

// Fill adds a lane from a page, between BeginPage and EndPage. It returns false once the priority
// is full.
func (w *ReadyWindow) Fill(repo string, priority repository.Priority) (room bool) {
	w.insert(w.lanes[repo], repo, priority)
	return w.ready[priority] < w.limit
}

func (w *ReadyWindow) insert(l *ReadyLane, repo string, priority repository.Priority) (grown bool) {
	switch {
	case l == nil && w.ready[priority] >= w.limit:
		w.overflow[priority], w.nextOverflow[priority] = true, true
		return false
	case l == nil:
		l = &ReadyLane{Repo: repo}
		w.lanes[repo] = l
	case l.state == laneTaken:
		l.readyAgain, l.nextPriority = true, priority
		return false
	case l.Priority == priority:
		return false
	default:
		w.ready[l.Priority]--
		w.push(l, priority)
		return false
	}
	w.push(l, priority)
	return true
}

// WakeAt records that some lane becomes ready at readyMs, so that a page is wanted then.
func (w *ReadyWindow) WakeAt(readyMs int64) {
	if w.nextReadyMs == 0 || readyMs < w.nextReadyMs {
		w.nextReadyMs = readyMs
	}
}

func (w *ReadyWindow) push(l *ReadyLane, priority repository.Priority) {
	w.generation++
	l.Priority, l.state, l.generation, l.readyAgain, l.skipped = priority, laneReady, w.generation, false, 0
	w.queues[priority].Push(queuedLane{l, w.generation})
	w.ready[priority]++
}

// Take returns the lane of a priority that has been ready longest. The caller must return it with
// Put, Drop or DropUntil.
func (w *ReadyWindow) Take(priority repository.Priority) (*ReadyLane, bool) {
	for q := &w.queues[priority]; q.Len() > 0; {
		if p := q.Pop(); p.isReady() {
			p.lane.state = laneTaken
			w.ready[priority]--
			return p.lane, true
		}
	}
	return nil, false
}

// First returns the lane of the given priority that has been ready longest, or "". It skips lanes that the callback rejects. The lane stays in the window.
func (w *ReadyWindow) First(priority repository.Priority, accept func(repo string) bool) string {
	q := &w.queues[priority]
	for q.Len() > 0 && !q.Peek(0).isReady() { // drop stale elements, because Claim does not remove its lane from the queue
		q.Pop()
	}
	for _, p := range q.Items() {
		if p.isReady() && accept(p.lane.Repo) {
			return p.lane.Repo
		}
	}
	return ""
}

// maxSkips limits how often TakePreferred skips one lane, and how many lanes it examines.
const maxSkips = 16

// TakePreferred is like Take, but returns a preferred lane if there is one among the next few. It never
// skips a lane more than maxSkips times.
func (w *ReadyWindow) TakePreferred(priority repository.Priority, preferred func(repo string) bool) (*ReadyLane, bool) {
	queued := w.queues[priority].Items()
	var before [maxSkips]*ReadyLane
	n := 0
	for i := 0; i < len(queued) && n < maxSkips; i++ {
		l := queued[i].lane
		if l == nil || l.generation != queued[i].generation || l.state != laneReady {
			continue
		}
		if l.skipped >= maxSkips {
			break
		}
		if preferred(l.Repo) {
			for _, x := range before[:n] {
				x.skipped++
			}
			l.state = laneTaken // this invalidates its queuedLane
			w.ready[priority]--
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
		l = &ReadyLane{Repo: repo, Priority: priority}
		w.lanes[repo] = l
	case l.state == laneTaken:
		return nil, false
	default:
		w.ready[l.Priority]--
		w.generation++
		l.generation = w.generation
	}
	l.state = laneTaken
	return l, true
}

// Idle reports whether no lane is ready, in the window or in the index.
func (w *ReadyWindow) Idle() bool {
	for r := range w.ready {
		if w.ready[r] > 0 || w.overflow[r] {
			return false
		}
	}
	return !w.unindexed && !w.paging
}

// ClaimAhead claims a lane that is about to become ready. It succeeds only if the window is idle,
// because ready lanes have precedence.
func (w *ReadyWindow) ClaimAhead(repo string, priority repository.Priority) (*ReadyLane, bool) {
	if !w.Idle() || w.lanes[repo] != nil {
		return nil, false
	}
	return w.Claim(repo, priority)
}

// Put returns a taken lane that is still ready to the front of its queue. It reports whether there
// is one more lane to take.
func (w *ReadyWindow) Put(l *ReadyLane) bool {
	if l.state != laneTaken {
		return false
	}
	if l.readyAgain {
		l.Priority = l.nextPriority
	}
	w.ready[l.Priority]++
	w.generation++
	l.state, l.generation, l.readyAgain = laneReady, w.generation, false
	w.queues[l.Priority].PushFront(queuedLane{l, w.generation})
	return true
}

// Drop removes a taken lane that is now leased or empty. If an event for the lane arrived
// meanwhile, the lane is added again as by Add, and Drop reports whether it is back in the window.
func (w *ReadyWindow) Drop(l *ReadyLane) (back bool) {
	if l.state != laneTaken {
		return false
	}
	switch {
	case l.readyAgain && !w.overflow[l.nextPriority]:
		w.push(l, l.nextPriority)
		return true
	case l.readyAgain:
		w.nextOverflow[l.nextPriority] = true
	}
	l.state = laneDropped
	delete(w.lanes, l.Repo)
	return false
}

// DropUntil is Drop for a lane that becomes ready at readyMs.
func (w *ReadyWindow) DropUntil(l *ReadyLane, readyMs int64) (back bool) {
	w.WakeAt(readyMs)
	return w.Drop(l)
}

// WantsPage reports whether a page of the index should be read now: a delayed lane has become
// ready, or the window is low and more lanes may exist.
func (w *ReadyWindow) WantsPage(nowMs int64) bool {
	if w.paging {
		return false
	}
	for r, more := range w.overflow {
		if more && w.ready[r]*4 < w.limit {
			return true
		}
	}
	return w.nextReadyMs != 0 && w.nextReadyMs <= nowMs || w.unindexed && w.IsLow()
}

// Postpone requests a page at atMs. Until the next page, unindexed lanes do not trigger an earlier
// one.
func (w *ReadyWindow) Postpone(atMs int64) {
	w.unindexed = false
	w.WakeAt(atMs)
}

// IsLow reports whether the window's ready lanes total less than a quarter of one priority's limit.
func (w *ReadyWindow) IsLow() bool {
	n := 0
	for _, c := range w.ready {
		n += c
	}
	return n*4 < w.limit
}

// NextMs returns when the passing of time alone makes WantsPage true, or 0 for never.
func (w *ReadyWindow) NextMs() int64 { return w.nextReadyMs }

// BeginPage must be called before a page is read, so that events during the read are not lost. The
// caller then passes each priority's lanes to Fill in index order, until Fill returns false.
func (w *ReadyWindow) BeginPage() {
	w.paging, w.nextOverflow, w.unindexed, w.nextReadyMs = true, [repository.Priorities]bool{}, false, 0
}

// MarkOverflow records that the index has more ready lanes of a priority than the page includes.
func (w *ReadyWindow) MarkOverflow(priority repository.Priority) { w.nextOverflow[priority] = true }

// EndPage must be called after the page's lanes were added. unindexed is true if the index may
// still lack lanes. nextMs is when the next delayed lane becomes ready, or 0.
func (w *ReadyWindow) EndPage(unindexed bool, nextMs int64) {
	w.paging, w.overflow, w.unindexed = false, w.nextOverflow, unindexed
	if nextMs > 0 {
		w.WakeAt(nextMs)
	}
}
