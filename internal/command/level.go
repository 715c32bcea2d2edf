package command

import (
	"context"
	"fmt"

	"github.com/waystation/waystation/internal/protocol/feature"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// CheckLevel refuses a cluster that is too old for this program. Call it before a change whose fields such a cluster would silently ignore.
func CheckLevel(ctx context.Context, node waystationv1.WaystationClient) error {
	r, err := node.DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
	if err != nil || r.GetClusterId() == "" { // a node that is starting reports no level, and makes no change
		return err
	}
	if err := feature.CheckCluster(r.GetFeatureLevel()); err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	return nil
}
