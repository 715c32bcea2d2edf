package member

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/mover"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/storage"
)

// moveInterval is how often the groups that this node leads are compared with the placement map.
// handOverInterval replaces it while the node is resigning.
const (
	moveInterval     = 300 * time.Millisecond // coincides with every other heartbeat
	handOverInterval = 10 * time.Millisecond
)

// idleMoveInterval is the interval for a group that matched the map, while the map and the term
// stay the same. With a longer interval the mover would forget which replicas are alive.
const idleMoveInterval = time.Second

// moverTable holds the movers of the groups that this node leads or has led.
type moverTable struct {
	mu     sync.Mutex
	groups map[storage.RaftGroupID]*raftGroupMover

	// Only moverLoop uses these fields. They track recently unreachable nodes. The field unsteady lists them for the current iteration.
	lapses   mover.Lapses
	unsteady []identity.NodeID
}

// raftGroupMover tracks the moves of one raft group's replicas between nodes. Only moverLoop uses the field mover.
type raftGroupMover struct {
	mover *mover.Mover
	// The inputs and the time of the last Plan, and whether it had nothing to do. Only moverLoop
	// uses these.
	view      *meta.View
	term      uint64
	avoid     []identity.NodeID
	plannedAt time.Duration
	idle      bool

	finished []finishedStep // guarded by moverTable.mu: outcomes not yet passed to the mover
	status   []string       // guarded by moverTable.mu: the current step and wait reasons
}

// finishedStep is the outcome of an executed step.
type finishedStep struct {
	term    uint64
	outcome mover.StepOutcome
}

func (x *moverTable) get(g storage.RaftGroupID) *raftGroupMover {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.groups == nil {
		x.groups = map[storage.RaftGroupID]*raftGroupMover{}
	}
	if x.groups[g] == nil {
		x.groups[g] = &raftGroupMover{mover: mover.New(mover.DefaultConfig())}
	}
	return x.groups[g]
}

// moverLoop executes the next step of each group that this node leads. A resigning node keeps
// handing over leaderships, because other nodes may not know that it is resigning and transfer them
// back. If a group has no possible successor, the normal steps continue, since they may create one.
func (m *Member) moverLoop() {
	p := m.components.Load()
	for {
		v, avoid, resigns := p.Meta.View(), m.nodesToAvoid(p), p.ShouldResign()
		m.movers.unsteady = m.unsteadyNodes(v)
		handingOver := resigns // use the short interval, unless some group has no successor
		for _, g := range p.Engine.Groups() {
			st := p.Engine.Status(g)
			if st.Established {
				m.commits.observe(g, st.Term, st.Commit, time.Since(m.startedAt))
			}
			switch {
			case !st.Established:
			case resigns && m.handOver(p, v, &st, avoid):
			default:
				handingOver = false
				m.stepMover(p, v, &st, avoid)
			}
		}
		wait := handOverInterval
		if !handingOver {
			wait = cadence.Until(time.Now(), moveInterval)
		}
		if !cadence.SleepOrWake(m.ctx, wait, m.resigning) {
			return
		}
	}
}

// NotifyResigned signals that Callbacks.ShouldResign now returns true, so that the handover of
// leaderships starts at once. It does not block.
func (m *Member) NotifyResigned() {
	cadence.Wake(m.resigning)
}

// HasSuccessor reports whether this node leads a group that another node could lead.
func (m *Member) HasSuccessor() bool {
	p := m.components.Load()
	v, avoid := p.Meta.View(), m.nodesToAvoid(p)
	for _, g := range p.Engine.Groups() {
		st := p.Engine.Status(g)
		if !st.Leads {
			continue
		}
		for _, id := range st.Conf.Voters {
			if on, ok := v.NodeOf(g, id); ok && id != st.Replica && !slices.Contains(avoid, on) {
				return true
			}
		}
	}
	return false
}

