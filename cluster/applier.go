package cluster

import (
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"time"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/messages/envelope"
	"github.com/waystation/waystation/storage"
)

// applier is the apply loop. This one goroutine applies the committed entries of all groups and
// notifies their state machines of leadership changes. Between entries it spills, one slice at a
// time.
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

type lostLeadership struct {
	group *group
	term  uint64
}

// spillRequest asks the apply loop to copy the payloads that are still needed from a group's
// entries up to upTo into the state. The result is sent to done, which must have buffer space for
// it.
type spillRequest struct {
	group *group
	upTo  uint64
	// cheapUpTo, if not 0, makes this a cheap spill. It covers only entries that are almost
	// entirely settled, and at most up to cheapUpTo; upTo tracks how far that is. A cheap spill has
	// low priority.
	cheapUpTo uint64
	// canWait is passed to StateMachine.Settled.
	canWait bool
	// bytesLeft is how many bytes may still be copied; nil means no limit. Requests may share the
	// counter, because only the apply loop uses it.
	bytesLeft *int64
	done      chan<- spillResult
	// view, if set, is used instead of done. It receives a view of the state at a moment when all
	// applied entries are spilled.
	view   chan<- viewResult
	rounds int
}

type spillResult struct {
	request *spillRequest
	err     error
}

func newApplier(e *Engine) *applier {
	a := &applier{engine: e, jobs: newWorkQueue[applyRequest](), lostLeaderships: newWorkQueue[lostLeadership](), spillRequests: newWorkQueue[*spillRequest](), calls: newWorkQueue[func()]()}
	a.cheapSpillTimer = time.AfterFunc(time.Hour, a.jobs.wake)
	a.cheapSpillTimer.Stop()
	return a
}

// notifyLeadershipLost schedules LeaderStop, ahead of the queued entries.
func (a *applier) notifyLeadershipLost(g *group, term uint64) {
	a.lostLeaderships.push(lostLeadership{g, term})
	a.jobs.wake()
}

func (a *applier) requestSpill(s *spillRequest) {
	a.spillRequests.push(s)
	a.jobs.wake()
}

// call runs done in the apply loop, after the entries that are queued now.
func (a *applier) call(done func()) {
	a.calls.push(done)
	a.jobs.wake()
}

func (a *applier) loop() {
	for a.jobs.wait(a.engine.quit) {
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
		a.spillSlice()
	}
}

