package repository

import (
	"cmp"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/messages/wire"
)

// A group with NewestBy has three records for each waiting packet that has a value: its record.Valued, the metadata
// of the oldest packet that it stands for, and, under the value's hash, the place of the newest packet with that
// value. Apply never reads payloads from the log, so it writes them when the packet is published.
//
// A packet is outdated if its value's newest packet is another one. Usually the publish of that packet supersedes it
// at once. A packet in flight stays until its lease ends, and one in a lane that waits for a seek or a purge stays until
// the comparison after that (compare.go).

// arrival is a packet that the current publish command has accepted for a group with NewestBy.
type arrival struct {
	g    *group
	rank Rank
	seq  Seq
	raw  []byte
}

// supersession collects the packets that leave one lane together.
type supersession struct {
	m    *Machine
	g    *group
	r    *repo
	l    *lane
	gone [Ranks][]Seq
}

// noteArrival is for the packet that was just accepted.
func (m *Machine) noteArrival(g *group, r *repo, p *commandPacket) {
	m.arrivals = append(m.arrivals, arrival{g, Rank(p.flags & record.PacketRankMask), r.LastSeq, p.fields})
}

// compareArrivals lets the noted packets of a repository supersede earlier ones. Their runs must be stored.
func (m *Machine) compareArrivals(r *repo) (err error) {
	slices.SortStableFunc(m.arrivals, func(a, b arrival) int { return cmp.Compare(a.g.Cfg.ID, b.g.Cfg.ID) })
	for rest := m.arrivals; len(rest) > 0 && err == nil; {
		s, n := supersession{m: m, g: rest[0].g, r: r}, 1
		for n < len(rest) && rest[n].g == s.g {
			n++
		}
		if s.l, err = m.loadLane(s.g, r); err == nil {
			err = s.add(rest[:n])
		}
		rest = rest[n:]
	}
	clear(m.arrivals)
	m.arrivals = m.arrivals[:0]
	return err
}

// newValue is the record of an arrival before it is stored. Those that a later arrival supersedes never are.
type newValue struct {
	record.Valued
	oldestRaw []byte // the payload of Oldest; nil: its metadata is stored already
}

// add compares a group's arrivals with the lane's packets and with each other.
func (s *supersession) add(arrivals []arrival) error {
	m, mayLeave := s.m, !s.g.willMove(s.r.id)
	var kept []newValue
	newest := map[record.ValueHash]int{} // in kept
	for _, a := range arrivals {
		var p wire.Packet
		_ = p.Parse(a.raw) // the leader has validated it
		hash, ok := s.g.Cfg.ValueOf(&p)
		if !ok {
			continue
		}
		x := newValue{record.Valued{Rank: a.rank, Seq: a.seq, Hash: hash, Oldest: a.seq, SinceMs: m.logTimeMs}, a.raw}
		if at, seen := newest[hash]; seen && mayLeave {
			s.replace(&kept[at].Valued, &x.Valued)
			kept[at].Valued = x.Valued
			continue
		}
		if mayLeave {
			if err := s.replaceStored(&x); err != nil {
				return err
			}
		}
		newest[hash], kept = len(kept), append(kept, x)
	}
	for i := range kept {
		s.store(&kept[i])
	}
	return s.finish()
}

// replaceStored lets an arrival supersede the lane's newest packet with its value, if that may leave.
func (s *supersession) replaceStored(x *newValue) error {
	m, g, r, l := s.m, s.g, s.r, s.l
	old, err := m.newestWith(g, r, l, x.Hash)
	if err != nil || old == nil || !s.release(old, &x.Valued) {
		return err
	}
	s.replace(old, &x.Valued)
	x.oldestRaw = nil
	m.deleteValued(g, r, l, old)
	return nil
}

