package mover

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/waystation/waystation/storage"
)

// Leave plans the leadership transfer for a node that must stop leading, because it is about to
// stop or its clock is skewed. It returns Transfer, Wait if no replica can take over yet, or None
// if there is no candidate at all. Call it instead of Plan, and do not call Done for its step.
//
// Leave waits neither for a pending step nor for meta, because a transfer changes no configuration.
// Unlike Plan, it accepts any successor that is active now, however briefly, because the
// alternative is an election.
func (m *Mover) Leave(in Input) Step {
	m.observe(&in)
	g := m.newPlanner(&in)
	able, others := g.successors()
	switch {
	case !others:
		return Step{Kind: None}
	case len(able) == 0:
		g.addWaitReason("no replica can take over the leadership")
	case m.transferTried && in.Now-m.lastTransferAt < m.cfg.StableAfter:
		g.addWaitReason("its leadership transfer has not finished")
	default:
		to := g.chooseSuccessor(able)
		m.lastTransferAt, m.transferTried = in.Now, true
		return Step{Kind: Transfer, To: to, Text: fmt.Sprintf("%s: %s is to lead", g.name(), g.describeReplica(to)), WaitReasons: g.waitReasons}
	}
	return Step{Kind: Wait, WaitReasons: g.waitReasons}
}

// successors returns the voters that could lead at once. others is true if any other voter is a
// candidate, now or later.
func (g *groupPlanner) successors() (able []storage.ReplicaID, others bool) {
	for _, id := range g.in.Conf.Voters { // not the outgoing voters: they would lead without a vote
		if id == g.in.Self || g.avoided(id) {
			continue
		}
		others = true
		if g.m.recentlyActive(g.in, id) && g.caughtUp(id) {
			able = append(able, id)
		} else {
			g.explainNotReady(id)
		}
	}
	return able, others
}

// chooseSuccessor chooses the next leader among the candidates in the best zones. It returns the preferred leader if that replica is such a
// candidate. Otherwise, if one node leads all groups, it picks the same node for every group. In all other cases it spreads the groups
// evenly over the candidates.
func (g *groupPlanner) chooseSuccessor(able []storage.ReplicaID) storage.ReplicaID {
	best := slices.MinFunc(able, g.byZone)
	able = slices.DeleteFunc(able, func(id storage.ReplicaID) bool { return g.byZone(id, best) > 0 })
	if i := slices.IndexFunc(able, g.shouldLead); i >= 0 {
		return able[i]
	}
	if g.in.View.HasSingleLeader() {
		return slices.MinFunc(able, func(a, b storage.ReplicaID) int {
			x, _ := g.in.View.NodeOf(g.in.Group, a)
			y, _ := g.in.View.NodeOf(g.in.Group, b)
			return bytes.Compare(x[:], y[:])
		})
	}
	return able[int(g.in.Group)%len(able)]
}
