package admin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/parallel"
	"github.com/waystation/waystation/internal/protocol/feature"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/member/peers"
)

// An update of the binaries leaves the feature level and the data folders' format alone, so that the operator can go back. The level
// rises on request, or before a node serves from folders below feature.Oldest, in three steps:
//
//  1. Every node marks its data folder. From then on an older build refuses the folder.
//  2. meta raises the level. From then on an older build cannot join.
//  3. Each partition's leader writes the level to the partition's log.
//
// If a node stops in between, the next request repeats the steps, and followFeatureLevel completes
// the last one.

// markFoldersTimeout is how long the nodes have to mark their data folders.
const markFoldersTimeout = 3 * time.Second

// UpgradeCluster turns on all features of the running version. Older versions can then no longer join the cluster.
func (a *Admin) UpgradeCluster(ctx context.Context, _ *waystationv1.UpgradeClusterRequest) (*waystationv1.UpgradeClusterResponse, error) {
	if err := a.raiseClusterLevel(ctx, a.TargetLevel, "the upgrade"); err != nil {
		return nil, err
	}
	if err := a.spreadLevel(ctx, a.TargetLevel); err != nil {
		return nil, err
	}
	return &waystationv1.UpgradeClusterResponse{FeatureLevel: max(a.TargetLevel, a.Meta.View().Cluster.FeatureLevel)}, nil
}

// RaiseToOldestLevel brings the cluster to the lowest level at which a node serves. It changes nothing unless all members run and support it.
func (a *Admin) RaiseToOldestLevel(ctx context.Context) error {
	return a.raiseClusterLevel(ctx, feature.Oldest, "the start of this release")
}

// spreadLevel returns once every partition has a level that meta has reached.
func (a *Admin) spreadLevel(ctx context.Context, level uint32) error {
	if !slices.ContainsFunc(a.Relay.Partitions(), func(p *actors.Partition) bool { return levelOf(p) < level }) {
		return nil
	}
	q := &peerv1.SpreadRequest{What: &peerv1.SpreadRequest_FeatureLevel{FeatureLevel: level}}
	if err := a.broadcaster.broadcast(ctx, q); err != nil {
		return fmt.Errorf("raise the feature level: %w", err)
	}
	return nil
}

// raiseClusterLevel records the feature level in every node's data folder, and then in meta. It does not wait for the partitions.
func (a *Admin) raiseClusterLevel(ctx context.Context, level uint32, what string) error {
	v := a.Meta.View()
	if v.Cluster.FeatureLevel >= level {
		return nil
	}
	if older := membersWhere(v, func(x *meta.Node) bool { return !x.Features.Has(level) }); older != "" {
		return refuse.Invalid("", fmt.Sprintf("%s needs this version on all nodes: first update %s", what, older))
	}
	if missing := a.markAllFolders(ctx, v, level); missing != "" {
		return &refuse.Refusal{
			Code: refuse.CodeUnavailable, RetryAfter: time.Second,
			Message: fmt.Sprintf("%s raises the cluster's feature level, which all nodes must confirm: start or remove %s, or free disk space there", what, missing),
		}
	}
	if v.Cluster.FeatureLevel < feature.EndlessChains && level >= feature.EndlessChains {
		if err := a.ConsumerGroups.clearSeededDepths(ctx); err != nil { // before the raise, so that a repeated request completes it
			return refuse.OrUnavailable(err)
		}
	}
	if err := a.Calls.RaiseFeature(ctx, level); err != nil {
		return refuse.OrUnavailable(err) // an older node has joined meanwhile; the next attempt names it
	}
	a.Logger.Info("feature level raised: older versions can no longer run in this cluster", slog.Any("feature_level", level), slog.String("for", what))
	limited, cancel := a.Member.WithReportTimeout(ctx)
	defer cancel()
	a.Meta.Await(limited, func(v *meta.View) bool { return v.Cluster.FeatureLevel >= level })
	return nil
}

// markAllFolders marks the data folders of all members, and names those that have not confirmed. It
// marks none while a member is down, so that a refused request does not close the way back.
func (a *Admin) markAllFolders(ctx context.Context, v *meta.View, level uint32) (missing string) {
	ctx, cancel := context.WithTimeout(ctx, markFoldersTimeout)
	defer cancel()
	for _, step := range []uint32{feature.First, level} { // the first level needs no mark, so it only asks who is up
		q := &peerv1.MarkFolderRequest{Level: step}
		marked, _ := peers.Ask(ctx, a.Member.All(), peerv1.PeerClient.MarkFolder, a.Peer.MarkFolder, q, grpc.WaitForReady(true))
		if missing = membersWhere(v, func(x *meta.Node) bool { return marked[x.ID] == nil }); missing != "" {
			break
		}
	}
	return missing
}

// MarkFolder implements peerv1.PeerServer.
func (s *PeerService) MarkFolder(_ context.Context, q *peerv1.MarkFolderRequest) (*peerv1.MarkFolderResponse, error) {
	if !meta.Supported().Has(q.GetLevel()) {
		return nil, status.Errorf(codes.FailedPrecondition, "feature level %d is unknown here: update this node", q.GetLevel())
	}
	if err := s.admin.MarkFolder(q.GetLevel()); err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &peerv1.MarkFolderResponse{}, nil
}

// membersWhere lists the names of the members that match, for a message.
func membersWhere(v *meta.View, match func(*meta.Node) bool) string {
	var names []string
	for i := range v.Nodes {
		if x := &v.Nodes[i]; x.State != meta.NodeRemoved && match(x) {
			names = append(names, "node "+x.Name)
		}
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

// supportedLevel returns the highest feature level that all members support.
func supportedLevel(v *meta.View) uint32 {
	level := meta.Supported().Max
	for _, x := range v.Members() {
		level = min(level, x.Features.Max)
	}
	return level
}

// levelOf returns the feature level that this node's replica of a partition has applied.
func levelOf(p *actors.Partition) uint32 { return uint32(settingsIn(p).FeatureLevel) }

// followFeatureLevel applies a level that meta has reached to the data folder, and then to the partitions that this node leads.
func (a *Admin) followFeatureLevel(ctx context.Context, level uint32) error {
	if err := a.MarkFolder(level); err != nil {
		return err
	}
	return raisePartitionLevels(ctx, a.Relay.Partitions(), uint64(level))
}

// raisePartitionLevels writes level to the logs of the partitions that this node leads. It works in
// parallel, so that a stalled partition does not delay the others.
func raisePartitionLevels(ctx context.Context, partitions []*actors.Partition, level uint64) error {
	behind := slices.DeleteFunc(slices.Clone(partitions), func(p *actors.Partition) bool {
		_, leads := p.Leading()
		c := settingsIn(p)
		return !leads || c.Version == 0 || c.FeatureLevel >= level
	})
	errs := parallel.Each(behind, func(p *actors.Partition) error {
		c := settingsIn(p)
		if c.Version == 0 || c.FeatureLevel >= level { // the partition's settings have changed since the check above
			return nil
		}
		c.Version++
		c.FeatureLevel = level
		return applySettings(ctx, p, &c)
	})
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("raise the partitions' feature level: %w", err)
	}
	return nil
}
