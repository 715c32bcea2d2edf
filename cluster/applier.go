package cluster

import (
	"fmt"
	"runtime/debug"
	"slices"
	"time"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/storage"
)

// applier is the apply loop. This one goroutine applies the committed entries of all groups and
// notifies their state machines of leadership changes. Between entries it spills, one slice at a
// time, from bytes that the spillReader has read.
type applier struct {
	engine          *Engine
	jobs            workQueue[applyRequest]
	lostLeaderships workQueue[lostLeadership]
	spillRequests   workQueue[*spillRequest]
	calls           workQueue[func()]
	activeSpills    []*spillRequest
	// nextCheapSpill is the earliest time for the next slice of a cheap spill. cheapSpillTimer
	// wakes the loop at that time.
	nextCheapSpill  time.Time
	cheapSpillTimer *time.Timer
}

// applyRequest is one apply job for the apply loop.
type applyRequest struct {
	group *raftGroup
	job   *replica.ApplyJob
}

type lostLeadership struct {
	group *raftGroup
	term  uint64
}

func newApplier(e *Engine) *applier {
	a := &applier{engine: e, jobs: newWorkQueue[applyRequest](), lostLeaderships: newWorkQueue[lostLeadership](), spillRequests: newWorkQueue[*spillRequest](), calls: newWorkQueue[func()]()}
	a.cheapSpillTimer = time.AfterFunc(time.Hour, a.jobs.wake)
	a.cheapSpillTimer.Stop()
	return a
}

// notifyLeadershipLost schedules LeaderStop, ahead of the queued entries.
func (a *applier) notifyLeadershipLost(g *raftGroup, term uint64) {
	a.lostLeaderships.push(lostLeadership{g, term})
	a.jobs.wake()
}

// call runs done in the apply loop, after the entries that are queued now.
func (a *applier) call(done func()) {
	a.calls.push(done)
	a.jobs.wake()
}

func (a *applier) loop() {
	for a.jobs.wait(a.engine.ctx) {
		calls := a.calls.take()
		a.stopLeaders()
		items := a.jobs.take()
		for i := range items {
			a.apply(&items[i])
			a.stopLeaders()
		}
		a.jobs.recycle(items)
		for _, done := range calls {
			done()
		}
		a.calls.recycle(calls)
		a.spillNext()
	}
}

func (a *applier) stopLeaders() {
	losses := a.lostLeaderships.take()
	for _, l := range losses {
		if l.group.startedTerm == l.term {
			a.stopLeader(l.group)
		}
	}
	a.lostLeaderships.recycle(losses)
}

func (a *applier) stopLeader(g *raftGroup) {
	term := g.startedTerm
	g.startedTerm = 0
	if err := catchPanic(func() error { g.sm.LeaderStop(term); return nil }); err != nil {
		g.fail(fmt.Errorf("stop leading in term %d: %w", term, err))
	}
}

// apply applies a job's entries and reports the job to the driver. It reports nothing for a failed
// replica, whose core no longer runs.
func (a *applier) apply(req *applyRequest) {
	g := req.group
	for i := range req.job.Entries {
		if g.failure.Load() != nil {
			return
		}
		if err := a.applyOne(g, req.job.Entries[i]); err != nil {
			g.fail(fmt.Errorf("apply entry %d: %w", req.job.Entries[i].Index, err))
			return
		}
	}
	g.confirmedReads.release(g.applied.Load())
	job := req.job
	g.post(func(in *groupInput) { in.applied = append(in.applied, job) })
}

func (a *applier) applyOne(g *raftGroup, e storage.Entry) error {
	var result any
	change := replica.IsConfChange(&e)
	began := g.applyTimer.begin()
	err := catchPanic(func() (err error) {
		if change {
			return a.applyConf(g, e)
		}
		result, err = g.sm.Apply(e)
		return err
	})
	if err != nil {
		return err
	}
	a.engine.metrics.applySeconds.Observe(g.applyTimer.end(began).Seconds())
	g.appliedPos = storage.LogPosition{Index: e.Index, Term: e.Term}
	g.applied.Store(e.Index)
	a.engine.metrics.applied.Inc()
	if len(g.pendingViews) > 0 {
		a.completeViews(g)
	}
	if g.sizes.add(e.Index, len(e.Data)) {
		a.engine.truncator.updatePressure()
		a.engine.truncator.wake()
	}
	a.engine.truncator.timed.arm()
	switch {
	case change:
		return nil
	case len(e.Data) == 0:
		return a.startLeader(g, e.Term)
	}
	a.completeProposal(g, e, result)
	return nil
}

