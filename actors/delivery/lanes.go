package delivery

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/internal/metric"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// maxLanesPerRound bounds the lanes that a session takes from the windows at
// once, so that one with much credit does not take every lane before the others
// have looked.
const maxLanesPerRound = 64

// How long a lane rests, in milliseconds: one that the core called not ready
// though this node's clock says it is, because the log's time runs a little
// behind; and one whose grant was not decided at all.
const (
	clockSlackMs        = 5
	refusedGrantDelayMs = 20
)

// consumerGroup is one group's sessions on this node, and its windows of runnable
// lanes in the partitions that the node leads.
type consumerGroup struct {
	d                *Service
	id               repository.GroupID
	cfg              atomic.Pointer[repository.GroupConfig]
	windows          []atomic.Pointer[readyWindow]  // by partition; nil: not led, or not looked at
	readyLanes       atomic.Int64                   // lanes in all windows
	readyByRank      [repository.Ranks]atomic.Int64 // the same, by priority
	turns            priorityTurns
	onDemandSessions atomic.Int32 // attached sessions without credit of their own
	usedMs           atomic.Int64 // when a session was last there, on the monotonic clock

	anonymousLeftAt atomic.Int64 // when a stable worker without a name last left: nanoseconds on the monotonic clock; 0: never

	deliveryTimes *metric.Durations // from acceptance to the worker
	processTimes  *metric.Durations // from there to its settlement

	variants *variantRouter
	limiter  groupLimiter

	mu        sync.Mutex
	stickySet atomic.Pointer[stickyWorkers] // nil: to be made
	sessions  map[string]*session
	waiting   []*session // with credit and without a lane, longest first
	stopped   bool
}

func newConsumerGroup(d *Service, cfg repository.GroupConfig) *consumerGroup {
	g := &consumerGroup{
		d: d, id: cfg.ID, windows: make([]atomic.Pointer[readyWindow], len(d.leaders)), sessions: map[string]*session{},
		deliveryTimes: d.metrics.delivery.With(cfg.Name), processTimes: d.metrics.process.With(cfg.Name),
	}
	g.limiter.g = g
	g.variants = newVariantRouter(g)
	g.setConfig(&cfg)
	return g
}

// setConfig has the group go by cfg, which is kept. It may be called under the service's lock.
func (g *consumerGroup) setConfig(cfg *repository.GroupConfig) {
	g.cfg.Store(cfg)
	g.limiter.setLimit(cfg.RateLimit)
}

// stop ends every session's handle.
func (g *consumerGroup) stop() { g.endSessions(refuse.Stopping) }

func (g *consumerGroup) endSessions(why *refuse.Refusal) {
	g.mu.Lock()
	g.stopped = true
	list := make([]*session, 0, len(g.sessions))
	for _, s := range g.sessions {
		list = append(list, s)
	}
	g.mu.Unlock()
	for _, s := range list {
		s.detach(nil, why)
	}
}

// isStopped says that the group was deleted, or the service is stopped.
func (g *consumerGroup) isStopped() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.stopped
}

// wake lets up to n sessions look for lanes again: those that the group's strategy
// chooses.
func (g *consumerGroup) wake(n int) {
	g.variants.wake(n)
	if n <= 0 {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if n >= len(g.waiting) {
		for _, s := range g.waiting {
			s.waiting = false
			s.wake()
		}
		clear(g.waiting)
		g.waiting = g.waiting[:0]
		return
	}
	for range n {
		g.wakeOneLocked(g.chooseWaiting())
	}
}

// wakeOneLocked lets one of the sessions that wait look for lanes. The caller holds g.mu.
func (g *consumerGroup) wakeOneLocked(i int) {
	s := g.waiting[i]
	g.waiting = slices.Delete(g.waiting, i, i+1)
	s.waiting = false
	s.wake()
}

// addWaiting puts a session behind those that wait for lanes.
func (g *consumerGroup) addWaiting(s *session) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !s.waiting && !g.stopped && s.isConnected() {
		s.waiting = true
		g.waiting = append(g.waiting, s)
	}
}

