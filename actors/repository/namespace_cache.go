package repository

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// namespaceCache holds all namespaces except the default one. A namespace with one group takes about
// a kilobyte as objects, in every partition, and most of ten thousand are idle. So an idle namespace
// is packed: only its record and those of its groups are kept. Expanding it reads no state and cannot
// fail, and no decision depends on which namespaces are packed.
type namespaceCache struct {
	all      []namespaceSlot // sorted by id
	expanded map[namespace.ID]*namespaceState
	// queue holds the expanded namespaces that may be packed, oldest first. One that was used since
	// it entered gets a second chance, as in repoCache.
	queue     []*namespaceState
	maxQueued int
}

type namespaceSlot struct {
	id namespace.ID
	// What maxFilteredTakers and isQuiet returned when the namespace was packed.
	filteredTakers uint16
	quiet          bool
	// packed is the namespace's record followed by those of its groups, each with its length. It is
	// empty while the namespace is expanded.
	packed   string
	packedAt uint64 // the applied index when the namespace was packed
}

func (c *namespaceCache) search(id namespace.ID) (at int, found bool) {
	return slices.BinarySearchFunc(c.all, id, func(s namespaceSlot, id namespace.ID) int { return cmp.Compare(s.id, id) })
}

// createNamespace adds an empty namespace.
func (m *Machine) createNamespace(id namespace.ID) *namespaceState {
	at, _ := m.namespaces.search(id)
	m.namespaces.all = slices.Insert(m.namespaces.all, at, namespaceSlot{id: id})
	ns := &namespaceState{Namespace: record.Namespace{Cfg: NamespaceConfig{ID: id}, Counts: &record.PacketCounts{}}}
	m.addExpanded(ns)
	return ns
}

func (c *namespaceCache) enqueue(ns *namespaceState) {
	if !ns.queued && ns.canBePacked() {
		ns.queued, c.queue = true, append(c.queue, ns)
	}
}

// forget removes a dropped namespace.
func (c *namespaceCache) forget(id namespace.ID) {
	at, _ := c.search(id)
	c.all = slices.Delete(c.all, at, at+1)
	delete(c.expanded, id)
}

// canBePacked reports whether the Machine's lists have no pointer to the namespace or its groups.
func (ns *namespaceState) canBePacked() bool {
	return ns.Cfg.ID != namespace.Default && !ns.indexed.busy && !ns.isDropped() && ns.deletedGroups == 0
}

// loadNamespaces loads the namespaces and their groups. It expands one namespace after the other, so
// that a start needs no more memory than an idle partition.
func (m *Machine) loadNamespaces() error {
	packed := map[namespace.ID][]byte{}
	err := m.scanTable(record.TableNamespace, func(k, v []byte) error {
		var ns namespaceState
		switch err := ns.Decode(v); {
		case err != nil:
			return corrupt(k, err.Error())
		case !bytes.Equal(k[3:], record.AppendU32(nil, uint32(ns.Cfg.ID))):
			return corrupt(k, "record of another namespace")
		case ns.Cfg.ID == namespace.Default:
			m.defaultNamespace.Cfg, m.defaultNamespace.Usage = ns.Cfg, ns.Usage
		default:
			packed[ns.Cfg.ID] = record.AppendBytes(nil, v)
			m.namespaces.all = append(m.namespaces.all, namespaceSlot{id: ns.Cfg.ID})
		}
		return nil
	})
	if err == nil {
		err = m.loadGroups(packed)
	}
	if err != nil {
		return err
	}
	m.defaultNamespace.limits = m.defaultNamespace.Cfg.Or(&m.cfg)
	m.indexNamespace(&m.defaultNamespace)
	for _, slot := range m.namespaces.all {
		m.addLoaded(m.unpack(packed[slot.id], true))
	}
	slices.SortFunc(m.droppedNamespaces, compareDropped)
	for _, g := range m.deletedGroups {
		g.ns = m.findNamespace(namespace.Of(g.Cfg.Name))
		g.ns.deletedGroups++
	}
	return nil
}

func (m *Machine) addLoaded(ns *namespaceState) {
	m.addExpanded(ns)
	m.indexNamespace(ns)
	if ns.isDropped() {
		m.droppedNamespaces = append(m.droppedNamespaces, ns)
	}
	m.packIdleNamespaces()
}

// loadGroups loads the groups. Those outside the default namespace are added to packed.
func (m *Machine) loadGroups(packed map[namespace.ID][]byte) error {
	err := m.scanTable(record.TableGroup, func(k, v []byte) error {
		g := &group{}
		if err := g.Decode(v); err != nil {
			return corrupt(k, err.Error())
		}
		id := namespace.Of(g.Cfg.Name)
		switch {
		case id != namespace.Default && packed[id] == nil:
			return corrupt(k, "group of an unknown namespace")
		case g.Removal.Since != 0:
			m.deletedGroups = append(m.deletedGroups, g)
			return nil
		case id == namespace.Default:
			m.defaultNamespace.addGroup(g)
		default:
			packed[id] = record.AppendBytes(packed[id], v)
		}
		m.addGroupSlot(g, m.applied)
		return nil
	})
	slices.SortFunc(m.deletedGroups, compareDeleted)
	return err
}
