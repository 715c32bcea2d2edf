package repository

import (
	"cmp"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// A packet's "value" is the field that its group's NewestBy selects. Each waiting packet with a value has three records. The first is a
// record.Valued. The second holds the metadata of the oldest packet that this packet has superseded, or else its own metadata. The third
// maps the value's hash to the newest packet with that value. Apply writes these records when the packet is published, because Apply never
// reads payloads from the log.
//
// A packet is outdated if a newer packet has the same value (record.Valued.Outdates). Usually the outdated packet is superseded as soon as
// both are published. If it is in flight, it stays until its lease ends. In a lane with a pending seek or purge, the packet stays until the
// following comparison (compare.go). Two packets with the same value are "peers" if neither is known to be newer. The latest peer counts as
// the newest packet, and each peer links to the previous peer.

// arrival is a packet that the current publish command has accepted, and that has a NewestBy value in one group.
type arrival struct {
	g *state.Group
	valuedPacket
}

// valuedPacket describes a waiting packet that has the field by which its group supersedes packets (NewestBy).
type valuedPacket struct {
	priority   Priority
	seq        Seq
	acceptedMs int64
	dueMs      int64 // the end of its delay
	ttlMs      uint64
	state.FoundValue
}

// supersession collects the superseded packets of one lane, so that they can be removed together.
type supersession struct {
	m          *Machine
	g          *state.Group
	r          *state.Repo
	l          *state.Lane
	deferred   bool // a comparison walk will follow, or NewestBy is off: see defers
	afterLease bool // the packets were in a lease that has just ended
	gone       [Priorities][]Seq
}

// noteArrival adds a newly accepted packet to m.arrivals, if it has the field by which the group supersedes packets (NewestBy).
func (m *Machine) noteArrival(g *state.Group, r *state.Repo, p *commandPacket) error {
	if !m.state.Supersedes(g) {
		return nil
	}
	var parsed wire.Packet
	_ = parsed.Parse(p.fields) // the leader has validated the packet
	found, ok := m.state.FindValue(&parsed, g.Cfg.NewestBy)
	if !ok {
		return nil
	}
	now := m.state.LogTimeMs
	m.arrivals = append(m.arrivals, arrival{g, valuedPacket{Priority(p.flags & record.PacketPriorityMask), r.LastSeq, now, now + int64(p.deliverAfterMs), p.ttlMs, found}})
	return m.rememberLatest(g, r, found.Hash, &parsed)
}

// compareArrivals lets the newly accepted packets supersede waiting packets with the same value. The new packets must already be stored.
func (m *Machine) compareArrivals(r *state.Repo) (err error) {
	slices.SortStableFunc(m.arrivals, func(a, b arrival) int { return cmp.Compare(a.g.Cfg.ID, b.g.Cfg.ID) })
	for rest := m.arrivals; len(rest) > 0 && err == nil; {
		s := supersession{m: m, g: rest[0].g, r: r}
		s.l, err = m.state.LoadLane(s.g, r)
		s.deferred = err == nil && s.g.WillMove(r, s.l)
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

// setValue stores a packet's NewestBy value. v is the packet's previous record, or nil. The count of superseded packets is kept.
func (s *supersession) setValue(v *record.Valued, p *valuedPacket) *record.Valued {
	if v == nil {
		v = &record.Valued{Priority: p.priority, Seq: p.seq, Oldest: p.seq, SinceMs: p.acceptedMs}
		if len(p.Metadata) > 0 {
			s.m.eff.set(s.m.state.Keys.OldestMetadata(s.g.Cfg.ID, s.r.ID, p.seq), p.Metadata)
		}
		s.l.Valued, s.l.Dirty = s.l.Valued+1, true
		s.m.touchLane(s.g, s.r, s.l)
	}
	s.m.unlistDelayed(s.g, s.r, v)
	v.Hash = p.Hash
	if !s.m.state.Replays(legacy.NoAges) {
		v.Age, v.TTLMs = p.Age, p.ttlMs
	}
	if v.HasValue() && s.m.isDelayed(p.dueMs) {
		s.m.listDelayed(s.g, s.r, v, p.dueMs)
	}
	s.m.storeValued(s.g, s.r, v)
	return v
}

// compare supersedes v if a newer packet has the same value. Otherwise it supersedes the older packets with that value, if v is due.
func (s *supersession) compare(v *record.Valued) error {
	newest, err := s.m.state.NewestWith(s.g, s.r, s.l, v.Hash)
	if err != nil || !v.HasValue() {
		return err
	}
	known := len(newest)
	newest = slices.DeleteFunc(newest, func(x *record.Valued) bool { return x.Seq == v.Seq })
	if successor := state.SuccessorIn(newest, v); successor != nil {
		if err = s.supersede(v, successor); len(newest) < known {
			s.m.linkPeers(s.g, s.r, newest)
		}
		return err
	}
	if v.DueMs != 0 {
		return nil
	}
	if err := s.supersedeDelayed(v); err != nil {
		return err
	}
	peers := []*record.Valued{v}
	for _, x := range newest {
		if !v.Outdates(x) {
			peers = append(peers, x)
		} else if err := s.supersede(x, v); err != nil {
			return err
		}
	}
	s.m.linkPeers(s.g, s.r, peers)
	return nil
}

// linkPeers stores the newest packets that share one value as a linked list.
func (m *Machine) linkPeers(g *state.Group, r *state.Repo, peers []*record.Valued) {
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
	m.eff.set(m.state.Keys.Newest(g.Cfg.ID, r.ID, previous.Hash), m.vbuf)
}

// supersede replaces the old packet with its successor and records the outcome, unless the old packet cannot leave the lane yet.
func (s *supersession) supersede(old, successor *record.Valued) error {
	m, g, r, l := s.m, s.g, s.r, s.l
	leased := m.state.IsInFlight(l, old.Priority, old.Seq)
	if deferred, err := s.defers(old); deferred || err != nil || leased && !g.Cfg.StopSuperseded || m.replayKeepsFailed(l, old) {
		return err
	}
	if leased {
		if err := m.revokeLease(g, r, l, RevokedBySuccessor, old.Seq); err != nil {
			return err
		}
	} else if !s.afterLease && l.BlockedSeq != old.Seq { // the successor inherits the waiting time only from an undelivered packet
		successor.SinceMs = min(successor.SinceMs, old.SinceMs)
	}
	if l.BlockedSeq == old.Seq { // unblock the lane, but keep the dead letter
		m.unblockByDecision(g, r, l)
	}
	if old.Oldest != successor.Oldest { // after a seek both packets can share one metadata record, which must then stay
		m.eff.delete(m.state.Keys.OldestMetadata(g.Cfg.ID, r.ID, max(old.Oldest, successor.Oldest)))
	}
	successor.Replaces, successor.Oldest = successor.Replaces+1+old.Replaces, min(successor.Oldest, old.Oldest)
	m.deleteValued(g, r, l, old)
	m.storeValued(g, r, successor)
	m.noteWait(l, successor)
	s.gone[old.Priority] = append(s.gone[old.Priority], old.Seq)
	m.storeUnprocessed(g, r, []Seq{old.Seq}, record.Outcome{Skipped: byte(state.SkippedBySuccessor), Successor: successor.Seq})
	m.wakeCallers(g, r, old.Seq)
	return nil
}

// defers reports whether an outdated packet stays for now. It is left to a comparison only if that comparison will still read it, because
// an outdated packet is no longer among the newest packets with its value, where its successor could find it.
func (s *supersession) defers(old *record.Valued) (bool, error) {
	if !s.deferred || !s.m.state.Supersedes(s.g) {
		return s.deferred, nil
	}
	return s.m.state.WillCompare(s.g, s.r, s.l, old.Priority, old.Seq)
}

func (s *supersession) finish() (err error) {
	for priority := range Priority(Priorities) {
		seqs := s.gone[priority]
		if len(seqs) == 0 {
			continue
		}
		slices.Sort(seqs)
		list := make([]record.Packet, len(seqs))
		for i, seq := range seqs {
			if list[i], err = s.m.state.PacketAfter(s.r, nil, priority, seq-1); err != nil {
				return err
			}
			if list[i].Info.Seq != seq {
				return state.Corrupt(s.m.state.Keys.Valued(s.g.Cfg.ID, s.r.ID, priority, seq), "value of a packet that is not stored")
			}
		}
		if err := s.m.takeFromLane(s.g, s.r, s.l, priority, list); err != nil {
			return err
		}
		s.m.eff.Results.countSuperseded(s.g.Cfg.ID, len(list))
	}
	return nil
}

// supersedeOutdated is called when a lease has ended. It supersedes each unsettled packet of the lease if a newer packet has arrived.
func (m *Machine) supersedeOutdated(g *state.Group, r *state.Repo, l *state.Lane) error {
	if l.Valued == 0 || !m.state.Supersedes(g) || g.WillMove(r, l) {
		return nil
	}
	list, err := m.state.ListValued(g, r, l, l.LeasePriority, l.Cursors[l.LeasePriority], l.LeaseLast)
	if err != nil {
		return err
	}
	s := supersession{m: m, g: g, r: r, l: l, afterLease: true}
	for i := range list {
		v, err := m.state.LoadValued(g, r, l, l.LeasePriority, list[i].Seq) // reload the record, because an earlier iteration may have changed it
		if v != nil {
			err = s.compare(v)
		}
		if err != nil {
			return err
		}
	}
	return s.finish()
}

// supersedeRevoked is called after a cancel or erase has revoked leases. It supersedes the outdated packets that those leases protected.
func (m *Machine) supersedeRevoked(r *state.Repo, revoked []Revocation) error {
	for _, x := range revoked {
		g := m.state.Group(x.Group)
		l, err := m.state.LoadLane(g, r)
		if err == nil {
			err = m.supersedeOutdated(g, r, l)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (m *Machine) storeValued(g *state.Group, r *state.Repo, v *record.Valued) {
	m.vbuf = v.Append(m.vbuf[:0])
	m.eff.set(m.state.Keys.Valued(g.Cfg.ID, r.ID, v.Priority, v.Seq), m.vbuf)
}

// deleteNewest removes v from the list of the newest packets with its value.
func (m *Machine) deleteNewest(g *state.Group, r *state.Repo, l *state.Lane, v *record.Valued) error {
	newest, err := m.state.NewestWith(g, r, l, v.Hash)
	switch at := slices.IndexFunc(newest, func(x *record.Valued) bool { return x.Seq == v.Seq }); {
	case at < 0:
	case len(newest) == 1:
		m.eff.delete(m.state.Keys.Newest(g.Cfg.ID, r.ID, v.Hash))
	default:
		m.linkPeers(g, r, slices.Delete(newest, at, at+1))
	}
	return err
}

// deleteValued deletes the record of a packet's NewestBy value. Its other records remain, because the packet that replaces it inherits them.
func (m *Machine) deleteValued(g *state.Group, r *state.Repo, l *state.Lane, v *record.Valued) {
	m.eff.delete(m.state.Keys.Valued(g.Cfg.ID, r.ID, v.Priority, v.Seq))
	m.unlistDelayed(g, r, v)
	if l.Valued--; l.LongestWait[v.Priority].Seq == v.Seq {
		l.LongestWait[v.Priority] = record.Wait{}
	}
	l.Dirty = true
	m.touchLane(g, r, l)
}

// forgetValues deletes the NewestBy records of the packets in (after, upTo]. Call it when they leave the lane without being superseded.
func (m *Machine) forgetValues(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, after, upTo Seq) error {
	list, err := m.state.ListValued(g, r, l, priority, after, upTo)
	for i := 0; i < len(list) && err == nil; i++ {
		v := &list[i]
		err = m.deleteNewest(g, r, l, v)
		m.eff.delete(m.state.Keys.OldestMetadata(g.Cfg.ID, r.ID, v.Oldest))
		m.deleteValued(g, r, l, v)
	}
	return err
}