// release reports whether an outdated packet may leave now, after revoking its lease if the group asks for that.
func (s *supersession) release(old, successor *record.Valued) bool {
	switch {
	case !s.l.mayBeSuperseded(old):
		return false
	case !s.l.leaseCovers(old.Rank, old.Seq):
		return true
	case s.g.Cfg.StopSuperseded:
		s.m.revokeLease(s.g, s.r, s.l, RevokedBySuccessor, old.Seq)
		old.SinceMs = successor.SinceMs // the wait has ended once, so it starts again
	}
	return s.g.Cfg.StopSuperseded
}

// mayBeSuperseded is false for a packet that is, or was, the dead letter that blocks its lane.
func (l *lane) mayBeSuperseded(v *record.Valued) bool {
	return l.BlockedSeq != v.Seq && !l.isRedrivenInPlace(v.Rank, v.Seq)
}

// replace makes successor stand for old too, and records old's outcome.
func (s *supersession) replace(old, successor *record.Valued) {
	successor.Replaces += 1 + old.Replaces
	successor.Oldest, successor.SinceMs = min(successor.Oldest, old.Oldest), min(successor.SinceMs, old.SinceMs)
	s.gone[old.Rank] = append(s.gone[old.Rank], old.Seq)
	s.m.storeUnprocessed(s.g, s.r, []Seq{old.Seq}, record.Outcome{Skipped: byte(skippedBySuccessor), Successor: successor.Seq})
	s.m.wakeCallers(s.g, s.r, old.Seq)
}

// pair orders a waiting packet and the newest other one with its value, and records the later one as the newest. older
// is nil if there is no other, as after a successor was cancelled.
func (s *supersession) pair(v *record.Valued) (older, newer *record.Valued, err error) {
	switch other, err := s.m.newestWith(s.g, s.r, s.l, v.Hash); {
	case err != nil || other != nil && other.Seq == v.Seq:
		return nil, nil, err
	case other != nil && other.Seq > v.Seq:
		return v, other, nil
	default:
		s.m.storeNewest(s.g, s.r, v)
		return other, v, nil
	}
}

// replaceWaiting is replace for two packets whose records are stored.
func (s *supersession) replaceWaiting(old, successor *record.Valued) {
	m := s.m
	if old.Oldest != successor.Oldest { // a seek can bring back the successor's oldest packet
		m.eff.delete(m.keys.OldestMetadata(s.g.Cfg.ID, s.r.id, max(old.Oldest, successor.Oldest)))
	}
	s.replace(old, successor)
	m.storeValued(s.g, s.r, successor)
	m.deleteValued(s.g, s.r, s.l, old)
}

// store writes the records of an arrival that waits.
func (s *supersession) store(x *newValue) {
	m, id := s.m, s.g.Cfg.ID
	m.storeValued(s.g, s.r, &x.Valued)
	m.storeNewest(s.g, s.r, &x.Valued)
	var p wire.Packet
	if p.Parse(x.oldestRaw) == nil && p.MetadataPairs > 0 {
		m.vbuf = record.AppendMetadata(m.vbuf[:0], &p, m.levelCombined())
		m.eff.set(m.keys.OldestMetadata(id, s.r.id, x.Oldest), m.vbuf)
	}
	s.l.Valued++
	s.l.dirty = true
	m.touchLane(s.g, s.r, s.l)
}

// finish takes the superseded packets out of the lane.
func (s *supersession) finish() (err error) {
	for rank := range Rank(Ranks) {
		seqs := s.gone[rank]
		if len(seqs) == 0 {
			continue
		}
		slices.Sort(seqs)
		list := make([]record.Packet, len(seqs))
		for i, seq := range seqs {
			if list[i], err = s.m.packetAfter(s.r, nil, rank, seq-1); err != nil {
				return err
			}
			if list[i].Info.Seq != seq {
				return corrupt(s.m.keys.Valued(s.g.Cfg.ID, s.r.id, rank, seq), "value of a packet that is not stored")
			}
		}
		if err := s.m.takeFromLane(s.g, s.r, s.l, rank, list); err != nil {
			return err
		}
		s.m.eff.Results.countSuperseded(s.g.Cfg.ID, len(list))
	}
	return nil
}

