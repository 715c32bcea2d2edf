package admin

import (
	"context"
	"errors"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/namespace"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// useSharedLimit gives a group a copy of the shared limit that the settings name. It changes nothing if they have no such setting.
func (a *Admin) useSharedLimit(ctx context.Context, c *repository.GroupConfig, s *waystationv1.GroupSettings) (err error) {
	if s == nil || s.Limit == nil {
		return nil
	}
	var x *repository.SharedLimit
	if s.GetLimit() != "" {
		if x, err = a.currentSharedLimit(ctx, "limit", s.GetLimit()); err != nil {
			return err
		}
	}
	c.SetShared(x)
	return nil
}

// refreshLimitCopies saves those of the groups whose copy of a shared limit is outdated.
func (g *Groups) refreshLimitCopies(ctx context.Context, groups []meta.ConsumerGroup) error {
	var errs []error
	for _, record := range groups {
		err := g.refreshLimitCopy(ctx, record)
		for errors.Is(err, meta.ErrGroupChanged) && cadence.Sleep(ctx, commandRetryDelay) {
			record, _ = g.Meta.View().GroupByID(record.ID)
			err = g.refreshLimitCopy(ctx, record)
		}
		if !errors.Is(err, refusalNoGroup) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// refreshLimitCopy finds the limit by its name. So a group whose limit was lost keeps its copy, and follows a new limit of that name.
func (g *Groups) refreshLimitCopy(ctx context.Context, record meta.ConsumerGroup) error {
	c, unreadable := decodeGroup(record)
	if unreadable != nil || c.Shared == nil {
		return nil //nolint:nilerr // the group was deleted, or its activation reports the error
	}
	x := findSharedLimit(g.Meta.View(), namespace.Of(c.Name), c.Shared.Name)
	if x == nil || *x == *c.Shared {
		return nil
	}
	c.SetShared(x)
	_, err := g.save(ctx, record.Name, record.Version, &c)
	return err
}

// reconcileLimitCopies repairs the copies that a failed or concurrent request has left outdated. It runs only on meta's leader.
func (g *Groups) reconcileLimitCopies(ctx context.Context, v *meta.View) error {
	last := g.progress.limitCopies
	if term, _ := g.Meta.Leading(); term == 0 {
		return nil
	}
	if last != nil && last.Access.Revision != v.Access.Revision { // a limit may have changed
		last = nil
	}
	err := g.refreshLimitCopies(ctx, v.GroupsChangedSince(last))
	if err == nil {
		g.progress.limitCopies = v
	}
	return err
}
