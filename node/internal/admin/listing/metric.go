package listing

import (
	"cmp"
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/internal/metric"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// scrapeWait is how long a scrape waits for a survey of the lanes before it uses the previous one.
const scrapeWait = 500 * time.Millisecond

// AgeCollector exports for each group the age of the oldest unsettled packet, and the numbers of packets by their state. It covers
// the partitions that this node leads, even if no worker is connected. The groups that the callback `groups` returns are exported even if
// they have no packets. The callback nowMs returns the log time in Unix milliseconds.
func AgeCollector(census Census, groups func() []string, names namespace.Names, nowMs func() int64) prometheus.Collector {
	c := &ageCollector{census: census, groups: groups, nowMs: nowMs}
	c.age = c.Group(names, "waystation_oldest_packet_age_seconds",
		"Time since the oldest packet that a group has not settled was accepted, or became due after a delay; 0 if there is none.")
	c.debounced = c.Group(names, "waystation_debounced_packets", "Packets whose repository waits for the group's debounce; absent if there are none.")
	c.unsettled = c.Group(names, "waystation_unsettled_packets", "Packets of a group that are waiting, in_flight or delayed; absent if there are none.", "state")
	return c
}

type ageCollector struct {
	metric.Families
	census                    Census
	groups                    func() []string
	nowMs                     func() int64
	age, debounced, unsettled metric.GroupDesc
}

// Collect implements prometheus.Collector.
func (c *ageCollector) Collect(ch chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeWait)
	defer cancel()
	counts := c.census.Waits(ctx)
	now := c.nowMs()
	metric.AddZeros(counts, c.groups)
	for group, n := range counts {
		c.age.Send(ch, prometheus.GaugeValue, float64(max(now-cmp.Or(n.GetOldestMs(), now), 0))/1000, group)
		sendUnlessZero := func(d metric.GroupDesc, packets uint64, state ...string) {
			if packets > 0 {
				d.Send(ch, prometheus.GaugeValue, float64(packets), group, state...)
			}
		}
		sendUnlessZero(c.debounced, n.GetDebounced())
		sendUnlessZero(c.unsettled, n.GetUnsettled()-n.GetInFlight()-n.GetDelayed(), "waiting")
		sendUnlessZero(c.unsettled, n.GetInFlight(), "in_flight")
		sendUnlessZero(c.unsettled, n.GetDelayed(), "delayed")
	}
}
