package repository

import (
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// SettingsIndex returns a number that grows whenever a group or namespace is set or dropped, or the
// partition's settings change. It is the index of the last such entry, or a later one.
func (m *View) SettingsIndex() uint64 { return m.settingsIndex }

// peekLiveNamespace is like View.namespace, but returns a read-only copy without groups instead of
// expanding a packed namespace.
func (m *View) peekLiveNamespace(id namespace.ID) *namespaceState {
	if id == namespace.Default {
		return &m.defaultNamespace
	}
	if at, found := m.namespaces.search(id); found {
		if ns := m.peekNamespace(at, false); !ns.isDropped() {
			return ns
		}
	}
	return nil
}

// Namespace returns a namespace's settings, and the limits in force. ok is false if the partition
// does not know the namespace, or has dropped it.
func (m *View) Namespace(id namespace.ID) (c NamespaceConfig, inForce Limits, ok bool) {
	if ns := m.peekLiveNamespace(id); ns != nil {
		return ns.Cfg, ns.limits, true
	}
	return c, inForce, false
}

// NamespaceRetained returns the number and total size of a namespace's retained packets.
func (m *View) NamespaceRetained(id namespace.ID) (packets, bytes uint64) {
	if ns := m.peekLiveNamespace(id); ns != nil {
		return ns.Counts.Packets(), ns.Counts.Bytes
	}
	return 0, 0
}

// EachNamespace visits the namespaces that are not dropped, by id. The default namespace is first,
// with version 0 until it is set. visit must not call m.
func (m *View) EachNamespace(visit func(id namespace.ID, version uint64)) {
	visit(namespace.Default, m.defaultNamespace.Cfg.Version)
	for ns := range m.otherNamespaces() {
		if !ns.isDropped() {
			visit(ns.Cfg.ID, ns.Cfg.Version)
		}
	}
}

// EachGroupVersion visits the groups of all namespaces by id, without decoding their settings.
func (m *View) EachGroupVersion(visit func(id GroupID, ns namespace.ID, version uint64)) {
	for i := range m.groupSlots {
		slot := &m.groupSlots[i]
		visit(slot.id, slot.ns, slot.version)
	}
}

// Groups lists the groups of all namespaces, sorted by id. With many namespaces it is expensive: prefer
// [View.GroupsOf].
func (m *View) Groups() []GroupConfig { return m.GroupsSetAfter(0) }

// GroupsSetAfter lists the groups whose settings may have changed after the given index, which is an earlier
// result of [View.SettingsIndex].
func (m *View) GroupsSetAfter(index uint64) []GroupConfig {
	out := []GroupConfig{}
	for g := range m.groupsSetAfter(index) {
		out = append(out, g.Cfg)
	}
	return out
}

// groupsIn returns a namespace's groups, sorted by id.
func (m *View) groupsIn(id namespace.ID) []*group {
	if ns := m.namespace(id); ns != nil {
		return ns.groups
	}
	return nil
}

// GroupsOf lists a namespace's groups, sorted by id.
func (m *View) GroupsOf(id namespace.ID) []GroupConfig {
	groups := m.groupsIn(id)
	out := make([]GroupConfig, len(groups))
	for i, g := range groups {
		out[i] = g.Cfg
	}
	return out
}

// GroupVersion returns the version of a group's settings, without expanding its namespace.
func (m *View) GroupVersion(id GroupID) (version uint64, ok bool) {
	if at, found := m.searchGroup(id); found {
		return m.groupSlots[at].version, true
	}
	return 0, false
}

// GroupByID finds a group.
func (m *View) GroupByID(id GroupID) (GroupConfig, bool) {
	if g := m.group(id); g != nil {
		return g.Cfg, true
	}
	return GroupConfig{}, false
}

// GroupByName finds a group by its stored name. It returns the newest match, because an older group with that name may not be deleted yet.
func (m *View) GroupByName(name string) (GroupConfig, bool) {
	for _, g := range slices.Backward(m.groupsIn(namespace.Of(name))) {
		if g.Cfg.Name == name {
			return g.Cfg, true
		}
	}
	return GroupConfig{}, false
}

// Depths visits the groups of all namespaces with their counts of waiting packets by priority and of
// dead letters.
func (m *View) Depths(visit func(g *GroupConfig, waiting [Priorities]uint64, dead uint64)) {
	for g := range m.groupsSetAfter(0) {
		visit(&g.Cfg, m.waitingCounts(g), g.Dead)
	}
}

// Demands visits groups with their counts of waiting packets by priority, and whether their namespace
// retains any packet. Except for the default one, it skips the namespaces that have neither packets nor
// a paused group. It expands no namespace.
func (m *View) Demands(visit func(g *GroupConfig, waiting [Priorities]uint64, retains bool)) {
	for g := range m.groupsToReport() {
		visit(&g.Cfg, m.waitingCounts(g), g.ns.Counts.Retained != [Priorities]uint64{})
	}
}

// DepthsOf is Depths for the groups of one namespace.
func (m *View) DepthsOf(id namespace.ID, visit func(g *GroupConfig, waiting [Priorities]uint64, dead uint64)) {
	for _, g := range m.groupsIn(id) {
		visit(&g.Cfg, m.waitingCounts(g), g.Dead)
	}
}

// NamespaceUsage is a namespace's use of its Limits.DiskBytes, as one partition knows it.
type NamespaceUsage struct {
	Limit     uint64 // 0: none
	Stored    uint64 // by this partition: retained packets, dead letters and redriven packets
	Elsewhere uint64 // by the other partitions, as last set with AddNamespaceUsage
	// Spare is an upper bound on the part of Stored that [EntryBuilder.AddReclaim] can evict.
	Spare uint64
	// OldestKeptMs is when the oldest kept packet was settled; 0: none is kept.
	OldestKeptMs int64
}

// NamespaceUsage returns a namespace's usage, or zeros if the partition does not know the namespace.
// It does not expand a packed namespace, so it suits regular polls.
func (m *View) NamespaceUsage(id namespace.ID) NamespaceUsage {
	ns := m.peekLiveNamespace(id)
	if ns == nil {
		return NamespaceUsage{}
	}
	return NamespaceUsage{ns.limits.DiskBytes, ns.storedBytes(), ns.Usage.Elsewhere, ns.spare(), m.oldestKeptMs[id]}
}

// NamespaceStoredBytes returns NamespaceUsage.Stored.
func (m *View) NamespaceStoredBytes(id namespace.ID) uint64 { return m.NamespaceUsage(id).Stored }

// HasDiskLimits reports whether any namespace has Limits.DiskBytes.
func (m *View) HasDiskLimits() bool { return len(m.overview.limited) > 0 }

// EachDiskLimit visits the namespaces that have Limits.DiskBytes, by id. visit must not call m.
func (m *View) EachDiskLimit(visit func(namespace.ID, NamespaceUsage)) {
	for _, id := range m.overview.limited {
		visit(id, m.NamespaceUsage(id))
	}
}

// DemandOf is like [View.Demands], for one group. It skips an unknown group. It also skips a group whose namespace
// is packed and has no work, because autoscalers poll thousands of such groups.
func (m *View) DemandOf(id GroupID, visit func(g *GroupConfig, waiting [Priorities]uint64, retains bool)) {
	at, found := m.searchGroup(id)
	if !found {
		return
	}
	g := m.groupSlots[at].group
	if g == nil && !m.isPackedAndQuiet(m.groupSlots[at].ns) {
		g = m.group(id)
	}
	if g != nil {
		visit(&g.Cfg, m.waitingCounts(g), g.ns.Counts.Retained != [Priorities]uint64{})
	}
}

func (m *View) isPackedAndQuiet(id namespace.ID) bool {
	at, found := m.namespaces.search(id)
	return found && m.namespaces.all[at].packed != "" && m.namespaces.all[at].quiet
}

// HasLease reports whether a group has an open lease.
func (m *View) HasLease(id GroupID) (bool, error) {
	return m.hasPrefix(m.keys.GroupPrefix(record.TableLease, id))
}
