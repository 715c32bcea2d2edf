package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/waystation/waystation/internal/protocol/feature"
)

// oldClusterSteps says how a cluster below feature.Oldest gets to this release.
const oldClusterSteps = "stop all nodes, and start all of them with this release; or first update the cluster to 0.6.0, and run `waystation upgrade --yes` there"

var errOldRelease = errors.New("this release does not run beside one before 0.6.0")

// reachOldestLevel makes one attempt to raise the cluster to the lowest level at which a node serves, and returns why it is not there.
// Until then the data folder keeps its format, so the earlier release can still run on it.
func (n *node) reachOldestLevel(ctx context.Context) error {
	v := n.meta.View()
	if !v.Created() || v.Cluster.FeatureLevel >= feature.Oldest {
		return nil
	}
	for _, x := range v.Members() {
		if !x.Features.Has(feature.Oldest) && n.member.IsRunning(x.ID, x.Boot) {
			return fmt.Errorf("%w, and node %s runs %s. Nothing has changed: %s", errOldRelease, x.Name, x.Version, oldClusterSteps)
		}
	}
	why := errCatchingUp
	if n.caughtUp() {
		why = n.admin.RaiseToOldestLevel(ctx)
	}
	if why != nil {
		return fmt.Errorf("the cluster is at feature level %d (%w): %s", v.Cluster.FeatureLevel, why, oldClusterSteps)
	}
	return nil
}
