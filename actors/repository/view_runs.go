package repository

import "github.com/waystation/waystation/actors/repository/internal/record"

// runIterator visits the runs of one priority in order. Only one may be in use at a time, apart
// from the sweep's. Between two steps the caller may delete runs that were already visited.
type runIterator struct {
	m        *View
	r        *repo
	priority Priority
	cache    *runCache
	lane     *lane // owns the cache; nil: the cache is a scratch cache
	at       int
	perScan  int // a scan stops once it has read this many packets
}

// iterateRuns starts at the run that holds from, or else at the next run. It uses the run cache of
// lane l if it can; l may be nil.
func (m *View) iterateRuns(r *repo, l *lane, priority Priority, from Seq) runIterator {
	w := runIterator{m: m, r: r, priority: priority, cache: &m.scratchRuns, perScan: packetsPerScan}
	if l != nil && l.cachesRuns {
		if l.runCaches[priority] == nil {
			l.runCaches[priority] = &runCache{from: l.Cursors[priority] + 1, to: l.Cursors[priority]}
		}
		if own := l.runCaches[priority]; own.covers(from) {
			w.cache, w.lane = own, l
			w.at = own.search(from)
			return w
		}
	}
	if m.scratchOwner.is(r, priority) && w.cache.covers(from) {
		w.at = w.cache.search(from)
		return w
	}
	w.resetScratch(from)
	return w
}

// runOwner identifies the runs in View.scratchRuns, so that they can be reused. r is nil if the runs are unknown
// or may have changed. Without reuse, a command that removes packets one by one would decode a run again for each
// of its possibly thousands of packets.
type runOwner struct {
	r        *repo
	priority Priority
}

func (x *runOwner) is(r *repo, priority Priority) bool { return x.r == r && x.priority == priority }

// resetScratch empties the scratch cache. The cache's owner is recorded only when no change to the runs can
// be missed: during an entry, which tracks all changes, and during LanePackets, which changes nothing.
func (w *runIterator) resetScratch(from Seq) {
	m := w.m
	m.scratchRuns.reset(from)
	m.scratchOwner = runOwner{}
	if m.applying || m.listsLane {
		m.scratchOwner = runOwner{w.r, w.priority}
	}
}

// next returns the next run, or nil at the end. The run is read-only and valid until the next call.
func (w *runIterator) next() (*record.Run, error) {
	for w.at == len(w.cache.runs) {
		if w.cache.complete {
			return nil, nil
		}
		switch from := w.cache.to + 1; {
		case w.lane == nil:
			w.cache.reset(from)
			w.at = 0
		case w.cache.packets >= maxCachedPackets: // the lane's cache is full: continue in the scratch cache
			w.cache, w.lane, w.at = &w.m.scratchRuns, nil, 0
			w.resetScratch(from)
		}
		before := w.cache.packets
		if err := w.m.fillRunCache(w.cache, w.r, w.priority, w.perScan); err != nil {
			return nil, err
		}
		if w.lane != nil {
			w.m.repos.charge(w.r, (w.cache.packets-before)*cachedPacketCost)
		}
	}
	w.at++
	return &w.cache.runs[w.at-1], nil
}

// fillRunCache appends the next few runs above w.to to w.
func (m *View) fillRunCache(w *runCache, r *repo, priority Priority, perScan int) error {
	if before := w.packets; r.Inline.N > 0 {
		if err := w.addInline(&r.Inline, priority); err != nil {
			return m.corruptRepoError(r, err)
		}
		if w.complete = r.AllInline(); w.complete || w.packets > before {
			return nil
		}
	}
	if s := &r.Priorities[priority]; s.Count == 0 || w.to >= s.Last {
		w.complete = true
		return nil
	}
	if done, err := m.readSingleRun(w, r, priority); done || err != nil {
		return err
	}
	m.setRunBounds(r.id, priority, w.to+1)
	before, want, full := *w, w.packets+perScan, false
	last := r.Priorities[priority].Last // stop there, before the scan steps into another repository's keys
	var failed error
	err := m.scan(m.lower, m.upper, func(k, v []byte) bool {
		x := w.grow()
		if err := x.Decode(v); err != nil {
			failed = corrupt(k, err.Error())
			return false
		}
		w.to = x.Last()
		w.packets += len(x.Packets)
		full = w.packets >= want && w.to < last
		return !full && w.to < last
	})
	if failed != nil {
		err = failed
	}
	if err != nil {
		*w = before // leave the cache unchanged
		return err
	}
	w.complete = !full
	return nil
}

// readSingleRun tries a point read instead of a scan, and reports whether that sufficed. Most lanes
// that have waited long have only one run, whose key is known. It works only between entries.
func (m *View) readSingleRun(w *runCache, r *repo, priority Priority) (bool, error) {
	s, from := &r.Priorities[priority], w.to+1
	if m.pending != nil || w.packets > 0 || s.Count == 0 || s.Count > packetsPerScan || from > s.Last {
		return false, nil
	}
	key := m.keys.Run(r.id, priority, s.Last)
	v, ok, err := m.state.Get(key)
	if err != nil || !ok {
		return false, err
	}
	x, before := w.grow(), len(w.runs)-1
	if err := x.Decode(v); err != nil {
		w.runs = w.runs[:before]
		return false, corrupt(key, err.Error())
	}
	if x.First() > from {
		w.runs = w.runs[:before]
		return false, nil
	}
	w.to, w.packets, w.complete = x.Last(), len(x.Packets), true
	return true, nil
}

// setRunBounds sets m.lower and m.upper to the key range of a priority's runs from the sequence
// from on.
func (m *View) setRunBounds(repo string, priority Priority, from Seq) {
	m.lower = append(m.lower[:0], m.keys.Run(repo, priority, from)...)
	m.upper = append(m.upper[:0], m.lower[:len(m.lower)-8]...)
	m.upper[len(m.upper)-1]++ // the upper bound is the start of the next priority's keys
}

// packetAfter returns the first published packet of a priority above seq. Its sequence is 0 if
// there is none.
func (m *View) packetAfter(r *repo, l *lane, priority Priority, seq Seq) (h record.Packet, err error) {
	w := m.iterateRuns(r, l, priority, seq+1)
	x, err := w.next()
	if err != nil || x == nil {
		return record.Packet{}, err
	}
	return x.Packet(x.IndexAbove(seq)), nil
}
