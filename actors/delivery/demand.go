package delivery

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors/internal/metric"
	"github.com/waystation/waystation/actors/repository"
)

// maxDemand bounds the repositories that are counted for a group in one partition:
// beyond it more workers are wanted in any case.
const maxDemand = 1000

// demandCollector counts, when somebody asks, how many repositories of each group could
// be worked on at once, in the partitions that this node leads, and in how many of these
// some can be later. It reads the replicated state, so that it also tells of groups that
// nobody works for.
type demandCollector struct {
	d                         *Service
	repos, delayed, nextReady *prometheus.Desc
}

// Describe sends the descriptors.
func (c *demandCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- c.repos
	ch <- c.delayed
	ch <- c.nextReady
}

// Collect sends each group's demand.
func (c *demandCollector) Collect(ch chan<- prometheus.Metric) {
	now, later, next := c.d.countDemand()
	metric.AddZeros(now, c.d.cfg.Groups)
	for group, n := range now {
		ch <- prometheus.MustNewConstMetric(c.repos, prometheus.GaugeValue, float64(n), group)
		ch <- prometheus.MustNewConstMetric(c.delayed, prometheus.GaugeValue, float64(later[group]), group)
	}
	for group, ms := range next {
		ch <- prometheus.MustNewConstMetric(c.nextReady, prometheus.GaugeValue, float64(ms)/1000, group)
	}
}

// countDemand returns by group how many repositories can be worked on, in how many partitions some wait for a time, and the
// earliest of these times, in log time.
func (d *Service) countDemand() (sum, later map[string]int, earliest map[string]int64) {
	sum, later, earliest = map[string]int{}, map[string]int{}, map[string]int64{}
	for _, pl := range d.leaders {
		leased, serving := pl.countLeases()
		if !serving {
			continue
		}
		err := pl.p.View(func(m *repository.Machine) error {
			var failed error
			retained, _ := m.Retained()
			m.Depths(func(g *repository.GroupConfig, waiting [repository.Ranks]uint64, _ uint64) {
				lanes, _, next, err := m.Runnable(g.ID, nil, d.cfg.NowMs(), maxDemand, nil)
				if err != nil {
					failed = err
				}
				if next > 0 {
					later[g.Name]++
					if at := earliest[g.Name]; at == 0 || next < at {
						earliest[g.Name] = next
					}
				}
				n := len(lanes)
				// Of a group that starts at a time nobody knows before that how many wait.
				unknown := g.Start == repository.StartTime && retained > 0
				if n == 0 && m.Backfilling(g.ID) && (waiting != [repository.Ranks]uint64{} || unknown) {
					n = 1 // its repositories are indexed once somebody works for it
				}
				sum[g.Name] += n + leased[g.ID]
			})
			return failed
		})
		if err != nil {
			d.log.Error("count runnable lanes", "partition", pl.p.ID(), "error", err)
		}
	}
	return sum, later, earliest
}

// countLeases counts the partition's open leases by group.
func (pl *partitionLeader) countLeases() (n map[repository.GroupID]int, serving bool) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	if !pl.serving {
		return nil, false
	}
	n = map[repository.GroupID]int{}
	for key := range pl.leases {
		n[key.group]++
	}
	return n, true
}
