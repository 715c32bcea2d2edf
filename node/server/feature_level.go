package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
)

// raiseFeatureLevel has the cluster follow the corrected rules of Apply once the programs of all
// its nodes know them: first the cluster's feature level, which keeps older programs
// out from then on, then each partition that this node leads.
func (n *node) raiseFeatureLevel(ctx context.Context) error {
	v := n.meta.View()
	if !v.Made() {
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

// markDataFolder marks the data folder at the first start of this build, so that no build which knows only the former rules can
// be put back: it would apply entries by these until the cluster refused it. A disk without room may refuse the markDataFolder; it is
// tried again before the cluster follows the corrected rules.
func (n *node) markDataFolder() error {
	if n.folderMarked {
		return nil
	}
	err := n.stores.markFormat()
	n.folderMarked = err == nil
	return err
}

// allNodesSupport says whether the programs of all nodes that belong to the cluster run at a level.
func allNodesSupport(v *meta.View, level uint32) bool {
	for _, n := range v.Nodes {
		if n.State != meta.NodeRemoved && !n.Features.Has(level) {
			return false
		}
	}
	return true
}

// raisePartitionLevels brings the level into the logs of the partitions that this node leads, all at once: one that cannot
// apply anything at the moment keeps it from no other.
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
