package overview

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// pollSilentGroups asks all nodes for the workers of each group that has a silent worker. A single node does not know
// which packets the worker holds, or whether the worker has moved to another node.
func (o *Overview) pollSilentGroups(ctx context.Context, seen inspectedGroups, configs map[repository.GroupID]*repository.GroupConfig) map[string][]diagnosis.Worker {
	var names []string
	for id, g := range seen {
		if g.GetSilentWorkers() && configs[id] != nil {
			names = append(names, configs[id].Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return o.cfg.Workers(ctx, names)
}

// reportWorkers reports one finding for all matching workers. The finding names the worker that has been silent the longest.
func (c groupCheck) reportWorkers(k Kind, command string, matches func(diagnosis.Worker) bool) {
	list := slices.DeleteFunc(slices.Clone(c.workers), func(w diagnosis.Worker) bool { return !matches(w) })
	if len(list) == 0 {
		return
	}
	w := slices.MaxFunc(list, func(a, b diagnosis.Worker) int { return cmp.Compare(a.SilentMs, b.SilentMs) })
	silence := (time.Duration(w.SilentMs) * time.Millisecond).Round(time.Second)
	reason := fmt.Sprintf("worker %q has been silent for %v, and holds %s", cmp.Or(w.Name, w.ID), silence, diagnosis.Plural(uint64(w.Held), "packet", "packets"))
	if more := uint64(len(list) - 1); more > 0 {
		reason += ". " + diagnosis.Plural(more, "more worker is", "more workers are") + " in the same state"
	}
	c.report(k, reason, command).Since = wire.TimestampOf(c.atMs - w.SilentMs)
}
