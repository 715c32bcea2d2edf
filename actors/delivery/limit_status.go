package delivery

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/metric"
)

// limitCollector exports how much of its limits each group uses in the partitions that this node leads.
type limitCollector struct {
	d             *Service
	limited, used metric.GroupDesc
}

func (d *Service) newLimitCollector() *limitCollector {
	return &limitCollector{
		d: d,
		limited: metric.NewGroupDesc(d.cfg.Namespaces, "waystation_actors_group_limited",
			"1 if ready packets of a group wait for this limit or for a hold, in the partitions that this node leads.", "limit"),
		used: metric.NewGroupDesc(d.cfg.Namespaces, "waystation_actors_limit_used_ratio",
			"The part of a group's limit that the partitions led by this node use; the sum over all nodes is the group's.", "limit"),
	}
}

// Describe implements prometheus.Collector.
func (c *limitCollector) Describe(ch chan<- *prometheus.Desc) {
	c.limited.Describe(ch)
	c.used.Describe(ch)
}

// Collect implements prometheus.Collector. For each group, it exports only the limits that are set.
func (c *limitCollector) Collect(ch chan<- prometheus.Metric) {
	for _, g := range c.d.allGroups() {
		cfg := g.cfg.Load()
		if !cfg.HasLimits() && !g.everHeld.Load() {
			continue
		}
		var waits [repository.Resources]float64
		var used repository.Amount
		for _, pl := range c.d.liveLeaders() {
			x, here := pl.whyWaiting(g.id, "")
			if x.Waits {
				waits[x.Resource] = 1
			}
			for r, n := range here {
				used[r] += n
			}
		}
		fullest, waiting := map[string]float64{}, map[string]float64{repository.ResourceTrials.String(): waits[repository.ResourceTrials]}
		for r, limit := range cfg.AllLimits() { // the windows of one limit share a label
			if name := repository.Resource(r).String(); limit.Most > 0 {
				fullest[name], waiting[name] = max(fullest[name], float64(used[r])/float64(limit.Most)), max(waiting[name], waits[r])
			}
		}
		for _, l := range cfg.TenantLimits {
			waiting[(&diagnosis.Limit{Waits: true, OfTenant: true, Resource: l.Kind}).Name()] = 0
		}
		g.lock()
		for _, r := range g.scheduler.TenantLimits() {
			waiting[(&diagnosis.Limit{Waits: true, OfTenant: true, Resource: r}).Name()] = 1
		}
		g.unlock()
		for name, x := range waiting {
			c.limited.Send(ch, prometheus.GaugeValue, x, cfg.Name, name)
		}
		for name, x := range fullest {
			c.used.Send(ch, prometheus.GaugeValue, x, cfg.Name, name)
		}
	}
}
