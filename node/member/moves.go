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

// moveInterval is how often the groups that this node leads are compared with the
// map; handOverInterval the same for a node that is to lead nothing.
const (
	moveInterval     = 300 * time.Millisecond // with every other heartbeat
	handOverInterval = 10 * time.Millisecond
)

// idleMoveInterval is the same for a group that was as the map wants it, as long as
// map and term are the same: the mover forgets who lives if it sees nobody for
// longer.
const idleMoveInterval = time.Second

// moverTable are the movers of the groups that this node leads, or has led.
type moverTable struct {
	mu     sync.Mutex
	groups map[storage.GroupID]*groupMover
}

// groupMover is one group's. The mover is the loop's alone.
type groupMover struct {
	mover *mover.Mover
	// What the last look saw, when, and whether there was nothing to do: the
	// loop's alone.
	view      *meta.View
	term      uint64
	avoid     []identity.NodeID
	plannedAt time.Duration
	idle      bool

	finished []finishedStep // guarded by moves.mu: what the mover was not told yet
	status   []string       // guarded by moves.mu: what it does, or waits for
}

// finishedStep is what became of a step.
type finishedStep struct {
	term    uint64
	outcome mover.Outcome
}

func (x *moverTable) get(g storage.GroupID) *groupMover {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.groups == nil {
		x.groups = map[storage.GroupID]*groupMover{}
	}
	if x.groups[g] == nil {
		x.groups[g] = &groupMover{mover: mover.New(mover.DefaultConfig())}
	}
	return x.groups[g]
}

// moverLoop has each group that this node leads take its next step. A node that is to
// lead nothing gives away what comes back to it, too: others may not know yet. As long as
// there is nobody to give a group to, it goes on with the steps that change that.
func (m *Member) moverLoop() {
	p := m.parts.Load()
	timer := time.NewTimer(moveInterval)
	defer timer.Stop()
	for {
		v, avoid, resigns := p.Meta.View(), m.nodesToAvoid(p), p.Resign()
		handingOver := resigns // quickly, unless there is a group that nobody can take
		for _, g := range p.Engine.Groups() {
			st := p.Engine.Status(g)
			if st.Opened {
				m.commits.observe(g, st.Term, st.Commit, time.Since(m.startedAt))
			}
			switch {
			case !st.Opened:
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
		timer.Reset(wait)
		select {
		case <-timer.C:
		case <-m.resigning:
		case <-m.ctx.Done():
			return
		}
	}
}

// Resigned has the leaderships given away now that Work.Resign says so. It does
// not block.
func (m *Member) Resigned() {
	select {
	case m.resigning <- struct{}{}:
	default:
	}
}

// Heirs says whether this node leads a group that another one could lead.
func (m *Member) Heirs() bool {
	p := m.parts.Load()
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

// handOver hands a group's leadership over, now or in a while. It answers false if there is
// nobody who could take it.
func (m *Member) handOver(p *Parts, v *meta.View, st *cluster.Status, avoid []identity.NodeID) bool {
	x := m.movers.get(st.Group)
	s := x.mover.Leave(m.moverInput(v, st, avoid))
	if s.Kind == mover.None {
		return false
	}
	x.idle = false
	m.movers.mu.Lock()
	x.status = append(x.status[:0], s.Waits...)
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
		Progress: st.Progress, Avoid: avoid, Now: time.Since(m.startedAt),
	}
}

func (m *Member) stepMover(p *Parts, v *meta.View, st *cluster.Status, avoid []identity.NodeID) {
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
	x.status = append(x.status, s.Waits...)
	if s.Kind == mover.None || s.Kind == mover.Wait {
		return
	}
	term := st.Term
	done := func(err error) {
		if err != nil && m.ctx.Err() == nil && !errors.Is(err, meta.ErrStale) {
			m.log.Debug("step not made", "step", s.Text, "err", err)
		}
		m.movers.mu.Lock()
		x.finished = append(x.finished, finishedStep{term, outcomeOf(s.Kind, err)})
		m.movers.mu.Unlock()
	}
	m.log.Debug("next step", "step", s.Text)
	m.tasks.Go(func() { m.executeStep(p, st.Group, term, s, done) })
}

// outcomeOf says what an error means of a step. Only of a change does it matter
// whether it may still be made.
func outcomeOf(k mover.Kind, err error) mover.Outcome {
	switch {
	case err == nil:
		return mover.Made
	case k != mover.Change:
		return mover.NotMade
	}
	for _, no := range []error{cluster.ErrNotLeader, cluster.ErrDropped, cluster.ErrConf, cluster.ErrNoGroup, cluster.ErrStopped} {
		if errors.Is(err, no) {
			return mover.NotMade
		}
	}
	return mover.Unknown
}

func (m *Member) executeStep(p *Parts, g storage.GroupID, term uint64, s mover.Step, done func(error)) {
	switch s.Kind {
	case mover.Report:
		done(m.callMeta(func(ctx context.Context) error { return p.Calls.ReportGroup(ctx, *s.Report) }))
	case mover.Change:
		m.log.Debug("replicas change", "step", s.Text)
		p.Engine.ProposeConf(g, term, s.Change, done)
	case mover.Transfer:
		m.log.Debug("leadership moves", "step", s.Text)
		done(p.Engine.TransferLeader(g, s.To))
	}
}

// moveStatus says what this node, as the leader of g, is about to change.
func (m *Member) moveStatus(g storage.GroupID) string {
	m.movers.mu.Lock()
	defer m.movers.mu.Unlock()
	if x := m.movers.groups[g]; x != nil {
		return strings.Join(x.status, "; ")
	}
	return ""
}