// removeWaiting takes a session off those that wait for lanes.
func (g *consumerGroup) removeWaiting(s *session) {
	g.limiter.remove(s)
	g.mu.Lock()
	defer g.mu.Unlock()
	if s.waiting {
		s.waiting = false
		g.waiting = slices.DeleteFunc(g.waiting, func(x *session) bool { return x == s })
		g.variants.removeWaiting(s)
	}
}

// hasWorkers says whether anyone works for the group.
func (g *consumerGroup) hasWorkers() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, s := range g.sessions {
		if s.isConnected() {
			return true
		}
	}
	return false
}

// ensureWindows makes sure that the group has a window in every partition that the node
// leads.
func (g *consumerGroup) ensureWindows() {
	g.usedMs.Store(g.d.mono().Milliseconds())
	for i, pl := range g.d.leaders {
		if g.windows[i].Load() == nil {
			pl.ensureWindow(g)
		}
	}
}

// Unused is for how long no worker has been here for a group; ok is false if none was since the start.
func (d *Service) Unused(id repository.GroupID) (idle time.Duration, ok bool) {
	d.mu.Lock()
	g := d.groupsByID[id]
	d.mu.Unlock()
	if g == nil {
		return 0, false
	}
	g.mu.Lock()
	sessions := len(g.sessions) // a worker is there, or holds packets
	g.mu.Unlock()
	if sessions > 0 {
		return 0, true
	}
	at := g.usedMs.Load()
	return d.mono() - time.Duration(at)*time.Millisecond, at > 0
}

// windowsLoaded says whether every partition had its say, once since this node leads it:
// what is not found now is not there, or comes behind other lanes of its partition.
func (g *consumerGroup) windowsLoaded() bool {
	for i, pl := range g.d.leaders {
		w := g.windows[i].Load()
		if w == nil && pl.isLeading() || w != nil && !w.loaded.Load() {
			return false
		}
	}
	return true
}

// readyWindow is a group's window in one partition, guarded by the keeper's lock;
// the counts can be read without it.
type readyWindow struct {
	*lease.Window
	g            *consumerGroup
	ready        [repository.Ranks]atomic.Int32
	total        int
	backfilling  bool             // a backfill command is under way
	backfilled   bool             // one has ended
	loaded       atomic.Bool      // see paged
	variantLanes variantLaneQueue // for the workers of the variant
	closed       bool             // shut
}

// wantsPage says whether a page should be read now. While lanes are being indexed,
// their end will ask for one. The caller holds the keeper's lock.
func (w *readyWindow) wantsPage(nowMs int64) bool { return !w.backfilling && w.WantsPage(nowMs) }

// updateCounts brings the counts up to date and says by how many lanes it grew. The
// caller holds the keeper's lock, and wakes that many sessions once it does not.
func (w *readyWindow) updateCounts() int {
	total := 0
	for r := range repository.Rank(repository.Ranks) {
		n := w.Ready(r)
		total += n
		if was := int(w.ready[r].Swap(int32(n))); was != n {
			w.g.readyByRank[r].Add(int64(n - was))
		}
	}
	grown := total - w.total
	w.total = total
	w.g.readyLanes.Add(int64(grown))
	return max(grown, 0) + w.takeNewVariantLanes()
}

// pickedLane is a lane that was taken from a window.
type pickedLane struct {
	k    *partitionLeader
	w    *readyWindow
	lane *lease.Lane
	term uint64
}

