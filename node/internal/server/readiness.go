package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/feature"
)

// awaitReady waits until every partition has a leader, the partitions that this node leads have
// their settings, and this node has meta's state. A single node is ready at once; in a cluster it
// may have to wait for the other nodes. Partitions that stay without a leader are left out: see
// startDuringOutage. /readyz also waits for the replicas: see readyMonitor.
func (n *node) awaitReady(ctx context.Context) error {
	begin, lastLogged := time.Now(), time.Now()
	for {
		why := n.reachOldestLevel(ctx)
		if errors.Is(why, errOldRelease) {
			return why
		}
		if why == nil {
			why = n.notReady()
		}
		if why == nil {
			why = n.catchUpPending(time.Since(begin))
		}
		if why == nil {
			return nil
		}
		if time.Since(lastLogged) > 10*time.Second {
			lastLogged = time.Now()
			n.logger.Info("waiting", slog.Any("for", why), slog.Duration("since", time.Since(begin)), slog.String("start_these", n.absentNodes()))
		}
		if !cadence.Sleep(ctx, 5*time.Millisecond) {
			return fmt.Errorf("start: %w: %w", why, ctx.Err())
		}
	}
}

// absentNodes names the cluster's other nodes from which no heartbeat has arrived recently.
func (n *node) absentNodes() string {
	var names []string
	for _, x := range n.meta.View().Nodes {
		if _, heard := n.member.Headroom(x.ID); !heard && x.ID != n.stores.id.Node && x.State != meta.NodeRemoved {
			names = append(names, x.Name)
		}
	}
	return strings.Join(names, ", ")
}

func (n *node) notReady() error {
	v := n.meta.View()
	if !v.Created() {
		return errors.New("the placement map has not arrived yet")
	}
	quarantined, outage := false, n.outageAccepted.Load()
	for _, p := range n.relay.Partitions() {
		number, err := v.Cluster.PartitionNumber(p.Group()), n.engine.Status(p.Group()).Err
		if errors.Is(err, cluster.ErrQuarantined) {
			quarantined = true // the other partitions are served meanwhile
			continue
		}
		if err != nil && !errors.Is(err, cluster.ErrNoGroup) {
			return fmt.Errorf("partition %d: %w", number, err)
		}
		leader, ok := n.member.Leader(uint16(p.ID()))
		switch {
		case !ok && !outage:
			return fmt.Errorf("partition %d has no leader", number)
		case leader != n.stores.id.Node:
			continue
		}
		if _, ok := p.Leading(); !ok {
			return fmt.Errorf("partition %d is not led yet", number)
		}
		if repository.Read(p, (*repository.View).Config).FeatureLevel < feature.Oldest {
			return fmt.Errorf("partition %d has no settings of this release yet", number)
		}
	}
	if quarantined || outage {
		return nil
	}
	return n.admin.ConsumerGroups.CheckActive(v)
}