// shutdown calls LeaderStop on all state machines that still lead. The loop must have ended.
func (a *applier) shutdown(groups []*group) {
	for _, g := range groups {
		if g.startedTerm != 0 {
			a.stopLeader(g)
		}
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

func (a *applier) stopLeader(g *group) {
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

func (a *applier) applyOne(g *group, e storage.Entry) error {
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
	g.appliedPos = storage.Position{Index: e.Index, Term: e.Term}
	g.applied.Store(e.Index)
	a.engine.metrics.applied.Inc()
	if len(g.pendingViews) > 0 {
		a.completeViews(g)
	}
	if g.sizes.add(e.Index, len(e.Data)) {
		a.engine.truncator.wake()
	}
	switch {
	case change:
		return nil
	case len(e.Data) == 0:
		return a.startLeader(g, e.Term)
	}
	a.completeProposal(g, e, result)
	return nil
}

// startLeader is called after the empty entry that begins a term. It calls LeaderStart if this
// replica still leads in that term.
func (a *applier) startLeader(g *group, term uint64) error {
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
func (a *applier) completeProposal(g *group, e storage.Entry, result any) {
	env, _, err := envelope.Parse(e.Data)
	if err == nil && env.Term == e.Term { // the state machine decides what any other entry means
		if done := g.waiters.take(env.Term, env.Proposal); done != nil {
			done(result, nil)
			return
		}
	}
	if r, ok := result.(Unwanted); ok {
		r.Drop()
	}
}

// After each slice of a cheap spill, spilling pauses for spillPauseFactor times the duration of the
// slice, at most maxSpillPause. A slice delays the entries of all groups, so many slices in a row
// would cause a latency spike.
const (
	spillPauseFactor = 4
	maxSpillPause    = 4 * time.Millisecond
)

// spillSlice runs one slice of one spill request, urgent requests first, and wakes the loop again
// if work remains.
func (a *applier) spillSlice() {
	requests := a.spillRequests.take()
	a.activeSpills = append(a.activeSpills, requests...)
	a.spillRequests.recycle(requests)
	if len(a.activeSpills) == 0 {
		return
	}
	next := max(0, slices.IndexFunc(a.activeSpills, func(s *spillRequest) bool { return s.cheapUpTo == 0 }))
	s := a.activeSpills[next]
	if s.cheapUpTo != 0 {
		if rest := time.Until(a.nextCheapSpill); rest > 0 {
			a.cheapSpillTimer.Reset(rest)
			return
		}
	}
	begin := time.Now()
	done, err := a.spillOnce(s)
	if s.cheapUpTo != 0 {
		end := time.Now()
		a.nextCheapSpill = end.Add(min(spillPauseFactor*end.Sub(begin), maxSpillPause))
	}
	if done || err != nil {
		if s.view != nil {
			a.completeSpilledView(s, err)
		} else {
			s.done <- spillResult{s, err}
		}
		a.activeSpills = slices.Delete(a.activeSpills, next, next+1)
	}
	if len(a.activeSpills) > 0 {
		a.jobs.wake()
	}
}

func (a *applier) spillOnce(s *spillRequest) (done bool, err error) {
	g := s.group
	if err := g.checkStateUsable(); err != nil {
		return false, err
	}
	budget := a.engine.cfg.SpillBytes
	if s.view != nil {
		// Entries that are applied during a round are left to the next round. Each round doubles
		// the budget, up to 64 times, so that the spill catches up.
		if s.rounds == 0 {
			s.rounds, s.upTo = 1, g.applied.Load()
		}
		budget <<= min(s.rounds-1, 6)
	}
	if s.bytesLeft != nil {
		budget = int(min(int64(budget), max(*s.bytesLeft, minSpillSliceBytes)))
	}
	err = catchPanic(func() (err error) {
		before := s.upTo
		if s.cheapUpTo != 0 {
			if s.upTo, err = g.sm.Settled(s.cheapUpTo, s.canWait); err != nil {
				return err
			}
		}
		reached, copied, err := g.sm.Spill(s.upTo, budget, s.readEntry)
		if s.bytesLeft != nil {
			*s.bytesLeft -= int64(copied)
		}
		if errors.Is(err, storage.ErrNoRoom) && s.view == nil {
			s.upTo, done = reached, true // stop at the last entry that fitted
			return nil
		}
		done = reached >= s.upTo
		// Settled examines only some entries per call, so continue while it advances. Stop early if
		// a log is too long: that log cannot be truncated before this round of the truncator has
		// ended.
		done = done && (s.upTo >= s.cheapUpTo || s.upTo == before || len(a.engine.truncator.oversizeTruncations()) > 0)
		if now := g.applied.Load(); done && s.view != nil && s.upTo < now {
			s.rounds, s.upTo, done = s.rounds+1, now, false
		}
		return err
	})
	if err != nil && !errors.Is(err, storage.ErrNoRoom) {
		g.fail(fmt.Errorf("spill entries up to %d: %w", s.upTo, err))
	}
	return done, err
}

// minSpillSliceBytes is the smallest budget of a slice, however small bytesLeft is. The slice's
// batch holds other records besides payloads.
const minSpillSliceBytes = 64 << 10

// spillOvershootBytes is by how much an entry may exceed bytesLeft and still be read. Only its
// unsettled part is copied, and that part may fit.
const spillOvershootBytes = 1 << 20

// readEntry returns the data of an entry to spill, or storage.ErrNoRoom if bytesLeft does not allow
// it.
func (s *spillRequest) readEntry(index uint64) ([]byte, error) {
	if s.bytesLeft != nil && *s.bytesLeft <= 0 {
		return nil, storage.ErrNoRoom
	}
	data, err := s.group.readEntry(index)
	if s.bytesLeft != nil && int64(len(data))-spillOvershootBytes > *s.bytesLeft {
		return nil, storage.ErrNoRoom
	}
	return data, err
}

// readEntry returns the data of an applied entry, from the cache or the log. If the entry is
// damaged and no other voter has a copy, it returns the readable parts. That is safe because each
// payload's checksum is verified when the payload is read.
func (g *group) readEntry(index uint64) ([]byte, error) {
	if data, ok := g.cache.Data(index); ok {
		return data, nil
	}
	ents, err := g.engine.cfg.Log.Entries(g.id, index, index+1, 0)
	if errors.Is(err, storage.ErrCorrupt) && g.status.Load().SoleVoter {
		g.engine.cfg.Logger.Error("entry damaged: what can be read of it is kept", "group", g.id, "index", index, "err", err)
		return g.engine.cfg.Log.Salvage(g.id, index)
	}
	if err != nil {
		return nil, fmt.Errorf("read entry %d of group %d: %w", index, g.id, err)
	}
	return ents[0].Data, nil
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
