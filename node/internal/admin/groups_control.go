package admin

import (
	"context"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/node/internal/admin/groupcontrol"
	"github.com/waystation/waystation/node/internal/route/scope"
)

// newGroupControl returns the part of the node that purges and seeks groups.
func (a *Admin) newGroupControl() *groupcontrol.Control {
	c := groupcontrol.Config{
		Cluster: a.Member.Membership().Cluster.String(), CallLeader: a.router.CallLeader, Group: a.GroupID, NowMs: a.Clock.NowMs,
		FeatureLevel: func() uint32 { return a.Meta.View().Cluster.FeatureLevel },
		RequireLevel: func(ctx context.Context, what string) error { return a.requireLevel(ctx, meta.FeatureManaged, what) },
	}
	for _, p := range a.Relay.Partitions() {
		c.Partitions = append(c.Partitions, p)
	}
	return groupcontrol.New(c)
}

// GroupID returns the id of the named group in the namespace of ctx.
func (a *Admin) GroupID(ctx context.Context, plain string) (repository.GroupID, error) {
	name, err := scope.Group(ctx, plain)
	if err != nil {
		return 0, err
	}
	if !a.CaughtUp() { // the name may belong to another group by now
		return 0, refusalCatchingUp
	}
	record, err := a.ConsumerGroups.find(ctx, name, a.views.toFind)
	return repository.GroupID(record.ID), err
}