// applyConf applies a configuration change.
func (a *applier) applyConf(g *raftGroup, e storage.Entry) error {
	change, err := replica.ConfChange(&e)
	if err != nil {
		return err
	}
	next, refused := g.conf.Next(change)
	if err := g.sm.ApplyConf(e, next.Marshal()); err != nil {
		return err
	}
	a.engine.cfg.Logger.Debug("replicas changed", "group", g.id, "index", e.Index, "from", g.conf, "to", next, "refused", refused)
	g.conf = next
	id, ok := parseWaiterID(change.GetContext())
	if !ok || id.term != e.Term {
		return nil
	}
	if done := g.waiters.take(id.term, id.proposal); done != nil {
		done(nil, refused)
	}
	return nil
}

// startLeader is called after the empty entry that begins a term. It calls LeaderStart if this
// replica still leads in that term.
func (a *applier) startLeader(g *raftGroup, term uint64) error {
	if g.leaderTerm.Load() != term || g.startedTerm == term {
		return nil
	}
	if g.startedTerm != 0 {
		a.stopLeader(g)
	}
	g.startedTerm = term
	return catchPanic(func() error { g.sm.LeaderStart(term); return nil })
}

// completeProposal passes an entry's result to its proposer. An entry that was appended in a
// different term than it was proposed in has no waiter: its proposer received ErrUnknown.
func (a *applier) completeProposal(g *raftGroup, e storage.Entry, result any) {
	env, _, err := envelope.Parse(e.Data)
	if err == nil && env.Term == e.Term { // the state machine decides what any other entry means
		if done := g.waiters.take(env.Term, env.Proposal); done != nil {
			done(result, nil)
			return
		}
	}
	if r, ok := result.(Droppable); ok {
		r.Drop()
	}
}

// addPendingView runs in the apply loop.
func (a *applier) addPendingView(s *PendingView) error {
	g := s.group
	switch {
	case g.failure.Load() != nil:
		return g.stoppedErr()
	case g.appliedPos.Index > s.index:
		return fmt.Errorf("%w: it is at %d", ErrIndexPassed, g.appliedPos.Index)
	}
	if g.pendingViews = slices.DeleteFunc(g.pendingViews, (*PendingView).isClosed); len(g.pendingViews) >= maxPendingViews {
		return fmt.Errorf("%w: %d views are already pending", ErrDropped, len(g.pendingViews))
	}
	g.pendingViews = append(g.pendingViews, s)
	if !g.installing { // otherwise the install calls completeViews when it has replaced the state
		a.completeViews(g)
	}
	return nil
}

// completeViews completes the pending views whose index is reached or passed.
func (a *applier) completeViews(g *raftGroup) {
	g.pendingViews = slices.DeleteFunc(g.pendingViews, func(s *PendingView) bool {
		switch {
		case g.appliedPos.Index == s.index:
			s.complete(a.openView(g), nil)
		case g.appliedPos.Index > s.index:
			s.complete(nil, fmt.Errorf("view state of group %d: %w: it is at %d", g.id, ErrIndexPassed, g.appliedPos.Index))
		}
		return g.appliedPos.Index >= s.index
	})
}

// openView runs in the apply loop, between entries.
func (a *applier) openView(g *raftGroup) *StateView {
	lower, upper := g.sm.KeyRange()
	state := a.engine.cfg.State.SnapshotRange(lower, upper)
	return &StateView{State: state, Lower: lower, Upper: upper, At: g.appliedPos, Conf: g.conf, group: g, unpin: a.engine.collector.pin(g, state)}
}

// openSnapshotView opens a view of the current state and pins the log. It runs in the apply loop,
// between entries.
func (a *applier) openSnapshotView(g *raftGroup) viewResult {
	if err := g.checkStateUsable(); err != nil {
		return viewResult{err: err}
	}
	g.logPinned.Store(true)
	g.bytesAtSnapshot.Store(g.sizes.totalBytes())
	return viewResult{view: a.openView(g)}
}

// shutdown calls LeaderStop on all state machines that still lead. The loop must have ended.
func (a *applier) shutdown(groups []*raftGroup) {
	for _, g := range groups {
		if g.startedTerm != 0 {
			a.stopLeader(g)
		}
	}
}

// catchPanic runs f and turns a state machine's panic into an error with the stack trace.
func catchPanic(f func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("state machine panicked: %v\n%s", v, debug.Stack())
		}
	}()
	return f()
}
