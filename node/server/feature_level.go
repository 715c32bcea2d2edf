package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
)

// raiseFeatureLevel switches the cluster to the corrected rules of Apply once all nodes run a build
// that knows them. It first raises the cluster's feature level, which keeps older builds out from
// then on, and in a later call the level of each partition that this node leads.
func (n *node) raiseFeatureLevel(ctx context.Context) error {
	v := n.meta.View()
	if !v.Created() {
		return nil
	}
	if v.Cluster.FeatureLevel < n.targetLevel && allNodesSupport(v, n.targetLevel) {
		return n.calls.RaiseFeature(ctx, n.targetLevel)
	}
	if v.Cluster.FeatureLevel < meta.FeatureCorrected {
		return nil
	}
	if err := n.markDataFolder(); err != nil {
		return err
	}
	return raisePartitionLevels(ctx, n.relay.Partitions(), uint64(v.Cluster.FeatureLevel))
}

// markDataFolder marks the data folder at this build's first start, so that a build with only the
// old rules of Apply refuses to open it. Such a build would apply entries by the old rules until
// the cluster rejected it. The mark can fail on a full disk; it is retried before the partitions
// switch to the corrected rules.
func (n *node) markDataFolder() error {
	if n.folderMarked {
		return nil
	}
	err := n.stores.markFormat()
	n.folderMarked = err == nil
	return err
}

// allNodesSupport reports whether every member of the cluster runs a build that supports level.
func allNodesSupport(v *meta.View, level uint32) bool {
	for _, n := range v.Nodes {
		if n.State != meta.NodeRemoved && !n.Features.Has(level) {
			return false
		}
	}
	return true
}

// raisePartitionLevels writes level to the logs of the partitions that this node leads. It works in
// parallel, so that a stalled partition does not delay the others.
func raisePartitionLevels(ctx context.Context, partitions []*actors.Partition, level uint64) error {
	errs, asked := make(chan error, len(partitions)), 0
	for _, p := range partitions {
		var c repository.Config
		if err := p.View(func(m *repository.Machine) error { c = m.Config(); return nil }); err != nil {
			continue // its records are damaged: the replica is being replaced
		}
		if _, leads := p.Leading(); !leads || c.Version == 0 || c.FeatureLevel >= level {
			continue
		}
		c.Version++
		c.FeatureLevel = level
		asked++
		go func() { errs <- applyCommand(ctx, p, func(b *repository.EntryBuilder) { b.AddConfigure(&c) }) }()
	}
	var all []error
	for range asked {
		all = append(all, <-errs)
	}
	if err := errors.Join(all...); err != nil {
		return fmt.Errorf("raise the partitions' feature level: %w", err)
	}
	return nil
}
