package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waystation/waystation/cluster/discovery"
	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
)

// rejoinTimeout limits how long a restarting node probes other nodes before it continues without
// them.
const rejoinTimeout = 2 * time.Second

// probeSeeds returns ErrRefused if a restarting member's --join addresses belong to another
// cluster, or to a copy of this node. watchSeeds checks the seeds that answer later.
func (m *Member) probeSeeds(ctx context.Context, seeds []string) error {
	if len(seeds) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, rejoinTimeout)
	defer cancel()
	if _, err := m.gossip.Join(ctx, seeds); err != nil {
		if errors.Is(err, gossip.ErrCopied) {
			return fmt.Errorf("%w: --join: %w", ErrRefused, err)
		}
		return nil // the background join logs the error and retries
	}
	return m.checkSeedClusters(ctx, seeds)
}

// checkSeedClusters returns ErrRefused if a member at a --join address belongs to another cluster.
func (m *Member) checkSeedClusters(ctx context.Context, seeds []string) error {
	b, all := m.Membership(), m.gossip.Members()
	if b == nil || !slices.ContainsFunc(all, func(x gossip.Member) bool { return !x.Cluster.IsZero() && x.Cluster != b.Cluster }) {
		return nil
	}
	named := resolveAll(ctx, seeds)
	here := discovery.JoinSide{Node: m.cfg.Identity.Node, Life: m.cfg.Identity.Life, Cluster: b.Cluster, DataDir: m.cfg.Settings.DataDir}
	for _, x := range all {
		if x.Self || x.Cluster.IsZero() || !named[x.Address] {
			continue
		}
		there := discovery.JoinSide{Node: x.Node, Cluster: x.Cluster, Address: x.Address.String()}
		if err := discovery.CheckJoin(here, there); err != nil {
			return fmt.Errorf("%w: --join: %w", ErrRefused, err)
		}
	}
	return nil
}

// watchSeeds repeats checkSeedClusters whenever gossip's members change, and stops the node if it
// fails.
func (m *Member) watchSeeds() {
	changes := m.gossip.Subscribe()
	defer changes.Close()
	for {
		if err := m.checkSeedClusters(m.ctx, *m.seeds.Load()); err != nil {
			m.cfg.Fatal(err)
			return
		}
		if !cadence.Receive(m.ctx, changes.C) {
			return
		}
	}
}

// CheckNoCopyRuns returns ErrRefused if another process with this node's id runs at the gossip address that
// meta recorded for the last start. One of the two data folders is then a copy.
func (m *Member) CheckNoCopyRuns(ctx context.Context, v *meta.View) error {
	n, known := v.Node(m.cfg.Identity.Node)
	at := n.Addresses.Gossip
	if !known || at == "" || at == m.cfg.Addresses.Gossip {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, rejoinTimeout)
	defer cancel()
	if _, err := m.gossip.Join(ctx, []string{at}); errors.Is(err, gossip.ErrCopied) {
		return m.copyRunningError(at, err)
	}
	return nil
}

// onGossipConflict handles two processes with one node id. If this node is one of them and meta has
// not recorded its start, it stops. Otherwise it continues, and failIfSuperseded stops it if meta
// records the other process.
func (m *Member) onGossipConflict(c gossip.Conflict) {
	m.log.Error("two nodes run on copies of one data folder", "node", c.Node, "one", c.Known.Address, "other", c.Other.Address)
	if c.InvolvesSelf && !m.startRecorded.Load() {
		m.cfg.Fatal(m.copyRunningError(c.Other.Address.String(), gossip.ErrCopied))
	}
}

// failIfSuperseded stops this node if meta has recorded a later start with the same node id.
func (m *Member) failIfSuperseded(self meta.Node) {
	mine := m.cfg.Identity
	if self.ID == (identity.NodeID{}) || !m.startRecorded.Load() || self.Life == mine.Life || self.Boot < mine.Boot {
		return
	}
	m.cfg.Fatal(m.copyRunningError(self.Addresses.Gossip, meta.ErrCopy))
}

func (m *Member) copyRunningError(at string, err error) error {
	return fmt.Errorf("%w: another process runs on a copy of this data folder (node %s), at %s: remove one of the two; a node that is to be new needs an empty --data-dir: %w",
		ErrRefused, m.cfg.Identity.Node, at, err)
}
