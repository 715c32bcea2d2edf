package repository

import (
	"cmp"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/enum"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// groupSlot is an element of View.groupSlots, which lists the groups of all namespaces.
type groupSlot struct {
	id       GroupID
	ns       namespace.ID
	version  uint64
	setIndex uint64 // the entry that last changed the group's settings, or a later one
	group    *group // nil while the namespace is packed
}

func (m *Machine) addGroupSlot(g *group, index uint64) {
	at, _ := m.searchGroup(g.Cfg.ID)
	m.groupSlots = slices.Insert(m.groupSlots, at, groupSlot{g.Cfg.ID, namespace.Of(g.Cfg.Name), g.Cfg.Version, index, g})
	m.deadLetters += g.Dead
	m.indexDeadLetters(g, g.Dead)
}

// groupSummary describes a namespace's groups, so that entries and ticks need not visit them.
type groupSummary struct {
	active           int32    // groups that are not dormant
	activeUnfiltered int32    // those of them that take every packet
	maintained       []*group // groups for which needsMaintenance is true, by id
}

// summarisedGroup is what the summaries currently say about one group.
type summarisedGroup struct {
	active, unfiltered, maintained bool
	dead                           uint64 // the group's share of View.deadLetters
}

// needsMaintenance reports whether maintenance must look at the group even without workers.
func (g *group) needsMaintenance() bool { return g.Cfg.TimeToLiveMs != 0 || g.hasStepsPending() }

// hasStepsPending reports whether the group has work that maintenance commands continue.
func (g *group) hasStepsPending() bool { return g.needsBackfill() || g.isWalking() }

// hasMaintenanceWork is like needsMaintenance, but ignores a time to live while no packet waits.
func (m *Machine) hasMaintenanceWork(g *group) bool {
	return g.hasStepsPending() || m.waitingCounts(g) != [Priorities]uint64{}
}

func (ns *namespaceState) addGroup(g *group) {
	g.ns, ns.groups = ns, insertGroup(ns.groups, g)
	g.summarised.dead = g.Dead
	ns.selection.addGroup(g)
	ns.summarise(g)
}

// removeGroup removes a group that has just been dropped.
func (ns *namespaceState) removeGroup(g *group) {
	ns.groups = slices.DeleteFunc(slices.Clone(ns.groups), func(x *group) bool { return x == g })
	ns.selection.removeGroup(g)
	ns.summarise(g)
}

// summarise updates the summary after a change to a group, and reports whether the summary changed.
func (s *groupSummary) summarise(g *group) bool {
	old, live := g.summarised, g.Removal.Since == 0
	now := summarisedGroup{active: live && !g.isDormant(), maintained: live && g.needsMaintenance(), dead: old.dead}
	now.unfiltered = now.active && g.Cfg.Filter.IsZero()
	if now == old {
		return false
	}
	s.active += enum.Bit[int32](now.active) - enum.Bit[int32](old.active)
	s.activeUnfiltered += enum.Bit[int32](now.unfiltered) - enum.Bit[int32](old.unfiltered)
	switch at, found := slices.BinarySearchFunc(s.maintained, g.Cfg.ID, compareGroupID); {
	case now.maintained && !found:
		s.maintained = slices.Insert(s.maintained, at, g)
	case found && !now.maintained:
		s.maintained = slices.Delete(s.maintained, at, at+1)
	}
	g.summarised = now
	return true
}

// touchGroup makes the current entry store a group's record.
func (m *Machine) touchGroup(g *group) {
	if !g.touched {
		g.touched = true
		m.touchedGroups = append(m.touchedGroups, g)
	}
}

// groupWasSet must follow the creation of a group, and each change of its settings.
func (m *Machine) groupWasSet(g *group) {
	slot := m.groupSlot(g.Cfg.ID)
	slot.version, slot.setIndex, m.settingsIndex = g.Cfg.Version, m.index, m.index
	g.ns.summarise(g)
	m.indexDeadLetters(g, g.summarised.dead) // by its present name
	m.indexNamespace(g.ns)
	m.touchGroup(g)
}

// storeGroups writes the records of the groups that the entry has changed.
func (m *Machine) storeGroups() {
	for _, g := range m.touchedGroups {
		g.touched = false
		if g.Removal.Step != record.RemovalDone {
			m.vbuf = g.Append(m.vbuf[:0])
			m.eff.set(m.keys.Group(g.Cfg.ID), m.vbuf)
		}
		if g.Removal.Since != 0 {
			continue
		}
		m.countArrivals(g)
		if g.Dead != g.summarised.dead {
			m.deadLetters += g.Dead - g.summarised.dead
			g.summarised.dead = g.Dead
			m.indexDeadLetters(g, g.Dead)
		}
		if g.ns.summarise(g) || g.summarised.maintained {
			m.indexNamespace(g.ns)
		}
	}
	clear(m.touchedGroups)
	m.touchedGroups = m.touchedGroups[:0]
}

// compareDeleted defines the sort order of View.deletedGroups.
func compareDeleted(a, b *group) int {
	return cmp.Or(cmp.Compare(a.Removal.Since, b.Removal.Since), cmp.Compare(a.Cfg.ID, b.Cfg.ID))
}

// heldDeadLetters is an element of View.deadByGroup. It repeats a part of the group's record, so that
// the metrics need not decode packed namespaces.
type heldDeadLetters struct {
	group string // the stored name
	count uint64
}

// indexDeadLetters must follow the loading of a group, and each change of its count of dead letters.
func (m *Machine) indexDeadLetters(g *group, count uint64) {
	if count == 0 {
		delete(m.deadByGroup, g.Cfg.ID)
		return
	}
	if m.deadByGroup == nil {
		m.deadByGroup = map[GroupID]heldDeadLetters{}
	}
	m.deadByGroup[g.Cfg.ID] = heldDeadLetters{g.Cfg.Name, count}
}
