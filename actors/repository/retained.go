package repository

import "math"

// What of a repository is retained: every packet that a group has still to settle,
// and those that no group ever asked for.

// laggardHints remembers, by the hashes of repositories, a group that had still to settle packets of one when another group
// last asked. It is only where a search begins, so two repositories may share a place. It outlives the repositories in
// memory: with hundreds of groups these are evicted between any two settlements.
type laggardHints []GroupID

const laggardHintCount = 1 << 14

func (b laggardHints) get(r *repo) GroupID {
	if b == nil {
		return 0
	}
	return b[r.filterHash%laggardHintCount]
}

func (b *laggardHints) set(r *repo, g GroupID) {
	if *b == nil {
		*b = make(laggardHints, laggardHintCount)
	}
	(*b)[r.filterHash%laggardHintCount] = g
}

// lowestOtherCursor is the number up to which every other group has settled a priority; or any that is not above from, if
// that is so. The group that was behind when somebody last asked is looked at first: of many groups one is enough, as a
// rule.
func (m *Machine) lowestOtherCursor(g *group, r *repo, rank Rank, from Seq) (Seq, error) {
	low, n := Seq(math.MaxUint64), len(m.groups)
	first := m.groupIndex(m.laggards.get(r))
	for i := range n {
		other := m.groups[(first+i)%n]
		if other == g || low <= from && (other.cfg.Start != StartTime || other.backfill == nil) {
			// Until its backfill is through, a start in time is stored when it is first asked for: on every replica by the
			// same entry.
			continue
		}
		l, err := m.loadLane(other, r)
		if err != nil {
			return 0, err
		}
		if low = min(low, l.cursors[rank]); low <= from {
			m.laggards.set(r, other.cfg.ID)
		}
	}
	return low, nil
}

// advanceCursor moves a lane's cursor, counts what it passed, and forgets what no group
// needs any more: all in one walk. A cursor with nothing behind it moves to the
// priority's end, so that a lane waits exactly if its cursor is below that.
func (m *Machine) advanceCursor(g *group, r *repo, l *lane, rank Rank, to Seq) error {
	from, s := l.cursors[rank], &r.ranks[rank]
	if to <= from {
		return nil
	}
	others, err := m.lowestOtherCursor(g, r, rank, from)
	if err != nil {
		return err
	}
	p := cursorAdvance{m: m, g: g, r: r, rank: rank, from: from, to: to, dropThrough: from}
	if others > from { // else another group still needs what this one passes
		p.dropThrough = min(others, to)
	}
	p.retainedBelow = s.count > 0 && s.first <= from
	if err := p.walk(l); err != nil {
		return err
	}
	if l.redriven[rank] > 0 {
		n, err := m.deleteRedrivenThrough(g, r, l, rank, to)
		if err != nil {
			return err
		}
		p.passed += n
	}
	m.subtractWaiting(g, rank, p.passed)
	if l.cursors[rank] = to; !p.more && l.redriven[rank] == 0 {
		l.cursors[rank] = max(to, s.last)
	}
	if l.heads[rank].seq <= to {
		l.heads[rank] = headAttempts{}
	}
	if l.inPlace[rank].seq <= to {
		l.inPlace[rank] = inPlaceRedrive{}
	}
	l.dirty = true
	m.trimRunCache(r, l, rank)
	m.touchLane(g, r, l)
	if p.dropThrough > from {
		if m.subtractRetained(r, rank, p.dropped); !p.retainedBelow {
			s.first = p.dropThrough + 1
		}
	}
	return nil
}

// packetTotals is how much of a priority goes.
type packetTotals struct{ packets, bytes, delayed uint64 }

func (t *packetTotals) add(it *runPacket) {
	t.packets++
	t.bytes += uint64(it.length)
	if it.flags&packetHasDelay != 0 {
		t.delayed++
	}
}

// cursorAdvance is a lane's way from one number to another.
type cursorAdvance struct {
	m             *Machine
	g             *group
	r             *repo
	rank          Rank
	from, to      Seq
	dropThrough   Seq    // what is in (from, drop] goes
	retainedBelow bool   // something is retained below from, that nobody asked for
	passed        uint64 // packets in (from, to] that the group has counted
	more          bool   // there is something behind to
	dropped       packetTotals
}

func (p *cursorAdvance) walk(l *lane) error {
	last := p.r.ranks[p.rank].last
	for w := p.m.iterateRuns(p.r, l, p.rank, p.from+1); ; {
		x, err := w.next()
		if err != nil || x == nil {
			return err
		}
		if err := p.visitRun(x); err != nil {
			return err
		}
		if p.more || x.last() >= last {
			return nil
		}
	}
}

