package repository

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/storage"
)

// listRedriven returns at most limit redriven packets of one lane and priority with sequences above
// after.
func (m *View) listRedriven(g *group, r *repo, priority Priority, after Seq, limit int) (list []record.Redriven, err error) {
	lower := bytes.Clone(m.keys.Redriven(g.Cfg.ID, r.id, priority, after+1))
	upper := storage.PrefixEnd(lower[:len(lower)-8])
	err = scanChecked(m.scan, lower, upper, func(k, v []byte) (bool, error) {
		x := record.Redriven{Seq: record.LastSeqOf(k)}
		if err := x.Decode(v); err != nil {
			return false, corrupt(k, err.Error())
		}
		list = append(list, x)
		return len(list) < limit, nil
	})
	return list, err
}

// loadRedriven returns the lane's redriven packet with the given sequence, or nil.
func (m *View) loadRedriven(g *group, r *repo, priority Priority, seq Seq) (*record.Redriven, error) {
	list, err := m.listRedriven(g, r, priority, seq-1, 1)
	if err != nil || len(list) == 0 || list[0].Seq != seq {
		return nil, err
	}
	return &list[0], nil
}

// nextWaiting returns the lane's first waiting packet of a priority above after, published or
// redriven. Its sequence is 0 if there is none.
func (m *View) nextWaiting(g *group, r *repo, l *lane, priority Priority, after Seq) (record.Packet, error) {
	h, err := m.publishedAfter(g, r, l, priority, after)
	if err != nil || l.Redriven[priority] == 0 {
		return h, err
	}
	list, err := m.listRedriven(g, r, priority, after, 1)
	if err != nil || len(list) == 0 || h.Info.Seq != 0 && h.Info.Seq < list[0].Seq {
		return h, err
	}
	return list[0].Packet(), nil
}

// listWaiting returns at most limit waiting packets of one lane and priority with sequences in
// (after, upTo], published and redriven ones merged.
func (m *View) listWaiting(g *group, r *repo, l *lane, priority Priority, after, upTo Seq, limit int) (list []record.Packet, err error) {
	var redriven []record.Redriven
	if n := min(limit, int(l.Redriven[priority])); n > 0 {
		if redriven, err = m.listRedriven(g, r, priority, after, n); err != nil {
			return nil, err
		}
	}
	add := func(x record.Packet) bool {
		for len(redriven) > 0 && redriven[0].Seq < x.Info.Seq && len(list) < limit {
			list, redriven = append(list, redriven[0].Packet()), redriven[1:]
		}
		if x.Info.Seq > upTo || len(list) == limit {
			return false
		}
		list = append(list, x)
		return true
	}
	if l.isSparse(priority) {
		taken, err := m.listPublished(g, r, l, priority, after, upTo, limit)
		if err != nil {
			return nil, err
		}
		for i := range taken {
			add(taken[i])
		}
	} else if err := m.eachPacket(r, l, priority, after, add); err != nil {
		return nil, err
	}
	add(record.Packet{Info: record.RunPacket{Seq: upTo + 1}}) // a sentinel that flushes the remaining redriven packets
	return list, nil
}

// eachPacket visits a priority's packets above after, until visit returns false.
func (m *View) eachPacket(r *repo, l *lane, priority Priority, after Seq, visit func(record.Packet) bool) error {
	for w := m.iterateRuns(r, l, priority, after+1); ; {
		x, err := w.next()
		if err != nil || x == nil {
			return err
		}
		for i := x.IndexAbove(after); i < len(x.Packets); i++ {
			if !visit(x.Packet(i)) {
				return nil
			}
		}
	}
}

// listTaken returns at most limit packets with sequences in (after, upTo] that have a record.
func (m *View) listTaken(g *group, r *repo, l *lane, priority Priority, after, upTo Seq, limit int) (list []record.Packet, err error) {
	if limit = int(min(uint64(limit), l.Taken[priority])); limit == 0 || after >= upTo {
		return nil, nil
	}
	lower := bytes.Clone(m.keys.Taken(g.Cfg.ID, r.id, priority, after+1))
	upper := append(bytes.Clone(m.keys.Taken(g.Cfg.ID, r.id, priority, upTo)), 0)
	var x record.Run
	var failed error
	err = m.scan(lower, upper, func(k, v []byte) bool {
		if x.Decode(v) != nil || uint64(x.First()) != binary.BigEndian.Uint64(k[len(k)-8:]) {
			failed = corrupt(k, "taken packet")
			return false
		}
		list = append(list, x.Packet(0))
		return len(list) < limit
	})
	if failed != nil {
		return nil, failed
	}
	return list, err
}

