package mover

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/waystation/waystation/storage"
)

// Leave returns to whom the leadership is to go from a node that should lead
// nothing from now on, because it is about to stop or its clock is off: a
// Transfer, Wait while nobody can take over, or None where there is nobody who
// ever could. It does not wait for a step that is under way, nor for meta: a
// transfer changes no configuration. It is called instead of Plan, and Done is
// not called after it.
//
// Who takes over need not have lived for long, as in Plan: it is one that is
// heard of now, and the alternative is an election.
func (m *Mover) Leave(in Input) Step {
	m.observe(&in)
	g := m.newPlanner(&in)
	able, others := g.successors()
	switch {
	case !others:
		return Step{Kind: None}
	case len(able) == 0:
		g.addWaitReason("nobody can take over the leadership")
	case m.transferTried && in.Now-m.lastTransferAt < m.cfg.Steady:
		g.addWaitReason("its leadership is to move, and has not yet")
	default:
		to := g.chooseSuccessor(able)
		m.lastTransferAt, m.transferTried = in.Now, true
		return Step{Kind: Transfer, To: to, Text: fmt.Sprintf("%s: %s is to lead", g.name(), g.describeReplica(to)), Waits: g.waits}
	}
	return Step{Kind: Wait, Waits: g.waits}
}

// successors are the voters that could lead at once; others says that there is one
// besides this replica that should lead, now or in a while.
func (g *groupPlanner) successors() (able []storage.ReplicaID, others bool) {
	for _, id := range g.in.Conf.Voters { // one that is on its way out would lead without a vote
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

// chooseSuccessor is the one that the map wants, or any: a node that leaves gives its groups
// to all others alike, or, where one node leads everything, to the same one.
func (g *groupPlanner) chooseSuccessor(able []storage.ReplicaID) storage.ReplicaID {
	if i := slices.IndexFunc(able, g.shouldLead); i >= 0 {
		return able[i]
	}
	if g.in.View.LedByOne() {
		return slices.MinFunc(able, func(a, b storage.ReplicaID) int {
			x, _ := g.in.View.NodeOf(g.in.Group, a)
			y, _ := g.in.View.NodeOf(g.in.Group, b)
			return bytes.Compare(x[:], y[:])
		})
	}
	return able[int(g.in.Group)%len(able)]
}