// takeLanes moves up to n ready lanes of a priority from the group's window to ws.
func (pl *partitionLeader) takeLanes(g *consumerGroup, r repository.Rank, n int, cb *commandBatch) {
	pl.mu.Lock()
	w := pl.windows[g.id]
	if w == nil || !pl.serving {
		pl.mu.Unlock()
		return
	}
	for range n {
		l, ok := cb.takeLane(w, r)
		if !ok {
			break
		}
		if w.divertToVariant(l) {
			g.returnTurn(r)
			continue
		}
		cb.picked = append(cb.picked, pickedLane{pl, w, l, pl.term})
	}
	w.updateCounts()
	page := w.wantsPage(pl.d.cfg.NowMs())
	pl.mu.Unlock()
	if page {
		pl.wake()
	}
}

// laneAction is what becomes of a lane that was taken from a window.
type laneAction uint8

const (
	dropLane  laneAction = iota // leased, or nothing to do
	keepLane                    // still runnable
	delayLane                   // runnable later
)

// finishLane ends a pick. It is called from the apply loop too, in the order of the
// log: an event that comes after it must find the lane gone.
func (pl *partitionLeader) finishLane(w *readyWindow, l *lease.Lane, fate laneAction, readyMs int64) {
	pl.mu.Lock()
	switch fate {
	case dropLane:
		w.Drop(l)
	case keepLane:
		w.Put(l)
	case delayLane:
		w.Wait(l, readyMs)
	}
	grown := 0
	if pl.windows[w.g.id] == w {
		grown = w.updateCounts()
	}
	pl.mu.Unlock()
	if fate == delayLane {
		pl.wake()
	}
	w.g.wake(grown)
}

// addLanes takes the lanes that an entry made runnable.
func (pl *partitionLeader) addLanes(events []repository.LaneEvent) {
	pl.mu.Lock()
	if len(pl.windows) == 0 {
		pl.mu.Unlock()
		return
	}
	now, delayed := pl.d.cfg.NowMs(), false
	for i := range events {
		e := &events[i]
		if w := pl.windows[e.Group]; w != nil {
			w.g.variants.observeEvent(e)
			w.Add(e.Repo, e.Rank, e.ReadyMs, now)
			delayed = delayed || e.ReadyMs > now
		}
	}
	pl.wakeBuf = pl.wakeBuf[:0]
	for _, w := range pl.windows {
		if n := w.updateCounts(); n > 0 {
			pl.wakeBuf = append(pl.wakeBuf, groupWakeup{w.g, n})
		}
	}
	pl.mu.Unlock()
	for _, x := range pl.wakeBuf {
		x.g.wakeOwners(events, x.n)
	}
	if delayed {
		pl.wake()
	}
}

type groupWakeup struct {
	g *consumerGroup
	n int
}

// ensureWindow opens the group's window in this partition, if the node leads it.
func (pl *partitionLeader) ensureWindow(g *consumerGroup) {
	pl.mu.Lock()
	opened := pl.serving && pl.windows[g.id] == nil && !g.isStopped()
	if opened {
		pl.openWindowLocked(g)
	}
	pl.mu.Unlock()
	if opened {
		pl.wake()
	}
}

// openWindowLocked makes the group's window. The caller holds k.mu.
func (pl *partitionLeader) openWindowLocked(g *consumerGroup) {
	w := &readyWindow{Window: lease.NewWindow(pl.d.cfg.WindowLanes), g: g}
	pl.windows[g.id] = w
	g.windows[pl.index].Store(w)
}

// closeWindowLocked forgets the group's window. The caller holds k.mu.
func (pl *partitionLeader) closeWindowLocked(w *readyWindow) {
	w.clearVariantLanes()
	w.closed = true
	delete(pl.windows, w.g.id)
	w.g.windows[pl.index].Store(nil)
	w.g.readyLanes.Add(int64(-w.total))
	for r := range w.ready {
		w.g.readyByRank[r].Add(-int64(w.ready[r].Swap(0)))
	}
	w.total = 0
}