// listStored returns at most limit stored packets of a priority with sequences in (after, upTo].
func (m *View) listStored(r *repo, priority Priority, after, upTo Seq, limit int) ([]record.Packet, error) {
	return m.listStoredBy(r, priority, after, upTo, limit, packetsPerScan)
}

// listStoredBy is like listStored, but each scan stops once it has read perScan packets.
func (m *View) listStoredBy(r *repo, priority Priority, after, upTo Seq, limit, perScan int) (list []record.Packet, err error) {
	s := &r.Priorities[priority]
	if s.Count == 0 {
		return nil, nil
	}
	after = max(after, s.First-1)
	w := m.iterateRuns(r, nil, priority, after+1)
	for w.perScan = perScan; after < upTo && len(list) < limit; {
		x, err := w.next()
		if err != nil || x == nil {
			return list, err
		}
		for i := x.IndexAbove(after); i < len(x.Packets) && x.Packets[i].Seq <= upTo && len(list) < limit; i++ {
			list = append(list, x.Packet(i))
		}
		after = x.Last()
	}
	return list, nil
}

// listPublished returns at most limit of a lane's published packets with sequences in (after, upTo].
func (m *View) listPublished(g *group, r *repo, l *lane, priority Priority, after, upTo Seq, limit int) ([]record.Packet, error) {
	if l.byKind {
		return m.listTaken(g, r, l, priority, after, upTo, limit)
	}
	if l.Gaps[priority] > 0 {
		return m.listOutsideGaps(g, r, l, priority, after, upTo, limit)
	}
	return m.listStored(r, priority, after, upTo, limit)
}

// publishedAfter returns a lane's first published packet of a priority above seq. Its sequence is 0
// if there is none.
func (m *View) publishedAfter(g *group, r *repo, l *lane, priority Priority, seq Seq) (record.Packet, error) {
	if !l.isSparse(priority) {
		return m.packetAfter(r, l, priority, seq)
	}
	list, err := m.listPublished(g, r, l, priority, seq, math.MaxUint64, 1)
	if len(list) == 0 {
		return record.Packet{}, err
	}
	return list[0], nil
}

// waitsFor reports whether a stored published packet waits in a lane, or is leased there.
func (m *View) waitsFor(g *group, r *repo, l *lane, priority Priority, seq Seq) (bool, error) {
	if seq <= l.Cursors[priority] || l.byKind && l.Taken[priority] == 0 {
		return false, nil
	}
	if !l.byKind {
		gaps, err := m.listGaps(g, r, l, priority, seq, seq, 1)
		return len(gaps) == 0, err
	}
	_, ok, err := m.get(m.keys.Taken(g.Cfg.ID, r.id, priority, seq))
	return ok, err
}

// loadLaneAndWaits returns a group's lane, and whether a stored published packet waits there.
func (m *View) loadLaneAndWaits(g *group, r *repo, priority Priority, seq Seq) (l *lane, waits bool, err error) {
	if l, err = m.loadLane(g, r); err == nil {
		waits, err = m.waitsFor(g, r, l, priority, seq)
	}
	return l, waits, err
}

// hasStored reports whether a priority has a stored packet in (after, upTo].
func (m *View) hasStored(r *repo, priority Priority, after, upTo Seq) (bool, error) {
	list, err := m.listStored(r, priority, after, upTo, 1)
	return len(list) > 0, err
}

// findPublished returns the retained packet with a sequence. Its sequence is 0 if there is none.
func (m *View) findPublished(r *repo, seq Seq) (record.Packet, Priority, error) {
	for priority := range Priority(Priorities) {
		if s := &r.Priorities[priority]; s.Count == 0 || seq < s.First || seq > s.Last {
			continue
		}
		if x, err := m.packetAfter(r, nil, priority, seq-1); err != nil || x.Info.Seq == seq {
			return x, priority, err
		}
	}
	return record.Packet{}, 0, nil
}

// publishedWaits reports whether a retained packet waits for a group, or for a group yet to be created.
// It returns false only for a kept packet, or if pending seeks or purges remove the packet from all remaining groups.
func (m *View) publishedWaits(r *repo, priority Priority, x *record.Packet) (bool, error) {
	if waits, skipped, err := m.waitsAfterMarks(r, priority, x); waits || skipped || err != nil {
		return waits, err
	}
	if kept, err := m.isKept(r, priority, x.Info.Seq); !kept || err != nil {
		return true, err
	}
	if x.AcceptedMs >= m.namespaceOf(r).heldFromMs(r) {
		return true, nil // a seek is about to make it wait
	}
	c, err := m.claimsAbove(r, priority, x.Info.Seq-1)
	if err != nil {
		return false, err
	}
	return c.has(x.Info.Seq)
}
