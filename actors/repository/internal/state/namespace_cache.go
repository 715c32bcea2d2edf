package state

import (
	"cmp"
	"slices"

	"github.com/waystation/waystation/internal/protocol/namespace"
)

// NamespaceCache holds all namespaces except the default one. A decoded namespace with one group uses about a
// kilobyte in every partition, and there may be ten thousand mostly idle namespaces. So an idle namespace is packed:
// only its encoded record and its groups' records are kept. Expanding it reads no state and cannot fail. No decision
// depends on which namespaces are packed.
type NamespaceCache struct {
	All      []NamespaceSlot // sorted by id
	Expanded map[namespace.ID]*Namespace
	// queue holds the expanded namespaces that may be packed, oldest first. One that was used since
	// it entered gets a second chance, as in repoCache.
	queue     []*Namespace
	MaxQueued int
}

type NamespaceSlot struct {
	ID namespace.ID
	// FilteredTakers is the most filtered groups that one packet can match. Quiet means that all metrics are 0. Both are set on packing.
	FilteredTakers uint16
	Quiet          bool
	// Packed is the namespace's record followed by those of its groups, each with its length. It is
	// empty while the namespace is expanded.
	Packed   string
	PackedAt uint64 // the applied index when the namespace was packed
}

func (c *NamespaceCache) Search(id namespace.ID) (at int, found bool) {
	return slices.BinarySearchFunc(c.All, id, func(s NamespaceSlot, id namespace.ID) int { return cmp.Compare(s.ID, id) })
}

func (c *NamespaceCache) Enqueue(ns *Namespace) {
	if !ns.queued && ns.canBePacked() {
		ns.queued, c.queue = true, append(c.queue, ns)
	}
}

// Forget removes a dropped namespace.
func (c *NamespaceCache) Forget(id namespace.ID) {
	at, _ := c.Search(id)
	c.All = slices.Delete(c.All, at, at+1)
	delete(c.Expanded, id)
}

// canBePacked reports whether the Machine's lists have no pointer to the namespace or its groups.
func (ns *Namespace) canBePacked() bool {
	return ns.Cfg.ID != namespace.Default && !ns.Indexed.busy && !ns.IsDropped() && ns.DeletedGroups == 0
}
