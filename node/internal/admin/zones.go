package admin

import (
	"context"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/enum"
	"github.com/waystation/waystation/internal/metric"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/admin/zones"
)

// PreferZones sets the preferred zones for leaders. It accepts a zone without nodes, because nodes may be about to join that zone.
func (a *Admin) PreferZones(ctx context.Context, q *waystationv1.PreferZonesRequest) (*waystationv1.PreferZonesResponse, error) {
	err := a.changeZones(ctx, "zones", func(z *meta.ZoneSettings) error {
		z.Preferred = q.GetZones()
		return nil
	})
	if err != nil {
		return nil, err
	}
	return &waystationv1.PreferZonesResponse{Warning: config.UnknownZones(q.GetZones(), zones.Names(a.Meta.View().Members()))}, nil
}

// DrainZone asks for all leaderships to move out of a zone, or cancels that request. It returns before the leaders have moved.
func (a *Admin) DrainZone(ctx context.Context, q *waystationv1.DrainZoneRequest) (*waystationv1.DrainZoneResponse, error) {
	zone := q.GetZone()
	if err := (meta.ZoneSettings{Drained: []string{zone}}).Validate(); err != nil {
		return nil, invalidZones("zone", err)
	}
	return &waystationv1.DrainZoneResponse{}, a.changeZones(ctx, "zone", func(z *meta.ZoneSettings) error {
		v := a.Meta.View()
		if unknown := config.UnknownZones([]string{zone}, zones.Names(v.Members())); unknown != "" && !slices.Contains(z.Drained, zone) {
			return &refuse.Refusal{Code: refuse.CodeNotFound, Field: "zone", Message: unknown}
		}
		if q.GetUndo() {
			z.Drained = slices.DeleteFunc(z.Drained, func(x string) bool { return x == zone })
			return nil
		}
		if !slices.ContainsFunc(v.NodesIn(meta.NodeActive), func(n meta.Node) bool { return n.Zone != zone && !slices.Contains(z.Drained, n.Zone) }) {
			return refuse.Invalid("zone", "is the last zone that may lead: undo another zone's drain first, or start a node in another zone")
		}
		if !slices.Contains(z.Drained, zone) {
			z.Drained = append(z.Drained, zone)
		}
		return nil
	})
}

// changeZones calls the callback to edit the zone settings, and stores the result. The callback runs several times. If it fails, it must
// change nothing. The first call is a dry run, so that a refused or needless request writes nothing.
func (a *Admin) changeZones(ctx context.Context, field string, edit func(*meta.ZoneSettings) error) error {
	v, err := a.views.current(ctx)
	if err != nil {
		return err
	}
	trial := v.Zones()
	if err := edit(&trial); err != nil {
		return err
	}
	if err := trial.Validate(); err != nil {
		return invalidZones(field, err)
	}
	if now := v.Zones(); slices.Equal(now.Preferred, trial.Preferred) && slices.Equal(now.Drained, trial.Drained) {
		return nil
	}
	var refused error
	if err := a.Calls.ChangeZones(ctx, func(z *meta.ZoneSettings) { refused = edit(z) }); err != nil {
		return refuse.OrUnavailable(err)
	}
	return refused
}

// invalidZones turns an error of meta.ZoneSettings.Validate into a refusal.
func invalidZones(field string, err error) error {
	return refuse.Invalid(field, strings.TrimPrefix(err.Error(), meta.ErrInvalid.Error()+": "))
}

// surveyZones builds a survey of the zones from all nodes' reports. It returns nil at once if no node has a zone.
func (a *Admin) surveyZones(ctx context.Context) *zones.Survey {
	v := a.Meta.View()
	if len(zones.Names(v.Members())) == 0 {
		return nil
	}
	return zones.NewSurvey(v, a.Member.Reports(ctx), a.Settings.Replication)
}

// zoneWarning returns a warning if the cluster would no longer survive the loss of a zone after the node is drained or removed. Otherwise it returns "".
func (a *Admin) zoneWarning(ctx context.Context, n identity.NodeID, state meta.NodeState) string {
	if state == meta.NodeActive {
		return ""
	}
	switch s := a.surveyZones(ctx); {
	case s == nil:
		return ""
	case state == meta.NodeRemoved:
		return s.RemovalWarning(n)
	default:
		return s.LeavingWarnings()[n]
	}
}

// zoneCollector exports whether the cluster would survive each zone's loss. Only meta's voters export it, as each scrape queries all nodes.
type zoneCollector struct {
	metric.Families
	admin    *Admin
	survived metric.Family
}

// ZoneCollector returns a collector for the zones. A scrape waits up to member.ReportTimeout for a node that is cut off.
func (a *Admin) ZoneCollector() prometheus.Collector {
	c := &zoneCollector{admin: a}
	c.survived = c.Gauge("waystation_cluster_zone_loss_survived",
		"1 if all partitions and meta would keep a majority of current voters without the zone. Only the voters of meta report it.", "lost_zone")
	return c
}

// Collect implements prometheus.Collector.
func (c *zoneCollector) Collect(ch chan<- prometheus.Metric) {
	a := c.admin
	if !slices.ContainsFunc(a.Meta.View().DesiredReplicas(meta.MetaGroup), func(r meta.Replica) bool { return r.Node == a.Self && r.Role == meta.Voter }) {
		return
	}
	s := a.surveyZones(context.Background())
	if s == nil {
		return
	}
	for _, z := range s.Zones() {
		if z.GetName() != "" {
			c.survived.Send(ch, enum.Bit[float64](z.GetLossSurvived()), z.GetName())
		}
	}
}
