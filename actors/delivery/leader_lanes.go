package delivery

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// ensureWindow opens the group's window in this partition, if this node serves it.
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

// openWindowLocked creates the group's window. The caller holds pl.mu.
func (pl *partitionLeader) openWindowLocked(g *consumerGroup) {
	w := &readyWindow{ReadyWindow: lease.NewReadyWindow(pl.service.cfg.WindowLanes), g: g, busy: &pl.busy}
	w.markBusy()
	w.borrower.Store(pl.borrowers[g.id])
	pl.windows[g.id] = w
	g.windows[pl.index].Store(w)
}

// refillWindows reads the ready index for the windows that need lanes. It returns when to call it
// again, no later than the argument next.
func (pl *partitionLeader) refillWindows(next time.Duration) time.Duration {
	nowMs, now := pl.service.cfg.NowMs(), pl.service.mono()
	pl.mu.Lock()
	list := pl.windowBuf[:0]
	for _, w := range pl.busy.list {
		if !w.closed && w.wantsPage(nowMs) {
			list = append(list, w)
		}
	}
	pl.mu.Unlock()
	for i, w := range list {
		pl.readPages(w)
		pl.backfill(w, false)
		list[i] = nil
	}
	pl.windowBuf = list[:0]
	pl.mu.Lock()
	defer pl.mu.Unlock()
	for _, w := range pl.busy.prune() {
		if w.wantsPage(nowMs) { // sessions have already taken the lanes that were read
			next = now
		}
		if at := w.NextMs(); at != 0 && !w.backfilling {
			next = min(next, now+time.Duration(max(at-nowMs, 0))*time.Millisecond)
		}
	}
	return next
}

// readPages reads the ready index until it ends or the window is full for every priority.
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
		var progress repository.GroupProgress
		var changed []repository.GroupConfig
		now := pl.service.cfg.NowMs()
		err := pl.partition.View(func(m *repository.View) (err error) {
			pl.pageBuf, next, nextMs, err = m.ReadyLanes(w.g.id, after, now, 512, pl.pageBuf[:0])
			backfilling = m.Backfilling(w.g.id)
			progress, _ = m.GroupProgress(w.g.id)
			w.g.variants.loadMatches(m, pl.pageBuf)
			if c, ok := m.GroupByID(w.g.id); !ok { // the group was activated while this partition had no leader
				nextMs = now + 1000
			} else if c.Version > w.g.cfg.Load().Version { // such as a pause
				changed = append(changed, c)
			}
			return err
		})
		if changed != nil {
			pl.service.updateSettings(changed)
		}
		if err != nil {
			pl.service.log.Error("read ready index", "partition", pl.partition.ID(), "error", err)
			next, nextMs = nil, now+1000
		}
		pl.mu.Lock()
		next, full := w.addPage(pl.pageBuf, next)
		whole = whole && !full
		if next == nil {
			w.EndPage(backfilling, nextMs)
		} else if nextMs > 0 {
			w.WakeAt(nextMs)
		}
		grown := w.updateCounts()
		found = found || w.total > 0 || w.blocked // before sessions take the lanes
		first := found && (!backfilling || w.backfilled || !w.IsLow())
		if next == nil && !found && progress.Walking && w.waitsForWalk(now) {
			whole = false
		}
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

// prefetchLaneBatch is how many lanes are prefetched in one View, during which Apply waits.
const prefetchLaneBatch = 16

// prefetchLanes loads the records of lanes that sessions are about to pick into the core's cache.
func (pl *partitionLeader) prefetchLanes(g repository.GroupID, lanes []repository.LaneEvent) {
	for some := range slices.Chunk(lanes, prefetchLaneBatch) {
		_ = pl.partition.View(func(m *repository.View) error { // prefetching is optional
			m.ReadAhead(g, some)
			return nil
		})
	}
}

