package whole

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/waystation/waystation/cluster/meta"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// level returns the cluster's feature level.
func (u *randomUser) level() (level uint32) {
	u.callAsRoot("describe the cluster", func(ctx context.Context, api waystationv1.WaystationClient) error {
		got, err := api.DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
		level = got.GetFeatureLevel()
		return err
	})
	return level
}

// startUpgrade checks that the cluster has the intended level. If that is a released one, the cluster is upgraded at a random
// time within the given duration.
func (u *randomUser) startUpgrade(released bool, within time.Duration) {
	if level := u.level(); released == (level == meta.Supported().Max) {
		u.violate("the cluster has the feature level %d; created at a released level: %v", level, released)
	}
	if !released {
		return
	}
	upgraded := u.oldRules.begin()
	u.startTask(func(rng *rand.Rand) {
		u.pause(rng, within)
		u.callAsRoot("upgrade", func(ctx context.Context, api waystationv1.WaystationClient) error {
			_, err := api.UpgradeCluster(ctx, &waystationv1.UpgradeClusterRequest{})
			return err
		})
		upgraded()
		u.count("upgraded from a released level")
	})
}
