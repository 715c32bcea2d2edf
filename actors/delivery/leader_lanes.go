package delivery

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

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

// refillWindows reads pages of the index where windows want them, and returns when to look
// again, at next at the latest.
func (pl *partitionLeader) refillWindows(next time.Duration) time.Duration {
	nowMs, now := pl.d.cfg.NowMs(), pl.d.mono()
	pl.mu.Lock()
	list := pl.windowBuf[:0]
	for _, w := range pl.windows {
		if w.wantsPage(nowMs) {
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
	for _, w := range pl.windows {
		if w.wantsPage(nowMs) { // what was read was taken meanwhile
			next = now
		}
		if at := w.NextMs(); at != 0 && !w.backfilling {
			next = min(next, now+time.Duration(max(at-nowMs, 0))*time.Millisecond)
		}
	}
	return next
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

// prefetchLaneBatch are read ahead at a time: the partition's entries wait for it.
const prefetchLaneBatch = 16

// prefetchLanes has lanes of a page, which sessions are about to take, in memory by then.
func (pl *partitionLeader) prefetchLanes(g repository.GroupID, lanes []repository.LaneEvent) {
	for some := range slices.Chunk(lanes, prefetchLaneBatch) {
		_ = pl.p.View(func(m *repository.Machine) error { // without a state there is nothing to read
			m.ReadAhead(g, some)
			return nil
		})
	}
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

type groupWakeup struct {
	g *consumerGroup
	n int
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

// wakeForWaitingLanes wakes a session for lanes that are ready for longer: one that was told may
// have gone without an answer.
func (pl *partitionLeader) wakeForWaitingLanes() {
	pl.mu.Lock()
	pl.nudgeBuf = pl.nudgeBuf[:0]
	for _, w := range pl.windows {
		if w.total+len(w.variantLanes.names) > 0 {
			pl.nudgeBuf = append(pl.nudgeBuf, w.g)
		}
	}
	pl.mu.Unlock()
	for _, g := range pl.nudgeBuf {
		g.wake(1)
	}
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
