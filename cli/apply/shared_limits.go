package apply

import (
	"context"
	"maps"
	"slices"

	"github.com/waystation/waystation/internal/protocol/nsmeta"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	sharedLimitsKey = "shared_limits"
	kindSharedLimit = "limit"
)

type wantedLimit struct {
	place
	settings *waystationv1.SharedLimitSettings
}

func (r *reader) sharedLimit(at pair) *wantedLimit {
	x := &wantedLimit{place: placeOf(at), settings: &waystationv1.SharedLimitSettings{}}
	for _, p := range r.pairs(at.value, "a shared limit") {
		x.lines[p.key.Value] = p.key.Line
		r.setting(x.settings, p, "a shared limit")
	}
	return x
}

// compareSharedLimits plans a namespace's shared limits. It also checks that the limit of each group will exist.
func (p *planner) compareSharedLimits(ctx context.Context, ns *wantedNamespace, exists bool) error {
	have := map[string]*waystationv1.SharedLimit{}
	if exists {
		listed, err := p.client.ListSharedLimits(nsmeta.NewContext(ctx, ns.name), &waystationv1.ListSharedLimitsRequest{})
		if err != nil {
			return err
		}
		for _, x := range listed.GetLimits() {
			have[x.GetName()] = x
		}
	}
	for _, g := range ns.groups {
		name := g.settings.GetLimit()
		if name != "" && have[name] == nil && !slices.ContainsFunc(ns.sharedLimits, func(x *wantedLimit) bool { return x.name == name }) {
			p.faults.add(g.lineOf("limit"), "%s: there is no shared limit %s: add it below the namespace's `%s:`", Object{kindGroup, ns.name, g.name}, quote(name), sharedLimitsKey)
		}
	}
	for _, x := range ns.sharedLimits {
		if err := p.compareSharedLimit(ctx, Object{kindSharedLimit, ns.name, x.name}, x, have[x.name]); err != nil {
			return err
		}
		delete(have, x.name)
	}
	for _, name := range slices.Sorted(maps.Keys(have)) {
		p.plan.NotInFile = append(p.plan.NotInFile, Object{kindSharedLimit, ns.name, name})
	}
	return nil
}

func (p *planner) compareSharedLimit(ctx context.Context, o Object, x *wantedLimit, existing *waystationv1.SharedLimit) error {
	checked, err := p.check(ctx, o, &x.place, &waystationv1.CheckSettingsRequest{
		Settings: &waystationv1.CheckSettingsRequest_SharedLimit{SharedLimit: x.settings}, Existing: existing != nil,
	})
	if checked == nil {
		return err
	}
	want := checked.GetSharedLimit() // has all settings, also the empty ones
	p.add(o, existing != nil, diffSettings(existing.GetSettings(), want), func(ctx context.Context) error {
		_, err := p.client.CreateSharedLimit(ctx, &waystationv1.CreateSharedLimitRequest{Name: x.name, Settings: want})
		return err
	}, func(ctx context.Context) error {
		_, err := p.client.UpdateSharedLimit(ctx, &waystationv1.UpdateSharedLimitRequest{Name: x.name, Settings: x.settings, AcceptLoss: p.plan.AcceptLoss})
		return err
	})
	return nil
}
