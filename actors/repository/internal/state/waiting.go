package state

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/storage"
)

// ListRedriven returns the redriven packets of one lane and priority that follow the given sequence, up to the given
// limit.
func (st *Partition) ListRedriven(g *Group, r *Repo, priority record.Priority, after record.Seq, limit int) (list []record.Redriven, err error) {
	lower := bytes.Clone(st.Keys.Redriven(g.Cfg.ID, r.ID, priority, after+1))
	upper := storage.PrefixEnd(lower[:len(lower)-8])
	err = ScanChecked(st.Scan, lower, upper, func(k, v []byte) (bool, error) {
		x := record.Redriven{Seq: record.LastSeqOf(k)}
		if err := x.Decode(v); err != nil {
			return false, Corrupt(k, err.Error())
		}
		list = append(list, x)
		return len(list) < limit, nil
	})
	return list, err
}

// LoadRedriven returns the lane's redriven packet with the given sequence, or nil.
func (st *Partition) LoadRedriven(g *Group, r *Repo, priority record.Priority, seq record.Seq) (*record.Redriven, error) {
	list, err := st.ListRedriven(g, r, priority, seq-1, 1)
	if err != nil || len(list) == 0 || list[0].Seq != seq {
		return nil, err
	}
	return &list[0], nil
}

// NextWaiting returns the lane's first waiting packet of a priority that follows the given sequence. The packet may
// be published or redriven. The result's sequence is 0 if there is no such packet.
func (st *Partition) NextWaiting(g *Group, r *Repo, l *Lane, priority record.Priority, after record.Seq) (record.Packet, error) {
	h, err := st.PublishedAfter(g, r, l, priority, after)
	if err != nil || l.Redriven[priority] == 0 {
		return l.withEndedWait(h), err
	}
	list, err := st.ListRedriven(g, r, priority, after, 1)
	if err != nil || len(list) == 0 || h.Info.Seq != 0 && h.Info.Seq < list[0].Seq {
		return l.withEndedWait(h), err
	}
	return l.withEndedWait(list[0].Packet()), nil
}

// FindWaiting returns the packet that waits in the lane under the given sequence. The result's sequence is 0 if there is none.
func (st *Partition) FindWaiting(g *Group, r *Repo, l *Lane, seq record.Seq) (record.Packet, record.Priority, error) {
	for priority := range record.Priority(record.Priorities) {
		if seq <= l.Cursors[priority] || !HasWaiting(r, l, priority) {
			continue
		}
		if x, err := st.NextWaiting(g, r, l, priority, seq-1); err != nil || x.Info.Seq == seq {
			return x, priority, err
		}
	}
	return record.Packet{}, 0, nil
}

// withEndedWait returns the packet with the delivery time that applies in this lane.
func (l *Lane) withEndedWait(p record.Packet) record.Packet {
	p.Info.DeliverAtMs = l.EndedWait.Limit(p.Info.Seq, p.Info.DeliverAtMs)
	return p
}

// ListWaiting returns the waiting packets of one lane and priority in (after, upTo], up to the given limit. The list
// includes both published and redriven packets.
func (st *Partition) ListWaiting(g *Group, r *Repo, l *Lane, priority record.Priority, after, upTo record.Seq, limit int) (list []record.Packet, err error) {
	var redriven []record.Redriven
	if n := min(limit, int(l.Redriven[priority])); n > 0 {
		if redriven, err = st.ListRedriven(g, r, priority, after, n); err != nil {
			return nil, err
		}
	}
	add := func(x record.Packet) bool {
		for len(redriven) > 0 && redriven[0].Seq < x.Info.Seq && len(list) < limit {
			list, redriven = append(list, l.withEndedWait(redriven[0].Packet())), redriven[1:]
		}
		if x.Info.Seq > upTo || len(list) == limit {
			return false
		}
		list = append(list, l.withEndedWait(x))
		return true
	}
	if l.IsSparse(priority) {
		taken, err := st.ListPublished(g, r, l, priority, after, upTo, limit)
		if err != nil {
			return nil, err
		}
		for i := range taken {
			add(taken[i])
		}
	} else if err := st.eachPacket(r, l, priority, after, add); err != nil {
		return nil, err
	}
	add(record.Packet{Info: record.RunPacket{Seq: upTo + 1}}) // a sentinel that flushes the remaining redriven packets
	return list, nil
}

