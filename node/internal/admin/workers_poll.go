package admin

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/internal/parallel"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// workerPollReuse is how long the result of a poll that timed out is reused, so that a frozen node
// does not delay every call.
const workerPollReuse = 5 * time.Second

type timedOutPoll struct {
	byGroup map[string][]diagnosis.Worker
	at      time.Time
	groups  []string // nil: all
}

func (t *timedOutPoll) covers(groups []string) bool {
	return t.groups == nil || !slices.ContainsFunc(groups, func(g string) bool { return !slices.Contains(t.groups, g) })
}

// maxGroupPolls is the number of groups up to which each is polled separately.
const maxGroupPolls = 8

// PollWorkers asks all nodes for their workers. A partition's leader needs this to distinguish an absent worker from a worker that is busy
// with packets from another leader. It blocks for at most member.ReportTimeout.
func (a *Admin) PollWorkers(ctx context.Context, groups []string) (byGroup map[string][]diagnosis.Worker) {
	last := a.timedOutPoll.Load()
	if last != nil && time.Since(last.at) < workerPollReuse && last.covers(groups) {
		return last.byGroup
	}
	polling, cancel := a.Member.WithReportTimeout(ctx)
	defer cancel()
	switch {
	case last != nil: // if the node is still frozen, this result can be reused for any group
		byGroup, groups = a.poll(polling, nil, ""), nil
	case slices.ContainsFunc(groups, func(g string) bool { return namespace.Of(g) != namespace.Of(groups[0]) }):
		byGroup, groups = a.poll(polling, nil, ""), nil
	case len(groups) > maxGroupPolls:
		byGroup = a.poll(polling, new(namespace.Of(groups[0])), "")
	default:
		byGroup = a.pollEach(polling, groups)
	}
	if polling.Err() == nil {
		a.timedOutPoll.CompareAndSwap(last, nil)
	} else if ctx.Err() == nil {
		a.timedOutPoll.Store(&timedOutPoll{byGroup, time.Now(), groups})
	}
	return byGroup
}

// pollEach polls concurrently, so that every group gets the answers of the nodes that are not frozen.
func (a *Admin) pollEach(ctx context.Context, groups []string) map[string][]diagnosis.Worker {
	results := parallel.Each(groups, func(stored string) map[string][]diagnosis.Worker {
		id, plain := namespace.Split(stored)
		return a.poll(ctx, &id, plain)
	})
	byGroup := map[string][]diagnosis.Worker{}
	for _, result := range results {
		maps.Copy(byGroup, result)
	}
	return byGroup
}

// poll returns the workers of one namespace, or of all if only is nil, by their groups' stored names.
// group, unless it is empty, selects one group of that namespace.
func (a *Admin) poll(ctx context.Context, only *namespace.ID, group string) map[string][]diagnosis.Worker {
	byGroup := map[string][]diagnosis.Worker{}
	for after := (&workerKey{}); after != nil; {
		page := newWorkerList(time.Now())
		id, afterGroup := namespace.Split(after.group)
		q := &peerv1.WorkersRequest{Group: group, AfterNamespace: uint32(id), AfterGroup: afterGroup, AfterName: after.name, Limit: maxWorkersPage}
		if only != nil {
			q.Namespace = new(uint32(*only))
		}
		for _, answer := range a.askWorkers(ctx, q) {
			page.add("", answer)
		}
		after = page.completeUpTo
		for k, e := range page.byKey {
			if after != nil && k.compare(*after) > 0 {
				continue // it is on the next page, too
			}
			stored := namespace.ID(q.GetNamespace()).Qualify(k.group) // see keyOfWorker
			self := e.newestReport.GetSelf()
			byGroup[stored] = append(byGroup[stored], diagnosis.Worker{
				ID: k.name, Variant: self.GetVariant(), Connected: e.newestReport.GetConnected(), Held: int(e.held),
				Known: self != nil, HeartbeatMs: int64(self.GetHeartbeatMs()), SilentMs: e.silenceMs(),
				Draining: self.GetDraining(), BreakerOpen: self.GetBreakerOpen(), Name: self.GetName(),
				Busy: self.GetLiveness() == peerv1.Liveness_LIVENESS_BUSY, Unresponsive: self.GetLiveness() == peerv1.Liveness_LIVENESS_UNRESPONSIVE,
			})
		}
	}
	return byGroup
}
