package repository

import (
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// In a group with NewestBy, a packet replaces older waiting packets with the same value in that field. A publish command stores the values
// of only the packets that it publishes. A "comparison" is a background pass for the other packets: packets that waited before NewestBy was
// set, or that a seek queued again. The leader reads their payloads, and proposes the values. A comparison also follows a purge, because no
// packet is superseded while a purge is pending.

// startCompare queues a background pass that supersedes outdated waiting packets, if the group has NewestBy set.
func (m *Machine) startCompare(g *state.Group, scope TenantScope) {
	if m.state.Supersedes(g) {
		m.queueCompare(g, scope)
	}
}

// queueCompare ensures that a new comparison (see above) will start after the group's pending seeks and purges.
func (m *Machine) queueCompare(g *state.Group, scope TenantScope) {
	var last Mark
	if g.IsWalking() {
		last = g.Walk.Pending[len(g.Walk.Pending)-1]
	}
	switch {
	case last.Kind != record.MarkCompare || last.Scope != scope:
		m.startWalk(g, Mark{Kind: record.MarkCompare, Scope: scope})
	case len(g.Walk.Pending) == 1:
		m.restartCompare(g)
	}
}

// restartCompare restarts the comparison that is in progress, so that it covers all packets up to this entry.
func (m *Machine) restartCompare(g *state.Group) {
	w := g.Walk
	w.Pending[0].Index, w.At, w.Priority, w.Compared = m.index, "", 0, 0
}

// compare supersedes the outdated waiting packets of a priority, oldest first. It stops at the first packet that the leader has not read.
func (x *laneMover) compare() (done bool, err error) {
	m, w, limit := x.m, x.g.Walk, max(x.left, 1)
	var list []record.Packet
	if m.state.Supersedes(x.g) {
		if list, err = m.state.ListUncompared(x.g, x.r, x.l, x.priority, limit); err != nil {
			return false, err
		}
	}
	s, span, n := supersession{m: m, g: x.g, r: x.r, l: x.l}, x.kinds.Find(x.r.ID, x.priority), 0
	for ; n < len(list) && x.left > 0 && list[n].Info.Seq > span.Low && list[n].Info.Seq <= span.High; n++ {
		w.Compared, x.left = list[n].Info.Seq, x.left-1
		var value state.FoundValue
		if at, found := slices.BinarySearch(span.Taken, w.Compared); found {
			value = span.Values[at]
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

// revalue stores the NewestBy value that the leader read from a waiting packet, if any. It then supersedes older packets with that value.
func (s *supersession) revalue(priority Priority, p *record.Packet, found state.FoundValue) error {
	m, g, r, l, seq := s.m, s.g, s.r, s.l, p.Info.Seq
	dueMs := l.EndedWait.Limit(seq, p.Info.DeliverAtMs)
	v, err := m.state.LoadValued(g, r, l, priority, seq) // the packet may have a value from an earlier NewestBy
	switch {
	case err != nil || v == nil && slices.Contains(s.gone[priority], seq): // a packet with a lower sequence may have just superseded this packet
		return err
	case found.Hash == record.ValueHash{} && (v == nil || v.Replaces == 0 || m.state.Replays(legacy.NoAges)):
		return m.forgetValues(g, r, l, priority, seq-1, seq)
	case v != nil && (v.Hash != found.Hash || m.isDelayed(dueMs)):
		if err := m.deleteNewest(g, r, l, v); err != nil {
			return err
		}
	}
	return s.compare(s.setValue(v, &valuedPacket{priority, seq, p.AcceptedMs, dueMs, uint64(max(p.Info.ExpireMs-p.AcceptedMs, 0)), found}))
}
