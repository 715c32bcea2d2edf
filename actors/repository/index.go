package repository

import "github.com/waystation/waystation/internal/invariant"

// The runnable index has a lane exactly if something waits in it and nobody holds
// its lease. It is written once an entry, for the lanes that the entry touched: a
// lane that is settled and granted again by one entry never leaves its lease.

// touchedRecord is a lane, or only a repository, that the entry has changed or must look
// at again.
type touchedRecord struct {
	g *group
	r *repo
	l *lane // nil: only the repository
}

func (m *Machine) touchLane(g *group, r *repo, l *lane) {
	if !l.touched {
		l.touched = true
		m.touched = append(m.touched, touchedRecord{g, r, l})
	}
}

func (m *Machine) touchRepo(r *repo) {
	if !r.touched {
		r.touched = true
		m.touched = append(m.touched, touchedRecord{r: r})
	}
}

// storeTouched writes what the entry has changed of lanes and repositories so far.
func (m *Machine) storeTouched() error {
	for i := range m.touched {
		t := m.touched[i]
		if t.l == nil {
			m.storeRepo(t.r)
			continue
		}
		if err := m.storeLane(t.g, t.r, t.l); err != nil {
			return err
		}
	}
	clear(m.touched)
	m.touched = m.touched[:0]
	return nil
}

func (m *Machine) storeLane(g *group, r *repo, l *lane) error {
	if l.unstored && !l.dirty {
		if err := m.initCursors(g, r, l); err != nil {
			return err
		}
	}
	l.touched = false
	if err := m.updateReadyIndex(g, r, l); err != nil {
		return err
	}
	if l.storedToken != l.token {
		if l.token != 0 && !invariant.Broken(invariant.LeasesLost) {
			m.vbuf = appendLease(m.vbuf[:0], l)
			m.eff.setOrInsert(l.storedToken != 0, m.keyLease(g.cfg.ID, r.id), m.vbuf)
		} else {
			m.eff.delete(m.keyLease(g.cfg.ID, r.id))
		}
		l.storedToken, l.dirty = l.token, true
	}
	if l.dirty {
		m.vbuf = l.append(m.vbuf[:0])
		m.eff.set(m.keyLane(g.cfg.ID, r.id), m.vbuf)
		l.dirty, l.unstored = false, false
	}
	return nil
}

// hasWaiting says whether the lane has something to do at a priority.
func hasWaiting(r *repo, l *lane, rank Rank) bool {
	return r.ranks[rank].last > l.cursors[rank] || l.redriven[rank] > 0
}

// headReadyMs is when the first unsettled packet of a priority may be delivered.
func (m *Machine) headReadyMs(g *group, r *repo, l *lane, rank Rank) (ms int64, err error) {
	if r.ranks[rank].delayed == 0 && l.delayedRedriven == 0 {
		return 0, nil
	}
	h, err := m.nextWaiting(g, r, l, rank, l.cursors[rank])
	return h.info.readyMs, err
}

// readyTimes is where a lane belongs in the index: at the highest priority that is
// ready, and nothing holds it; and at each higher one whose head is delayed, from when it is ready on.
func (m *Machine) readyTimes(g *group, r *repo, l *lane) (at [Ranks]int64, err error) {
	if l.isHalted() {
		return at, nil
	}
	backoffEnd, soonest := l.backoffEndMs(), int64(0)
	for k := range Rank(Ranks) {
		if !hasWaiting(r, l, k) {
			continue
		}
		ready, err := m.headReadyMs(g, r, l, k)
		if err != nil {
			return at, err
		}
		ready = max(ready, backoffEnd)
		if ready <= m.logTimeMs {
			at[k] = max(m.logTimeMs, 1)
			break
		}
		if soonest == 0 || ready < soonest {
			at[k], soonest = ready, ready
		}
	}
	return at, nil
}

// updateReadyIndex brings the lane's places in the index up to date. A place is written
// only when the lane turns runnable at a priority or stops being so: while it is
// ready it keeps its turn. The value says from when on a higher place counts.
func (m *Machine) updateReadyIndex(g *group, r *repo, l *lane) error {
	var want [Ranks]int64
	if l.token == 0 {
		var err error
		if want, err = m.readyTimes(g, r, l); err != nil {
			return err
		}
	}
	oldTakeover, newTakeover := int64(0), int64(0) // when a higher place takes over
	for k := range Rank(Ranks) {
		old, at := l.readyIndexMs[k], want[k]
		if l.reindexAtMs != 0 && at != 0 && at <= m.logTimeMs {
			at = min(l.reindexAtMs, m.logTimeMs)
		}
		keeps := old != 0 && at != 0 && (old == at || l.reindexAtMs == 0 && max(old, at) <= m.logTimeMs)
		if keeps {
			at = old
		}
		if old != 0 && !keeps {
			m.eff.delete(m.keyReady(g.cfg.ID, k, old, r.id))
		}
		if at != 0 && (!keeps || oldTakeover != newTakeover) {
			m.vbuf = m.vbuf[:0]
			if newTakeover != 0 {
				m.vbuf = appendU64(m.vbuf, uint64(newTakeover))
			}
			m.eff.setOrInsert(keeps, m.keyReady(g.cfg.ID, k, at, r.id), m.vbuf)
			g.readyFloors[k] = min(g.readyFloors[k], at)
		}
		if at != 0 && !keeps {
			m.emitLaneEvent(g, r, l, k, at)
		}
		if old != 0 {
			oldTakeover = old
		}
		if at != 0 {
			newTakeover = at
		}
		l.dirty = l.dirty || old != at
		l.readyIndexMs[k] = at
	}
	l.reindexAtMs = 0
	return nil
}

// emitLaneEvent tells the leader that a lane may run, now or later.
func (m *Machine) emitLaneEvent(g *group, r *repo, l *lane, rank Rank, at int64) {
	event := LaneEvent{Group: g.cfg.ID, Repo: r.id, Rank: rank, Matched: l.matchesVariant(g)}
	if at > m.logTimeMs {
		event.ReadyMs = at
	}
	m.eff.Results.Lanes = append(m.eff.Results.Lanes, event)
}
