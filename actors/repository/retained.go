package repository

import (
	"cmp"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// A repository retains each packet that some group has not settled yet, and each packet that no
// group ever received. This file deletes the others as cursors advance. unclaimed.go has the cases
// that cursors alone do not decide.

// advanceCursor moves a lane's cursor to the sequence to. In the same pass it updates the waiting
// count and deletes the packets that no group needs any more. If no packet follows, the cursor
// moves to the priority's last sequence, so that a lane has published packets waiting exactly if
// its cursor is below that.
func (m *Machine) advanceCursor(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, to Seq) error {
	from, s := l.Cursors[priority], &r.Priorities[priority]
	if to <= from {
		return nil
	}
	if !g.CursorsDecide(r) {
		return m.advanceAndRelease(g, r, l, priority, to)
	}
	others, err := m.state.LowestOtherCursor(g, r, priority, from)
	if err != nil {
		return err
	}
	p := cursorAdvance{m: m, g: g, r: r, priority: priority, from: from, to: to, dropThrough: from}
	if others > from { // otherwise another group still needs these packets
		p.dropThrough = min(others, to)
	}
	p.retainedBelow = s.Count > 0 && s.First <= from
	if err := p.walk(l); err != nil {
		return err
	}
	if err := m.setCursor(g, r, l, priority, to, p.passed, p.more); err != nil {
		return err
	}
	if p.dropThrough > from {
		if m.subtractRetained(r, priority, p.dropped); !p.retainedBelow {
			s.First = p.dropThrough + 1
		}
	}
	return nil
}

// setCursor is the part of advanceCursor that changes the lane. passed counts the published packets
// that leave the waiting count, and more is true if a published packet follows.
func (m *Machine) setCursor(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, to Seq, passed uint64, more bool) error {
	if l.Redriven[priority] > 0 {
		n, err := m.deleteRedrivenThrough(g, r, l, priority, to)
		if err != nil {
			return err
		}
		passed += n
	}
	m.subtractWaiting(g, priority, passed)
	from := l.Cursors[priority]
	if l.Cursors[priority] = to; !more && l.Redriven[priority] == 0 {
		l.Cursors[priority] = max(to, r.Priorities[priority].Last)
	}
	if l.Valued|l.Gaps[priority] != 0 {
		if err := cmp.Or(m.forgetValues(g, r, l, priority, from, to), m.dropPassedGaps(g, r, l, priority, from)); err != nil {
			return err
		}
	}
	if l.Heads[priority].Seq <= to {
		l.Heads[priority] = record.HeadAttempts{}
	}
	l.InPlace[priority], l.Expired = l.InPlace[priority].After(to), l.Expired.After(priority, l.Cursors[priority])
	l.Dirty = true
	m.trimRunCache(r, l, priority)
	m.touchLane(g, r, l)
	return nil
}

// cursorAdvance is the state of one advanceCursor call.
type cursorAdvance struct {
	m             *Machine
	g             *state.Group
	r             *state.Repo
	priority      Priority
	from, to      Seq
	dropThrough   Seq    // packets in (from, dropThrough] are deleted
	retainedBelow bool   // packets that this group never received may be retained at or below from
	passed        uint64 // packets in (from, to] that the group had counted as waiting
	more          bool   // there are packets above to
	dropped       state.PacketTotals
}

func (p *cursorAdvance) walk(l *state.Lane) error {
	last := p.r.Priorities[p.priority].Last
	for w := p.m.state.IterateRuns(p.r, l, p.priority, p.from+1); ; {
		x, err := w.Next()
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
		if p.g.HasCounted(p.r.ID, p.priority, it.Seq, x.Index) {
			p.passed++
		}
		if it.Seq <= p.dropThrough {
			p.dropped.Add(it)
			p.m.dropDeadline(p.r, p.priority, it)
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
		p.m.cutRun(p.r, p.priority, x, below, x.Packets[x.IndexAbove(p.dropThrough):])
	case x.Last() <= p.dropThrough:
		p.m.dropRun(p.r, p.priority, x)
	}
	return nil
}

// packetsBelow returns the run's packets at or below p.from that are still retained, although all
// lanes are past them. That happens after a group was deleted. It reads the stored run, because x
// may come from a run cache and still have packets that were removed since.
func (p *cursorAdvance) packetsBelow(x *record.Run) ([]record.RunPacket, error) {
	first := p.r.Priorities[p.priority].First
	if x.First() > p.from || first > p.from {
		return nil, nil
	}
	var stored record.Run
	if found, err := p.m.state.GetRecord(p.m.state.Keys.Run(p.r.ID, p.priority, x.Last()), stored.Decode); !found {
		return nil, err
	}
	return stored.Packets[stored.IndexAbove(first-1):stored.IndexAbove(p.from)], nil
}

func (m *Machine) storeRun(r *state.Repo, priority Priority, x *record.Run) {
	m.invalidateScratch(r, priority, x.Last())
	m.vbuf = x.Append(m.vbuf[:0])
	m.eff.set(m.state.Keys.Run(r.ID, priority, x.Last()), m.vbuf)
}

func (m *Machine) dropRun(r *state.Repo, priority Priority, x *record.Run) {
	m.removeRun(r, priority, x)
	m.dropSpill(x)
}

// removeRun deletes a run, inline or not. The caller must touch the repository.
func (m *Machine) removeRun(r *state.Repo, priority Priority, x *record.Run) {
	m.invalidateScratch(r, priority, x.Last())
	if !r.Inline.Drop(priority, x.Last()) {
		m.eff.delete(m.state.Keys.Run(r.ID, priority, x.Last()))
	}
}

func (m *Machine) dropDeadline(r *state.Repo, priority Priority, it *record.RunPacket) {
	if it.ExpireMs != 0 {
		m.eff.delete(m.state.Keys.Deadline(it.ExpireMs, r.ID, priority, it.Seq))
	}
}

func (m *Machine) subtractRetained(r *state.Repo, priority Priority, t state.PacketTotals) {
	s := &r.Priorities[priority]
	s.Count -= t.Packets
	s.Delayed -= t.Delayed
	r.Bytes -= t.Bytes
	ns := m.state.NamespaceOf(r)
	ns.Counts.Retained[priority] -= t.Packets
	ns.Counts.Bytes -= t.Bytes
	m.countsChanged(ns)
	m.touchRepo(r)
}

// dropFirst deletes the first retained packet of a priority; x is the record that lists it. That record is not rewritten, because raising
// the priority's first sequence is enough to mark the packet as deleted.
func (m *Machine) dropFirst(r *state.Repo, priority Priority, x *record.Run, it *record.RunPacket) {
	m.dropDeadline(r, priority, it)
	if x.Last() == it.Seq {
		m.dropRun(r, priority, x)
	}
	var t state.PacketTotals
	t.Add(it)
	m.subtractRetained(r, priority, t)
	r.Priorities[priority].First = it.Seq + 1
}

// dropOldest deletes the oldest retained packet of a priority, if there is one.
func (m *Machine) dropOldest(r *state.Repo, priority Priority) error {
	first := r.Priorities[priority].First
	w := m.state.IterateRuns(r, nil, priority, first)
	x, err := w.Next()
	if err != nil || x == nil {
		return err
	}
	if it := x.Packets[x.IndexAbove(first-1)]; it.Seq == first {
		m.dropFirst(r, priority, x, &it)
	}
	return nil
}

// updateFirst finds a priority's oldest retained packet after the previous oldest was removed. The last argument lists the packets that
// followed the removed one in the same record.
func (m *Machine) updateFirst(r *state.Repo, priority Priority, rest []record.RunPacket) error {
	s := &r.Priorities[priority]
	if s.Count > 0 && len(rest) == 0 {
		h, err := m.state.PacketAfter(r, nil, priority, s.First)
		if err != nil {
			return err
		}
		s.First = h.Info.Seq
	} else if len(rest) > 0 {
		s.First = rest[0].Seq
	}
	return nil
}
