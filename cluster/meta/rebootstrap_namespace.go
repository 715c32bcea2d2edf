package meta

import (
	"fmt"

	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// addNamespaces stores the namespaces, with the newest settings that meta or any partition has: a
// partition would ignore later changes as long as their versions are lower than its own. nextID is
// the old value of the counter. A namespace that only the partitions know was deleted if its number
// is lower. Otherwise it is newer than the records, and is kept.
func (b *recordRewriter) addNamespaces(nextID uint32) {
	names := map[string]bool{}
	for _, n := range b.namespaces {
		names[n.Name] = true
	}
	for _, n := range b.options.Namespaces {
		have, ok := b.namespaces[n.ID]
		switch {
		case ok && n.Version <= have.Version:
			continue
		case ok:
			n.Name = have.Name
		case n.ID == namespace.Default:
			n.Name = namespace.DefaultName
		case uint32(n.ID) < nextID:
			continue
		default:
			n.Name = recoveredName(n.ID, names)
		}
		b.namespaces[n.ID] = n
	}
	c := &b.out.Cluster
	b.out.NamespaceNames = map[namespace.ID]string{namespace.Default: namespace.DefaultName}
	for _, n := range b.namespaces { // Rebootstrap sorts the records
		b.out.NamespaceNames[n.ID] = n.Name
		b.put(namespaceRecord(n))
		c.FeatureLevel, c.NextGroup = max(c.FeatureLevel, feature.Managed), max(c.NextGroup, uint32(n.ID)+1)
	}
}

// recoveredName returns an unused name for a namespace whose own name is lost.
func recoveredName(id namespace.ID, taken map[string]bool) string {
	name := fmt.Sprintf("recovered-%d", id)
	for i := 2; taken[name]; i++ {
		name = fmt.Sprintf("recovered-%d-%d", id, i)
	}
	return name
}

// keepsNamespaceOf reports whether the new cluster has the namespace of a stored name.
func (b *recordRewriter) keepsNamespaceOf(stored string) bool {
	_, ok := b.namespaces[namespace.Of(stored)]
	return ok || namespace.Of(stored) == namespace.Default
}
