package repository

import (
	"cmp"

	"github.com/waystation/waystation/actors/repository/internal/record"
)

// A repository retains each packet that some group has not settled yet, and each packet that no
// group ever received. This file deletes the others as cursors advance. unclaimed.go has the cases
// that cursors alone do not decide.

// advanceCursor moves a lane's cursor to the sequence to. In the same pass it updates the waiting
// count and deletes the packets that no group needs any more. If no packet follows, the cursor
// moves to the priority's last sequence, so that a lane has published packets waiting exactly if
// its cursor is below that.
func (m *Machine) advanceCursor(g *group, r *repo, l *lane, rank Rank, to Seq) error {
	from, s := l.Cursors[rank], &r.Ranks[rank]
	if to <= from {
		return nil
	}
	if !g.cursorsDecide(r) {
		return m.advanceAndRelease(g, r, l, rank, to)
	}
	others, err := m.lowestOtherCursor(g, r, rank, from)
	if err != nil {
		return err
	}
	p := cursorAdvance{m: m, g: g, r: r, rank: rank, from: from, to: to, dropThrough: from}
	if others > from { // otherwise another group still needs these packets
		p.dropThrough = min(others, to)
	}
	p.retainedBelow = s.Count > 0 && s.First <= from
	if err := p.walk(l); err != nil {
		return err
	}
	if err := m.setCursor(g, r, l, rank, to, p.passed, p.more); err != nil {
		return err
	}
	if p.dropThrough > from {
		if m.subtractRetained(r, rank, p.dropped); !p.retainedBelow {
			s.First = p.dropThrough + 1
		}
	}
	return nil
}

// setCursor is the part of advanceCursor that changes the lane. passed counts the published packets
// that leave the waiting count, and more is true if a published packet follows.
func (m *Machine) setCursor(g *group, r *repo, l *lane, rank Rank, to Seq, passed uint64, more bool) error {
	if l.Redriven[rank] > 0 {
		n, err := m.deleteRedrivenThrough(g, r, l, rank, to)
		if err != nil {
			return err
		}
		passed += n
	}
	m.subtractWaiting(g, rank, passed)
	from := l.Cursors[rank]
	if l.Cursors[rank] = to; !more && l.Redriven[rank] == 0 {
		l.Cursors[rank] = max(to, r.Ranks[rank].Last)
	}
	if l.Valued|l.Gaps[rank] != 0 {
		if err := cmp.Or(m.forgetValues(g, r, l, rank, from, to), m.dropPassedGaps(g, r, l, rank, from)); err != nil {
			return err
		}
	}
	if l.Heads[rank].Seq <= to {
		l.Heads[rank] = record.HeadAttempts{}
	}
	l.InPlace[rank] = l.InPlace[rank].After(to)
	l.dirty = true
	m.trimRunCache(r, l, rank)
	m.touchLane(g, r, l)
	return nil
}

// packetTotals sums up the deleted packets of one priority.
type packetTotals struct{ packets, bytes, delayed uint64 }

func (t *packetTotals) add(it *record.RunPacket) {
	t.packets++
	t.bytes += uint64(it.Size())
	if it.Flags&record.PacketHasDelay != 0 {
		t.delayed++
	}
}

// cursorAdvance is the state of one advanceCursor call.
type cursorAdvance struct {
	m             *Machine
	g             *group
	r             *repo
	rank          Rank
	from, to      Seq
	dropThrough   Seq    // packets in (from, dropThrough] are deleted
	retainedBelow bool   // packets that this group never received may be retained at or below from
	passed        uint64 // packets in (from, to] that the group had counted as waiting
	more          bool   // there are packets above to
	dropped       packetTotals
}

func (p *cursorAdvance) walk(l *lane) error {
	last := p.r.Ranks[p.rank].Last
	for w := p.m.iterateRuns(p.r, l, p.rank, p.from+1); ; {
		x, err := w.next()
		if err != nil || x == nil {
			return err
		}
		if err := p.visitRun(x); err != nil {
			return err
		}
		if p.more || x.Last() >= last {
			return nil
		}
	}
}

