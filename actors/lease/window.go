package lease

import (
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// Lane is a runnable lane in a Window.
type Lane struct {
	Repo string
	Rank repository.Rank

	state      laneState
	generation uint64 // the queue entry that is its own; older ones are void
	readyAgain bool   // an event came while it was taken
	skipped    uint8  // how often TakeFor took another one before it
	nextRank   repository.Rank
}

type laneState uint8

const (
	laneReady laneState = iota + 1
	laneTaken
	laneDropped
)

type queuedLane struct {
	lane       *Lane
	generation uint64
}

// Window is a bounded page of one group's runnable lanes in one partition. The
// replicated index is the truth: a lane too many costs a look at the state, one
// too few is found by the next page. So in doubt a lane stays.
type Window struct {
	limit        int
	lanes        map[string]*Lane
	queues       [repository.Ranks]fifo[queuedLane]
	ready        [repository.Ranks]int
	overflow     [repository.Ranks]bool // the index holds ready lanes that the window does not
	unindexed    bool                   // there may be lanes that the index does not hold yet
	paging       bool                   // a page is being read
	nextOverflow [repository.Ranks]bool // what more is once it was read
	nextReadyMs  int64                  // when a lane that is not ready turns so; 0: none
	generation   uint64
}

// NewWindow makes a window of at most limit ready lanes of each priority. It
// wants a first page.
func NewWindow(limit int) *Window {
	return &Window{limit: max(limit, 1), lanes: map[string]*Lane{}, unindexed: true}
}

// Ready is the number of lanes that Take would give at a priority.
func (w *Window) Ready(r repository.Rank) int { return w.ready[r] }

// Add tells the window that a lane is runnable, now or at readyMs, and says
// whether it has one more to take. Once there are lanes that it has no room for, one
// that turns ready waits behind them, in the index: else those that come back again
// and again would keep them out.
func (w *Window) Add(repo string, rank repository.Rank, readyMs, nowMs int64) (grown bool) {
	if readyMs > nowMs {
		w.Later(readyMs)
		return false
	}
	l := w.lanes[repo]
	if l == nil && w.overflow[rank] { // also while a page is read: those that wait come with it
		w.nextOverflow[rank] = true
		return false
	}
	return w.insert(l, repo, rank)
}

// Fill is Add for a lane that a page has, between BeginPage and EndPage. It answers
// false when the window has no room for more of its priority.
func (w *Window) Fill(repo string, rank repository.Rank) (room bool) {
	w.insert(w.lanes[repo], repo, rank)
	return w.ready[rank] < w.limit
}

func (w *Window) insert(l *Lane, repo string, rank repository.Rank) (grown bool) {
	switch {
	case l == nil && w.ready[rank] >= w.limit:
		w.overflow[rank], w.nextOverflow[rank] = true, true
		return false
	case l == nil:
		l = &Lane{Repo: repo}
		w.lanes[repo] = l
	case l.state == laneTaken:
		l.readyAgain, l.nextRank = true, rank
		return false
	case l.Rank == rank:
		return false
	default:
		w.ready[l.Rank]--
		w.push(l, rank)
		return false
	}
	w.push(l, rank)
	return true
}

// Later notes that some lane turns ready at readyMs: a page is wanted then.
func (w *Window) Later(readyMs int64) {
	if w.nextReadyMs == 0 || readyMs < w.nextReadyMs {
		w.nextReadyMs = readyMs
	}
}

func (w *Window) push(l *Lane, rank repository.Rank) {
	w.generation++
	l.Rank, l.state, l.generation, l.readyAgain, l.skipped = rank, laneReady, w.generation, false, 0
	w.queues[rank].push(queuedLane{l, w.generation})
	w.ready[rank]++
}

// Take returns the lane that has been ready longest at a priority. Put, Drop or
// Wait must follow.
func (w *Window) Take(rank repository.Rank) (*Lane, bool) {
	for {
		p, ok := w.queues[rank].pop()
		if !ok {
			return nil, false
		}
		if p.lane.generation == p.generation && p.lane.state == laneReady {
			p.lane.state = laneTaken
			w.ready[rank]--
			return p.lane, true
		}
	}
}

// maxSkips is how often a lane waits because somebody would rather have another one,
// and how many lanes are looked at for that.
const maxSkips = 16

// TakeFor is Take for somebody who would rather have some lanes than others: one of the
// next few, unless the first of them was passed over too often.
func (w *Window) TakeFor(rank repository.Rank, preferred func(repo string) bool) (*Lane, bool) {
	q := &w.queues[rank]
	var before [maxSkips]*Lane
	n := 0
	for i := q.head; i < len(q.items) && n < maxSkips; i++ {
		l := q.items[i].lane
		if l == nil || l.generation != q.items[i].generation || l.state != laneReady {
			continue
		}
		if l.skipped >= maxSkips {
			break
		}
		if preferred(l.Repo) {
			for _, x := range before[:n] {
				x.skipped++
			}
			l.state = laneTaken // which voids its place
			w.ready[rank]--
			return l, true
		}
		before[n] = l
		n++
	}
	return w.Take(rank)
}

// Claim takes a lane whether it is ready or not, unless it is taken already.
// Its owner is about to end its lease and asks for the next one.
func (w *Window) Claim(repo string, rank repository.Rank) (*Lane, bool) {
	l := w.lanes[repo]
	switch {
	case l == nil:
		l = &Lane{Repo: repo, Rank: rank}
		w.lanes[repo] = l
	case l.state == laneTaken:
		return nil, false
	default:
		w.ready[l.Rank]--
		w.generation++
		l.generation = w.generation
	}
	l.state = laneTaken
	return l, true
}

// Idle says that no lane is ready, in the window or beyond it.
func (w *Window) Idle() bool {
	for r := range w.ready {
		if w.ready[r] > 0 || w.overflow[r] {
			return false
		}
	}
	return !w.unindexed && !w.paging
}

// ClaimAhead is Claim for a lane that is about to turn runnable: only if the window is idle, as those that are so already
// come first.
func (w *Window) ClaimAhead(repo string, rank repository.Rank) (*Lane, bool) {
	if !w.Idle() || w.lanes[repo] != nil {
		return nil, false
	}
	return w.Claim(repo, rank)
}

// Put gives a taken lane back, which is still runnable and next in its turn. It says
// whether the window has one more to take.
func (w *Window) Put(l *Lane) bool {
	if l.state != laneTaken {
		return false
	}
	if l.readyAgain {
		l.Rank = l.nextRank
	}
	w.ready[l.Rank]++
	w.generation++
	l.state, l.generation, l.readyAgain = laneReady, w.generation, false
	w.queues[l.Rank].pushFront(queuedLane{l, w.generation})
	return true
}

// Drop ends a taken lane: it is leased, or has nothing to do. An event that came
// meanwhile brings it back, as in Add; then Drop says so.
func (w *Window) Drop(l *Lane) (back bool) {
	if l.state != laneTaken {
		return false
	}
	switch {
	case l.readyAgain && !w.overflow[l.nextRank]:
		w.push(l, l.nextRank)
		return true
	case l.readyAgain:
		w.nextOverflow[l.nextRank] = true
	}
	l.state = laneDropped
	delete(w.lanes, l.Repo)
	return false
}

// Wait ends a taken lane that turns ready at readyMs.
func (w *Window) Wait(l *Lane, readyMs int64) (back bool) {
	w.Later(readyMs)
	return w.Drop(l)
}

// WantsPage says whether a page of the index should be read now: a lane has
// turned ready, or the window runs low and knows that there are more.
func (w *Window) WantsPage(nowMs int64) bool {
	if w.paging {
		return false
	}
	for r, more := range w.overflow {
		if more && w.ready[r]*4 < w.limit {
			return true
		}
	}
	return w.nextReadyMs != 0 && w.nextReadyMs <= nowMs || w.unindexed && w.Low()
}

// Postpone asks for a page at atMs. Until the next page, lanes that the index lacks are no reason for an earlier one.
func (w *Window) Postpone(atMs int64) {
	w.unindexed = false
	w.Later(atMs)
}

// Low says whether the window has less than a quarter of what one priority may hold.
func (w *Window) Low() bool {
	n := 0
	for _, c := range w.ready {
		n += c
	}
	return n*4 < w.limit
}

// NextMs is when WantsPage may turn true by time alone; 0: never.
func (w *Window) NextMs() int64 { return w.nextReadyMs }

// BeginPage is called before a page is read, so that what happens meanwhile
// counts on top of it. The page has each priority's lanes in their order, as far as
// Fill has room for them.
func (w *Window) BeginPage() {
	w.paging, w.nextOverflow, w.unindexed, w.nextReadyMs = true, [repository.Ranks]bool{}, false, 0
}

// Beyond notes that the index has ready lanes of a priority that the page leaves out.
func (w *Window) Beyond(rank repository.Rank) { w.nextOverflow[rank] = true }

// EndPage is called after the page's lanes were added. hidden says that there may be
// lanes that the index does not have yet; nextMs when the next lane turns ready, 0 if
// none.
func (w *Window) EndPage(unindexed bool, nextMs int64) {
	w.paging, w.overflow, w.unindexed = false, w.nextOverflow, unindexed
	if nextMs > 0 {
		w.Later(nextMs)
	}
}

// fifo is a queue that keeps its memory.
type fifo[T any] struct {
	items []T
	head  int
}

func (f *fifo[T]) push(v T) {
	if f.head > len(f.items)/2 && len(f.items) == cap(f.items) {
		n := copy(f.items, f.items[f.head:])
		clear(f.items[n:])
		f.items, f.head = f.items[:n], 0
	}
	f.items = append(f.items, v)
}

// pushFront puts v before all others.
func (f *fifo[T]) pushFront(v T) {
	if f.head == 0 {
		f.items = slices.Insert(f.items, 0, v)
		return
	}
	f.head--
	f.items[f.head] = v
}

func (f *fifo[T]) pop() (v T, ok bool) {
	if f.head == len(f.items) {
		return v, false
	}
	var zero T
	v, f.items[f.head] = f.items[f.head], zero
	f.head++
	if f.head == len(f.items) {
		f.items, f.head = f.items[:0], 0
	}
	return v, true
}
