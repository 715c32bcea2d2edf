package admin

import (
	"context"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/node/internal/admin/groupcontrol"
	"github.com/waystation/waystation/node/internal/route/scope"
)

// newGroupControl returns the part of the node that purges and seeks groups.
func (a *Admin) newGroupControl() *groupcontrol.Control {
	c := groupcontrol.Config{
		Cluster: a.Member.Membership().Cluster.String(), CallLeader: a.router.CallLeader, Group: a.GroupID, NowMs: a.Clock.NowMs,
		Layout: a.Relay.Layout, Partition: func(id repository.PartitionID) groupcontrol.Partition { return a.Relay.Partition(id) },
		FeatureLevel: func() uint32 { return a.Meta.View().Cluster.FeatureLevel },
		SpreadLevel:  a.spreadLevel, Repository: a.locateRepository, Unordered: a.listings,
		Settings: a.groupSettings, WhyWaiting: a.delivery.WhyWaiting, RecheckTenants: a.delivery.RecheckTenants,
		DoneRate: func(id repository.GroupID) float64 {
			r, _ := a.flows.Rates(id)
			return r.Stable.Done + r.Variant.Done
		},
	}
	return groupcontrol.New(c)
}

func (a *Admin) groupSettings(id repository.GroupID) (c repository.GroupConfig) {
	if record, ok := a.Meta.View().GroupByID(uint32(id)); ok {
		c, _ = decodeGroup(record) // a decoding error is reported when the group is activated
	}
	return c
}

// locateRepository returns the stored name and the partition for any spelling of a plain name.
func (a *Admin) locateRepository(ctx context.Context, plain string) (stored string, p repository.PartitionID, err error) {
	if err := refuse.CheckPlainRepository(plain); err != nil {
		return "", 0, err
	}
	if plain, err = a.spellings.Resolve(ctx, plain); err != nil {
		return "", 0, err
	}
	stored, err = scope.Repository(ctx, plain)
	return stored, a.router.PartitionOf(ctx, plain), err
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
