package client

import (
	"context"
	"fmt"
	"time"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// ZonesInfo lists a cluster's zones, and says whether the cluster would survive the loss of one.
type ZonesInfo struct {
	// Zones are sorted by name.
	Zones []ZoneInfo
	// Preferred lists the zones that should host the leaders, as set by [Client.PreferZones].
	Preferred []string
	// Survives is true if the cluster would currently survive the loss of any one zone. Reason explains the verdict,
	// and includes a remedy if Survives is false.
	Survives bool
	Reason   string
}

// ZoneInfo describes one zone: the nodes that have the same --zone value.
type ZoneInfo struct {
	// Name is empty for the nodes without a zone.
	Name string
	// Nodes lists the names of the zone's nodes.
	Nodes           []string
	Voters, Leaders uint32
	Drained         bool
	// RoundTrips holds the measured round-trip time from this zone to each reachable zone. The key is the other zone's name.
	RoundTrips map[string]time.Duration
	// LossSurvived is true if the cluster would keep working without this zone. LossEffect describes the effect of that loss.
	LossSurvived bool
	LossEffect   string
}

// Zones returns the cluster's zones, and whether the cluster survives the loss of any one zone. The list is empty
// if no node has a zone, or if the client's key is limited to a namespace.
func (c *Client) Zones(ctx context.Context) (*ZonesInfo, error) {
	resp, err := unary(ctx, c, waystationv1.WaystationClient.DescribeCluster, &waystationv1.DescribeClusterRequest{})
	if err != nil {
		return nil, fmt.Errorf("describe zones: %w", err)
	}
	info := &ZonesInfo{Preferred: resp.GetPreferredZones(), Survives: resp.GetZoneSurvival().GetSurvives(), Reason: resp.GetZoneSurvival().GetReason()}
	for _, z := range resp.GetZones() {
		trips := map[string]time.Duration{}
		for _, r := range z.GetRoundTrips() {
			trips[r.GetZone()] = time.Duration(r.GetMs() * float64(time.Millisecond))
		}
		info.Zones = append(info.Zones, ZoneInfo{
			Name: z.GetName(), Nodes: z.GetNodes(), Voters: z.GetVoters(), Leaders: z.GetLeaders(), Drained: z.GetDrained(),
			RoundTrips: trips, LossSurvived: z.GetLossSurvived(), LossEffect: z.GetLossEffect(),
		})
	}
	return info, nil
}

// PreferZones sets the zones that should host the leaders, in the order of preference. If no zones are given, it removes the
// preference. It returns once the cluster has recorded the setting. The returned warning names the zones that have no node.
func (c *Client) PreferZones(ctx context.Context, zones ...string) (warning string, err error) {
	resp, err := unary(ctx, c, waystationv1.WaystationClient.PreferZones, &waystationv1.PreferZonesRequest{Zones: zones})
	return resp.GetWarning(), wrapf(err, "prefer zones %q", zones)
}

// DrainZone moves the leaderships out of a zone. The replicas stay in the zone. DrainZone returns
// once the cluster has recorded the request. [Client.Zones] shows the progress.
func (c *Client) DrainZone(ctx context.Context, zone string) error {
	_, err := unary(ctx, c, waystationv1.WaystationClient.DrainZone, &waystationv1.DrainZoneRequest{Zone: zone})
	return wrapf(err, "drain zone %s", zone)
}

// UndoDrainZone allows the nodes of a drained zone to become leaders again.
func (c *Client) UndoDrainZone(ctx context.Context, zone string) error {
	_, err := unary(ctx, c, waystationv1.WaystationClient.DrainZone, &waystationv1.DrainZoneRequest{Zone: zone, Undo: true})
	return wrapf(err, "undo the drain of zone %s", zone)
}
