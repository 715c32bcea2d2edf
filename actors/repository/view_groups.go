package repository

import (
	"bytes"
	"fmt"
	"iter"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

func (m *View) searchGroup(id GroupID) (at int, found bool) {
	low, high := 0, len(m.groupSlots)
	for low < high { // every grant and settlement comes here, and a callback would double the cost
		if mid := int(uint(low+high) / 2); m.groupSlots[mid].id < id {
			low = mid + 1
		} else {
			high = mid
		}
	}
	return low, low < len(m.groupSlots) && m.groupSlots[low].id == id
}

// groupSlot returns the slot of a group that exists.
func (m *View) groupSlot(id GroupID) *groupSlot {
	at, _ := m.searchGroup(id)
	return &m.groupSlots[at]
}

// group returns a group, or nil if the partition does not know the group or has dropped it.
func (m *View) group(id GroupID) *group {
	at, found := m.searchGroup(id)
	if !found {
		return nil
	}
	slot := &m.groupSlots[at]
	if slot.ns != namespace.Default {
		m.expandNamespace(slot.ns)
	}
	return slot.group
}

// groupsSetAfter yields the groups whose settings changed after the given entry index, or all groups for index 0.
// It covers all namespaces, in the order of the group ids. For a group in a packed namespace it yields a read-only
// copy, so that queries do not expand the namespace.
func (m *View) groupsSetAfter(index uint64) iter.Seq[*group] {
	return func(yield func(*group) bool) {
		copies := map[namespace.ID]*namespaceState{} // of those with more groups to come
		for i := range m.groupSlots {
			if slot := &m.groupSlots[i]; (index == 0 || slot.setIndex > index) && !yield(m.peekGroup(slot, copies)) {
				return
			}
		}
	}
}

func (m *View) peekGroup(slot *groupSlot, copies map[namespace.ID]*namespaceState) *group {
	if slot.group != nil {
		return slot.group
	}
	ns := copies[slot.ns]
	if ns == nil {
		at, _ := m.namespaces.search(slot.ns)
		ns = m.peekNamespace(at, true)
	}
	at, _ := slices.BinarySearchFunc(ns.groups, slot.id, compareGroupID)
	if at < len(ns.groups)-1 {
		copies[slot.ns] = ns
	} else {
		delete(copies, slot.ns)
	}
	return ns.groups[at]
}

// busyGroups yields the groups that need maintenance in the busy namespaces, by namespace and id. It
// shows the changes of the current entry only for groups that it has set or dropped.
func (m *View) busyGroups() iter.Seq[*group] {
	return func(yield func(*group) bool) {
		for _, ns := range m.overview.busy {
			for _, g := range ns.maintained {
				if !yield(g) {
					return
				}
			}
		}
	}
}

// deletedGroup returns a group whose records are being removed, or nil.
func (m *View) deletedGroup(id GroupID) *group {
	for _, g := range m.deletedGroups {
		if g.Cfg.ID == id {
			return g
		}
	}
	return nil
}

// waitingCounts returns how many packets wait for a group, by priority.
func (m *View) waitingCounts(g *group) (n [Priorities]uint64) {
	for priority := range n {
		n[priority] = g.waitingCount(Priority(priority))
	}
	return n
}

// cursorGroupsOf returns the groups that take all of a repository's packets, sorted by id.
func (m *View) cursorGroupsOf(r *repo) []*group {
	ns := m.namespaceOf(r)
	if ns == nil {
		return nil
	}
	if a := ns.audienceOf(r); a != nil {
		return a.byCursor
	}
	return ns.groups
}

// groupsOf returns the groups that may have packets of a repository waiting, sorted by id. The list
// stays valid while their lanes change.
func (m *View) groupsOf(r *repo) []*group {
	list := m.cursorGroupsOf(r)
	if !r.HasTakers() {
		return list
	}
	list = slices.Clone(list)
	for _, id := range r.Takers.Groups {
		if g := m.group(id); g != nil {
			list = append(list, g)
		}
	}
	sortGroups(list)
	return slices.Compact(list) // a group whose lane has gaps was added twice
}

// groupsTaking returns the groups whose filters match the repository and the kind, even if no such packet is waiting.
func (m *View) groupsTaking(r *repo, kind []byte) []*group {
	a := m.namespaceOf(r).audienceOf(r)
	if a == nil {
		return m.cursorGroupsOf(r)
	}
	byKind := a.groupsOfKind(kind)
	return slices.Concat(a.byCursor, byKind[0], byKind[1])
}

// GroupTakesRepo reports whether a group's filter takes packets of the repository with this stored
// name. It is false for an unknown group, and for one of another namespace.
func (m *View) GroupTakesRepo(id GroupID, repo string) bool {
	g := m.group(id)
	return g != nil && g.takesRepo(repo)
}

// AppendTakers appends the groups whose filters take a packet, in no particular order. It includes
// the groups without a filter unless they are dormant, and visits no other group. repo is a stored name.
func (m *View) AppendTakers(dst []GroupID, repo, kind []byte) []GroupID {
	id, plain := namespace.Split(repo)
	ns := m.namespace(id)
	if ns == nil {
		return dst
	}
	lists := [3][]*group{ns.groups}
	if ns.selection.filtered > 0 {
		a := ns.filters().repos.classOfBytes(wire.BaseRepo(plain))
		byKind := a.groupsOfKind(kind)
		lists = [3][]*group{a.byCursor, byKind[0], byKind[1]}
	}
	for _, list := range lists {
		for _, g := range list {
			if !g.isDormant() {
				dst = append(dst, g.Cfg.ID)
			}
		}
	}
	return dst
}

// PendingBackfills lists the groups whose backfill must continue even without workers: it has already
// started, it has to count the group's packets, or the group has a time to live, which is enforced
// through the ready index.
func (m *View) PendingBackfills() (list []GroupID) {
	for g := range m.busyGroups() {
		if g.needsBackfill() {
			list = append(list, g.Cfg.ID)
		}
	}
	return list
}

// ActiveGroups measures a packet's cost in Apply: a packet for an idle repository changes one lane in
// each group that takes it and is not dormant. It counts such groups without a filter, in the namespace
// that has the most.
func (m *View) ActiveGroups() int { return len(m.overview.byActive) }

// DormancyCandidates lists the groups that AddDormant would make dormant, in the namespaces with more
// than maxActive active groups. Below MaxActiveGroups, only the default namespace is certain to be
// included. The list omits groups with a backfill in progress: that backfill would restart whenever
// a worker returns, and might never reach the last repositories.
func (m *View) DormancyCandidates(maxActive int) (list []GroupID) {
	for _, ns := range m.overview.busy {
		if int(ns.active) <= maxActive {
			continue
		}
		for _, g := range ns.unfilteredGroups() {
			if g.Backfill == nil && g.canBeDormant() {
				list = append(list, g.Cfg.ID)
			}
		}
	}
	return list
}

// AddDeadLetterCounts adds the number of each group's dead letters to sum, by stored name. It visits only
// the groups that have some, and reads no record.
func (m *View) AddDeadLetterCounts(sum map[string]uint64) {
	for _, held := range m.deadByGroup {
		sum[held.group] += held.count
	}
}

// lanesPastGroupTTL lists at most limit lanes that have been ready for longer than the group's time
// to live.
func (m *View) lanesPastGroupTTL(g *group, now int64, limit int) (names [][]byte, err error) {
	for priority := range Priority(Priorities) {
		prefix := append(record.AppendU32(bytes.Clone(m.keys.Table(record.TableReady)), uint32(g.Cfg.ID)), byte(priority))
		from, until := g.readyFloors[priority], max(now-int64(g.Cfg.TimeToLiveMs), 0)
		if until < from {
			continue
		}
		lower, upper := record.AppendU64(bytes.Clone(prefix), uint64(from)), record.AppendU64(bytes.Clone(prefix), uint64(until)+1)
		err := scanChecked(m.scan, lower, upper, func(k, _ []byte) (bool, error) {
			if len(names) == limit {
				return false, nil
			}
			name, ok := record.ReadyKeyRepo(k[len(prefix)-1:])
			if !ok {
				return false, corrupt(k, "ready index")
			}
			names = append(names, bytes.Clone(name))
			return true, nil
		})
		if err != nil {
			return nil, fmt.Errorf("list stale lanes: %w", err)
		}
	}
	return names, nil
}
