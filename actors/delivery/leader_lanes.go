package delivery

import "github.com/waystation/waystation/actors/repository"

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
	w := &readyWindow{g: g, leader: pl, term: pl.term}
	w.change(func() {
		w.Window = g.scheduler.Open(pl.id, pl, pl.service.cfg.WindowLanes)
		w.Owner = w
	})
	pl.windows[g.id] = w
	pl.attachBorrowerLocked(g.id)
	g.windows.Store(pl.id, w)
}

// addLanes adds the lanes that an entry made ready to the windows, and wakes sessions for them.
func (pl *partitionLeader) addLanes(events []repository.LaneEvent) {
	pl.mu.Lock()
	if len(pl.windows) == 0 {
		pl.mu.Unlock()
		return
	}
	now, list := pl.service.now(), pl.wakeBuf[:0]
	for i := 0; i < len(events); {
		w := pl.windows[events[i].Group]
		if w == nil {
			i++
			continue
		}
		w.g.lock()
		for ; i < len(events) && events[i].Group == w.g.id; i++ {
			w.g.variants.observeEvent(&events[i])
			w.Add(events[i], now)
		}
		w.g.schedulerMu.Unlock()
		if !w.gotEvents {
			w.gotEvents, list = true, append(list, w)
		}
	}
	pl.mu.Unlock()
	for _, w := range list {
		w.gotEvents = false
		w.g.lock()
		w.g.unlockAndWake(func(n int) {
			if n > 0 && !w.g.isPaused() {
				w.g.wakeOwners(events, n)
			}
		})
	}
	clear(list)
	pl.wakeBuf = list
}

// wakeForWaitingLanes wakes one session of each group that still has ready lanes. An on-demand
// session that was signalled for them may have disconnected without answering.
func (pl *partitionLeader) wakeForWaitingLanes() {
	pl.readyGroupBuf = pl.readyGroupBuf[:0]
	pl.busy.visit(func(w *readyWindow) {
		if stable, variant := w.Pickable(); stable+variant > 0 && !w.g.isPaused() {
			pl.readyGroupBuf = append(pl.readyGroupBuf, w.g)
		}
	})
	for _, g := range pl.readyGroupBuf {
		g.wake(1)
	}
}

// closeWindowLocked discards the group's window. The caller holds pl.mu.
func (pl *partitionLeader) closeWindowLocked(w *readyWindow) {
	w.change(func() {
		w.Close()
		w.g.publishCounts()
	})
	delete(pl.windows, w.g.id)
	w.g.windows.Store(pl.id, nil)
}

// closeAllWindowsLocked discards all windows at the end of a term. It also empties the list of busy
// windows, because the loop that prunes it ends with the term. The caller holds pl.mu.
func (pl *partitionLeader) closeAllWindowsLocked() {
	for _, w := range pl.windows {
		pl.closeWindowLocked(w)
	}
	pl.busy.mu.Lock()
	defer pl.busy.mu.Unlock()
	pl.busy.list = nil
}
