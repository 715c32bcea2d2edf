package repository

import (
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/messages/wire"
)

// A publish compares only its own packets. The packets that wait already when a group gets its NewestBy, and those that
// a seek brings back, have no record.Valued. A comparison is the walk that visits them: the leader reads their payloads,
// and each step carries their values. It follows a purge too, because no packet is superseded while one is pending.

// comparison identifies the walk for which a step has values. It is zero for any other walk.
type comparison struct {
	index uint64
	by    string
}

// comparison returns that of a group's first pending mark.
func (g *group) comparison() comparison {
	if x := &g.Walk.Pending[0]; x.Kind == record.MarkCompare {
		return comparison{x.Index, g.Cfg.NewestBy}
	}
	return comparison{}
}

// foundValue is what a step says about one packet.
type foundValue struct {
	hash     record.ValueHash
	metadata record.Metadata
}

func readFoundValue(d *decode.Decoder) (v foundValue) {
	copy(v.hash[:], d.Take(uint64(len(v.hash))))
	if v.metadata.Decode(d.Bytes()) != nil {
		d.Fail()
	}
	return v
}

// addValue adds a packet to the span, if its payload has a value.
func (s *kindSpan) addValue(seq Seq, by string, raw []byte, withID bool) {
	var p wire.Packet
	_ = p.Parse(raw) // it was validated when it was published
	if hash, ok := (&Newest{NewestBy: by}).ValueOf(&p); ok && raw != nil {
		s.taken, s.values = append(s.taken, seq), append(s.values, foundValue{hash, record.AppendMetadata(nil, &p, withID)})
	}
}

// startCompare compares a group's waiting packets, if it has NewestBy.
func (m *Machine) startCompare(g *group) {
	if m.supersedes(g) {
		m.queueCompare(g)
	}
}

// queueCompare makes a comparison that has visited no lane yet the last of the group's pending marks.
func (m *Machine) queueCompare(g *group) {
	switch {
	case !g.isWalking() || g.Walk.Pending[len(g.Walk.Pending)-1].Kind != record.MarkCompare:
		m.startWalk(g, Mark{Kind: record.MarkCompare})
	case len(g.Walk.Pending) == 1:
		m.restartCompare(g)
	}
}

// restartCompare is for a comparison that is the first pending mark. It will visit the packets up to this entry.
func (m *Machine) restartCompare(g *group) {
	w := g.Walk
	w.Pending[0].Index, w.At, w.Rank, w.Compared = m.index, "", 0, 0
}

// compare visits the waiting packets of a priority, oldest first, as far as the leader has read them.
func (x *laneMover) compare() (done bool, err error) {
	m, w, limit := x.m, x.g.Walk, max(x.left, 1)
	var list []record.Packet
	if m.supersedes(x.g) {
		if list, err = m.listUncompared(x.g, x.r, x.l, x.rank, limit); err != nil {
			return false, err
		}
	}
	s, span, n := supersession{m: m, g: x.g, r: x.r, l: x.l}, x.kinds.find(x.r.id, x.rank), 0
	for ; n < len(list) && x.left > 0 && list[n].Info.Seq > span.low && list[n].Info.Seq <= span.high; n++ {
		w.Compared, x.left = list[n].Info.Seq, x.left-1
		if at, found := slices.BinarySearch(span.taken, w.Compared); found {
			err = s.compare(x.rank, &list[n], &span.values[at])
		} else { // it may have had a value by an earlier setting
			err = m.forgetValues(x.g, x.r, x.l, x.rank, w.Compared-1, w.Compared)
		}
		if err != nil {
			return false, err
		}
	}
	if done = n == len(list) && n < limit; done {
		w.Compared = 0
	}
	return done, s.finish()
}

// compare records a waiting packet's value. Of it and the newest packet known with that value, the older one leaves.
func (s *supersession) compare(rank Rank, p *record.Packet, found *foundValue) error {
	v, err := s.setValue(rank, p, found)
	if err != nil {
		return err
	}
	older, newer, err := s.pair(v)
	if older != nil && s.release(older, newer) {
		s.replaceWaiting(older, newer)
	}
	return err
}

// setValue stores or corrects a packet's record.Valued. The packet still stands for those that it has superseded.
func (s *supersession) setValue(rank Rank, p *record.Packet, found *foundValue) (*record.Valued, error) {
	m, g, r, l, seq := s.m, s.g, s.r, s.l, p.Info.Seq
	v, err := m.loadValued(g, r, l, rank, seq)
	switch {
	case err != nil || v != nil && v.Hash == found.hash:
		return v, err
	case v != nil:
		err = m.deleteNewest(g, r, v)
	default:
		v = &record.Valued{Rank: rank, Seq: seq, Oldest: seq, SinceMs: p.AcceptedMs}
		if len(found.metadata) > 0 {
			m.eff.set(m.keys.OldestMetadata(g.Cfg.ID, r.id, seq), found.metadata)
		}
		l.Valued, l.dirty = l.Valued+1, true
		m.touchLane(g, r, l)
	}
	v.Hash = found.hash
	m.storeValued(g, r, v)
	return v, err
}
