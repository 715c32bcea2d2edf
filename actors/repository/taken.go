package repository

import (
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// Runs do not store kinds. So a group that filters by kind has one record in the taken table for each
// published packet that waits for it, and its lanes never step over the packets of other kinds. A
// record repeats the packet's part of its run, so that a grant reads no run. All records are above the
// lane's cursor, and every stored packet above the cursor that the group takes has one.

// updateTakers lists a group that filters by kind in the repository's record while its lane has
// unsettled packets.
func (m *Machine) updateTakers(g *state.Group, r *state.Repo, l *state.Lane) {
	if l.ByKind {
		m.setTaker(r, g.Cfg.ID, state.HasAnyWaiting(r, l))
	}
}

func (m *Machine) setTaker(r *state.Repo, id GroupID, listed bool) {
	if r.Takers == nil && !listed {
		return
	}
	if r.Takers == nil {
		r.Takers = &record.Takers{}
	}
	t := r.Takers
	switch at, found := slices.BinarySearch(t.Groups, id); {
	case found == listed:
		return
	case listed:
		t.Groups = slices.Insert(t.Groups, at, id)
	case len(t.Groups) == 1:
		r.Takers = nil
	default:
		t.Groups = slices.Delete(t.Groups, at, at+1)
	}
	m.touchRepo(r)
}

// takePublished queues the packet that was just accepted for a group that filters by kind.
func (m *Machine) takePublished(g *state.Group, r *state.Repo, priority Priority) error {
	l, err := m.state.LoadLane(g, r)
	if err != nil {
		return err
	}
	x := m.newRuns[priority].Packet(len(m.newRuns[priority].Packets) - 1)
	if !state.HasWaiting(r, l, priority) {
		l.Cursors[priority] = x.Info.Seq - 1
	}
	m.take(g, r, l, priority, &x)
	return nil
}

// take adds a packet above the cursor to the lane of a group that filters by kind.
func (m *Machine) take(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, x *record.Packet) {
	m.vbuf = record.AppendTaken(m.vbuf[:0], x)
	m.eff.setNew(m.state.Keys.Taken(g.Cfg.ID, r.ID, priority, x.Info.Seq), m.vbuf)
	l.Taken[priority]++
	l.Dirty = true
	m.addWaiting(g, priority, 1)
	m.touchLane(g, r, l)
	m.updateTakers(g, r, l)
}

// deleteTaken deletes a packet's record, if the lane has such records.
func (m *Machine) deleteTaken(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, seq Seq) {
	if l.ByKind {
		m.eff.delete(m.state.Keys.Taken(g.Cfg.ID, r.ID, priority, seq))
		l.Taken[priority]--
		l.Dirty = true
	}
}

// leaveLane removes a waiting packet from the middle of a lane; it must not be the first. The caller must also delete the packet from the
// repository, or record that the lane skips its sequence.
func (m *Machine) leaveLane(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, h *record.Packet) error {
	if g.HasCounted(r.ID, priority, h.Info.Seq, h.Ref.Index) {
		m.subtractWaiting(g, priority, 1)
	}
	if l.ByKind {
		m.deleteTaken(g, r, l, priority, h.Info.Seq)
		m.touchLane(g, r, l)
	}
	return m.forgetValues(g, r, l, priority, h.Info.Seq-1, h.Info.Seq)
}