// AppendWaitingSeqs appends the sequences of a priority's waiting packets up to the given one, including the earlier sequences of
// redriven packets. It allocates nothing for most lanes.
func (st *Partition) AppendWaitingSeqs(dst []record.Seq, g *Group, r *Repo, l *Lane, priority record.Priority, upTo record.Seq) ([]record.Seq, error) {
	after := l.Cursors[priority]
	if l.Redriven[priority] == 0 && !l.IsSparse(priority) {
		err := st.eachPacket(r, l, priority, after, func(p record.Packet) bool {
			if p.Info.Seq <= upTo {
				dst = append(dst, p.Info.Seq)
			}
			return p.Info.Seq < upTo
		})
		return dst, err
	}
	list, err := st.ListWaiting(g, r, l, priority, after, upTo, int(min(upTo-after, math.MaxInt32)))
	for i := range list {
		dst = append(dst, list[i].Seqs()...)
	}
	return dst, err
}

// eachPacket visits a priority's packets above after, until visit returns false.
func (st *Partition) eachPacket(r *Repo, l *Lane, priority record.Priority, after record.Seq, visit func(record.Packet) bool) error {
	for w := st.IterateRuns(r, l, priority, after+1); ; {
		x, err := w.Next()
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

// listTaken returns the packets in (after, upTo] of a lane that filters by kind, up to the given limit.
func (st *Partition) listTaken(g *Group, r *Repo, l *Lane, priority record.Priority, after, upTo record.Seq, limit int) (list []record.Packet, err error) {
	if limit = int(min(uint64(limit), l.Taken[priority])); limit == 0 || after >= upTo {
		return nil, nil
	}
	lower := bytes.Clone(st.Keys.Taken(g.Cfg.ID, r.ID, priority, after+1))
	upper := append(bytes.Clone(st.Keys.Taken(g.Cfg.ID, r.ID, priority, upTo)), 0)
	var x record.Run
	var failed error
	err = st.Scan(lower, upper, func(k, v []byte) bool {
		if x.Decode(v) != nil || uint64(x.First()) != binary.BigEndian.Uint64(k[len(k)-8:]) {
			failed = Corrupt(k, "taken packet")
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

// ListStored returns a priority's stored packets in (after, upTo], up to the given limit.
func (st *Partition) ListStored(r *Repo, priority record.Priority, after, upTo record.Seq, limit int) ([]record.Packet, error) {
	return st.listStoredBy(r, priority, after, upTo, limit, PacketsPerScan)
}

// listStoredBy returns a priority's stored packets in (after, upTo], up to the given limit. Each scan reads about perScan packets.
func (st *Partition) listStoredBy(r *Repo, priority record.Priority, after, upTo record.Seq, limit, perScan int) (list []record.Packet, err error) {
	s := &r.Priorities[priority]
	if s.Count == 0 {
		return nil, nil
	}
	after = max(after, s.First-1)
	w := st.IterateRuns(r, nil, priority, after+1)
	for w.PerScan = perScan; after < upTo && len(list) < limit; {
		x, err := w.Next()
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

// ListPublished returns a lane's published packets in (after, upTo], up to the given limit.
func (st *Partition) ListPublished(g *Group, r *Repo, l *Lane, priority record.Priority, after, upTo record.Seq, limit int) ([]record.Packet, error) {
	if l.ByKind {
		return st.listTaken(g, r, l, priority, after, upTo, limit)
	}
	if l.Gaps[priority] > 0 {
		return st.ListOutsideGaps(g, r, l, priority, after, upTo, limit)
	}
	return st.ListStored(r, priority, after, upTo, limit)
}

// PublishedAfter returns a lane's first published packet of a priority above seq. Its sequence is 0
// if there is none.
func (st *Partition) PublishedAfter(g *Group, r *Repo, l *Lane, priority record.Priority, seq record.Seq) (record.Packet, error) {
	if !l.IsSparse(priority) {
		return st.PacketAfter(r, l, priority, seq)
	}
	list, err := st.ListPublished(g, r, l, priority, seq, math.MaxUint64, 1)
	if len(list) == 0 {
		return record.Packet{}, err
	}
	return list[0], nil
}

// WaitsFor reports whether a stored published packet waits in a lane, or is leased there.
func (st *Partition) WaitsFor(g *Group, r *Repo, l *Lane, priority record.Priority, seq record.Seq) (bool, error) {
	if seq <= l.Cursors[priority] || l.ByKind && l.Taken[priority] == 0 {
		return false, nil
	}
	if !l.ByKind {
		gaps, err := st.ListGaps(g, r, l, priority, seq, seq, 1)
		return len(gaps) == 0, err
	}
	_, ok, err := st.Get(st.Keys.Taken(g.Cfg.ID, r.ID, priority, seq))
	return ok, err
}

// LoadLaneAndWaits returns a group's lane, and whether a stored published packet waits there.
func (st *Partition) LoadLaneAndWaits(g *Group, r *Repo, priority record.Priority, seq record.Seq) (l *Lane, waits bool, err error) {
	if l, err = st.LoadLane(g, r); err == nil {
		waits, err = st.WaitsFor(g, r, l, priority, seq)
	}
	return l, waits, err
}

// HasStored reports whether a priority has a stored packet in (after, upTo].
func (st *Partition) HasStored(r *Repo, priority record.Priority, after, upTo record.Seq) (bool, error) {
	list, err := st.ListStored(r, priority, after, upTo, 1)
	return len(list) > 0, err
}

// FindPublished returns the retained packet that has the given sequence. The result's sequence is 0 if there is no such packet.
func (st *Partition) FindPublished(r *Repo, seq record.Seq) (record.Packet, record.Priority, error) {
	for priority := range record.Priority(record.Priorities) {
		if s := &r.Priorities[priority]; s.Count == 0 || seq < s.First || seq > s.Last {
			continue
		}
		if x, err := st.PacketAfter(r, nil, priority, seq-1); err != nil || x.Info.Seq == seq {
			return x, priority, err
		}
	}
	return record.Packet{}, 0, nil
}

// PublishedWaits reports whether a retained packet waits for a group, or for a group yet to be created.
// It returns false only for a kept packet, or if pending seeks or purges remove the packet from all remaining groups.
func (st *Partition) PublishedWaits(r *Repo, priority record.Priority, x *record.Packet) (bool, error) {
	if waits, skipped, err := st.waitsAfterMarks(r, priority, x); waits || skipped || err != nil {
		return waits, err
	}
	if kept, err := st.isKept(r, priority, x.Info.Seq); !kept || err != nil {
		return true, err
	}
	if x.AcceptedMs >= st.NamespaceOf(r).HeldFromMs(r) {
		return true, nil // a seek is about to make it wait
	}
	c, err := st.ClaimsAbove(r, priority, x.Info.Seq-1)
	if err != nil {
		return false, err
	}
	return c.Has(x.Info.Seq)
}

// IsSparse reports whether the lane may exclude some of the stored packets above its cursor.
func (l *Lane) IsSparse(priority record.Priority) bool { return l.ByKind || l.Gaps[priority] > 0 }

// ListGaps returns the lane's gaps that overlap [from, upTo], up to the given limit.
func (st *Partition) ListGaps(g *Group, r *Repo, l *Lane, priority record.Priority, from, upTo record.Seq, limit int) (list []record.Gap, err error) {
	if limit = min(limit, int(l.Gaps[priority])); limit == 0 {
		return nil, nil
	}
	lower := CloneKey(st.Keys.Gap(g.Cfg.ID, r.ID, priority, max(from, l.GapFloors[priority])))
	err = ScanChecked(st.Scan, lower, storage.PrefixEnd(lower[:len(lower)-8]), func(k, v []byte) (bool, error) {
		x := record.Gap{Last: record.LastSeqOf(k)}
		if err := x.Decode(v); err != nil || x.First > upTo {
			return false, CorruptIf(k, err)
		}
		list = append(list, x)
		return len(list) < limit, nil
	})
	return list, err
}

// ListOutsideGaps returns a priority's stored packets in (after, upTo], except those that were superseded or cancelled in this lane.
func (st *Partition) ListOutsideGaps(g *Group, r *Repo, l *Lane, priority record.Priority, after, upTo record.Seq, limit int) (list []record.Packet, err error) {
	for after < upTo && len(list) < limit {
		gaps, err := st.ListGaps(g, r, l, priority, after+1, upTo, 1)
		if err != nil {
			return nil, err
		}
		end, next := upTo, upTo
		if len(gaps) > 0 {
			end, next = max(gaps[0].First-1, after), gaps[0].Last
		}
		// Limit the read-ahead, so that the scan does not iterate over the tombstones of the runs in the next gap.
		stored, err := st.listStoredBy(r, priority, after, end, limit-len(list), min(limit-len(list), int(min(end-after, PacketsPerScan))))
		if err != nil {
			return nil, err
		}
		list, after = append(list, stored...), next
	}
	return list, nil
}
