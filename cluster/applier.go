package cluster

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync/atomic"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/cpulabel"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/storage"
)

// applier is one group's apply loop. This goroutine applies the group's committed entries, and notifies its state
// machine of leadership changes. Everything else that changes the group's state is a call between two entries.
// The loops of different groups run side by side, so a group that waits for the disk delays no other.
type applier struct {
	engine    *Engine
	group     *raftGroup
	jobs      workQueue[*replica.ApplyJob]
	lostTerms workQueue[uint64]
	calls     workQueue[func()]
	cancel    context.CancelFunc // ends the loop; set by start
	ended     chan struct{}      // closed when the loop has ended
	// passEdges counts the starts and the ends of the loop's passes, so it is odd during a pass.
	passEdges atomic.Uint64
}

func newApplier(g *raftGroup) *applier {
	return &applier{
		engine: g.engine, group: g, ended: make(chan struct{}),
		jobs: newWorkQueue[*replica.ApplyJob](), lostTerms: newWorkQueue[uint64](), calls: newWorkQueue[func()](),
	}
}

// parallelApplies returns how many groups may apply an entry at the same time. Without a limit, a node that replays hundreds of
// logs would keep its raft loop from the cores for longer than an election timeout. Small machines get more than one for
// each core, because an entry may wait for the disk.
func parallelApplies() int { return max(4, runtime.GOMAXPROCS(0)) }

// start runs the loop until the engine stops or cancel is called. The caller holds Engine.mu.
func (a *applier) start() {
	var ctx context.Context
	ctx, a.cancel = context.WithCancel(a.engine.ctx)
	a.engine.running.Go(func() {
		cpulabel.Set()
		defer close(a.ended)
		for woken(ctx, a.jobs.wakeup) {
			a.passEdges.Add(1)
			a.runPass()
			a.passEdges.Add(1)
		}
	})
}

// notifyLeadershipLost schedules LeaderStop, ahead of the queued entries.
func (a *applier) notifyLeadershipLost(term uint64) {
	a.lostTerms.push(term)
	a.jobs.wake()
}

// call runs f in the apply loop, after the entries that are queued now, and returns its result. If the loop ends first,
// call returns ErrStopped, and f never runs.
func (a *applier) call(f func() error) error {
	result := make(chan error, 1)
	a.calls.push(func() { result <- f() })
	a.jobs.wake()
	select {
	case err := <-result:
		return err
	case <-a.ended:
	}
	if len(result) == 0 {
		return a.group.stoppedErr()
	}
	return <-result
}

func (a *applier) runPass() {
	calls := a.calls.take()
	a.stopLostLeaderships()
	jobs := a.jobs.take()
	for _, job := range jobs {
		a.apply(job)
		a.stopLostLeaderships()
	}
	a.jobs.recycle(jobs)
	for _, f := range calls {
		f()
	}
	a.calls.recycle(calls)
}

func (a *applier) stopLostLeaderships() {
	terms := a.lostTerms.take()
	for _, term := range terms {
		if a.group.startedTerm == term {
			a.stopLeader()
		}
	}
	a.lostTerms.recycle(terms)
}

// stopLeader calls LeaderStop, unless the state machine does not lead.
func (a *applier) stopLeader() {
	g := a.group
	term := g.startedTerm
	if term == 0 {
		return
	}
	g.startedTerm = 0
	if err := catchPanic(func() error { g.sm.LeaderStop(term); return nil }); err != nil {
		g.fail(fmt.Errorf("stop leading in term %d: %w", term, err))
	}
}

// apply applies a job's entries and reports the job to the driver. It reports nothing for a failed
// replica, whose core no longer runs.
func (a *applier) apply(job *replica.ApplyJob) {
	g := a.group
	for i := range job.Entries {
		if g.failure.Load() != nil {
			return
		}
		if err := a.applyOne(job.Entries[i]); err != nil {
			g.fail(fmt.Errorf("apply entry %d: %w", job.Entries[i].Index, err))
			return
		}
	}
	g.confirmedReads.release(g.applied.Load())
	g.post(func(in *groupInput) { in.applied = append(in.applied, job) })
}

func (a *applier) applyOne(e storage.Entry) error {
	g := a.group
	var result any
	change := replica.IsConfChange(&e)
	a.engine.applySemaphore <- struct{}{}
	began := g.applyTimer.begin()
	err := catchPanic(func() (err error) {
		if change {
			return a.applyConf(e)
		}
		result, err = g.sm.Apply(e)
		return err
	})
	took := g.applyTimer.end(began)
	<-a.engine.applySemaphore
	if err != nil {
		return err
	}
	a.engine.metrics.applySeconds.Observe(took.Seconds())
	g.appliedPos = storage.LogPosition{Index: e.Index, Term: e.Term}
	g.applied.Store(e.Index)
	a.engine.metrics.applied.Inc()
	if len(g.pendingViews) > 0 {
		g.completeViews()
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
		return a.startLeader(e.Term)
	}
	a.completeProposal(e, result)
	return nil
}

// applyConf applies a configuration change.
func (a *applier) applyConf(e storage.Entry) error {
	g := a.group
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
func (a *applier) startLeader(term uint64) error {
	g := a.group
	if g.leaderTerm.Load() != term || g.startedTerm == term {
		return nil
	}
	a.stopLeader()
	g.startedTerm = term
	return catchPanic(func() error { g.sm.LeaderStart(term); return nil })
}

// completeProposal passes an entry's result to its proposer. An entry that was appended in a
// different term than it was proposed in has no waiter: its proposer received ErrUnknown.
func (a *applier) completeProposal(e storage.Entry, result any) {
	g := a.group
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

// catchPanic runs f and turns a state machine's panic into an error with the stack trace.
func catchPanic(f func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("state machine panicked: %v\n%s", v, debug.Stack())
		}
	}()
	return f()
}
