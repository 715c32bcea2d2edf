package apply

import (
	"context"
	"fmt"
	"slices"

	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/setting"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// levelNeed is the feature level that a node requires before it changes an object.
type levelNeed struct {
	level   uint32
	feature string // as in "a budget"
	line    int
}

// need records that a change of the object requires a feature level. It keeps the highest level of each object.
func (p *planner) need(o Object, x levelNeed) {
	if x.level > p.needs[o].level {
		p.needs[o] = x
	}
}

// needForNamespace records the level for a namespace's changed fields.
func (p *planner) needForNamespace(o Object, ns *wantedNamespace, fields []FieldChange) {
	p.need(o, levelNeed{feature.Managed, "a namespace", ns.lineOf("")})
	if slices.ContainsFunc(fields, func(c FieldChange) bool { return c.Field == limitsKey }) {
		p.need(o, levelNeed{feature.Keys, "a limit for a namespace", ns.lineOf(limitsKey)})
	}
}

// needForGroup records the level for a group's settings, in the form in which the node would store them.
func (p *planner) needForGroup(o Object, g *wantedGroup, stored *waystationv1.GroupSettings) {
	if !slices.Contains([]string{"", "earliest", "latest"}, stored.GetStart()) {
		p.need(o, levelNeed{feature.StartTime, "a start at a given time", g.lineOf("start")})
	}
	if stored.GetWorkerRate() != 0 {
		p.need(o, levelNeed{feature.WorkerRate, "a rate for each worker", g.lineOf("worker_rate")})
	}
	if stored != nil && stored.MaxAttempts != nil && stored.GetMaxAttempts() == 0 {
		p.need(o, levelNeed{feature.Queues, "a group with unlimited attempts", g.lineOf("max_attempts")})
	}
	for _, s := range setting.Listed(stored) {
		if !s.IsZero(stored) {
			p.need(o, levelNeed{s.GetFeatureLevel(), s.GetFeature(), g.lineOf(s.Name())})
		}
	}
}

// checkLevels records a fault for each change that needs a level which some node does not support. If all nodes support the
// level, the change raises the cluster to it. That cannot be undone, so the plan gets a warning.
func (p *planner) checkLevels(ctx context.Context) error {
	if !slices.ContainsFunc(p.plan.Changes, func(c Change) bool { return p.needs[c.Object].level > 0 }) {
		return nil
	}
	cluster, err := p.client.DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
	inUse, supported := cluster.GetFeatureLevel(), cluster.GetSupportedFeatureLevel()
	if err != nil || supported == 0 { // a node that is starting reports no levels
		return err
	}
	highest, warning := inUse, ""
	for _, c := range p.plan.Changes {
		switch x := p.needs[c.Object]; {
		case x.level > max(inUse, supported):
			p.faults.add(x.line, "%s: %s needs feature level %d, and a node supports only %d: see `nodes`, and update all nodes first", c.Object, x.feature, x.level, supported)
		case x.level > highest:
			highest = x.level
			warning = fmt.Sprintf("%s: %s raises the cluster's feature level from %d to %d. Versions without that level can then no longer run in this cluster",
				c.Object, x.feature, inUse, x.level)
		}
	}
	if warning != "" {
		p.plan.Warnings = append(p.plan.Warnings, warning)
	}
	return nil
}
