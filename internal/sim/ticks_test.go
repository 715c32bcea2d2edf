package sim

import (
	"time"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/storage"
)

// tickState is a group's ticks as the engine has them: in a calm group they wait, and
// are counted late and in a lump, before whatever else comes next.
type tickState struct {
	ticks       int
	calm        bool
	alignedTerm uint64 // the term whose heartbeats come with those of other groups
}

// engineConfig is how far the engine has raft's ticks apart.
var engineConfig = cluster.DefaultConfig()

// tick lets n ticks pass at once, as on a node that was stalled meanwhile.
func (l *process) tick(n int) {
	l.w.now += time.Duration(n) * 50 * time.Millisecond / time.Duration(l.w.settings.Nodes)
	beat := false
	for range n {
		l.tickCount++
		beat = beat || l.tickCount%uint64(engineConfig.HeartbeatTicks) == uint64(engineConfig.HeartbeatTicks)-1
	}
	for _, g := range l.groups {
		g.tick(n, beat)
		if g.leader != nil {
			g.leader.tick()
		}
		g.drain()
	}
	l.expireCalls()
}

// tick counts n ticks, or leaves them for later.
func (g *raftGroup) tick(n int, beat bool) {
	leads := g.leaderTerm != 0
	if g.w.settings.Late == 0 {
		g.core.Tick(n)
		return
	}
	if leads && g.core.Alone() {
		return
	}
	calm := g.calm && (!leads || !beat)
	if g.ticks += n; calm && g.ticks < max(1, engineConfig.ElectionTicks/2) {
		return
	}
	if g.calm {
		g.catchUpTicks()
		return
	}
	n, g.ticks = g.ticks, 0
	g.core.Tick(g.alignTicks(n))
}

// catchUpTicks counts the ticks that wait, if there are any, before something else comes.
func (g *raftGroup) catchUpTicks() {
	if n := g.ticks; n > 0 && g.calm {
		g.ticks = 0
		g.w.trace("%d.%d counts %d ticks late", g.proc.id, g.id, n)
		g.core.Late(g.alignTicks(n))
	}
}

// updateCalm says, after a run, whether the next ticks may wait.
func (g *raftGroup) updateCalm() {
	g.calm = g.w.settings.Late != 0 && g.core.Calm() && (g.leaderTerm == 0 || g.leaderTerm == g.alignedTerm)
}

// alignTicks says how many of n ticks are counted: the heartbeats of a new leader fall
// into step with those of the node's other groups.
func (g *raftGroup) alignTicks(n int) int {
	switch {
	case n == 0 || g.leaderTerm == g.alignedTerm:
		return n
	case g.leaderTerm != 0 && g.proc.tickCount%uint64(engineConfig.HeartbeatTicks) != 0:
		return 0
	}
	g.alignedTerm = g.leaderTerm
	return n
}

// peerExited tells a node that the process of another machine has ended, true or not.
// The groups whose leader it believes there forget it.
func (l *process) peerExited(machine int) bool {
	some := false
	for _, g := range l.groups {
		if id := g.leaderOn(machine); id != 0 {
			g.catchUpTicks()
			g.core.Gone(id)
			g.drain()
			some = true
		}
	}
	if some && l.w.nodes[machine].proc != nil {
		l.w.falseExits++
	}
	return some
}

// leaderOn returns the replica that this one leaderOn, if that lives on a machine.
func (g *raftGroup) leaderOn(machine int) storage.ReplicaID {
	id := g.core.Status().Leader
	if id == 0 || id == g.replica || g.proc.resolve(g.id, id) != machine {
		return 0
	}
	return id
}