func (p *cursorAdvance) visitRun(x *record.Run) error {
	i := x.IndexAbove(p.from)
	for ; i < len(x.Packets) && x.Packets[i].Seq <= p.to; i++ {
		it := &x.Packets[i]
		if p.g.hasCounted(p.r.id, p.rank, it.Seq, x.Index) {
			p.passed++
		}
		if it.Seq <= p.dropThrough {
			p.dropped.add(it)
			p.m.dropDeadline(p.r, p.rank, it)
		}
	}
	p.more = i < len(x.Packets)
	switch {
	case p.dropThrough <= p.from || x.First() > p.dropThrough:
	case p.retainedBelow: // rewrite the run, or its deleted packets would look retained
		below, err := p.packetsBelow(x)
		if err != nil {
			return err
		}
		p.m.cutRun(p.r, p.rank, x, below, x.Packets[x.IndexAbove(p.dropThrough):])
	case x.Last() <= p.dropThrough:
		p.m.dropRun(p.r, p.rank, x)
	}
	return nil
}

// packetsBelow returns the run's packets at or below p.from that are still retained, although all
// lanes are past them. That happens after a group was deleted. It reads the stored run, because x
// may come from a run cache and still have packets that were removed since.
func (p *cursorAdvance) packetsBelow(x *record.Run) ([]record.RunPacket, error) {
	first := p.r.Ranks[p.rank].First
	if x.First() > p.from || first > p.from {
		return nil, nil
	}
	var stored record.Run
	if found, err := p.m.getRecord(p.m.keys.Run(p.r.id, p.rank, x.Last()), stored.Decode); !found {
		return nil, err
	}
	return stored.Packets[stored.IndexAbove(first-1):stored.IndexAbove(p.from)], nil
}

func (m *Machine) storeRun(r *repo, rank Rank, x *record.Run) {
	m.invalidateScratch(r, rank, x.Last())
	m.vbuf = x.Append(m.vbuf[:0])
	m.eff.set(m.keys.Run(r.id, rank, x.Last()), m.vbuf)
}

func (m *Machine) dropRun(r *repo, rank Rank, x *record.Run) {
	m.removeRun(r, rank, x)
	m.dropSpill(x.Index, x.Base)
}

// removeRun deletes a run, inline or not. The caller must touch the repository.
func (m *Machine) removeRun(r *repo, rank Rank, x *record.Run) {
	m.invalidateScratch(r, rank, x.Last())
	if !r.Inline.Drop(rank, x.Last()) {
		m.eff.delete(m.keys.Run(r.id, rank, x.Last()))
	}
}

func (m *Machine) dropDeadline(r *repo, rank Rank, it *record.RunPacket) {
	if it.ExpireMs != 0 {
		m.eff.delete(m.keys.Deadline(it.ExpireMs, r.id, rank, it.Seq))
	}
}

func (m *Machine) subtractRetained(r *repo, rank Rank, t packetTotals) {
	s := &r.Ranks[rank]
	s.Count -= t.packets
	s.Delayed -= t.delayed
	r.Bytes -= t.bytes
	ns := m.namespaceOf(r)
	ns.Counts.Retained[rank] -= t.packets
	ns.Counts.Bytes -= t.bytes
	m.countsChanged(ns)
	m.touchRepo(r)
}

// dropFirst deletes the first retained packet of a priority; x is its run. The run is not
// rewritten: raising record.RankState.first marks the packet as deleted.
func (m *Machine) dropFirst(r *repo, rank Rank, x *record.Run, it *record.RunPacket) {
	m.dropDeadline(r, rank, it)
	if x.Last() == it.Seq {
		m.dropRun(r, rank, x)
	}
	var t packetTotals
	t.add(it)
	m.subtractRetained(r, rank, t)
	r.Ranks[rank].First = it.Seq + 1
}

// dropOldest deletes the packet with the sequence record.RankState.first, if there is one.
func (m *Machine) dropOldest(r *repo, rank Rank) error {
	first := r.Ranks[rank].First
	w := m.iterateRuns(r, nil, rank, first)
	x, err := w.next()
	if err != nil || x == nil {
		return err
	}
	if it := x.Packets[x.IndexAbove(first-1)]; it.Seq == first {
		m.dropFirst(r, rank, x, &it)
	}
	return nil
}

// updateFirst sets record.RankState.first after the first packet was removed. rest is the remainder of
// that packet's run.
func (m *Machine) updateFirst(r *repo, rank Rank, rest []record.RunPacket) error {
	s := &r.Ranks[rank]
	if s.Count > 0 && len(rest) == 0 {
		h, err := m.packetAfter(r, nil, rank, s.First)
		if err != nil {
			return err
		}
		s.First = h.Info.Seq
	} else if len(rest) > 0 {
		s.First = rest[0].Seq
	}
	return nil
}
