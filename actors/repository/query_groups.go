package repository

import (
	"cmp"
	"slices"

	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// GroupProgress describes a group's unsettled packets, and its seeks and purges, in one partition.
type GroupProgress struct {
	// Unsettled counts the packets that wait, are delayed or are leased.
	Unsettled uint64
	// Final is false while maintenance has still to count or to move some of the group's lanes.
	Final bool
	// Walking is true while a walk has not yet reached all repositories. A walk follows a seek, a purge, a comparison,
	// or the creation of a group with a filter.
	Walking bool
	// Index and AtMs are the applied index and the log time. A purge of exactly the counted packets
	// passes them as Mark.Index and Mark.AtMs.
	Index uint64
	AtMs  int64
}

// GroupProgress describes a group; ok is false if the partition does not know it.
func (m *View) GroupProgress(id GroupID) (x GroupProgress, ok bool) {
	g := m.group(id)
	if g == nil {
		return x, false
	}
	return GroupProgress{Unsettled: m.unsettledTotal(g), Final: g.isCountFinal(), Walking: g.isWalking(), Index: m.applied, AtMs: m.logTimeMs}, true
}

// HasMark reports whether request is one of the last [MaxPendingMarks] that the group has stored. If
// it is false after the mark's entry was applied, the group is unknown or has too many pending
// marks.
func (m *View) HasMark(id GroupID, request uint64) bool {
	g := m.group(id)
	return g != nil && g.Walk != nil && slices.Contains(g.Walk.Requests, request)
}

// WasSought reports whether a group has ever had a seek. Without a seek, a group's results are never replaced.
func (m *View) WasSought(id GroupID) bool {
	g := m.group(id)
	return g != nil && g.Walk != nil && g.Walk.Sought
}

// GroupCount returns the number of groups in all namespaces.
func (m *View) GroupCount() int { return len(m.groupSlots) }

// CountFilteredTakers counts the groups with a filter that take a packet, without visiting any. repo is
// a stored name.
func (m *View) CountFilteredTakers(repo, kind []byte) int {
	id, plain := namespace.Split(repo)
	ns := m.namespace(id)
	if ns == nil || ns.selection.filtered == 0 {
		return 0
	}
	a := ns.filters().repos.classOfBytes(wire.BaseRepo(plain))
	byKind := a.groupsOfKind(kind)
	return len(a.byRepo) + len(byKind[0]) + len(byKind[1])
}

// takersBound caches the result of MaxFilteredTakers.
type takersBound struct {
	settingsIndex uint64
	known         bool
	takers        int
}

// MaxFilteredTakers returns an upper bound of CountFilteredTakers for any packet in any namespace. It
// visits the namespaces only after settings have changed.
func (m *View) MaxFilteredTakers() int {
	if b := m.takersBound; b.known && b.settingsIndex == m.settingsIndex {
		return b.takers
	}
	most := m.defaultNamespace.maxFilteredTakers()
	for _, slot := range m.namespaces.all {
		if slot.packed != "" {
			most = max(most, int(slot.filteredTakers))
		} else {
			most = max(most, m.namespaces.expanded[slot.id].maxFilteredTakers())
		}
	}
	m.takersBound = takersBound{m.settingsIndex, true, most}
	return most
}

// fewFilters is the number of groups with a filter up to which a tighter bound is not worth an index.
const fewFilters = 8

func (ns *namespaceState) maxFilteredTakers() int {
	if ns.selection.filtered <= fewFilters {
		return ns.selection.filtered
	}
	x := ns.filters()
	return min(x.repos.maxMatches()+x.kinds.maxMatches(), ns.selection.filtered)
}

// maxGroupsCompared limits how many groups SlowestGroup compares.
const maxGroupsCompared = 8

// SlowestGroup returns the group that a repository's backlog waits for: the one that has settled the
// least of it, among the groups with the most waiting packets in the partition. The name is empty
// if no group has waiting packets.
func (m *View) SlowestGroup(repo []byte) (name string, err error) {
	r, err := m.loadRepo(repo)
	if err != nil {
		return "", err
	}
	defer m.repos.trim()
	least := Seq(0)
	for _, g := range m.groupsByBacklog(m.groupsOf(r), maxGroupsCompared) {
		l, err := m.loadLane(g, r)
		if err != nil {
			return "", err
		}
		if g.isFiltered() && !hasAnyWaiting(r, l) {
			continue
		}
		settled := Seq(0)
		for _, cursor := range l.Cursors {
			settled += cursor
		}
		if name == "" || settled < least {
			name, least = g.Cfg.Name, settled
		}
	}
	return name, nil
}

// MostBackloggedGroup returns the stored name of the group with the most waiting packets in the
// namespace that retains the most bytes. The name is empty if none of its groups has any.
func (m *View) MostBackloggedGroup() (name string) {
	largest := &m.defaultNamespace
	for _, x := range m.overview.retention { // every namespace with packets
		if ns := m.peekLiveNamespace(x.id); ns.Counts.Bytes > largest.Counts.Bytes {
			largest = ns
		}
	}
	for _, g := range m.groupsByBacklog(m.groupsIn(largest.Cfg.ID), 1) {
		name = g.Cfg.Name
	}
	return name
}

// groupsByBacklog returns at most n of the groups with waiting packets, the largest count first.
func (m *View) groupsByBacklog(groups []*group, n int) []*group {
	list := slices.DeleteFunc(slices.Clone(groups), func(g *group) bool { return m.unsettledTotal(g) == 0 })
	slices.SortStableFunc(list, func(a, b *group) int { return cmp.Compare(m.unsettledTotal(b), m.unsettledTotal(a)) })
	return list[:min(len(list), n)]
}

// GroupFlow has the counts from which a group's rates are derived.
type GroupFlow struct {
	ID GroupID
	// Arrived grows with each accepted packet that the group takes. Only the difference between two values from
	// the same Machine has a meaning.
	Arrived   uint64
	Unsettled uint64
}

// GroupFlows visits the groups whose counts may have changed since an applied index, or all groups for 0. It
// returns the index for the next call. It expands no namespace, and visit must not call m.
func (m *View) GroupFlows(since uint64, visit func(GroupFlow)) (applied uint64) {
	visitAll := func(ns *namespaceState) {
		var accepted uint64
		for _, n := range ns.Counts.Accepted {
			accepted += n
		}
		for _, g := range ns.groups {
			x := GroupFlow{g.Cfg.ID, accepted, m.unsettledTotal(g)}
			if g.isFiltered() {
				x.Arrived = m.filteredArrivals[x.ID]
			}
			visit(x)
		}
	}
	visitAll(&m.defaultNamespace)
	for at, slot := range m.namespaces.all {
		if since == 0 || slot.packed == "" || slot.packedAt > since {
			visitAll(m.peekNamespace(at, true))
		}
	}
	return m.applied
}

// countArrivals moves g.arrived to m.filteredArrivals, because g is discarded when its namespace is packed.
func (m *Machine) countArrivals(g *group) {
	if g.arrived == 0 {
		return
	}
	if m.filteredArrivals == nil {
		m.filteredArrivals = map[GroupID]uint64{}
	}
	m.filteredArrivals[g.Cfg.ID] += g.arrived
	g.arrived = 0
}
