package mover

import (
	"time"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/distance"
)

const (
	// SteadyAfter is how long a node must have been reachable before leaders return to it.
	SteadyAfter = 20 * time.Second
	// lapseAfter is the silence that counts as a lapse on a local network. It is longer than the pause between
	// the pings of an idle connection, and about as long as it takes to elect another leader.
	lapseAfter = 700 * time.Millisecond
)

// Lapses remembers when this node last could not reach each other node. Every node keeps its own, whatever
// it leads, so an election forgets nothing. The zero value is empty. It is not safe for concurrent use.
type Lapses struct {
	nodes map[identity.NodeID]nodeLapses
}

type nodeLapses struct{ heardAt, steadyAt time.Duration }

// Contact is the state of the connection to another node.
type Contact struct {
	Node identity.NodeID
	// SinceHeard is the age of the node's last message, and negative if there was none.
	SinceHeard, RoundTrip time.Duration
}

// Observe takes the contacts with all other nodes, a few times a second, and returns Input.Unsteady. It
// forgets the nodes that are not listed. now is as in Input.
func (l *Lapses) Observe(contacts []Contact, now time.Duration) (unsteady []identity.NodeID) {
	nodes := make(map[identity.NodeID]nodeLapses, len(contacts))
	for _, c := range contacts {
		n, known := l.nodes[c.Node]
		if c.SinceHeard >= 0 || !known {
			n.heardAt = now - max(c.SinceHeard, 0)
		}
		if now-n.heardAt > distance.Allow(lapseAfter, c.RoundTrip) {
			n.steadyAt = now + SteadyAfter
		}
		if nodes[c.Node] = n; now < n.steadyAt {
			unsteady = append(unsteady, c.Node)
		}
	}
	l.nodes = nodes
	return unsteady
}
