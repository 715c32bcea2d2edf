package repository

import (
	"bytes"
	"encoding/binary"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/storage"
)

// applyOrderPolicy skips, blocks or parks a lane whose head has just become a dead letter.
func (m *Machine) applyOrderPolicy(g *state.Group, r *state.Repo, l *state.Lane, seq Seq, reason Reason) error {
	switch {
	case g.Cfg.Blocks(r.ID, reason), g.Cfg.OrderPolicy == OrderBlock && m.state.Replays(legacy.OverBudgetBlocks): // the cursor stays below the dead letter
		l.BlockedSeq, l.BlockedPriority, l.Dirty = seq, l.LeasePriority, true
		m.touchLane(g, r, l)
		return nil
	case g.Cfg.OrderPolicy == OrderPark:
		if err := m.advanceCursor(g, r, l, l.LeasePriority, seq); err != nil {
			return err
		}
		return m.startParking(g, r, l)
	}
	return m.advanceCursor(g, r, l, l.LeasePriority, seq)
}

// parkAtOnce is how many packets are parked by the entry that creates the dead letter. Most lanes
// have no more.
const parkAtOnce = 16

// startParking turns all packets that now wait in the lane into dead letters: parkAtOnce of them
// here, the others in later park commands.
func (m *Machine) startParking(g *state.Group, r *state.Repo, l *state.Lane) error {
	l.ParkThrough, l.Dirty = r.LastSeq, true
	m.eff.set(m.state.Keys.Parking(g.Cfg.ID, r.ID), nil)
	m.touchLane(g, r, l)
	_, err := m.parkLane(g, r, l, parkAtOnce)
	return err
}

// applyPark continues to park or unblock lanes, for at most limit packets.
func (m *Machine) applyPark(limit int) error {
	lower := bytes.Clone(m.state.Keys.Table(record.TableParking))
	var keys [][]byte
	err := m.state.Keys.ParkingFloor.Scan(m.state.Scan, lower, lower, storage.PrefixEnd(lower), func(k, _ []byte) bool {
		keys = append(keys, bytes.Clone(k))
		return len(keys) < limit
	})
	if err != nil {
		return err
	}
	for i := 0; i < len(keys) && limit > 0; i++ {
		n, err := m.runParkingTask(keys[i], limit)
		if err != nil {
			return err
		}
		limit -= max(n, 1)
		m.eff.Results.WorkDone += max(n, 1)
	}
	return nil
}

// runParkingTask continues the task that is stored under the given key of the parking table. It returns the amount of work done.
func (m *Machine) runParkingTask(key []byte, limit int) (n int, err error) {
	name, rest, ok := record.SplitRepo(key[7:])
	g := m.state.Group(GroupID(binary.BigEndian.Uint32(key[3:])))
	switch {
	case !ok || len(rest) != 0:
		return 0, state.Corrupt(key, "parking table")
	case g == nil: // the group was deleted; its removal deletes the packets
		m.eff.delete(key)
		return 1, nil
	case len(name) == 0:
		return m.unblockLanes(g, key, limit)
	}
	r, l, err := m.loadFreedLane(g, name)
	if err != nil {
		return 0, err
	}
	return m.parkLane(g, r, l, limit)
}

// parkLane turns at most limit packets of a lane that is being parked into dead letters.
func (m *Machine) parkLane(g *state.Group, r *state.Repo, l *state.Lane, limit int) (n int, err error) {
	for priority := range Priority(Priorities) {
		for {
			x, err := m.state.NextWaiting(g, r, l, priority, l.Cursors[priority])
			if err != nil {
				return n, err
			}
			if x.Info.Seq == 0 || x.Info.Seq > l.ParkThrough {
				break
			}
			if n == limit {
				return n, nil
			}
			if err := m.endHead(g, r, l, priority, &x, ReasonParked); err != nil {
				return n, err
			}
			n++
		}
	}
	m.endParking(g, r, l)
	return n, nil
}

func (m *Machine) endParking(g *state.Group, r *state.Repo, l *state.Lane) {
	l.ParkThrough, l.Dirty = 0, true
	m.eff.delete(m.state.Keys.Parking(g.Cfg.ID, r.ID))
	m.touchLane(g, r, l)
}

// When a group's order policy changes, the lanes that the new policy does not block must continue. There may
// be any number of them, so each park command unblocks only some. The task is stored as a record of
// the parking table with an empty repository name. Its value is the place in the group's dead
// letters at which to continue.

// unblockLanes visits at most limit repositories with dead letters and unblocks their lanes. key is
// the task's key. n is at least 1.
func (m *Machine) unblockLanes(g *state.Group, key []byte, limit int) (n int, err error) {
	from, _, err := m.state.Get(key)
	if err != nil {
		return 0, err
	}
	from = bytes.Clone(from)
	prefix := m.state.Keys.GroupPrefix(record.TableDead, g.Cfg.ID)
	for ; n < limit; n++ {
		var name []byte
		if g.Cfg.OrderPolicy != OrderBlock { // if the policy is block again, the task ends
			if name, err = m.nextRepoWithDead(prefix, from); err != nil {
				return n, err
			}
		}
		if name == nil {
			m.eff.delete(key)
			return n + 1, nil
		}
		if err := m.unblockLane(g, name); err != nil {
			return n, err
		}
		from = storage.PrefixEnd(record.AppendRepo([]byte(nil), name))
	}
	m.eff.set(key, from)
	return n, nil
}

// nextRepoWithDead returns the first repository that has a dead letter key at or above prefix+from,
// within prefix. It returns nil if there is none.
func (m *Machine) nextRepoWithDead(prefix, from []byte) (name []byte, err error) {
	keys, err := m.state.ListKeys(append(bytes.Clone(prefix), from...), storage.PrefixEnd(prefix), 1)
	if len(keys) == 0 {
		return nil, err
	}
	name, _, ok := record.SplitRepo(keys[0][len(prefix):])
	if !ok {
		return nil, state.Corrupt(keys[0], "dead letter")
	}
	return name, err
}

// unblockLane applies the group's current order policy to a blocked lane. The caller excludes OrderBlock, which keeps every blocker.
func (m *Machine) unblockLane(g *state.Group, name []byte) error {
	r, l, err := m.loadFreedLane(g, name)
	if err != nil || l.BlockedSeq == 0 {
		return err
	}
	seq := l.BlockedSeq
	if g.Cfg.OrderPolicy.MayBlock() {
		dead, _, err := m.state.LoadDead(g.Cfg.ID, r.ID, seq)
		if err != nil || g.Cfg.Blocks(r.ID, dead.Reason) {
			return err
		}
	}
	l.BlockedSeq, l.Dirty = 0, true
	if err := m.advanceCursor(g, r, l, l.BlockedPriority, seq); err != nil || g.Cfg.OrderPolicy != OrderPark {
		return err
	}
	return m.startParking(g, r, l)
}
