package admin

import (
	"cmp"
	"context"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access/quota"
	"github.com/waystation/waystation/node/internal/admin/scheduler"
)

// CheckSettings validates the settings of a group, namespace, schedule or shared limit, and returns them as they would be stored.
func (a *Admin) CheckSettings(ctx context.Context, q *waystationv1.CheckSettingsRequest) (*waystationv1.CheckSettingsResponse, error) {
	var err error
	resp := &waystationv1.CheckSettingsResponse{}
	switch x := q.GetSettings().(type) {
	case *waystationv1.CheckSettingsRequest_Group:
		resp.Group, err = a.checkGroup(ctx, q.GetName(), x.Group)
	case *waystationv1.CheckSettingsRequest_Namespace:
		resp.Namespace, err = a.checkNamespace(q.GetName(), x.Namespace)
	case *waystationv1.CheckSettingsRequest_Schedule:
		resp.Schedule, err = scheduler.Check(q.GetName(), x.Schedule, a.limitsWithContent(q.GetMaxPacketBytes()))
	case *waystationv1.CheckSettingsRequest_SharedLimit:
		var limit *repository.SharedLimit
		if limit, err = checkSharedLimit(q.GetName(), x.SharedLimit); err == nil {
			resp.SharedLimit = sharedLimitToProto(limit, nil).GetSettings()
		}
	default:
		err = refuse.Invalid("settings", "are missing: give those of a group, a namespace, a schedule or a shared limit")
	}
	if err != nil {
		return nil, err
	}
	return resp, nil
}

func (a *Admin) checkGroup(ctx context.Context, name string, s *waystationv1.GroupSettings) (*waystationv1.GroupSettings, error) {
	if err := delivery.CheckNewGroup(name); err != nil {
		return nil, err
	}
	cfg, err := a.newGroupConfig(ctx, name)
	if err != nil {
		return nil, err
	}
	changes, err := labelChanges(nil, s)
	if err := cmp.Or(applyGroupSettings(&cfg, s, true), err, a.checkOrderPolicy(ctx, &cfg)); err != nil {
		return nil, err
	}
	if s.GetLimit() != "" { // the limit need not exist yet
		cfg.Shared = &repository.SharedLimit{Name: s.GetLimit()}
	}
	labels, _ := meta.MergeLabels(nil, changes)
	g, err := groupToProto(meta.ConsumerGroup{Name: name, Settings: cfg.Append(nil), Labels: labels})
	return g.GetSettings(), err
}

func (a *Admin) checkNamespace(name string, s *waystationv1.NamespaceSettings) (*waystationv1.NamespaceSettings, error) {
	if err := checkNamespaceName(name); err != nil {
		return nil, err
	}
	var limits repository.Limits
	if err := a.Namespaces.applySettings(&limits, s); err != nil {
		return nil, err
	}
	share, err := quota.Limits{}.Changed(s.GetLimits(), false)
	out := limitsToProto(limits)
	out.Limits = share.Proto(false)
	return out, err
}
