package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/version"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// runUpgrade raises the cluster's feature level to the newest.
func runUpgrade(ctx context.Context, cmd *command.Invocation) error {
	yes := cmd.Bool("yes", false, "confirm that the cluster cannot go back to an older version (required)")
	if err := cmd.ParseOperands("--yes", 0, "the command takes no arguments"); err != nil {
		return err
	}
	if !*yes {
		return command.Usagef("upgrade: afterwards older versions can neither join this cluster nor open its data folders: confirm with --yes")
	}
	// An older node would upgrade only to its own level, and report success.
	cluster, err := cmd.Node.DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
	if err != nil {
		return err
	}
	other := nodeNames(cluster, func(n *waystationv1.Node) bool { return n.GetVersion() != "" && !runsThisRelease(n) })
	if other != "" && slices.ContainsFunc(cluster.GetNodes(), runsThisRelease) {
		return fmt.Errorf("upgrade: the upgrade needs this version on all nodes, so nothing was changed: first update %s", other)
	}
	resp, err := cmd.Node.UpgradeCluster(ctx, &waystationv1.UpgradeClusterRequest{})
	if err != nil {
		return command.AsFailure(err)
	}
	return cmd.Printf(resp, "the cluster is at feature level %d\n", resp.GetFeatureLevel())
}

// runsThisRelease compares the first two numbers of the versions, because a correction adds no feature level.
func runsThisRelease(n *waystationv1.Node) bool {
	own := strings.SplitAfterN(version.String(), ".", 3)
	return strings.HasPrefix(n.GetVersion(), own[0]+own[1])
}
