package repository

import (
	"math"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// A packet that is superseded, done ahead, or cancelled in one group is removed from the middle of one lane while other
// groups still need it. A lane that filters by kind has a record for each of its packets, and deletes that record. Any other
// lane stores a "gap": a range of sequences to skip. A gap extends to the next waiting packet, and adjacent gaps are
// merged. So even a million consecutive removed packets need only one record.
//
// The cursor of a lane with gaps does not show which packets the lane needs. So its group is listed in the repository's
// Takers. A packet in a gap is then deleted as soon as no other lane needs the packet.

// takeFromLane removes published packets of one priority from one lane, as a settlement would. The packets
// must be waiting, not leased, and sorted by sequence.
func (m *Machine) takeFromLane(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, list []record.Packet) error {
	first, err := m.state.ListWaiting(g, r, l, priority, l.Cursors[priority], list[0].Info.Seq, 1)
	if err == nil && len(list) > 1 && len(first) > 0 && first[0].Info.Seq == list[0].Info.Seq {
		first, err = m.state.ListWaiting(g, r, l, priority, l.Cursors[priority], list[len(list)-1].Info.Seq, len(list))
	}
	if err != nil {
		return err
	}
	heads := 0
	for heads < len(first) && first[heads].Info.Seq == list[heads].Info.Seq {
		heads++
	}
	if heads > 0 {
		if err := m.advanceCursor(g, r, l, priority, list[heads-1].Info.Seq); err != nil {
			return err
		}
	}
	list = list[heads:]
	for i := range list {
		if err := m.leaveLane(g, r, l, priority, &list[i]); err != nil {
			return err
		}
	}
	if !l.ByKind {
		if err := m.addGaps(g, r, l, priority, list); err != nil {
			return err
		}
	}
	return m.releasePassed(g, r, priority, list, true)
}

// addGaps makes the lane skip the listed packets. They must be sorted, and must follow the lane's first waiting packet.
func (m *Machine) addGaps(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, list []record.Packet) error {
	for len(list) > 0 {
		x := record.Gap{First: list[0].Info.Seq, Last: list[0].Info.Seq}
		for list = list[1:]; len(list) > 0 && list[0].Info.Seq == x.Last+1; list = list[1:] {
			x.Last++
		}
		next, err := m.state.PublishedAfter(g, r, l, priority, x.Last)
		if err != nil {
			return err
		}
		if x.Last = r.Priorities[priority].Last; next.Info.Seq != 0 {
			x.Last = next.Info.Seq - 1
		}
		neighbours, err := m.state.ListGaps(g, r, l, priority, x.First-1, x.Last, math.MaxInt)
		if err != nil {
			return err
		}
		for _, y := range neighbours {
			x = record.Gap{First: min(x.First, y.First), Last: max(x.Last, y.Last)}
			m.replaceGap(g, r, l, priority, y, record.Gap{})
		}
		m.replaceGap(g, r, l, priority, record.Gap{}, x)
	}
	lowest, err := m.state.ListGaps(g, r, l, priority, l.Cursors[priority], math.MaxUint64, 1)
	if len(lowest) > 0 {
		l.GapFloors[priority] = lowest[0].Last
	}
	return err
}

// replaceGap replaces one of the lane's gaps (ranges of sequences that the lane skips) with another. Either may be empty.
func (m *Machine) replaceGap(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, old, x record.Gap) {
	if old.Last != 0 {
		m.eff.delete(m.state.Keys.Gap(g.Cfg.ID, r.ID, priority, old.Last))
		l.Gaps[priority]--
	}
	if x.Last != 0 && x.First <= x.Last {
		m.vbuf = x.Append(m.vbuf[:0])
		m.eff.set(m.state.Keys.Gap(g.Cfg.ID, r.ID, priority, x.Last), m.vbuf)
		if l.Gaps[priority]++; l.Gaps[priority] == 1 || x.Last < l.GapFloors[priority] {
			l.GapFloors[priority] = x.Last
		}
	}
	if l.Gaps[priority] == 0 {
		l.GapFloors[priority] = 0
	}
	l.Dirty = true
	m.touchLane(g, r, l)
	m.setTaker(r, g.Cfg.ID, l.Gaps != [Priorities]uint32{})
}

// dropPassedGaps deletes or shortens the lane's gaps after the cursor has moved past their sequences.
func (m *Machine) dropPassedGaps(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, from Seq) error {
	passed, err := m.state.ListGaps(g, r, l, priority, from+1, l.Cursors[priority], math.MaxInt)
	for _, x := range passed {
		m.replaceGap(g, r, l, priority, x, record.Gap{First: l.Cursors[priority] + 1, Last: x.Last})
	}
	return err
}

// reopenGaps removes the lane's gaps above `floor`, so that a seek can queue superseded or cancelled packets again if they are stored.
func (x *laneMover) reopenGaps(floor Seq) (done bool, err error) {
	m, g, r, l, priority := x.m, x.g, x.r, x.l, x.priority
	for floor < r.Priorities[priority].Last {
		gaps, err := m.state.ListGaps(g, r, l, priority, floor+1, math.MaxUint64, 1)
		if err != nil || len(gaps) == 0 || x.left <= 0 {
			return len(gaps) == 0, err
		}
		rest := record.Gap{First: gaps[0].First, Last: max(floor, gaps[0].First-1)}
		list, err := m.state.ListNewest(r, priority, rest.Last, gaps[0].Last, x.left)
		if err == nil && len(list) > 0 {
			rest.Last = list[0].Info.Seq - 1
			err = x.waitAgain(l.Cursors[priority], list)
		}
		if err != nil {
			return false, err
		}
		m.replaceGap(g, r, l, priority, gaps[0], rest)
		x.left--
	}
	return true, nil
}