// supersedeOutdated supersedes the outdated packets of the lease that has just ended.
func (m *Machine) supersedeOutdated(g *group, r *repo, l *lane) error {
	if l.Valued == 0 || !m.supersedes(g) || g.willMove(r.id) {
		return nil
	}
	list, err := m.listValued(g, r, l, l.LeaseRank, l.Cursors[l.LeaseRank], l.LeaseLast)
	if err != nil {
		return err
	}
	s := supersession{m: m, g: g, r: r, l: l}
	for i := range list {
		old, successor, err := s.pair(&list[i])
		if err != nil {
			return err
		}
		if old != nil && l.mayBeSuperseded(old) {
			old.SinceMs = successor.SinceMs
			s.replaceWaiting(old, successor)
		}
	}
	return s.finish()
}

// supersedeRevoked is supersedeOutdated for the leases that a cancel or an erase has just revoked.
func (m *Machine) supersedeRevoked(r *repo, revoked []Revocation) error {
	for _, x := range revoked {
		g := m.group(x.Group)
		l, err := m.loadLane(g, r)
		if err == nil {
			err = m.supersedeOutdated(g, r, l)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (m *Machine) storeValued(g *group, r *repo, v *record.Valued) {
	m.vbuf = v.Append(m.vbuf[:0])
	m.eff.set(m.keys.Valued(g.Cfg.ID, r.id, v.Rank, v.Seq), m.vbuf)
}

func (m *Machine) storeNewest(g *group, r *repo, v *record.Valued) {
	m.vbuf = v.AppendPlace(m.vbuf[:0])
	m.eff.set(m.keys.Newest(g.Cfg.ID, r.id, v.Hash), m.vbuf)
}

// deleteNewest deletes the record that names v as the newest packet with its value, if there is one.
func (m *Machine) deleteNewest(g *group, r *repo, v *record.Valued) error {
	key, newest := m.keys.Newest(g.Cfg.ID, r.id, v.Hash), record.Valued{}
	_, err := m.getRecord(key, newest.DecodePlace)
	if newest.Seq == v.Seq {
		m.eff.delete(key)
	}
	return err
}

// deleteValued deletes only the record.Valued. A successor takes over the other two records.
func (m *Machine) deleteValued(g *group, r *repo, l *lane, v *record.Valued) {
	m.eff.delete(m.keys.Valued(g.Cfg.ID, r.id, v.Rank, v.Seq))
	l.Valued--
	l.dirty = true
	m.touchLane(g, r, l)
}

// forgetValues deletes all records of the packets in (after, upTo], which leave the lane without a successor.
func (m *Machine) forgetValues(g *group, r *repo, l *lane, rank Rank, after, upTo Seq) error {
	list, err := m.listValued(g, r, l, rank, after, upTo)
	for i := 0; i < len(list) && err == nil; i++ {
		v := &list[i]
		err = m.deleteNewest(g, r, v)
		m.eff.delete(m.keys.OldestMetadata(g.Cfg.ID, r.id, v.Oldest))
		m.deleteValued(g, r, l, v)
	}
	return err
}

// pickNewest completes m.picked in a lane whose packets have values. It ends the list before the first debounced
// packet; if that is the head, readyMs is the end of its wait.
func (m *Machine) pickNewest(g *group, r *repo, l *lane, rank Rank) (readyMs int64, err error) {
	for i := range m.picked {
		x := &m.picked[i]
		untilMs, err := m.debouncedUntil(g, r, l, rank, x.Seq, x.AcceptedMs)
		if err != nil || untilMs > m.logTimeMs {
			m.picked = m.picked[:i]
			return untilMs, err
		}
		if x.Replaces, err = m.replacedBy(g, r, l, rank, x.Seq); err != nil {
			return 0, err
		}
	}
	return 0, nil
}
