package state

import "github.com/waystation/waystation/actors/repository/internal/record"

// RunIterator visits the runs of one priority in order. Only one iterator may be in use at a time, not counting the
// sweep's iterator. Between two steps the caller may delete runs that were already visited.
type RunIterator struct {
	State    *Partition
	R        *Repo
	Priority record.Priority
	Cache    *RunCache
	lane     *Lane // owns the cache; nil: the cache is a scratch cache
	at       int
	PerScan  int // a scan stops once it has read this many packets
}

// IterateRuns returns an iterator that starts at the run containing the given sequence, or else at the next run. It
// uses the lane's run cache if possible. The lane may be nil.
func (st *Partition) IterateRuns(r *Repo, l *Lane, priority record.Priority, from record.Seq) RunIterator {
	w := RunIterator{State: st, R: r, Priority: priority, Cache: &st.ScratchRuns, PerScan: PacketsPerScan}
	if l != nil && l.CachesRuns {
		if l.RunCaches[priority] == nil {
			l.RunCaches[priority] = &RunCache{From: l.Cursors[priority] + 1, To: l.Cursors[priority]}
		}
		if own := l.RunCaches[priority]; own.covers(from) {
			w.Cache, w.lane = own, l
			w.at = own.search(from)
			return w
		}
	}
	if st.ScratchOwner.Is(r, priority) && w.Cache.covers(from) {
		w.at = w.Cache.search(from)
		return w
	}
	w.resetScratch(from)
	return w
}

// RunOwner identifies the decoded runs in the shared cache, so that they can be reused. r is nil if the runs may be outdated. Without
// reuse, a command that removes packets one by one would decode a run of thousands of packets again for each packet.
type RunOwner struct {
	r        *Repo
	priority record.Priority
}

func (x *RunOwner) Is(r *Repo, priority record.Priority) bool {
	return x.r == r && x.priority == priority
}

// resetScratch empties the shared cache of decoded runs. A later iterator may reuse the cache only if no change to the runs can be missed:
// during an entry, which tracks all changes, and during the listing of a lane, which changes nothing.
func (w *RunIterator) resetScratch(from record.Seq) {
	st := w.State
	st.ScratchRuns.Reset(from)
	st.ScratchOwner = RunOwner{}
	if st.Applying || st.ListsLane {
		st.ScratchOwner = RunOwner{w.R, w.Priority}
	}
}

// Next returns the next run, or nil at the end. The run is read-only and valid until the next call.
func (w *RunIterator) Next() (*record.Run, error) {
	for w.at == len(w.Cache.Runs) {
		if w.Cache.Complete {
			return nil, nil
		}
		switch from := w.Cache.To + 1; {
		case w.lane == nil:
			w.Cache.Reset(from)
			w.at = 0
		case w.Cache.Packets >= maxCachedPackets: // the lane's cache is full: continue in the scratch cache
			w.Cache, w.lane, w.at = &w.State.ScratchRuns, nil, 0
			w.resetScratch(from)
		}
		before := w.Cache.Packets
		if err := w.State.fillRunCache(w.Cache, w.R, w.Priority, w.PerScan); err != nil {
			return nil, err
		}
		if w.lane != nil {
			w.State.Repos.Charge(w.R, (w.Cache.Packets-before)*CachedPacketCost)
		}
	}
	w.at++
	return &w.Cache.Runs[w.at-1], nil
}

// fillRunCache appends the next few runs above w.To to w.
func (st *Partition) fillRunCache(w *RunCache, r *Repo, priority record.Priority, perScan int) error {
	if before := w.Packets; r.Inline.N > 0 {
		if err := w.AddInline(&r.Inline, priority); err != nil {
			return st.CorruptRepoError(r, err)
		}
		if w.Complete = r.AllInline(); w.Complete || w.Packets > before {
			return nil
		}
	}
	if s := &r.Priorities[priority]; s.Count == 0 || w.To >= s.Last {
		w.Complete = true
		return nil
	}
	if done, err := st.readSingleRun(w, r, priority); done || err != nil {
		return err
	}
	st.SetRunBounds(r.ID, priority, w.To+1)
	before, want, full := *w, w.Packets+perScan, false
	last := r.Priorities[priority].Last // stop there, before the scan steps into another repository's keys
	var failed error
	err := st.Scan(st.Lower, st.Upper, func(k, v []byte) bool {
		x := w.grow()
		if err := x.Decode(v); err != nil {
			failed = Corrupt(k, err.Error())
			return false
		}
		w.To = x.Last()
		w.Packets += len(x.Packets)
		full = w.Packets >= want && w.To < last
		return !full && w.To < last
	})
	if failed != nil {
		err = failed
	}
	if err != nil {
		*w = before // leave the cache unchanged
		return err
	}
	w.Complete = !full
	return nil
}

// readSingleRun tries a point read instead of a scan, and reports whether that sufficed. Most lanes
// that have waited long have only one run, whose key is known. It works only between entries.
func (st *Partition) readSingleRun(w *RunCache, r *Repo, priority record.Priority) (bool, error) {
	s, from := &r.Priorities[priority], w.To+1
	if st.Pending != nil || w.Packets > 0 || s.Count == 0 || s.Count > PacketsPerScan || from > s.Last {
		return false, nil
	}
	key := st.Keys.Run(r.ID, priority, s.Last)
	v, ok, err := st.Reader.Get(key)
	if err != nil || !ok {
		return false, err
	}
	x, before := w.grow(), len(w.Runs)-1
	if err := x.Decode(v); err != nil {
		w.Runs = w.Runs[:before]
		return false, Corrupt(key, err.Error())
	}
	if x.First() > from {
		w.Runs = w.Runs[:before]
		return false, nil
	}
	w.To, w.Packets, w.Complete = x.Last(), len(x.Packets), true
	return true, nil
}

// SetRunBounds sets st.Lower and st.Upper to the key range of a priority's runs. The range starts at the given
// sequence.
func (st *Partition) SetRunBounds(repo string, priority record.Priority, from record.Seq) {
	st.Lower = append(st.Lower[:0], st.Keys.Run(repo, priority, from)...)
	st.Upper = append(st.Upper[:0], st.Lower[:len(st.Lower)-8]...)
	st.Upper[len(st.Upper)-1]++ // the upper bound is the start of the next priority's keys
}

// PacketAfter returns the first published packet of a priority above seq. Its sequence is 0 if
// there is none.
func (st *Partition) PacketAfter(r *Repo, l *Lane, priority record.Priority, seq record.Seq) (h record.Packet, err error) {
	w := st.IterateRuns(r, l, priority, seq+1)
	x, err := w.Next()
	if err != nil || x == nil {
		return record.Packet{}, err
	}
	return x.Packet(x.IndexAbove(seq)), nil
}
