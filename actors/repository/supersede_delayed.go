package repository

import (
	"encoding/binary"
	"math"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// A delayed packet supersedes others only once it is due. It can be superseded at any time, because it would otherwise hold up its
// successor. So until it is due, it is not one of the newest packets with its value. It is listed twice instead: by its value, where a
// successor finds it, and by the end of its delay.
//
// Each entry begins with the packets that have become due. If housekeeping compared them, a grant could be earlier, and deliver an
// outdated packet. If grants did, a packet could neither end a block nor stop a lease.

// maxDelayedAtOnce limits the packets that become due in one entry, and the delayed packets of a priority that one successor examines.
// The others are compared in the next entries, or when they are due.
const maxDelayedAtOnce = 1024

func (m *Machine) isDelayed(dueMs int64) bool {
	return dueMs > m.state.LogTimeMs && !m.state.Replays(legacy.SupersedesEarly)
}

// listDelayed marks a packet as not yet due. The caller stores v.
func (m *Machine) listDelayed(g *state.Group, r *state.Repo, v *record.Valued, dueMs int64) {
	v.DueMs = dueMs
	m.eff.set(m.state.Keys.Delayed(g.Cfg.ID, r.ID, v.Hash, v.Priority, v.Seq), nil)
	m.eff.set(m.state.Keys.Due(v.DueMs, g.Cfg.ID, r.ID, v.Priority, v.Seq), nil)
}

// unlistDelayed undoes listDelayed, if it was called. The caller stores or deletes v.
func (m *Machine) unlistDelayed(g *state.Group, r *state.Repo, v *record.Valued) {
	if v.DueMs != 0 {
		m.eff.delete(m.state.Keys.Delayed(g.Cfg.ID, r.ID, v.Hash, v.Priority, v.Seq))
		m.eff.delete(m.state.Keys.Due(v.DueMs, g.Cfg.ID, r.ID, v.Priority, v.Seq))
		v.DueMs = 0
	}
}

// supersedeDelayed supersedes the packets before v that it outdates, and that are not yet due.
func (s *supersession) supersedeDelayed(v *record.Valued) error {
	m, g, r := s.m, s.g, s.r
	for priority := range Priority(Priorities) {
		first := s.l.Cursors[priority] + 1
		if r.Priorities[priority].Delayed == 0 || first >= v.Seq {
			continue
		}
		lower := state.CloneKey(m.state.Keys.Delayed(g.Cfg.ID, r.ID, v.Hash, priority, first))
		keys, err := m.state.ListKeys(lower, state.CloneKey(m.state.Keys.Delayed(g.Cfg.ID, r.ID, v.Hash, priority, v.Seq)), maxDelayedAtOnce)
		for i := 0; i < len(keys) && err == nil; i++ {
			var old *record.Valued
			if old, err = m.state.LoadValued(g, r, s.l, priority, record.LastSeqOf(keys[i])); old != nil && v.Outdates(old) {
				err = s.supersede(old, v)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// compareDue compares the packets whose delay has ended. It reads nothing before the time of the next such packet.
func (m *Machine) compareDue() error {
	if m.state.LogTimeMs < m.state.Keys.TimeFloors[record.TableDue] {
		return nil
	}
	list, err := m.listDue(record.TableDue, m.state.LogTimeMs, maxDelayedAtOnce)
	if len(list) == 0 && err == nil {
		return m.findNextDue()
	}
	for i := 0; i < len(list) && err == nil; i++ {
		err = m.runDue(&list[i])
	}
	return err
}

// findNextDue raises the table's floor to the time of the next packet.
func (m *Machine) findNextDue() error {
	_, err := m.listDue(record.TableDue, math.MaxInt64-1, 1)
	return err
}

func (m *Machine) runDue(task *timeIndexRecord) error {
	name, priority, seq, ok := record.SplitPrioritySeq(task.suffix[min(4, len(task.suffix)):])
	if !ok {
		return state.Corrupt(task.key, "index of due times")
	}
	m.eff.delete(task.key)
	g := m.state.Group(GroupID(binary.BigEndian.Uint32(task.suffix)))
	if g == nil {
		return nil // the group's removal deletes its values
	}
	r, l, err := m.state.LoadRepoLane(g, name)
	if err != nil {
		return err
	}
	return m.makeDue(g, r, l, priority, seq)
}

// makeDue lets a packet supersede others, because its delay has ended. It does nothing for a packet that was due before.
func (m *Machine) makeDue(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, seq Seq) error {
	v, err := m.state.LoadValued(g, r, l, priority, seq)
	if v == nil || v.DueMs == 0 {
		return err
	}
	m.unlistDelayed(g, r, v)
	m.storeValued(g, r, v)
	// If a comparison will still read both this packet and the outdated one, it decides, because their values may be those of an earlier NewestBy.
	deferred, err := m.state.WillCompare(g, r, l, priority, seq)
	if err != nil {
		return err
	}
	s := supersession{m: m, g: g, r: r, l: l, deferred: deferred || !m.state.Supersedes(g)}
	if err := s.compare(v); err != nil {
		return err
	}
	return s.finish()
}
