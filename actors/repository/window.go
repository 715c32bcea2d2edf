package repository

import (
	"bytes"
	"sort"
)

// runCache is what memory holds of the runs in front of a lane, of one priority:
// every retained run whose last number is in [from, to], and when open every one
// at or above from. A lane that is served keeps its windows, and what is published
// joins an open one: workers that keep up never read the state. It mirrors the
// state and decides nothing, so it may be dropped between any two looks.
type runCache struct {
	runs     []run
	from, to Seq
	complete bool
	packets  int // in runs
}

const (
	packetsPerScan   = 64  // packets that one scan reads, if there are as many
	maxCachedPackets = 256 // packets beyond which a window takes no more runs
	cachedPacketCost = 48  // bytes of memory for a packet, its share of the run included
)

func (w *runCache) reset(from Seq) {
	*w = runCache{runs: w.runs[:0], from: from, to: from - 1}
}

// covers says whether a walk from a number on may begin in the window, or right
// behind it.
func (w *runCache) covers(from Seq) bool {
	return from >= w.from && (w.complete || from <= w.to+1)
}

// grow is room for one more run, with the memory of one that was there before.
func (w *runCache) grow() *run {
	if len(w.runs) < cap(w.runs) {
		w.runs = w.runs[:len(w.runs)+1]
	} else {
		w.runs = append(w.runs, run{})
	}
	return &w.runs[len(w.runs)-1]
}

// trim forgets the runs that end at or below a cursor.
func (w *runCache) trim(cursor Seq) {
	for len(w.runs) > 0 && w.runs[0].last() <= cursor {
		w.packets -= len(w.runs[0].packets)
		w.runs[0] = run{} // its items may be another window's too
		w.runs = w.runs[1:]
	}
	w.from = max(w.from, cursor+1)
	w.to = max(w.to, cursor)
}

// addPublished adds a run that was published now to an open window.
func (w *runCache) addPublished(x run) {
	if !w.complete {
		return
	}
	if w.packets >= maxCachedPackets {
		w.complete, w.to = false, x.first()-1
		return
	}
	w.runs = append(w.runs, x)
	w.packets += len(x.packets)
}

// runIterator goes over the runs of a priority in order. There is one walk at a time,
// but for the sweep's; what happens between two steps may drop what lies behind.
type runIterator struct {
	m     *Machine
	r     *repo
	rank  Rank
	cache *runCache
	lane  *lane // whose window it is; nil: a window for this walk only
	at    int
}

// iterateRuns begins at the run that holds the number, or at the next one. l is the lane
// that it is for, or nil.
func (m *Machine) iterateRuns(r *repo, l *lane, rank Rank, from Seq) runIterator {
	w := runIterator{m: m, r: r, rank: rank, cache: &m.scratchRuns}
	if l != nil && l.cachesRuns {
		if l.runCaches[rank] == nil {
			l.runCaches[rank] = &runCache{from: l.cursors[rank] + 1, to: l.cursors[rank]}
		}
		if own := l.runCaches[rank]; own.covers(from) {
			w.cache, w.lane = own, l
			w.at = own.search(from)
			return w
		}
	}
	if m.scratchOwner.is(r, rank) && w.cache.covers(from) {
		w.at = w.cache.search(from)
		return w
	}
	w.resetScratch(from)
	return w
}

// search finds the run that holds a number, or the next one.
func (w *runCache) search(from Seq) int {
	return sort.Search(len(w.runs), func(i int) bool { return w.runs[i].last() >= from })
}

// runOwner names the runs that the spare window mirrors; r is nil if they are not known, or may have changed. Commands
// that end packets one by one walk over the same run for each of them, and it may have thousands.
type runOwner struct {
	r    *repo
	rank Rank
}

func (x *runOwner) is(r *repo, rank Rank) bool { return x.r == r && x.rank == rank }

// resetScratch begins the spare window anew. Only within an entry is it known what changes the runs meanwhile.
func (w *runIterator) resetScratch(from Seq) {
	m := w.m
	m.scratchRuns.reset(from)
	m.scratchOwner = runOwner{}
	if m.applying {
		m.scratchOwner = runOwner{w.r, w.rank}
	}
}

// invalidateScratch has the spare window no longer mirror what lies at or below a number, because a run that ends there
// changed.
func (m *Machine) invalidateScratch(r *repo, rank Rank, last Seq) {
	if m.scratchOwner.is(r, rank) {
		m.scratchRuns.from = max(m.scratchRuns.from, last+1)
	}
}

