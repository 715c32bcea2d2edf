package delivery

import (
	"github.com/waystation/waystation/actors/lease"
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
	w := &readyWindow{g: g, busy: &pl.busy, fairness: repository.Fairness{FairBy: g.cfg.Load().FairBy}}
	var turns lease.Turns
	if w.fairness.FairBy != "" {
		turns = &g.tenants
	}
	w.ReadyWindow = lease.NewReadyWindow(pl.service.cfg.WindowLanes, turns)
	w.markBusy()
	w.borrower.Store(pl.borrowers[g.id])
	pl.windows[g.id] = w
	g.windows.Store(pl.id, w)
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
		if w := pl.windows[e.Group]; w != nil && e.Changed {
			if l := w.Lane(e.Repo); l != nil && w.IsParked(l.Tenant) {
				w.g.gate.recheckTenant(l.Tenant)
			}
		} else if w != nil {
			w.g.variants.observeEvent(e)
			w.Add(*e, now)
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
	w.setPromoted(false)
	w.closed = true
	delete(pl.windows, w.g.id)
	w.g.windows.Store(pl.id, nil)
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
