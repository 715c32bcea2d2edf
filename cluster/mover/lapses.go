package mover

import (
	"time"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/distance"
)

const (
	// SteadyAfter is how long a node must have been reachable before leaderships are transferred back to it.
	SteadyAfter = 20 * time.Second
	// lapseAfter is how long a node on a local network must be silent to count as unreachable. This is longer than the
	// ping interval of an idle connection, and about as long as an election.
	lapseAfter = 700 * time.Millisecond
)

// Lapses records when each other node was last unreachable. Followers record these times too, so that a new leader
// already has them. The zero value is empty. It is not safe for concurrent use.
type Lapses struct {
	nodes map[identity.NodeID]nodeLapses
}

type nodeLapses struct{ heardAt, steadyAt time.Duration }

// Contact is the state of the connection to another node.
type Contact struct {
	Node identity.NodeID
	// SinceHeard is the time since the node's last message. It is negative if no message has arrived.
	SinceHeard, RoundTrip time.Duration
}

// Observe records the contacts with all other nodes, and returns the value for Input.Unsteady. Call it a few times a
// second, and use the same clock as for Input.Now. It forgets the nodes that are not listed.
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
