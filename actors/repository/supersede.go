package repository

import (
	"cmp"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// A group with NewestBy has three records for each waiting packet with a value. The first is its record.Valued. The second is the
// metadata of the oldest packet that it represents. The third maps the value's hash to the newest packet with that value. Apply
// writes these records when the packet is published, because Apply never reads payloads from the log.
//
// A packet is outdated if a newer packet has the same value (record.Valued.Outdates). Usually it is superseded as soon
// as both are published. A packet in flight stays until its lease ends. In a lane with a pending seek or purge, the
// packet stays until the following comparison (compare.go). Packets with the same value that do not outdate each other
// are peers. The latest peer counts as the newest packet, and each peer links to the previous peer.

// arrival is a packet that the current publish command has accepted, and that has a NewestBy value in one group.
type arrival struct {
	g *group
	valuedPacket
}

// valuedPacket holds the data from which a waiting packet's Valued and metadata records are built.
type valuedPacket struct {
	priority   Priority
	seq        Seq
	acceptedMs int64
	ttlMs      uint64
	foundValue
}

// supersession collects the superseded packets of one lane, so that they can be removed together.
type supersession struct {
	m          *Machine
	g          *group
	r          *repo
	l          *lane
	deferred   bool // no packet is superseded now, because a comparison walk will follow
	afterLease bool // the packets were in a lease that has just ended
	gone       [Priorities][]Seq
}

// noteArrival adds the packet that was just accepted to m.arrivals, if it has a value in this group.
func (m *Machine) noteArrival(g *group, r *repo, p *commandPacket) error {
	if !m.supersedes(g) {
		return nil
	}
	var parsed wire.Packet
	_ = parsed.Parse(p.fields) // the leader has validated the packet
	found, ok := findValue(&parsed, g.Cfg.NewestBy, m.levelCombined())
	if !ok {
		return nil
	}
	m.arrivals = append(m.arrivals, arrival{g, valuedPacket{Priority(p.flags & record.PacketPriorityMask), r.LastSeq, m.logTimeMs, p.ttlMs, found}})
	return m.rememberLatest(g, r, found.hash, &parsed)
}

// compareArrivals compares the packets in m.arrivals with the repository's waiting packets. The new runs must already be stored.
func (m *Machine) compareArrivals(r *repo) (err error) {
	slices.SortStableFunc(m.arrivals, func(a, b arrival) int { return cmp.Compare(a.g.Cfg.ID, b.g.Cfg.ID) })
	for rest := m.arrivals; len(rest) > 0 && err == nil; {
		s := supersession{m: m, g: rest[0].g, r: r, deferred: rest[0].g.willMove(r.id)}
		s.l, err = m.loadLane(s.g, r)
		for ; len(rest) > 0 && rest[0].g == s.g && err == nil; rest = rest[1:] {
			err = s.compare(s.setValue(nil, &rest[0].valuedPacket))
		}
		if err == nil {
			err = s.finish()
		}
	}
	clear(m.arrivals)
	m.arrivals = m.arrivals[:0]
	return err
}

// setValue stores a packet's record.Valued. v is the previous record, or nil. The count of superseded packets is kept.
func (s *supersession) setValue(v *record.Valued, p *valuedPacket) *record.Valued {
	if v == nil {
		v = &record.Valued{Priority: p.priority, Seq: p.seq, Oldest: p.seq, SinceMs: p.acceptedMs}
		if len(p.metadata) > 0 {
			s.m.eff.set(s.m.keys.OldestMetadata(s.g.Cfg.ID, s.r.id, p.seq), p.metadata)
		}
		s.l.Valued, s.l.dirty = s.l.Valued+1, true
		s.m.touchLane(s.g, s.r, s.l)
	}
	if v.Hash = p.hash; s.m.levelCombined() {
		v.Age, v.TTLMs = p.age, p.ttlMs
	}
	s.m.storeValued(s.g, s.r, v)
	return v
}

// compare supersedes v if a newer packet has the same value. Otherwise it supersedes the older packets with that value.
func (s *supersession) compare(v *record.Valued) error {
	newest, err := s.m.newestWith(s.g, s.r, s.l, v.Hash)
	if err != nil || !v.HasValue() {
		return err
	}
	known := len(newest)
	newest = slices.DeleteFunc(newest, func(x *record.Valued) bool { return x.Seq == v.Seq })
	if successor := successorIn(newest, v); successor != nil {
		if s.supersede(v, successor); len(newest) < known {
			s.m.linkPeers(s.g, s.r, newest)
		}
		return nil
	}
	peers := []*record.Valued{v}
	for _, x := range newest {
		if v.Outdates(x) {
			s.supersede(x, v)
		} else {
			peers = append(peers, x)
		}
	}
	s.m.linkPeers(s.g, s.r, peers)
	return nil
}

// linkPeers stores the newest packets that share one value as a linked list.
func (m *Machine) linkPeers(g *group, r *repo, peers []*record.Valued) {
	slices.SortFunc(peers, func(a, b *record.Valued) int { return cmp.Compare(a.Seq, b.Seq) })
	previous := &record.Valued{}
	for _, v := range peers {
		if v.PeerSeq != previous.Seq {
			v.PeerPriority, v.PeerSeq = previous.Priority, previous.Seq
			m.storeValued(g, r, v)
		}
		previous = v
	}
	m.vbuf = previous.AppendPlace(m.vbuf[:0])
	m.eff.set(m.keys.Newest(g.Cfg.ID, r.id, previous.Hash), m.vbuf)
}

// supersede replaces the old packet with its successor and records the outcome, unless the old packet cannot leave the lane yet.
func (s *supersession) supersede(old, successor *record.Valued) {
	m, g, r, l := s.m, s.g, s.r, s.l
	leased := l.leaseCovers(old.Priority, old.Seq)
	if s.deferred || leased && !g.Cfg.StopSuperseded || !m.mayBeSuperseded(l, old) {
		return
	}
	if leased {
		m.revokeLease(g, r, l, RevokedBySuccessor, old.Seq)
	} else if !s.afterLease && l.BlockedSeq != old.Seq { // the successor inherits the waiting time only from an undelivered packet
		successor.SinceMs = min(successor.SinceMs, old.SinceMs)
	}
	if l.BlockedSeq == old.Seq { // unblock the lane, but keep the dead letter
		l.BlockedSeq = 0
	}
	if old.Oldest != successor.Oldest { // after a seek both packets can share one metadata record, which must then stay
		m.eff.delete(m.keys.OldestMetadata(g.Cfg.ID, r.id, max(old.Oldest, successor.Oldest)))
	}
	successor.Replaces, successor.Oldest = successor.Replaces+1+old.Replaces, min(successor.Oldest, old.Oldest)
	m.deleteValued(g, r, l, old)
	m.storeValued(g, r, successor)
	m.noteWait(l, successor)
	s.gone[old.Priority] = append(s.gone[old.Priority], old.Seq)
	m.storeUnprocessed(g, r, []Seq{old.Seq}, record.Outcome{Skipped: byte(skippedBySuccessor), Successor: successor.Seq})
	m.wakeCallers(g, r, old.Seq)
}

// mayBeSuperseded is false below LevelCombined for a packet that is, or was, the dead letter that blocks its lane.
func (m *View) mayBeSuperseded(l *lane, v *record.Valued) bool {
	return m.levelCombined() || l.BlockedSeq != v.Seq && !l.isRedrivenInPlace(v.Priority, v.Seq)
}

// finish takes the superseded packets out of the lane.
func (s *supersession) finish() (err error) {
	for priority := range Priority(Priorities) {
		seqs := s.gone[priority]
		if len(seqs) == 0 {
			continue
		}
		slices.Sort(seqs)
		list := make([]record.Packet, len(seqs))
		for i, seq := range seqs {
			if list[i], err = s.m.packetAfter(s.r, nil, priority, seq-1); err != nil {
				return err
			}
			if list[i].Info.Seq != seq {
				return corrupt(s.m.keys.Valued(s.g.Cfg.ID, s.r.id, priority, seq), "value of a packet that is not stored")
			}
		}
		if err := s.m.takeFromLane(s.g, s.r, s.l, priority, list); err != nil {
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
	list, err := m.listValued(g, r, l, l.LeasePriority, l.Cursors[l.LeasePriority], l.LeaseLast)
	if err != nil {
		return err
	}
	s := supersession{m: m, g: g, r: r, l: l, afterLease: true}
	for i := range list {
		v, err := m.loadValued(g, r, l, l.LeasePriority, list[i].Seq) // reload the record, because an earlier iteration may have changed it
		if v != nil {
			err = s.compare(v)
		}
		if err != nil {
			return err
		}
	}
	return s.finish()
}

// supersedeRevoked calls supersedeOutdated for each lease that a cancel or an erase has just revoked.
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
	m.eff.set(m.keys.Valued(g.Cfg.ID, r.id, v.Priority, v.Seq), m.vbuf)
}

// deleteNewest removes v from the list of the newest packets with its value.
func (m *Machine) deleteNewest(g *group, r *repo, l *lane, v *record.Valued) error {
	newest, err := m.newestWith(g, r, l, v.Hash)
	switch at := slices.IndexFunc(newest, func(x *record.Valued) bool { return x.Seq == v.Seq }); {
	case at < 0:
	case len(newest) == 1:
		m.eff.delete(m.keys.Newest(g.Cfg.ID, r.id, v.Hash))
	default:
		m.linkPeers(g, r, slices.Delete(newest, at, at+1))
	}
	return err
}

// deleteValued deletes only the record.Valued. The metadata and the newest-packet record remain, because a successor inherits them.
func (m *Machine) deleteValued(g *group, r *repo, l *lane, v *record.Valued) {
	m.eff.delete(m.keys.Valued(g.Cfg.ID, r.id, v.Priority, v.Seq))
	if l.Valued--; l.LongestWait[v.Priority].Seq == v.Seq {
		l.LongestWait[v.Priority] = record.Wait{}
	}
	l.dirty = true
	m.touchLane(g, r, l)
}

// forgetValues deletes all records of the packets in (after, upTo], which leave the lane without a successor.
func (m *Machine) forgetValues(g *group, r *repo, l *lane, priority Priority, after, upTo Seq) error {
	list, err := m.listValued(g, r, l, priority, after, upTo)
	for i := 0; i < len(list) && err == nil; i++ {
		v := &list[i]
		err = m.deleteNewest(g, r, l, v)
		m.eff.delete(m.keys.OldestMetadata(g.Cfg.ID, r.id, v.Oldest))
		m.deleteValued(g, r, l, v)
	}
	return err
}
