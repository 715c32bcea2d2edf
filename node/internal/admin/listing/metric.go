package listing

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/internal/metric"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// scrapeWait is how long a scrape waits for a survey of the lanes before it uses the previous one.
const scrapeWait = 500 * time.Millisecond

// AgeCollector exports two metrics for each group: the age of the oldest unsettled packet, and the number of debounced packets. It covers
// the partitions that this node leads, even if no worker is connected. The groups that the callback `groups` returns are exported even if
// they have no packets. The callback nowMs returns the log time in Unix milliseconds.
func AgeCollector(census Census, groups func() []string, names namespace.Names, nowMs func() int64) prometheus.Collector {
	c := &ageCollector{census: census, groups: groups, nowMs: nowMs}
	c.age = c.Group(names, "waystation_oldest_packet_age_seconds",
		"Time since the oldest packet that a group has not settled was accepted, or became due after a delay; 0 if there is none.")
	c.debounced = c.Group(names, "waystation_debounced_packets", "Packets whose repository waits for the group's debounce; absent if there are none.")
	return c
}

type ageCollector struct {
	metric.Families
	census         Census
	groups         func() []string
	nowMs          func() int64
	age, debounced metric.GroupDesc
}

// Collect implements prometheus.Collector.
func (c *ageCollector) Collect(ch chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeWait)
	defer cancel()
	oldest, debounced := c.census.Waits(ctx)
	now, agesMs := c.nowMs(), make(map[string]int64, len(oldest))
	for group, at := range oldest {
		agesMs[group] = max(now-at, 0)
	}
	metric.AddZeros(agesMs, c.groups)
	for group, ms := range agesMs {
		c.age.Send(ch, prometheus.GaugeValue, float64(ms)/1000, group)
	}
	for group, n := range debounced {
		c.debounced.Send(ch, prometheus.GaugeValue, float64(n), group)
	}
}
