package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/transport"
	"github.com/waystation/waystation/internal/cadence"
)

// A foreign node shares this node's cluster name and gossip key, but belongs to another cluster. It has usually taken the
// place of a lost node: it has created a cluster on an empty data folder, or runs on a restored backup.
//
// Neither side can know which cluster has the data that matters, so both keep serving and both report the other.
// They share only gossip. The transport refuses another cluster, and calls between nodes name their addressee.

// foreignCheckInterval is the time between two checks for foreign nodes.
const foreignCheckInterval = 2 * time.Second

// ForeignNodes returns the nodes in gossip that belong to another cluster, sorted by name.
func (m *Member) ForeignNodes() (out []gossip.Member) {
	own := m.Membership()
	for _, x := range m.gossip.Members() {
		if own != nil && !x.Cluster.IsZero() && x.Cluster != own.Cluster {
			out = append(out, x)
		}
	}
	slices.SortStableFunc(out, func(a, b gossip.Member) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// ForeignProblem describes this cluster and the foreign nodes. It returns "" if there are no foreign nodes.
func (m *Member) ForeignProblem() string { return m.problemWith(m.ForeignNodes()) }

func (m *Member) problemWith(foreign []gossip.Member) string {
	if len(foreign) == 0 {
		return ""
	}
	var own []string
	for _, n := range m.attachedView().Members() {
		own = append(own, n.Name)
	}
	slices.Sort(own)
	return fmt.Sprintf("this is cluster %s, with %s. But %s. Clusters never merge, so each has only the packets that were sent to it",
		m.Membership().Cluster, strings.Join(own, ", "), describeClusters(foreign))
}

// describeClusters names the cluster of each node, up to a limit that keeps a message short.
func describeClusters(nodes []gossip.Member) string {
	const maxNamed = 5
	var parts []string
	for _, x := range nodes[:min(len(nodes), maxNamed)] {
		parts = append(parts, fmt.Sprintf("node %q at %s belongs to cluster %s", x.Name, x.Address, x.Cluster))
	}
	if len(nodes) > maxNamed {
		parts = append(parts, fmt.Sprintf("%d more are not listed", len(nodes)-maxNamed))
	}
	return strings.Join(parts, ", and ")
}

// watchForeignNodes finds foreign nodes, and logs each change.
func (m *Member) watchForeignNodes() {
	logged := ""
	for cadence.Next(m.ctx, foreignCheckInterval, nil) {
		foreign := m.ForeignNodes()
		m.meetForeignPeers(foreign) // the next check lists the nodes that this one meets
		problem := m.problemWith(foreign)
		switch problem {
		case logged:
		case "":
			m.log.Info("no node of another cluster is left")
		default:
			m.log.Error("another cluster runs beside this one: `waystation findings` has the remedy", "problem", problem)
		}
		logged = problem
	}
}

// meetForeignPeers contacts gossip at the address of each member whose peer port now belongs to another cluster.
// Otherwise a node with --join none would stay unnoticed, because gossip does not look for a member that has left.
func (m *Member) meetForeignPeers(foreign []gossip.Member) {
	for _, s := range m.transport.Peers() {
		n, _ := m.attachedView().Node(s.Node)
		met := slices.ContainsFunc(foreign, func(x gossip.Member) bool { return x.Address.String() == n.Addresses.Gossip })
		if errors.Is(s.Err, transport.ErrAnotherCluster) && !met {
			ctx, cancel := context.WithTimeout(m.ctx, seedProbeTimeout)
			_, _ = m.gossip.Join(ctx, []string{n.Addresses.Gossip}) // it fails for another cluster name or key, and the member then counts as down
			cancel()
		}
	}
}
