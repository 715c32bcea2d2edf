package zones

import (
	"slices"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
)

// The type links stores the pairs of running nodes that have no direct connection. Such a pair communicates through a
// third node, and so depends on the third node's zone. In the zero value all nodes are connected.
type links struct {
	broken  map[[2]identity.NodeID]bool // each pair is stored as both {a, b} and {b, a}
	running []meta.Node
}

// surveyLinks marks a link as broken if a node reports no round-trip time to another running node. It skips a node that has measured none yet.
func (s *Survey) surveyLinks() links {
	l := links{broken: map[[2]identity.NodeID]bool{}}
	l.running = slices.DeleteFunc(slices.Clone(s.members), func(n meta.Node) bool { return s.Reports[n.ID] == nil })
	for _, from := range l.running {
		reached := map[string]bool{}
		for _, r := range s.Reports[from.ID].GetRoundTrips() {
			reached[string(r.GetNode())] = true
		}
		for _, to := range l.running {
			if len(reached) > 0 && to.ID != from.ID && !reached[string(to.ID[:])] {
				l.broken[[2]identity.NodeID{from.ID, to.ID}], l.broken[[2]identity.NodeID{to.ID, from.ID}] = true, true
			}
		}
	}
	return l
}

func (l links) direct(a, b identity.NodeID) bool { return !l.broken[[2]identity.NodeID{a, b}] }

// reach reports whether two nodes would reach each other after the loss of the given zone.
func (l links) reach(a, b identity.NodeID, lost string) bool {
	return l.direct(a, b) || slices.ContainsFunc(l.running, func(via meta.Node) bool {
		return via.Zone != lost && via.Zone != "" && l.direct(a, via.ID) && l.direct(via.ID, b)
	})
}

// hasBroken reports whether one of a node's links is broken.
func (l links) hasBroken(n *meta.Node) bool {
	return slices.ContainsFunc(l.running, func(other meta.Node) bool { return !l.direct(n.ID, other.ID) })
}
