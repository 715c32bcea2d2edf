package server

import (
	"context"
	"log/slog"
	"time"

	"github.com/waystation/waystation/internal/cadence"
)

// reconcileInterval is how often a node looks whether a partition lacks something, should
// no change have told.
const reconcileInterval = time.Second

// reconcileTimeout is how long a start may take that needs no other node.
const reconcileTimeout = time.Minute

// reconcileLoop brings settings and groups into the partitions that this node leads, as
// leaderships and meta's groups change.
func (n *node) reconcileLoop(ctx context.Context, founder bool) {
	tick := time.NewTimer(cadence.Until(time.Now(), reconcileInterval))
	defer tick.Stop()
	problem, compared := "", false
	for {
		problem = n.logClockProblem(problem)
		limited, cancel := context.WithTimeout(ctx, reconcileTimeout)
		v := n.meta.View()
		err := configurePartitions(limited, n.relay.Partitions(), founder && v.Made(), &n.cfg.Seed, v.Cluster.FeatureLevel)
		compared = compared || n.logIgnoredFlags()
		if err == nil {
			err = n.groups.reconcile(limited)
		}
		if err == nil {
			err = n.raiseFeatureLevel(limited) // last: groups are used whether all partitions can follow or not
		}
		n.deleteUnusedGroups(limited)
		cancel()
		if err != nil && ctx.Err() == nil {
			n.logger.Warn("partitions are not set up yet", slog.Any("error", err))
		}
		tick.Reset(cadence.Until(time.Now(), reconcileInterval))
		select {
		case <-n.changed:
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func (n *node) notifyChanged() {
	select {
	case n.changed <- struct{}{}:
	default:
	}
}
