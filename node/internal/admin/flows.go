package admin

import (
	"context"
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/node/internal/admin/demand"
	"github.com/waystation/waystation/node/internal/admin/flow"
)

func (a *Admin) newFlowTracker() *flow.Tracker {
	return flow.New(flow.Config{
		Layout: a.Relay.Layout, Leaders: a.Member.Leaders, Others: a.Member.OthersRunning, Group: a.flowGroup,
		Sample: delivery.NewFlowSampler(a.delivery).Sample, Disk: a.Disk, Dir: a.Settings.DataDir, WallClock: a.WallClock, Logger: a.Logger,
	})
}

func (a *Admin) flowGroup(id repository.GroupID) flow.Group {
	v := a.Meta.View()
	record, ok := v.GroupByID(uint32(id))
	if !ok {
		return flow.Group{Deleted: v.GroupDeleted(uint32(id))}
	}
	c, _ := decodeGroup(record) // a decoding error is reported when the group is activated
	return flow.Group{Name: record.Name, Paused: c.Paused, MaxInFlight: c.MaxInFlight}
}

// ForecastCollector exports the groups' forecasts. It may be called after Attach.
func (a *Admin) ForecastCollector() prometheus.Collector { return a.flows.Collector(a.NamespaceName) }

// GroupRecords implements listing.Cluster.
func (a *Admin) GroupRecords(ctx context.Context) []meta.ConsumerGroup {
	return a.Meta.View().GroupsIn(namespace.FromContext(ctx).ID)
}

// negligibleDemand equals three seconds of work per minute. If the forecast is lower, no worker is started for it.
const negligibleDemand = 0.05

// scalerMeter implements api.DemandMeter.
type scalerMeter struct {
	*demand.Meter
	admin *Admin
}

// Expect implements api.DemandMeter.
func (m scalerMeter) Expect(ctx context.Context, group string, ahead time.Duration) (uint64, error) {
	id, err := m.admin.GroupID(ctx, group)
	if err != nil {
		return 0, err
	}
	peak, _ := m.admin.flows.Peak(id, ahead)
	return uint64(max(math.Ceil(peak-negligibleDemand), 0)), nil
}
