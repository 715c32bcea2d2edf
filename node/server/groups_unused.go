package server

import (
	"context"
	"log/slog"
	"maps"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	peerv1 "github.com/waystation/waystation/messages/waystation/peer/v1"
)

// unusedChecksPerLimit is how often in --unused-groups the nodes are asked which groups nobody works for.
const unusedChecksPerLimit = 10

// idleGroups says for how long nobody has worked for each group here, as far as this node knows: since its start.
func (n *node) idleGroups() (list []*peerv1.IdleGroup) {
	for id, since := range n.groups.activeSinceByID() {
		idle := time.Since(since)
		if used, ok := n.delivery.Unused(repository.GroupID(id)); ok {
			idle = min(idle, used)
		}
		list = append(list, &peerv1.IdleGroup{Id: id, IdleMs: idle.Milliseconds()})
	}
	return list
}

// activeSinceByID is since when this node has activeSinceByID its groups.
func (g *groupRegistry) activeSinceByID() map[uint32]time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	out := make(map[uint32]time.Time, len(g.activeSince))
	for _, c := range *g.active.Load() {
		out[uint32(c.ID)] = g.activeSince[uint32(c.ID)]
	}
	g.activeSince = maps.Clone(out) // the caller reads out without the lock
	return out
}

// deleteUnusedGroups deletes the groups that nobody has worked for in --unused-groups. One node does it for all: the one that
// leads the first partition.
func (n *node) deleteUnusedGroups(ctx context.Context) {
	limit := n.cfg.UnusedGroups
	if _, leads := n.relay.Partitions()[0].Leading(); limit == 0 || !leads || time.Since(n.lastUnusedCheck) < limit/unusedChecksPerLimit {
		return
	}
	n.lastUnusedCheck = time.Now()
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	responses := n.member.Workers(ctx, &peerv1.WorkersRequest{Limit: 1, Idle: true})
	v := n.meta.View()
	for _, g := range unusedGroups(v, responses, limit) {
		n.logger.Warn("deleting a group that has no workers (--unused-groups)", slog.String("group", g.Name), slog.Duration("unused_for", limit))
		if err := n.groups.remove(ctx, g.Name); err != nil {
			n.logger.Warn("delete unused group", slog.String("group", g.Name), slog.Any("error", err))
		}
	}
}

// unusedGroups are the groups that every node of the cluster says to have been idle for so long. A node that does not answer, or
// does not know of such questions, may have workers for any group.
func unusedGroups(v *meta.View, responses map[identity.NodeID]*peerv1.WorkersResponse, limit time.Duration) (list []meta.Group) {
	idle, nodes := map[uint32]int{}, 0
	for _, n := range v.Nodes {
		if n.State == meta.NodeRemoved {
			continue
		}
		nodes++
		for _, g := range responses[n.ID].GetIdle() {
			if time.Duration(g.GetIdleMs())*time.Millisecond >= limit {
				idle[g.GetId()]++
			}
		}
	}
	for _, g := range v.Groups {
		if nodes > 0 && idle[g.ID] == nodes {
			list = append(list, g)
		}
	}
	return list
}
