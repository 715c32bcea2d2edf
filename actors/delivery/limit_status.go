package delivery

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/metric"
)

func (pl *partitionLeader) limitStatus(id repository.GroupID) (x diagnosis.Limit, a repository.Allowance) {
	pl.mu.Lock()
	b, w := pl.borrowers[id], pl.windows[id]
	paced := w != nil && w.total > 0
	pl.mu.Unlock()
	if b != nil {
		nowMs := pl.service.cfg.NowMs()
		_ = pl.partition.View(func(m *repository.View) error { // if the state is unreadable, report no limit
			a, _ = m.Allowance(id, nowMs)
			b.mu.Lock()
			defer b.mu.Unlock()
			x = b.status(&a)
			return nil
		})
	}
	if !x.Waits && paced && w.g.limiter.exhausted() {
		x = diagnosis.Paced(w.g.cfg.Load())
	}
	return x, a
}

// status returns the limit that delays the group. It prefers the limit that the lending partition has named. The local view can mislead:
// after this partition has returned all that it borrowed, every limit looks exhausted. The caller holds b.mu.
func (b *borrower) status(a *repository.Allowance) (x diagnosis.Limit) {
	if a.Held {
		return diagnosis.Limit{Waits: true, Resource: repository.ResourceTrials, UntilMs: a.Loan.Hold.UntilMs}
	}
	waiting := b.core.Waiting()
	if x.Resource, x.Waits = b.core.Queued(); !x.Waits && waiting.Repo != "" {
		x.Resource, x.Waits = a.Lacks(uint64(waiting.Cost))
		x.Unanswered = b.pl.service.mono()-b.waitSince >= verdictWait
	}
	if x.Waits && x.Resource.HasPeriod() {
		x.UntilMs, x.Cost = a.FreesAtMs, uint64(waiting.Cost)
	}
	return x
}

// waitingLimits returns the tenants' limits for which lanes wait on this node. It leaves out holds and pauses.
func (t *tenantGate) waitingLimits() (list []diagnosis.Limit) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, claims := range t.claims {
		for _, c := range claims {
			x := diagnosis.Limit{Waits: true, OfTenant: true, Resource: c.verdict.Lacks}
			waits := c.op == nil && !c.verdict.Fits && !c.unknown && t.g.windows.Load(c.leader.id) == c.w
			if waits && x.Resource != repository.ResourceTrials && !slices.Contains(list, x) {
				list = append(list, x)
			}
		}
	}
	return list
}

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
			x, a := pl.limitStatus(g.id)
			if x.Waits {
				waits[x.Resource] = 1
			}
			for r, n := range a.Used {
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
		for _, x := range g.gate.waitingLimits() {
			waiting[x.Name()] = 1
		}
		for name, x := range waiting {
			c.limited.Send(ch, prometheus.GaugeValue, x, cfg.Name, name)
		}
		for name, x := range fullest {
			c.used.Send(ch, prometheus.GaugeValue, x, cfg.Name, name)
		}
	}
}
