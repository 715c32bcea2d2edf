package repository

import (
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// A publish command compares only its own packets. So a packet has no record.Valued if it was already waiting when NewestBy was
// set, or if a seek queued it again. A comparison is the walk that visits these packets: the leader reads their payloads, and
// each step carries their values. A comparison also follows a purge, because no packet is superseded while a purge is pending.

// comparison identifies the walk to which a step's values belong. It is zero if the walk does not compare packets.
type comparison struct {
	index         uint64
	by            string
	levelCombined bool // true if the values follow the rules of LevelCombined
}

// comparisonOf returns the comparison of a group's first pending mark, or zero for another kind of mark.
func (m *View) comparisonOf(g *group) comparison {
	if x := &g.Walk.Pending[0]; x.Kind == record.MarkCompare {
		return comparison{x.Index, g.Cfg.NewestBy, m.levelCombined()}
	}
	return comparison{}
}

// foundValue holds the fields of a payload that are needed to compare the packet.
type foundValue struct {
	hash     record.ValueHash
	metadata record.Metadata
	age      wire.Place
}

// findValue extracts a packet's value for the given NewestBy setting. ok is false if the packet has no value.
func findValue(p *wire.Packet, by string, levelCombined bool) (v foundValue, ok bool) {
	if v.hash, ok = (&Newest{NewestBy: by}).ValueOf(p, levelCombined); ok {
		from := wire.ProvenanceOf(p.Raw)
		v.metadata, v.age = record.AppendMetadata(nil, p, levelCombined), wire.ParsePlace(from.InheritedAge())
	}
	return v, ok
}

func (v *foundValue) append(b []byte, c comparison) []byte {
	if b = record.AppendBytes(append(b, v.hash[:]...), v.metadata); c.levelCombined {
		b = record.AppendUvarints(b, v.age.Cluster, v.age.Seq)
	}
	return b
}

func readFoundValue(d *decode.Decoder, c comparison) (v foundValue) {
	copy(v.hash[:], d.Take(uint64(len(v.hash))))
	if v.metadata.Decode(d.Bytes()) != nil {
		d.Fail()
	}
	if c.levelCombined {
		v.age = record.ReadPlace(d)
	}
	return v
}

// addValue adds a packet to the span, if its payload has a value.
func (s *kindSpan) addValue(seq Seq, c comparison, raw []byte) {
	var p wire.Packet
	_ = p.Parse(raw) // the packet was validated when it was published
	if v, ok := findValue(&p, c.by, c.levelCombined); ok && raw != nil {
		s.taken, s.values = append(s.taken, seq), append(s.values, v)
	}
}

// startCompare queues a comparison of the group's waiting packets, if the group has NewestBy set.
func (m *Machine) startCompare(g *group) {
	if m.supersedes(g) {
		m.queueCompare(g)
	}
}

// queueCompare ensures that the group's last pending mark is a comparison that has not started yet.
func (m *Machine) queueCompare(g *group) {
	switch {
	case !g.isWalking() || g.Walk.Pending[len(g.Walk.Pending)-1].Kind != record.MarkCompare:
		m.startWalk(g, Mark{Kind: record.MarkCompare})
	case len(g.Walk.Pending) == 1:
		m.restartCompare(g)
	}
}

// restartCompare restarts the first pending mark, which must be a comparison. The walk then covers all packets up to this entry.
func (m *Machine) restartCompare(g *group) {
	w := g.Walk
	w.Pending[0].Index, w.At, w.Priority, w.Compared = m.index, "", 0, 0
}

// compare visits the waiting packets of a priority, oldest first, as far as the leader has read them.
func (x *laneMover) compare() (done bool, err error) {
	m, w, limit := x.m, x.g.Walk, max(x.left, 1)
	var list []record.Packet
	if m.supersedes(x.g) {
		if list, err = m.listUncompared(x.g, x.r, x.l, x.priority, limit); err != nil {
			return false, err
		}
	}
	s, span, n := supersession{m: m, g: x.g, r: x.r, l: x.l}, x.kinds.find(x.r.id, x.priority), 0
	for ; n < len(list) && x.left > 0 && list[n].Info.Seq > span.low && list[n].Info.Seq <= span.high; n++ {
		w.Compared, x.left = list[n].Info.Seq, x.left-1
		var value foundValue
		if at, found := slices.BinarySearch(span.taken, w.Compared); found {
			value = span.values[at]
		}
		if err := s.revalue(x.priority, &list[n], value); err != nil {
			return false, err
		}
	}
	if done = n == len(list) && n < limit; done {
		w.Compared = 0
	}
	return done, s.finish()
}

// revalue stores the value that a comparison found for a waiting packet, and compares the packet. The value may be absent.
func (s *supersession) revalue(priority Priority, p *record.Packet, found foundValue) error {
	m, g, r, l, seq := s.m, s.g, s.r, s.l, p.Info.Seq
	v, err := m.loadValued(g, r, l, priority, seq) // the packet may have a value from an earlier NewestBy
	switch {
	case err != nil || v == nil && slices.Contains(s.gone[priority], seq): // a packet with a lower sequence may have just superseded this packet
		return err
	case found.hash == record.ValueHash{} && (v == nil || v.Replaces == 0 || !m.levelCombined()):
		return m.forgetValues(g, r, l, priority, seq-1, seq)
	case v != nil && v.Hash != found.hash:
		if err := m.deleteNewest(g, r, l, v); err != nil {
			return err
		}
	}
	return s.compare(s.setValue(v, &valuedPacket{priority, seq, p.AcceptedMs, uint64(max(p.Info.ExpireMs-p.AcceptedMs, 0)), found}))
}
