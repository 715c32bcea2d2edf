package repository

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// group is a group's stored record, plus derived fields that exist only in memory.
type group struct {
	record.Group
	ns         *namespaceState
	touched    bool // see touchGroup
	summarised summarisedGroup
	arrived    uint64 // the number of packets in the current entry that matched the group's filter
	// readyFloors holds, for each priority, a time before which the ready index is empty. A scan
	// from there skips the tombstones of finished lanes. It is not stored; 0 is always valid.
	readyFloors [Priorities]int64
	deadFloor   record.ScanFloor // of the group's dead letters
}

// receives reports whether the group receives the packets of the entry with this index and log
// time.
func (g *group) receives(index uint64, atMs int64) bool {
	return g.StartIndex < index && g.Cfg.StartMs <= atMs || g.Walk != nil && g.Walk.Sought
}

func compareGroupID(g *group, id GroupID) int { return cmp.Compare(g.Cfg.ID, id) }

func insertGroup(sorted []*group, g *group) []*group {
	at, _ := slices.BinarySearchFunc(sorted, g.Cfg.ID, compareGroupID)
	return slices.Insert(sorted, at, g)
}

// applySetGroup creates or updates a group. Its cost does not depend on the number of lanes,
// because a lane without a record is at the group's start.
func (m *Machine) applySetGroup(body []byte) error {
	var c GroupConfig
	if err := c.Decode(body); err != nil {
		return err
	}
	if g := m.group(c.ID); g != nil {
		if c.Version > g.Cfg.Version && namespace.Of(c.Name) == g.ns.Cfg.ID {
			c.Start, c.StartMs, c.Filter = g.Cfg.Start, g.Cfg.StartMs, g.Cfg.Filter // these cannot change
			if g.Cfg.OrderPolicy == OrderBlock && c.OrderPolicy != OrderBlock && g.Dead > 0 && m.levelCorrected() {
				m.eff.set(m.keys.Parking(c.ID, ""), nil)
			}
			movesDebounce := g.Cfg.Newest != c.Newest || g.Cfg.TimeToLiveMs != c.TimeToLiveMs && m.levelCombined()
			if g.Cfg.DebounceMs|c.DebounceMs != 0 && movesDebounce && m.levelCostly() {
				m.reindexLanes(g)
			}
			compares := c.NewestBy != g.Cfg.NewestBy || c.StopSuperseded && !g.Cfg.StopSuperseded && m.levelCombined()
			if g.Cfg = c; compares {
				m.startCompare(g)
			}
			m.endResumedHold(g)
			m.groupWasSet(g)
		}
		return nil
	}
	if m.deletedGroup(c.ID) != nil || slices.Contains(m.removedGroups, c.ID) {
		// The proposer does not know of the deletion yet. A new group would still read the lane
		// records that this entry has deleted.
		return nil
	}
	ns := m.namespace(namespace.Of(c.Name))
	if ns == nil {
		return nil // the proposer sets the namespace first, so it was deleted
	}
	g := &group{Group: record.Group{Cfg: c, Backfill: []byte{}, NotWaiting: ns.Counts.Accepted}}
	switch {
	case c.Start == StartLatest:
		g.StartIndex, g.Backfill = m.index, nil
	case c.Start == StartTime && c.StartMs > m.logTimeMs:
		g.Backfill = nil // the group receives none of the stored packets
	case c.Start == StartTime:
		g.StartCount.Until = m.index
	default:
		for priority, n := range ns.Counts.Retained {
			g.NotWaiting[priority] -= n
		}
	}
	ns.addGroup(g)
	if g.isFiltered() {
		m.startFiltered(g)
	} else if g.Backfill != nil { // the new group receives packets that are already stored
		m.startCompare(g)
	}
	if len(ns.groups) == 1 {
		m.presumeSpare(ns)
	}
	m.addGroupSlot(g, m.index)
	m.groupWasSet(g)
	return nil
}

func (g *group) waitingCount(priority Priority) uint64 {
	if g.isFiltered() {
		return -g.NotWaiting[priority]
	}
	return g.ns.Counts.Accepted[priority] - g.NotWaiting[priority]
}

// addWaiting raises the group's count of waiting packets by n.
func (m *Machine) addWaiting(g *group, priority Priority, n uint64) {
	g.NotWaiting[priority] -= n
	m.touchGroup(g)
}

// subtractWaiting lowers the group's count of waiting packets by n, but not below 0.
func (m *Machine) subtractWaiting(g *group, priority Priority, n uint64) {
	g.NotWaiting[priority] += min(n, g.waitingCount(priority))
	m.touchGroup(g)
}

// isDormant reports whether the group's ready index is not maintained, because the group has no
// workers. The index is then empty or as it was when the group became dormant. The first backfill
// command makes the group active.
func (g *group) isDormant() bool {
	return g.Backfill != nil && len(g.Backfill) == 0 && g.canBeDormant()
}

// canBeDormant reports whether a publish may skip the group's lanes. A group with a late start, a
// filter or a variant match must write lane records, and a group with a time to live finds expired
// packets through its ready index.
func (g *group) canBeDormant() bool {
	return g.Cfg.Start == StartEarliest && !g.isFiltered() && g.Cfg.Variant.MatchName == "" && g.Cfg.TimeToLiveMs == 0
}

// applyDormant makes a group without workers dormant, so that new packets cost nothing for it. When
// a worker returns, a backfill visits all repositories again, as for a new group.
func (m *Machine) applyDormant(body []byte) error {
	d := decode.New(body)
	g := m.group(GroupID(d.Uvarint()))
	if d.Err() != nil {
		return fmt.Errorf("decode dormant command: %w", d.Err())
	}
	if g != nil && g.canBeDormant() && g.Backfill == nil {
		g.Backfill = []byte{}
		m.touchGroup(g)
	}
	return nil
}

// MaxActiveGroups is how many groups of a namespace may be active before those without workers are
// made dormant (ADR 0032).
const MaxActiveGroups = 16
