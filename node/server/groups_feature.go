package server

import (
	"context"
	"errors"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
)

// requireFeatureLevel has the cluster keep nodes away that do not know what the settings ask for:
// their partitions would stop at it.
func (g *groupRegistry) requireFeatureLevel(ctx context.Context, c *repository.GroupConfig) error {
	level, field := uint32(meta.FeatureFirst), ""
	if c.Start == repository.StartTime {
		level, field = meta.FeatureStartTime, "start"
	}
	if c.WorkerRate != 0 {
		level, field = meta.FeatureWorkerRate, "worker_rate"
	}
	if g.store.View().Cluster.FeatureLevel >= level {
		return nil
	}
	err := g.calls.RaiseFeature(ctx, level)
	if errors.Is(err, meta.ErrFeature) {
		what := map[string]string{"start": "a time", "worker_rate": "a rate for each worker"}[field]
		return &refuse.Refusal{
			Code: refuse.CodeInvalidArgument, Field: field,
			Message: what + " can be set only once all nodes run a build that supports it: update the older node: " + err.Error(),
		}
	}
	return err
}