// next is the next run, or nil at the end. It is valid until the next call, and
// never to be changed.
func (w *runIterator) next() (*run, error) {
	for w.at == len(w.cache.runs) {
		if w.cache.complete {
			return nil, nil
		}
		switch from := w.cache.to + 1; {
		case w.lane == nil:
			w.cache.reset(from)
			w.at = 0
		case w.cache.packets >= maxCachedPackets: // the rest is read beside it
			w.cache, w.lane, w.at = &w.m.scratchRuns, nil, 0
			w.resetScratch(from)
		}
		before := w.cache.packets
		if err := w.m.fillRunCache(w.cache, w.r, w.rank); err != nil {
			return nil, err
		}
		if w.lane != nil {
			w.m.repos.charge(w.r, (w.cache.packets-before)*cachedPacketCost)
		}
	}
	w.at++
	return &w.cache.runs[w.at-1], nil
}

// fillRunCache adds the runs behind a window to it, some at a time.
func (m *Machine) fillRunCache(w *runCache, r *repo, rank Rank) error {
	if before := w.packets; r.inline.n > 0 {
		if err := r.inline.appendToCache(w, rank); err != nil {
			return m.corruptRepoError(r, err)
		}
		if w.complete = r.allInline(); w.complete || w.packets > before {
			return nil
		}
	}
	if s := &r.ranks[rank]; s.count == 0 || w.to >= s.last {
		w.complete = true
		return nil
	}
	if done, err := m.readSingleRun(w, r, rank); done || err != nil {
		return err
	}
	m.setRunBounds(r.id, rank, w.to+1)
	before, want, full := *w, w.packets+packetsPerScan, false
	last := r.ranks[rank].last // what lies behind it is another lane's: no look at that
	var failed error
	err := m.scan(m.lower, m.upper, func(k, v []byte) bool {
		x := w.grow()
		if err := x.decode(v); err != nil {
			failed = &CorruptError{bytes.Clone(k), err.Error()}
			return false
		}
		w.to = x.last()
		w.packets += len(x.packets)
		full = w.packets >= want && w.to < last
		return !full && w.to < last
	})
	if failed != nil {
		err = failed
	}
	if err != nil {
		*w = before // as if it had not been tried
		return err
	}
	w.complete = !full
	return nil
}

// readSingleRun is read for a lane that got all that waits in it at once, as most do that waited long:
// that is one run, whose key is known. It is for looks between entries, and answers whether it was so.
func (m *Machine) readSingleRun(w *runCache, r *repo, rank Rank) (bool, error) {
	s, from := &r.ranks[rank], w.to+1
	if m.eff != nil || w.packets > 0 || s.count == 0 || s.count > packetsPerScan || from > s.last {
		return false, nil
	}
	key := m.keyRun(r.id, rank, s.last)
	v, ok, err := m.state.Get(key)
	if err != nil || !ok {
		return false, err
	}
	x, before := w.grow(), len(w.runs)-1
	if err := x.decode(v); err != nil {
		w.runs = w.runs[:before]
		return false, &CorruptError{bytes.Clone(key), err.Error()}
	}
	if x.first() > from {
		w.runs = w.runs[:before]
		return false, nil
	}
	w.to, w.packets, w.complete = x.last(), len(x.packets), true
	return true, nil
}

// setRunBounds has m.lower and m.upper bound the runs that a walk from a number on reads.
func (m *Machine) setRunBounds(repo string, rank Rank, from Seq) {
	m.lower = append(m.lower[:0], m.keyRun(repo, rank, from)...)
	m.upper = append(m.upper[:0], m.lower[:len(m.lower)-8]...)
	m.upper[len(m.upper)-1]++ // the next rank
}

// dropRunCaches forgets what memory holds of a priority, because a run changed in
// its midst.
func (m *Machine) dropRunCaches(r *repo, rank Rank) {
	for i := range r.lanes {
		m.dropRunCache(r, r.lanes[i].lane, rank)
	}
}

func (m *Machine) dropRunCache(r *repo, l *lane, rank Rank) {
	if w := l.runCaches[rank]; w != nil {
		m.repos.charge(r, -w.packets*cachedPacketCost)
		l.runCaches[rank] = nil
	}
}

// storedPacket is a packet with the run that it lies in.
type storedPacket struct {
	info        runPacket
	ref         Ref
	acceptedMs  int64
	redriveOf   Seq   // of a redriven packet: the dead letter that it was
	earlierSeqs []Seq // and what it was before that
}

func (x *run) packet(i int) storedPacket {
	return storedPacket{info: x.packets[i], ref: x.ref(i), acceptedMs: x.acceptedMs}
}

// packetAfter is the first packet of a priority above seq; its seq is 0 if there is
// none.
func (m *Machine) packetAfter(r *repo, l *lane, rank Rank, seq Seq) (h storedPacket, err error) {
	w := m.iterateRuns(r, l, rank, seq+1)
	x, err := w.next()
	if err != nil || x == nil {
		return storedPacket{}, err
	}
	return x.packet(x.indexAbove(seq)), nil
}
