package admin

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// unusedChecksPerLimit is how many times the nodes are asked for idle groups within one period of
// --unused-groups.
const unusedChecksPerLimit = 10

// idleGroups returns how long each group has had no worker on this node, counted from this node's
// start at the earliest.
func (a *Admin) idleGroups() (list []*peerv1.IdleGroup) {
	for id, since := range a.ConsumerGroups.activeSinceByID() {
		idle := time.Since(since)
		if used, ok := a.delivery.UnusedFor(repository.GroupID(id)); ok {
			idle = min(idle, used)
		}
		list = append(list, &peerv1.IdleGroup{Id: id, IdleMs: idle.Milliseconds()})
	}
	return list
}

// activeSinceByID returns when each active group became active on this node, or was last paused.
func (g *Groups) activeSinceByID() map[uint32]time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	out := make(map[uint32]time.Time, len(g.activeSince))
	for c := range g.allActive {
		out[uint32(c.ID)] = g.activeSince[uint32(c.ID)]
		if c.Paused { // its workers may have been stopped for the pause
			out[uint32(c.ID)] = time.Now()
		}
	}
	g.activeSince = maps.Clone(out) // the caller reads its map without the lock
	return out
}

// deleteUnusedGroups deletes the groups that have had no worker for --unused-groups. Only the
// leader of the first partition does this.
func (a *Admin) deleteUnusedGroups(ctx context.Context) {
	limit := a.Settings.UnusedGroups
	if _, leads := a.Relay.Partitions()[0].Leading(); limit == 0 || !leads || time.Since(a.lastUnusedCheck) < limit/unusedChecksPerLimit {
		return
	}
	a.lastUnusedCheck = time.Now()
	ctx, cancel := a.Member.WithReportTimeout(ctx)
	defer cancel()
	responses := a.askWorkers(ctx, &peerv1.WorkersRequest{Limit: 1, Idle: true})
	v := a.Meta.View()
	for _, g := range unusedGroups(v, responses, limit) {
		a.Logger.Warn("deleting a group that has no workers (--unused-groups)", a.ConsumerGroups.groupAttr(g.Name), slog.Duration("unused_for", limit))
		if err := a.ConsumerGroups.remove(ctx, g.Name); err != nil {
			a.Logger.Warn("delete unused group", a.ConsumerGroups.groupAttr(g.Name), slog.Any("error", err))
		}
	}
}

// unusedGroups returns the groups that every node reports as idle for at least limit. A node that
// does not answer, or whose build does not report idle groups, may have workers for any group.
// So may a removed node have had, until its removal.
func unusedGroups(v *meta.View, responses map[identity.NodeID]*peerv1.WorkersResponse, limit time.Duration) (list []meta.ConsumerGroup) {
	if slices.ContainsFunc(v.NodesIn(meta.NodeRemoved), func(n meta.Node) bool { return time.Since(time.UnixMilli(n.ChangedMs)) < limit }) {
		return nil
	}
	idle, members := map[uint32]int{}, v.Members()
	for _, n := range members {
		for _, g := range responses[n.ID].GetIdle() {
			if time.Duration(g.GetIdleMs())*time.Millisecond >= limit {
				idle[g.GetId()]++
			}
		}
	}
	for _, g := range v.Groups {
		if len(members) > 0 && idle[g.ID] == len(members) && !isPaused(g) && !isQueue(g) {
			list = append(list, g)
		}
	}
	return list
}

// isPaused reads the pause from meta, which knows it before the nodes' reports do.
func isPaused(record meta.ConsumerGroup) bool {
	c, err := decodeGroup(record)
	return err == nil && c.Paused
}

// isQueue reports whether a group is a queue of SQS. Such a queue promises to keep its messages without any receiver, and a dead-letter queue
// normally has none. Its time to live limits what it stores.
func isQueue(record meta.ConsumerGroup) bool {
	return slices.ContainsFunc(record.Labels, func(l meta.Label) bool { return l.Name == "sqs.CreatedTimestamp" })
}