func (p *cursorAdvance) visitRun(x *run) error {
	i := x.indexAbove(p.from)
	for ; i < len(x.packets) && x.packets[i].seq <= p.to; i++ {
		it := &x.packets[i]
		if p.g.hasCounted(p.r.id, p.rank, it.seq, x.index) {
			p.passed++
		}
		if it.seq <= p.dropThrough {
			p.dropped.add(it)
			p.m.dropDeadline(p.r, p.rank, it)
		}
	}
	p.more = i < len(x.packets)
	switch {
	case p.dropThrough <= p.from || x.first() > p.dropThrough:
	case p.retainedBelow: // else the numbers between would look retained
		below, err := p.packetsBelow(x)
		if err != nil {
			return err
		}
		p.m.cutRun(p.r, p.rank, x, below, x.packets[x.indexAbove(p.dropThrough):])
	case x.last() <= p.dropThrough:
		p.m.dropRun(p.r, p.rank, x)
	}
	return nil
}

// packetsBelow is what of a run is retained, though this lane and all others are behind it:
// a group that asked for it was deleted. The record says so; x may be a window's, that
// has what others have cut since.
func (p *cursorAdvance) packetsBelow(x *run) ([]runPacket, error) {
	first := p.r.ranks[p.rank].first
	if x.first() > p.from || first > p.from {
		return nil, nil
	}
	key := p.m.keyRun(p.r.id, p.rank, x.last())
	v, ok, err := p.m.get(key)
	if err != nil || !ok {
		return nil, err
	}
	var stored run
	if err := stored.decode(v); err != nil {
		return nil, &CorruptError{cloneKey(key), err.Error()}
	}
	return stored.packets[stored.indexAbove(first-1):stored.indexAbove(p.from)], nil
}

func (m *Machine) storeRun(r *repo, rank Rank, x *run) {
	m.invalidateScratch(r, rank, x.last())
	m.vbuf = x.append(m.vbuf[:0])
	m.eff.set(m.keyRun(r.id, rank, x.last()), m.vbuf)
}

func (m *Machine) dropRun(r *repo, rank Rank, x *run) {
	m.removeRun(r, rank, x)
	m.dropSpill(x.index, x.base)
}

// removeRun takes a run out of where it lies. Whoever calls touches the repository.
func (m *Machine) removeRun(r *repo, rank Rank, x *run) {
	m.invalidateScratch(r, rank, x.last())
	if !r.inline.drop(rank, x.last()) {
		m.eff.delete(m.keyRun(r.id, rank, x.last()))
	}
}

func (m *Machine) dropDeadline(r *repo, rank Rank, it *runPacket) {
	if it.expireMs != 0 {
		m.eff.delete(m.keyDeadline(it.expireMs, r.id, rank, it.seq))
	}
}

func (m *Machine) subtractRetained(r *repo, rank Rank, t packetTotals) {
	s := &r.ranks[rank]
	s.count -= t.packets
	s.delayed -= t.delayed
	r.bytes -= t.bytes
	m.stats.retained[rank] -= t.packets
	m.stats.bytes -= t.bytes
	m.statsDirty = true
	m.touchRepo(r)
}

// dropFirst forgets the first retained packet of a priority; x is its run. The
// packets before it in the run's record are forgotten too, which their number says.
func (m *Machine) dropFirst(r *repo, rank Rank, x *run, it *runPacket) {
	m.dropDeadline(r, rank, it)
	if x.last() == it.seq {
		m.dropRun(r, rank, x)
	}
	var t packetTotals
	t.add(it)
	m.subtractRetained(r, rank, t)
	r.ranks[rank].first = it.seq + 1
}

// dropOldest forgets the first retained packet of a priority, where r.ranks says that its number is.
func (m *Machine) dropOldest(r *repo, rank Rank) error {
	first := r.ranks[rank].first
	w := m.iterateRuns(r, nil, rank, first)
	x, err := w.next()
	if err != nil || x == nil {
		return err
	}
	if it := x.packets[x.indexAbove(first-1)]; it.seq == first {
		m.dropFirst(r, rank, x, &it)
	}
	return nil
}

// updateFirst sets where a priority begins, after its first packet went from it. rest
// is what is left of that one's run.
func (m *Machine) updateFirst(r *repo, rank Rank, rest []runPacket) error {
	s := &r.ranks[rank]
	if s.count > 0 && len(rest) == 0 {
		h, err := m.packetAfter(r, nil, rank, s.first)
		if err != nil {
			return err
		}
		s.first = h.info.seq
	} else if len(rest) > 0 {
		s.first = rest[0].seq
	}
	return nil
}
