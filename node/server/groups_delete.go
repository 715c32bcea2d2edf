package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
)

// DeleteGroup implements api.Cluster.
func (c *clusterView) DeleteGroup(ctx context.Context, name string) error {
	return c.node.groups.remove(ctx, name)
}

// remove deletes a group, and returns once no partition serves it. A partition without a leader
// drops the group as soon as it has one.
func (g *groupRegistry) remove(ctx context.Context, name string) error {
	if err := delivery.CheckGroup(name); err != nil {
		return err
	}
	record, ok := g.store.View().Group(name)
	if !ok {
		return g.notFound(name)
	}
	if err := g.calls.DropGroup(ctx, record.ID); err != nil {
		if errors.Is(err, meta.ErrNoGroup) {
			return refusalNoGroup
		}
		return err
	}
	g.deactivate(record.ID, record.Name)
	if err := g.broadcaster.broadcast(ctx, dropRequest(record.ID)); err != nil {
		return fmt.Errorf("delete group %s: %w", record.Name, err)
	}
	return nil
}

// deactivate stops serving a deleted group on this node.
func (g *groupRegistry) deactivate(id uint32, name string) {
	g.mu.Lock()
	if active := *g.active.Load(); uint32(active[name].ID) == id {
		next := maps.Clone(active)
		delete(next, name)
		g.active.Store(&next)
	}
	g.mu.Unlock()
	g.onDelete(repository.GroupID(id))
	g.logger.Info("group is deleted", slog.String("group", name))
}

// deactivateDeleted deactivates the groups that were deleted through another node.
func (g *groupRegistry) deactivateDeleted() {
	v := g.store.View()
	for name, c := range *g.active.Load() {
		if v.GroupDeleted(uint32(c.ID)) {
			g.deactivate(uint32(c.ID), name)
		}
	}
}

// dropDeletedFromPartitions makes the partitions that this node leads drop the groups that were
// deleted while they had no leader.
func (g *groupRegistry) dropDeletedFromPartitions(ctx context.Context) error {
	v := g.store.View()
	var errs []error
	for _, p := range g.broadcaster.partitions {
		if _, leads := p.Leading(); !leads {
			continue
		}
		for _, id := range partitionGroupIDs(p) {
			if !v.GroupDeleted(uint32(id)) {
				continue
			}
			errs = append(errs, applyCommand(ctx, p, func(b *repository.EntryBuilder) { b.AddDropGroup(id) }))
			g.onDelete(id)
		}
	}
	return errors.Join(errs...)
}
