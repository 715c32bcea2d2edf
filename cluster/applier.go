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

// applier is the apply loop: one goroutine that applies the committed entries
// of all groups, tells their state machines about leadership, and spills in
// slices between them.
type applier struct {
	engine          *Engine
	jobs            workQueue[applyRequest]
	lostLeaderships workQueue[lostLeadership]
	spillRequests   workQueue[*spillRequest]
	calls           workQueue[func()]
	activeSpills    []*spillRequest
	// nextCheapSpill is when the next slice of a spill that nobody waits for may be, and
	// rest wakes the loop then.
	nextCheapSpill  time.Time
	cheapSpillTimer *time.Timer
}

// lostLeadership is a leadership that ended.
type lostLeadership struct {
	group *group
	term  uint64
}

// spillRequest is an order to copy what a group's entries up to upTo hold. The answer goes
// to done, which has room for it.
type spillRequest struct {
	group *group
	upTo  uint64
	// cheapUpTo is set, to the last entry that may be spilled, if that is to be done as
	// far as hardly anything refers to the entries: upTo then follows. It is in no
	// hurry.
	cheapUpTo uint64
	// canWait is handed to Settled.
	canWait bool
	// bytesLeft is how many bytes may still be copied, nil for any number. Orders may share it:
	// only the apply loop uses it.
	bytesLeft *int64
	done      chan<- spillResult
	// view, if it is set, gets the state at a moment at which all of it is
	// spilled, instead of an answer to done.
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

// notifyLeadershipLost orders LeaderStop. It goes past the entries that wait.
func (a *applier) notifyLeadershipLost(g *group, term uint64) {
	a.lostLeaderships.push(lostLeadership{g, term})
	a.jobs.wake()
}

// requestSpill asks for a spill.
func (a *applier) requestSpill(s *spillRequest) {
	a.spillRequests.push(s)
	a.jobs.wake()
}

// call has done called by the loop once it has applied all that waits.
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

// shutdown tells all state machines that still lead that it is over. The loop has
// ended.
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

// apply applies a run of entries and reports it, unless the replica failed:
// its core then runs no more.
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

// startLeader tells the state machine that it leads, if the term that the entry
// startLeader is still this replica's own.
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

// completeProposal gives the result to who proposed the entry. An entry that came into
// the log in another term than it was proposed in has nobody: its proposer was
// told ErrUnknown.
func (a *applier) completeProposal(g *group, e storage.Entry, result any) {
	env, _, err := envelope.Parse(e.Data)
	if err == nil && env.Term == e.Term { // else it is the state machine's business what to make of it
		if done := g.waiters.take(env.Term, env.Proposal); done != nil {
			done(result, nil)
			return
		}
	}
	if r, ok := result.(Unwanted); ok {
		r.Drop()
	}
}

// A slice that nobody waits for is followed by a rest of spillPauseFactor times as long as
// it took, at most maxSpillPause: entries of all groups wait while there is one, and
// a hundred in a row were an episode that everybody noticed.
const (
	spillPauseFactor = 4
	maxSpillPause    = 4 * time.Millisecond
)

// spillSlice does one slice of one group's spill, and sees to it that the loop
// comes back for the next.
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
		// What is applied moves on meanwhile, and is the next turn's. Each turn does more
		// at a time, up to 64 times as much, so that it is caught up with.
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
			s.upTo, done = reached, true // as far as there is room
			return nil
		}
		done = reached >= s.upTo
		// Settled looks at some entries at a time: there may be more. That is left to
		// another round if a log is too long: it is cut once this one has ended.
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

// minSpillSliceBytes is what a slice may copy at least, whatever room there is: its batch holds more than copies.
const minSpillSliceBytes = 64 << 10

// spillOvershootBytes is how long an entry may be for which there is no room as a whole: there may be for what is
// left of it.
const spillOvershootBytes = 1 << 20

// readEntry returns the data of an readEntry that is to be copied, if there is room for it.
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

// readEntry returns the data of an applied readEntry, from the cache or the log. Where it is damaged, and
// there is no other voter to take it from, that is left out: whoever reads a payload checks it.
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

// catchPanic turns a panic of a state machine into an error with its stack.
func catchPanic(f func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("state machine panicked: %v\n%s", v, debug.Stack())
		}
	}()
	return f()
}
