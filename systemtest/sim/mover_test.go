package sim

import (
	"errors"
	"fmt"
	"time"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/mover"
	"github.com/waystation/waystation/cluster/placement"
	"github.com/waystation/waystation/cluster/replica"
)

// raftGroupMover changes a raft group's configuration to match the placement map. It runs on the node that leads the group.
type raftGroupMover struct {
	mover   *mover.Mover
	results []moveResult
}

// moveResult is the outcome of a mover's step.
type moveResult struct {
	term    uint64
	outcome mover.StepOutcome
}

func (w *world) moverConfig() mover.Config {
	c := mover.DefaultConfig()
	c.StableAfter, c.TransferInterval = 300*time.Millisecond, time.Second
	return c
}

// move takes the next step from the raft group's configuration towards the placement map, if this
// replica leads.
func (g *raftGroup) move() bool {
	st, l := g.core.Status(), g.proc
	if !st.Established {
		return false
	}
	x := l.movers[g.id]
	if x == nil {
		x = &raftGroupMover{mover: mover.New(g.w.moverConfig())}
		l.movers[g.id] = x
	}
	for _, e := range x.results {
		x.mover.Done(e.term, e.outcome)
	}
	x.results = nil
	s := x.mover.Plan(mover.Input{
		Group: g.id, View: l.store.View(), Self: g.replica, Term: st.Term, Conf: *st.Conf, Commit: st.Commit,
		Progress: g.core.Progress(), Avoid: l.avoid, Unsteady: l.unsteady, Now: g.w.now,
	})
	if s.Kind == mover.None || s.Kind == mover.Wait {
		if *traceFlag {
			fmt.Printf("%d: %d %v\n", g.w.steps, l.id, s.WaitReasons)
		}
		return false
	}
	g.w.trace("%d %s", l.id, s.Text)
	g.executeMove(x, st.Term, s)
	return true
}

func (g *raftGroup) executeMove(x *raftGroupMover, term uint64, s mover.Step) {
	end := func(o mover.StepOutcome) { x.results = append(x.results, moveResult{term, o}) }
	switch s.Kind {
	case mover.Report:
		if !g.proc.startCall("report "+g.name(), s.Report, func(_ meta.Result, err error) {
			if err != nil {
				end(mover.Failed)
				return
			}
			end(mover.Succeeded)
		}) {
			end(mover.Failed)
		}
	case mover.Change:
		w := &proposalWaiter{key: proposalKey{term: term}, unknown: func() { end(mover.Unknown) }}
		w.decided = func(_, _ uint64, refused any) {
			if err, _ := refused.(error); errors.Is(err, replica.ErrConf) {
				end(mover.Failed)
				return
			}
			end(mover.Succeeded)
		}
		if err := g.proposeConf(w, s.Change); err != nil {
			end(mover.Failed)
		}
	case mover.Transfer:
		g.catchUpTicks()
		_ = g.core.TransferLeader(s.To)
		end(mover.Succeeded)
	}
	g.drain()
}

// silenceStart is the time at which a node was first found to be silent.
type silenceStart struct{ at time.Duration }

// downAfter is the silence after which a node is unfit to lead.
const downAfter = 3 * time.Second

// planPlacement computes the next placement map and submits it, if this node leads meta.
func (l *process) planPlacement() bool {
	g := l.group(meta.MetaGroup)
	if g == nil || g.metaLeaderTerm == 0 {
		clear(l.silentSince) // a new leader measures all silences from the start
		return false
	}
	v := l.store.View()
	in := placement.Input{View: v, Replication: l.w.settings.Replication, MaxMoves: 2}
	in.Lost, in.UnfitToLead = l.missingNodes(v)
	r := placement.Next(in)
	if len(r.Groups) == 0 {
		return false
	}
	l.w.trace("%d draws: %s", l.id, r.Why)
	return l.startCall("map", &meta.SetMap{Generation: v.Cluster.Generation, Groups: r.Groups, Why: r.Why}, func(meta.Result, error) {})
}

// missingNodes returns the silent nodes: lost nodes are replaced, and unfit nodes should not lead.
func (l *process) missingNodes(v *meta.View) (lost, unfit []identity.NodeID) {
	for _, n := range v.Members() {
		i := l.w.machineOf(n.ID)
		if n.ID == l.ident {
			continue
		}
		if h, ok := l.peerClocks[i]; ok && l.w.now-h.at < downAfter {
			delete(l.silentSince, i)
			continue
		}
		s, ok := l.silentSince[i]
		if !ok {
			s = silenceStart{l.w.now}
			l.silentSince[i] = s
		}
		switch silent := l.w.now - s.at; {
		case silent >= time.Duration(l.w.settings.ReplaceMs)*time.Millisecond:
			lost = append(lost, n.ID)
		case silent >= downAfter:
			unfit = append(unfit, n.ID)
		}
	}
	return lost, unfit
}
