package repository

import "github.com/waystation/waystation/actors/repository/internal/record"

// Replaced describes the packets that a granted packet has superseded. It is never changed.
type Replaced struct {
	Count    uint64
	Metadata record.Metadata // the metadata of the oldest superseded packet; empty if that packet was erased
}

// EachMetadata visits the metadata of the oldest superseded packet, in the order in which it was sent.
func (x *Replaced) EachMetadata(visit func(k, v []byte)) {
	_ = x.Metadata.Each(visit) // the metadata was validated when it was decoded
}

// loadValued returns the record of a waiting packet, or nil if the packet has no value.
func (m *View) loadValued(g *group, r *repo, l *lane, priority Priority, seq Seq) (*record.Valued, error) {
	if l.Valued == 0 {
		return nil, nil
	}
	v := &record.Valued{Priority: priority, Seq: seq}
	if found, err := m.getRecord(m.keys.Valued(g.Cfg.ID, r.id, priority, seq), v.Decode); !found {
		return nil, err
	}
	return v, nil
}

// listValued returns the records of a lane's packets in (after, upTo].
func (m *View) listValued(g *group, r *repo, l *lane, priority Priority, after, upTo Seq) (list []record.Valued, err error) {
	if l.Valued == 0 || after >= upTo {
		return nil, nil
	}
	lower, upper := cloneKey(m.keys.Valued(g.Cfg.ID, r.id, priority, after+1)), cloneKey(m.keys.Valued(g.Cfg.ID, r.id, priority, upTo+1))
	err = scanChecked(m.scan, lower, upper, func(k, v []byte) (bool, error) {
		list = append(list, record.Valued{Priority: priority, Seq: record.LastSeqOf(k)})
		return true, corruptIf(k, list[len(list)-1].Decode(v))
	})
	return list, err
}

// maxPeers bounds the work for one packet. It is twice the limit on a settlement's next packets. Older peers are delivered, not superseded.
const maxPeers = 32

// newestWith returns the records of the lane's newest waiting packets with the given value, latest first. Several packets can be equally new.
func (m *View) newestWith(g *group, r *repo, l *lane, hash record.ValueHash) (list []*record.Valued, err error) {
	var place record.Valued
	if found, err := m.getRecord(m.keys.Newest(g.Cfg.ID, r.id, hash), place.DecodePlace); !found {
		return nil, err
	}
	for priority, seq := place.Priority, place.Seq; seq != 0 && len(list) < maxPeers; {
		v, err := m.loadValued(g, r, l, priority, seq)
		if v == nil || v.Hash != hash {
			return list, err
		}
		list, priority, seq = append(list, v), v.PeerPriority, v.PeerSeq
	}
	return list, nil
}

// successorIn returns the first packet in the list that is newer than v, or nil.
func successorIn(list []*record.Valued, v *record.Valued) *record.Valued {
	for _, x := range list {
		if x.Outdates(v) {
			return x
		}
	}
	return nil
}

// isOutdated reports whether a packet of the lane's lease will be superseded instead of becoming a dead letter.
func (m *View) isOutdated(g *group, r *repo, l *lane, seq Seq) (bool, error) {
	if !m.supersedes(g) || !m.levelCombined() {
		return false, nil
	}
	v, err := m.loadValued(g, r, l, l.LeasePriority, seq)
	if v == nil {
		return false, err
	}
	list, err := m.newestWith(g, r, l, v.Hash)
	return successorIn(list, v) != nil, err
}

// mayStopNewer reports whether a dead letter is exempt from the order policy, because blocking or parking could stop a newer
// packet. This applies to a packet that was redriven to the end of its lane: it has no value, so no successor can supersede it.
func (m *View) mayStopNewer(g *group, l *lane, p *record.Packet) bool {
	return p.RedriveOf != 0 && m.supersedes(g) && m.levelCombined() && (g.Cfg.OrderPolicy == OrderBlock || l.Valued > 0)
}

// replacedBy describes the packets that a waiting packet has superseded. It returns nil if there are none.
func (m *View) replacedBy(g *group, r *repo, l *lane, priority Priority, seq Seq) (*Replaced, error) {
	v, err := m.loadValued(g, r, l, priority, seq)
	if v == nil || v.Replaces == 0 {
		return nil, err
	}
	x := &Replaced{Count: v.Replaces}
	_, err = m.getRecord(m.keys.OldestMetadata(g.Cfg.ID, r.id, v.Oldest), x.Metadata.Decode)
	return x, err
}

func (m *View) supersedes(g *group) bool { return g.Cfg.NewestBy != "" && m.levelCostly() }
