package delivery

import (
	"slices"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/repository"
)

// wantsEarlyGrants reports whether packets may be granted in the entry that publishes them (ADR
// 0030). Workers must be waiting, and nothing may restrict which of them gets a lane. On-demand
// sessions rule it out, because they need an Ask first and would always lose to the others.
func (g *consumerGroup) wantsEarlyGrants() bool {
	c := g.cfg.Load()
	if _, paced := c.WorkerRates(); paced > 0 || c.Paused || c.HasLimits() || c.DebounceMs > 0 || c.Strategy == repository.Sticky {
		return false
	}
	if g.onDemandSessions.Load() > 0 || g.readyLanes.Load() > 0 || g.variants.Splits() {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.waiting) > 0
}

// earlyWindows returns the windows that want an early grant for one of the arrivals, and sets their
// arrivals. It asks the state which groups take each arrival, so that other groups cost nothing.
func (pl *partitionLeader) earlyWindows(term uint64, arrivals []actors.Arrival) []*readyWindow {
	var ends [64]int // of each arrival's groups in takerBuf
	pl.takerBuf = pl.takerBuf[:0]
	err := pl.partition.View(func(m *repository.View) error {
		for i := range arrivals {
			pl.takerBuf = m.AppendTakers(pl.takerBuf, arrivals[i].Repo, arrivals[i].Kind)
			ends[i] = len(pl.takerBuf)
		}
		return nil
	})
	pl.mu.Lock()
	defer pl.mu.Unlock()
	if err != nil || !pl.serving || pl.term != term {
		return nil
	}
	list, arrival := pl.earlyBuf[:0], 0
	for i, id := range pl.takerBuf {
		for ends[arrival] <= i {
			arrival++
		}
		if w := pl.windows[id]; w != nil && !w.isLimited() {
			if w.arrivals == 0 {
				list = append(list, w)
			}
			w.arrivals |= 1 << arrival
		}
	}
	pl.earlyBuf = slices.DeleteFunc(list, func(w *readyWindow) bool {
		if !w.g.wantsEarlyGrants() {
			w.arrivals = 0
		}
		return w.arrivals == 0
	})
	return pl.earlyBuf
}

// arrivalsOf returns the arrivals that earlyWindows has found for w, and forgets them.
func (pl *partitionLeader) arrivalsOf(w *readyWindow, all []actors.Arrival) []actors.Arrival {
	pl.arrivalBuf = pl.arrivalBuf[:0]
	for i := range all {
		if w.arrivals&(1<<i) != 0 {
			pl.arrivalBuf = append(pl.arrivalBuf, all[i])
		}
	}
	w.arrivals = 0
	return pl.arrivalBuf
}

// grantEarly adds a grant to cb for each arrival whose lane is idle.
func (pl *partitionLeader) grantEarly(cb *commandBatch, w *readyWindow, arrivals []actors.Arrival) {
	var idle uint64 // one bit for each arrival
	err := pl.partition.View(func(m *repository.View) error {
		for i := range arrivals {
			info, err := m.Lane(w.g.id, arrivals[i].Repo)
			if err != nil {
				return err
			}
			if !info.Waiting && info.Blocked == 0 && !info.Parking { // a leased lane also counts as Waiting
				idle |= 1 << i
			}
		}
		return nil
	})
	if err != nil {
		return // the regular grant will get the same error
	}
	for i := range arrivals {
		if idle&(1<<i) == 0 {
			continue
		}
		w.g.lock()
		p, ok := w.PickAhead(string(arrivals[i].Repo))
		w.g.schedulerMu.Unlock()
		if !ok {
			continue
		}
		s, requester, n, leaseMs := w.g.reserveForEarlyGrant(arrivals[i].Packets)
		if s == nil {
			w.g.schedule(p.Drop)
			return
		}
		s.addCountedGrant(cb, p, requester, grantSize{n, n}, leaseMs, n > 1)
	}
}

// reserveForEarlyGrant reserves credit for up to n packets from a waiting session that the strategy
// chooses. It counts a grant in flight and a reference on that session. A session without credit
// leaves the waiting list, and its pump adds it again later.
func (g *consumerGroup) reserveForEarlyGrant(n int) (s *session, requester *Connection, got int, leaseMs uint32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for len(g.waiting) > 0 {
		i := g.chooseWaiting()
		s = g.waiting[i]
		var more bool
		got, more, requester, leaseMs = s.reserveEarly(n)
		g.waiting = slices.Delete(g.waiting, i, i+1)
		if s.waiting = more; more {
			g.waiting = append(g.waiting, s) // at the end of the list
		}
		switch {
		case got > 0:
			return s, requester, got, leaseMs
		case more: // the session has become on-demand or joined a variant
			return nil, nil, 0, 0
		}
	}
	return nil, nil, 0, 0
}

// reserveEarly reserves credit for one grant of up to n packets, and reports whether credit is
// left.
func (s *session) reserveEarly(n int) (got int, more bool, requester *Connection, leaseMs uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.onDemand.enabled || s.inVariant() {
		return 0, true, nil, 0
	}
	if !s.takesGrants() {
		return 0, false, nil, 0
	}
	s.updateDefaultCredit()
	if got = s.credit.Reserve(min(n, int(s.batchSize()))); got > 0 {
		s.refs.Add(1)
		s.reserved += got
		s.grantsInFlight++
	}
	return got, s.credit.Free() > 0, s.conn, s.leaseMs()
}