// handOver transfers a group's leadership, or waits for a successor to be ready. It returns false
// if there is no possible successor.
func (m *Member) handOver(p *Components, v *meta.View, st *cluster.Status, avoid []identity.NodeID) bool {
	x := m.movers.get(st.Group)
	s := x.mover.Leave(m.moverInput(v, st, avoid))
	if s.Kind == mover.None {
		return false
	}
	x.idle = false
	m.movers.mu.Lock()
	x.status = append(x.status[:0], s.WaitReasons...)
	m.movers.mu.Unlock()
	if s.Kind == mover.Transfer {
		m.executeStep(p, st.Group, st.Term, s, func(err error) {
			if err != nil {
				m.log.Debug("leadership not handed over", "step", s.Text, "err", err)
			}
		})
	}
	return true
}

func (m *Member) moverInput(v *meta.View, st *cluster.Status, avoid []identity.NodeID) mover.Input {
	return mover.Input{
		Group: st.Group, View: v, Self: st.Replica, Term: st.Term, Conf: st.Conf, Commit: st.Commit,
		Progress: st.Progress, Snapshots: st.Snapshots, Avoid: avoid, Unsteady: m.movers.unsteady, Now: time.Since(m.startedAt),
	}
}

func (m *Member) stepMover(p *Components, v *meta.View, st *cluster.Status, avoid []identity.NodeID) {
	x := m.movers.get(st.Group)
	now := time.Since(m.startedAt)
	if x.idle && x.view == v && x.term == st.Term && slices.Equal(x.avoid, avoid) && now-x.plannedAt < idleMoveInterval {
		return
	}
	m.movers.mu.Lock()
	for _, e := range x.finished {
		x.mover.Done(e.term, e.outcome)
	}
	x.finished = nil
	m.movers.mu.Unlock()
	s := x.mover.Plan(m.moverInput(v, st, avoid))
	x.view, x.term, x.avoid, x.plannedAt, x.idle = v, st.Term, avoid, now, s.Kind == mover.None
	m.movers.mu.Lock()
	defer m.movers.mu.Unlock()
	x.status = x.status[:0]
	if s.Text != "" {
		x.status = append(x.status, s.Text)
	}
	x.status = append(x.status, s.WaitReasons...)
	if s.Kind == mover.None || s.Kind == mover.Wait {
		return
	}
	term := st.Term
	done := func(err error) {
		if err != nil && m.ctx.Err() == nil && !errors.Is(err, meta.ErrStale) {
			m.log.Debug("mover step failed", "step", s.Text, "err", err)
		}
		m.movers.mu.Lock()
		x.finished = append(x.finished, finishedStep{term, outcomeOf(s.Kind, err)})
		m.movers.mu.Unlock()
	}
	m.log.Debug("next step", "step", s.Text)
	m.tasks.Go(func() { m.executeStep(p, st.Group, term, s, done) })
}

// outcomeOf maps a step's error to an outcome. Only a configuration change needs the distinction
// between mover.Failed and mover.Unknown.
func outcomeOf(k mover.Kind, err error) mover.StepOutcome {
	switch {
	case err == nil:
		return mover.Succeeded
	case k != mover.Change, isAny(err, cluster.ErrNotLeader, cluster.ErrDropped, cluster.ErrConf, cluster.ErrNoGroup, cluster.ErrStopped):
		return mover.Failed
	}
	return mover.Unknown
}

func (m *Member) executeStep(p *Components, g storage.RaftGroupID, term uint64, s mover.Step, done func(error)) {
	switch s.Kind {
	case mover.Report:
		done(m.callMeta(func(ctx context.Context) error { return p.Calls.ReportRaftGroup(ctx, *s.Report) }))
	case mover.Change:
		m.log.Debug("replicas change", "step", s.Text)
		p.Engine.ProposeConf(g, term, s.Change, done)
	case mover.Transfer:
		m.log.Debug("leadership moves", "step", s.Text)
		done(p.Engine.TransferLeader(g, s.To))
	}
}

// moveStatus describes the current step and wait reasons of group g, which this node leads.
func (m *Member) moveStatus(g storage.RaftGroupID) string {
	m.movers.mu.Lock()
	defer m.movers.mu.Unlock()
	if x := m.movers.groups[g]; x != nil {
		return strings.Join(x.status, "; ")
	}
	return ""
}
