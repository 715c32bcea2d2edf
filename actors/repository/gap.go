package repository

import (
	"math"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/storage"
)

// A packet that is superseded, or cancelled in one group, is removed from the middle of one lane while other
// groups still need it. A lane that filters by kind deletes the packet's record in the taken table. Any other lane
// records a gap: a range of sequences that searches skip. A gap extends to the next waiting packet, and adjacent
// gaps are merged. So even a million consecutive removed packets need only one record.
//
// The cursor of a lane with gaps does not show which packets the lane needs. So its group is listed in the
// repository's Takers. A packet in a gap is then deleted as soon as no other lane needs the packet.

// isSparse reports whether the lane may exclude some of the stored packets above its cursor.
func (l *lane) isSparse(priority Priority) bool { return l.byKind || l.Gaps[priority] > 0 }

// listGaps returns the lane's gaps that overlap [from, upTo], up to the given limit.
func (m *View) listGaps(g *group, r *repo, l *lane, priority Priority, from, upTo Seq, limit int) (list []record.Gap, err error) {
	if limit = min(limit, int(l.Gaps[priority])); limit == 0 {
		return nil, nil
	}
	lower := cloneKey(m.keys.Gap(g.Cfg.ID, r.id, priority, max(from, l.GapFloors[priority])))
	err = scanChecked(m.scan, lower, storage.PrefixEnd(lower[:len(lower)-8]), func(k, v []byte) (bool, error) {
		x := record.Gap{Last: record.LastSeqOf(k)}
		if err := x.Decode(v); err != nil || x.First > upTo {
			return false, corruptIf(k, err)
		}
		list = append(list, x)
		return len(list) < limit, nil
	})
	return list, err
}

// listOutsideGaps is like listStored, but omits the packets in the lane's gaps.
func (m *View) listOutsideGaps(g *group, r *repo, l *lane, priority Priority, after, upTo Seq, limit int) (list []record.Packet, err error) {
	for after < upTo && len(list) < limit {
		gaps, err := m.listGaps(g, r, l, priority, after+1, upTo, 1)
		if err != nil {
			return nil, err
		}
		end, next := upTo, upTo
		if len(gaps) > 0 {
			end, next = max(gaps[0].First-1, after), gaps[0].Last
		}
		// Limit the read-ahead, so that the scan does not iterate over the tombstones of the runs in the next gap.
		stored, err := m.listStoredBy(r, priority, after, end, limit-len(list), min(limit-len(list), int(min(end-after, packetsPerScan))))
		if err != nil {
			return nil, err
		}
		list, after = append(list, stored...), next
	}
	return list, nil
}

// takeFromLane removes published packets of one priority from one lane, as a settlement would. The packets
// must be waiting, not leased, and sorted by sequence.
func (m *Machine) takeFromLane(g *group, r *repo, l *lane, priority Priority, list []record.Packet) error {
	first, err := m.listWaiting(g, r, l, priority, l.Cursors[priority], list[0].Info.Seq, 1)
	if err == nil && len(list) > 1 && len(first) > 0 && first[0].Info.Seq == list[0].Info.Seq {
		first, err = m.listWaiting(g, r, l, priority, l.Cursors[priority], list[len(list)-1].Info.Seq, len(list))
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
	if !l.byKind {
		if err := m.addGaps(g, r, l, priority, list); err != nil {
			return err
		}
	}
	return m.releasePassed(g, r, priority, list, true)
}

// addGaps records gaps for the listed packets, which must be sorted and must follow the lane's head.
func (m *Machine) addGaps(g *group, r *repo, l *lane, priority Priority, list []record.Packet) error {
	for len(list) > 0 {
		x := record.Gap{First: list[0].Info.Seq, Last: list[0].Info.Seq}
		for list = list[1:]; len(list) > 0 && list[0].Info.Seq == x.Last+1; list = list[1:] {
			x.Last++
		}
		next, err := m.publishedAfter(g, r, l, priority, x.Last)
		if err != nil {
			return err
		}
		if x.Last = r.Priorities[priority].Last; next.Info.Seq != 0 {
			x.Last = next.Info.Seq - 1
		}
		neighbours, err := m.listGaps(g, r, l, priority, x.First-1, x.Last, math.MaxInt)
		if err != nil {
			return err
		}
		for _, y := range neighbours {
			x = record.Gap{First: min(x.First, y.First), Last: max(x.Last, y.Last)}
			m.replaceGap(g, r, l, priority, y, record.Gap{})
		}
		m.replaceGap(g, r, l, priority, record.Gap{}, x)
	}
	lowest, err := m.listGaps(g, r, l, priority, l.Cursors[priority], math.MaxUint64, 1)
	if len(lowest) > 0 {
		l.GapFloors[priority] = lowest[0].Last
	}
	return err
}

// replaceGap deletes one gap and stores another. Either may be zero or empty.
func (m *Machine) replaceGap(g *group, r *repo, l *lane, priority Priority, old, x record.Gap) {
	if old.Last != 0 {
		m.eff.delete(m.keys.Gap(g.Cfg.ID, r.id, priority, old.Last))
		l.Gaps[priority]--
	}
	if x.Last != 0 && x.First <= x.Last {
		m.vbuf = x.Append(m.vbuf[:0])
		m.eff.set(m.keys.Gap(g.Cfg.ID, r.id, priority, x.Last), m.vbuf)
		if l.Gaps[priority]++; l.Gaps[priority] == 1 || x.Last < l.GapFloors[priority] {
			l.GapFloors[priority] = x.Last
		}
	}
	if l.Gaps[priority] == 0 {
		l.GapFloors[priority] = 0
	}
	l.dirty = true
	m.touchLane(g, r, l)
	m.setTaker(r, g.Cfg.ID, l.Gaps != [Priorities]uint32{})
}

// dropPassedGaps deletes the parts of gaps between the cursor's old and current positions.
func (m *Machine) dropPassedGaps(g *group, r *repo, l *lane, priority Priority, from Seq) error {
	passed, err := m.listGaps(g, r, l, priority, from+1, l.Cursors[priority], math.MaxInt)
	for _, x := range passed {
		m.replaceGap(g, r, l, priority, x, record.Gap{First: l.Cursors[priority] + 1, Last: x.Last})
	}
	return err
}

// reopenGaps queues the stored packets in the lane's gaps again for a seek. It affects only sequences > floor.
func (x *laneMover) reopenGaps(floor Seq) (done bool, err error) {
	m, g, r, l, priority := x.m, x.g, x.r, x.l, x.priority
	for floor < r.Priorities[priority].Last {
		gaps, err := m.listGaps(g, r, l, priority, floor+1, math.MaxUint64, 1)
		if err != nil || len(gaps) == 0 || x.left <= 0 {
			return len(gaps) == 0, err
		}
		rest := record.Gap{First: gaps[0].First, Last: max(floor, gaps[0].First-1)}
		list, err := m.listNewest(r, priority, rest.Last, gaps[0].Last, x.left)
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
