package member

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
)

// rejoinTimeout limits how long a restarting node probes other nodes before it continues without
// them.
const rejoinTimeout = 2 * time.Second

// probeSeeds returns ErrRefused if a restarting member's --join addresses lead only to a copy of this node.
// The background join logs and retries every other failure.
func (m *Member) probeSeeds(ctx context.Context, seeds []string) error {
	ctx, cancel := context.WithTimeout(ctx, rejoinTimeout)
	defer cancel()
	if _, err := m.gossip.Join(ctx, seeds); errors.Is(err, gossip.ErrCopied) {
		return fmt.Errorf("%w: --join: %w", ErrRefused, err)
	}
	return nil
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
	return fmt.Errorf("%w: another process runs on a copy of this data folder (node %s), at %s: run only the original; an additional node needs a new --data-dir: %w",
		ErrRefused, m.cfg.Identity.Node, at, err)
}