// backfill proposes adding the lanes from before the group's creation or dormancy to the ready
// index. It does so when the window runs low, or regardless if steadily is set. The steady backfill
// is needed because even urgent packets on such a lane go unnoticed until it is indexed.
func (pl *partitionLeader) backfill(w *readyWindow, steadily bool) {
	wanted := false
	err := pl.partition.View(func(m *repository.View) error {
		wanted = m.Backfilling(w.g.id)
		return nil
	})
	if err != nil || !wanted {
		return
	}
	pl.mu.Lock()
	if w.backfilling || !w.IsLow() && !steadily {
		pl.mu.Unlock()
		return
	}
	w.backfilling = true
	pl.mu.Unlock()
	limit := pl.itemLimit.Current(pl.service.cfg.MaintainItems)
	pl.partition.Command(func(e *repository.EntryBuilder) { e.AddBackfill(w.g.id, limit) }, func(res *repository.Results, err error) {
		if err == nil && res.WorkDone >= int(limit) {
			pl.itemLimit.Observe(limit, res.TookNs, pl.service.cfg.MaintainItems)
		}
		again := pl.service.cfg.NowMs() // request another page now; reading it also marks the window as loaded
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

// groupWakeup is a window, and the number of lanes that an entry added to it.
type groupWakeup struct {
	w       *readyWindow
	n       int
	blocked bool
}

// addLanes adds the lanes that an entry made ready to the windows, and wakes sessions for them.
func (pl *partitionLeader) addLanes(events []repository.LaneEvent) {
	pl.mu.Lock()
	if len(pl.windows) == 0 {
		pl.mu.Unlock()
		return
	}
	now, delayed := pl.service.cfg.NowMs(), false
	pl.wakeBuf = pl.wakeBuf[:0]
	for i := range events {
		e := &events[i]
		if w := pl.windows[e.Group]; w != nil {
			w.g.variants.observeEvent(e)
			w.Add(e.Repo, e.Priority, e.ReadyMs, now)
			delayed = delayed || e.ReadyMs > now
			if !w.gotEvents {
				w.gotEvents, pl.wakeBuf = true, append(pl.wakeBuf, groupWakeup{w: w})
			}
		}
	}
	for i := range pl.wakeBuf {
		x := &pl.wakeBuf[i]
		x.w.gotEvents, x.n, x.blocked = false, x.w.updateCounts(), x.w.blocked
	}
	pl.mu.Unlock()
	for _, x := range pl.wakeBuf {
		if x.blocked { // a new lane may have a higher priority than the lane that waits for share
			x.w.borrower.Load().wake()
		}
		if x.n > 0 && !x.w.g.isPaused() {
			x.w.g.wakeOwners(events, x.n)
		}
	}
	clear(pl.wakeBuf)
	if delayed {
		pl.wake()
	}
}

// pickedLane is a lane that was taken from a window.
type pickedLane struct {
	leader *partitionLeader
	w      *readyWindow
	lane   *lease.ReadyLane
	term   uint64
}

// takeLanes moves up to n ready lanes of priority r from the group's window to cb.picked.
func (pl *partitionLeader) takeLanes(g *consumerGroup, r repository.Priority, n int, cb *commandBatch) {
	pl.mu.Lock()
	w := pl.windows[g.id]
	if w == nil || !pl.serving || w.blocked {
		pl.mu.Unlock()
		return
	}
	if l, ok := w.takeServedLane(r); ok {
		cb.picked, n = append(cb.picked, pickedLane{pl, w, l, pl.term}), n-1
		if l.Priority != r {
			g.returnTurn(r)
		}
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
	page := w.wantsPage(pl.service.cfg.NowMs())
	pl.mu.Unlock()
	if page {
		pl.wake()
	}
}

// laneAction is how finishLane returns a picked lane to its window.
type laneAction uint8

const (
	dropLane  laneAction = iota // leased, or nothing to do
	keepLane                    // still ready
	delayLane                   // ready at a later time
)

// finishLane ends the pick of a lane. For a grant, the partition loop calls it in log order, so
// that a later entry's event finds the lane removed and can add it again.
func (pl *partitionLeader) finishLane(w *readyWindow, l *lease.ReadyLane, action laneAction, readyMs int64) {
	pl.mu.Lock()
	switch action {
	case dropLane:
		w.Drop(l)
	case keepLane:
		w.Put(l)
	case delayLane:
		w.DropUntil(l, readyMs)
	}
	grown := w.updateCounts()
	pl.mu.Unlock()
	if action == delayLane {
		pl.wake()
	}
	w.g.wake(grown)
}

// wakeForWaitingLanes wakes one session of each group that still has ready lanes. An on-demand
// session that was signalled for them may have disconnected without answering.
func (pl *partitionLeader) wakeForWaitingLanes() {
	pl.mu.Lock()
	pl.readyGroupBuf = pl.readyGroupBuf[:0]
	for _, w := range pl.busy.list {
		if w.total+len(w.variantLanes.names) > 0 && !w.g.isPaused() {
			pl.readyGroupBuf = append(pl.readyGroupBuf, w.g)
		}
	}
	pl.mu.Unlock()
	for _, g := range pl.readyGroupBuf {
		g.wake(1)
	}
}

// closeWindowLocked discards the group's window. The caller holds pl.mu.
func (pl *partitionLeader) closeWindowLocked(w *readyWindow) {
	w.clearVariantLanes()
	w.closed = true
	delete(pl.windows, w.g.id)
	w.g.windows[pl.index].Store(nil)
	w.g.readyLanes.Add(int64(-w.total))
	for r := range w.ready {
		w.g.readyByPriority[r].Add(-int64(w.ready[r].Swap(0)))
	}
	w.total = 0
}

// closeAllWindowsLocked discards all windows at the end of a term. It also empties the list of busy
// windows, because the loop that prunes it ends with the term. The caller holds pl.mu.
func (pl *partitionLeader) closeAllWindowsLocked() {
	for _, w := range pl.windows {
		pl.closeWindowLocked(w)
	}
	pl.busy.prune()
}