// readPages reads the index until the window has room for no more of any priority, or the
// index ends.
func (pl *partitionLeader) readPages(w *readyWindow) {
	pl.mu.Lock()
	w.BeginPage()
	pl.mu.Unlock()
	var after []byte
	found, whole := false, true
	for {
		var next []byte
		var nextMs int64
		var backfilling bool
		now := pl.d.cfg.NowMs()
		err := pl.p.View(func(m *repository.Machine) (err error) {
			pl.pageBuf, next, nextMs, err = m.Runnable(w.g.id, after, now, 512, pl.pageBuf[:0])
			backfilling = m.Backfilling(w.g.id)
			w.g.variants.loadMatches(m, pl.pageBuf)
			return err
		})
		if err != nil {
			pl.d.log.Error("page runnable lanes", "partition", pl.p.ID(), "error", err)
			next, nextMs = nil, now+1000
		}
		pl.mu.Lock()
		next, full := w.addPage(pl.pageBuf, next)
		whole = whole && !full
		if next == nil {
			w.EndPage(backfilling, nextMs)
		} else if nextMs > 0 {
			w.Later(nextMs)
		}
		grown := 0
		if pl.windows[w.g.id] == w {
			grown = w.updateCounts()
		}
		found = found || w.total > 0 // before they are taken
		first := found && (!backfilling || w.backfilled || !w.Low())
		pl.mu.Unlock()
		w.g.wake(grown)
		pl.prefetchLanes(w.g.id, pl.pageBuf)
		if next == nil {
			if err == nil && (whole && !backfilling || first) {
				w.markLoaded()
			}
			return
		}
		after = next
	}
}

// addPage adds lanes of a page that goes on at next, and answers where it goes on, and
// whether it leaves some out: where the window is full, the next priority is next.
func (w *readyWindow) addPage(lanes []repository.LaneEvent, next []byte) (_ []byte, full bool) {
	room := true
	for i := range lanes {
		room = w.Fill(lanes[i].Repo, lanes[i].Rank)
	}
	if next == nil || room {
		return next, false
	}
	rank := lanes[len(lanes)-1].Rank
	w.Beyond(rank)
	if rank++; rank == repository.Ranks {
		return nil, true
	}
	return repository.RunnableAt(rank), true
}

// markLoaded is called once the window has seen the whole index, or the first lanes of
// one that is longer or still being filled: no lane that waits for nothing stays
// unseen in a small index, and nobody waits for the end of a long one. It wakes all
// who wait for that. The lanes themselves were published before.
func (w *readyWindow) markLoaded() {
	if w.loaded.Load() {
		return
	}
	// An event may have published lanes and not woken anybody yet. A pull that then finds the window warm and its
	// session idle would return nothing.
	w.g.wake(int(w.g.readyLanes.Load()))
	w.loaded.Store(true)
	w.g.wake(1 << 30)
}

// backfill has lanes indexed from before the group, or its rest, when the window runs low; or steadily, as nothing that
// comes to them is heard of until then, urgent or not.
func (pl *partitionLeader) backfill(w *readyWindow, steadily bool) {
	wanted := false
	err := pl.p.View(func(m *repository.Machine) error {
		wanted = m.Backfilling(w.g.id)
		return nil
	})
	if err != nil || !wanted {
		return
	}
	pl.mu.Lock()
	if w.backfilling || !w.Low() && !steadily {
		pl.mu.Unlock()
		return
	}
	w.backfilling = true
	pl.mu.Unlock()
	limit := pl.itemLimit.Current(pl.d.cfg.MaintainItems)
	pl.p.Command(func(e *repository.EntryBuilder) { e.AddBackfill(w.g.id, limit) }, func(res *repository.Results, err error) {
		if err == nil && res.Worked >= int(limit) {
			pl.itemLimit.Observe(limit, res.TookNs, pl.d.cfg.MaintainItems)
		}
		again := pl.d.cfg.NowMs() // page once more: only the end of it makes the window warm
		if err != nil {
			again += refuse.RetrySoon.Milliseconds()
		}
		pl.mu.Lock()
		w.backfilling, w.backfilled = false, w.backfilled || err == nil
		w.Postpone(again)
		pl.mu.Unlock()
		pl.wake()
	})
}
