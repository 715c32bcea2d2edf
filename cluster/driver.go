package cluster

import (
	"errors"
	"fmt"
	"math"
	"runtime/debug"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/messages/envelope"
	"github.com/waystation/waystation/storage"
)

// raftDriver owns the raft cores of some groups. It takes the groups that have
// input, feeds their cores, and hands on what these want done: once for all
// groups of a pass, so that one sync serves them all.
type raftDriver struct {
	engine *Engine
	groups workQueue[*group]
	calls  workQueue[func()]

	// in is the input of the group at hand; what of it was answered is zero.
	in           groupInput
	flushSkipped bool // the pass before left to others what is sent for company
	appends      []logRequest
	applies      []applyRequest
}

func newRaftDriver(e *Engine) *raftDriver {
	return &raftDriver{engine: e, groups: newWorkQueue[*group](), calls: newWorkQueue[func()]()}
}

func (d *raftDriver) schedule(g *group) {
	d.scheduleQuietly(g)
	d.groups.wake()
}

// scheduleQuietly is push without waking the worker.
func (d *raftDriver) scheduleQuietly(g *group) {
	if d.groups.pushQuietly(g) {
		d.engine.holdFlush()
	}
}

// call has done called by the loop once it has handed on all that waits.
func (d *raftDriver) call(done func()) {
	d.calls.push(done)
	d.groups.wake()
}

func (d *raftDriver) loop() {
	for d.groups.wait(d.engine.quit) {
		calls := d.calls.take()
		groups := d.groups.take()
		for _, g := range groups {
			d.runGuarded(g)
		}
		d.groups.recycle(groups)
		// In this order: an install begins in the log writer, and waits for what is
		// to be applied before it.
		d.engine.applier.jobs.push(d.applies...)
		d.engine.writer.requests.push(d.appends...)
		clear(d.appends)
		clear(d.applies)
		d.appends, d.applies = d.appends[:0], d.applies[:0]
		for _, done := range calls {
			done()
		}
		d.calls.recycle(calls)
		d.endPass(len(groups) > 0)
	}
}

// endPass ends a pass. What is sent for company only (see Transport.Flush) goes
// once nobody is about to add to it, or with every other pass of a busy worker.
func (d *raftDriver) endPass(ranGroups bool) {
	if ranGroups && !d.engine.releaseFlush() {
		if d.flushSkipped = !d.flushSkipped; d.flushSkipped {
			return
		}
		d.engine.transport.Flush()
	}
	d.flushSkipped = false
}

// runGuarded runs a group and turns a panic, raft's way to say that its invariants
// do not hold, into the end of that replica.
func (d *raftDriver) runGuarded(g *group) {
	d.in = g.inbox.take()
	defer func() {
		if v := recover(); v != nil {
			g.fail(raftPanicError(g, v))
		}
		if g.failure.Load() != nil {
			g.refuse(d.in)
			g.readRounds.fail(g.stoppedErr())
			g.declineSnapshot()
		}
		g.inbox.recycle(d.in)
		d.in = groupInput{}
	}()
	if g.failure.Load() == nil {
		d.runGroup(g)
	}
}

func (d *raftDriver) runGroup(g *group) {
	if err := d.runStartupChecks(g, &d.in); err != nil {
		g.fail(err)
		return
	}
	deferred := g.deferTicks.Load()
	if deferred {
		g.core.Late(d.engine.ticker.alignTicks(g, d.in.ticks))
	}
	if err := d.feedCore(g, &d.in); err != nil {
		g.fail(err)
		return
	}
	if !deferred {
		g.core.Tick(d.engine.ticker.alignTicks(g, d.in.ticks))
	}
	if d.in.campaign {
		d.campaign(g)
	}
	d.propose(g, &d.in)
	if d.in.handover {
		d.in.transferTo = g.core.Successor()
	}
	if len(d.in.confChanges) > 0 || d.in.transferTo != 0 {
		d.proposeConfChanges(g, &d.in)
	}
	d.startReadRound(g, &d.in)
	if d.in.truncate > 0 {
		d.truncate(g, d.in.truncate, d.in.floor)
	}
	d.dispatchJobs(g, d.in.ticks > 0 && g.leaderTerm.Load() != 0)
	if d.in.persistCommit {
		if job := g.core.CommitJob(); job != nil {
			d.queueAppend(g, job)
		}
	}
	if len(d.in.applied) > 0 && g.leaderTerm.Load() != 0 && !g.status.Load().Opened {
		g.publishStatus(false) // the term's first entry may be applied, and in an idle group nothing else comes
	}
	g.updateDeferTicks()
	g.declineSnapshot()
}

// raftPanicError says why raft gave up. It has only the text of an error of the disk:
// whether that is damage is in the error itself.
func raftPanicError(g *group, v any) error {
	err := fmt.Errorf("raft panicked: %v\n%s", v, debug.Stack())
	if fault := g.core.Fault(); fault != nil {
		err = fmt.Errorf("%w: %w", fault, err)
	}
	return err
}

// feedCore gives the core what happened: what was done first, so that the ready
// which follows already has its consequences. It returns an error if a message shows
// that this replica or the others have forgotten something.
func (d *raftDriver) feedCore(g *group, in *groupInput) error {
	for _, job := range in.appended {
		g.core.Appended(job)
	}
	for _, job := range in.applied {
		g.core.Applied(job)
	}
	for _, m := range in.messages {
		if err := g.core.Step(m); errors.Is(err, ErrQuarantined) {
			return err
		} else if err != nil {
			d.engine.cfg.Logger.Debug("message refused", "group", g.id, "type", m.GetType(), "err", err)
		}
	}
	for _, r := range in.snapshotReports {
		g.core.ReportSnapshot(r.to, r.ok)
	}
	if in.exitedLeader != 0 {
		g.core.Gone(in.exitedLeader)
	}
	for _, to := range in.unreachable {
		g.core.ReportUnreachable(to)
	}
	if in.snapshot != nil {
		m := in.snapshot
		in.snapshot = nil
		return d.stepSnapshot(g, m)
	}
	return nil
}

func (d *raftDriver) campaign(g *group) {
	if err := g.core.Campaign(); err != nil {
		d.engine.cfg.Logger.Debug("cannot campaign", "group", g.id, "err", err)
	}
}

// propose hands proposals to raft.
func (d *raftDriver) propose(g *group, in *groupInput) {
	for i, p := range in.proposals {
		in.proposals[i] = proposal{}
		d.proposeOne(g, p)
	}
}

// proposeOne has the waiter there before raft knows of the entry, and takes it
// away again if raft does not want it.
func (d *raftDriver) proposeOne(g *group, p proposal) {
	if len(p.data) < envelope.Size {
		p.done(nil, fmt.Errorf("propose %d bytes: %w", len(p.data), envelope.ErrShort))
		return
	}
	g.lastProposal++
	e := envelope.Envelope{
		Version: envelope.Version1, Kind: p.data[1],
		Term: p.term, Proposal: g.lastProposal, TimeMs: d.engine.cfg.Clock(),
	}
	e.Put(p.data)
	if !g.waiters.add(proposalWaiter{term: e.Term, proposal: e.Proposal, done: p.done}) {
		p.done(nil, g.stoppedErr())
		return
	}
	if err := g.core.Propose(p.term, p.data); err != nil {
		if done := g.waiters.take(e.Term, e.Proposal); done != nil {
			done(nil, err)
		}
		return
	}
	d.engine.metrics.proposals.Inc()
}

func (d *raftDriver) startReadRound(g *group, in *groupInput) {
	if len(in.reads) == 0 {
		return
	}
	id := g.readRounds.begin(in.reads)
	clear(in.reads)
	if err := g.core.ReadIndex(id); err != nil {
		for _, done := range g.readRounds.end(id) {
			done(0, err)
		}
	}
}

func (d *raftDriver) truncate(g *group, upTo, floor uint64) {
	job, ok, err := g.core.Truncate(upTo, floor)
	switch {
	case err != nil:
		g.fail(err)
	case ok:
		g.sizes.markTruncated(job.To.Index)
		d.appends = append(d.appends, logRequest{group: g, truncate: job.To})
		g.publishStatus(false) // no ready may follow that would
	}
}

// dispatchJobs takes all that the core wants done. With look, what it knows of the
// other replicas is published as well.
func (d *raftDriver) dispatchJobs(g *group, withProgress bool) {
	worked, leaderChanged := withProgress, false
	for {
		jobs, ok := g.core.Ready()
		if !ok {
			break
		}
		worked = true
		if jobs.Change != nil {
			d.onLeaderChange(g, *jobs.Change)
			withProgress, leaderChanged = true, true
		}
		if jobs.Append != nil {
			d.queueAppend(g, jobs.Append)
		}
		if jobs.Apply != nil {
			d.applies = append(d.applies, applyRequest{group: g, job: jobs.Apply})
		}
		if len(jobs.Send) > 0 {
			d.engine.transport.Send(g.id, jobs.Send)
		}
		for _, m := range jobs.Snapshots {
			if g.snapshotSends.Load() == 0 {
				g.bytesAtSnapshot.Store(math.MaxInt64)
			}
			g.snapshotSends.Add(1)
			d.engine.snapshotSender.requests.push(snapshotRequest{group: g, term: m.GetTerm(), m: m})
		}
		for _, r := range jobs.Reads {
			g.confirmedReads.add(r.Index, g.readRounds.end(r.ID), g.applied.Load)
		}
	}
	if worked {
		g.publishStatus(withProgress)
	}
	if leaderChanged && d.engine.cfg.Changed != nil {
		d.engine.cfg.Changed(g.id)
	}
}

func (d *raftDriver) queueAppend(g *group, job *replica.AppendJob) {
	req := logRequest{group: g, job: job}
	if job.Install != nil {
		if g.stagedSnapshot == nil || replica.InstallOf(g.stagedSnapshot.m.GetSnapshot()).To != job.Install.To {
			panic(fmt.Sprintf("raft installs a snapshot of %d that is not staged", job.Install.To.Index))
		}
		req.snapshot, g.stagedSnapshot = g.stagedSnapshot, nil
	}
	d.appends = append(d.appends, req)
}

// onLeaderChange answers what an ended leadership leaves behind. The new one is
// published before its first entry can be applied.
func (d *raftDriver) onLeaderChange(g *group, c replica.Change) {
	leads, cache := uint64(0), d.engine.cfg.FollowerCacheBytes
	if c.Leads {
		leads, cache = c.Term, d.engine.cfg.CacheBytes
	}
	g.cache.Limit(cache)
	if old := g.leaderTerm.Swap(leads); old != leads && old != 0 {
		d.engine.applier.notifyLeadershipLost(g, old)
	}
	g.waiters.fail(c.Term, ErrUnknown)
	if leads == 0 {
		g.waiters.fail(0, ErrUnknown)
	}
	g.readRounds.fail(ErrNotLeader)
	// With a line for each group, nobody would see what happens: who owns the engine
	// sums it up.
	d.engine.cfg.Logger.Debug("raft changed", "group", g.id, "term", c.Term, "leader", c.Leader, "leads", c.Leads)
}

// publishStatus shows the core's state to others; what it knows of the other
// replicas only now and then.
func (g *group) publishStatus(withProgress bool) {
	p := &publishedStatus{Status: g.core.Status()}
	switch {
	case !p.Leads || p.Alone:
	case withProgress:
		p.progress = g.core.Progress()
	default:
		p.progress = g.status.Load().progress
	}
	g.status.Store(p)
}

// logRequest is what the log writer gets: an append, or a truncation, or what
// stage adds to a batch that is then synced.
type logRequest struct {
	group       *group
	job         *replica.AppendJob
	truncate    storage.Position
	stage       func(*storage.LogBatch)
	done        func()
	snapshot    *stagedSnapshot // of a job that installs a snapshot
	installDone bool            // the group's install is over
}

// applyRequest is a run of committed entries.
type applyRequest struct {
	group *group
	job   *replica.ApplyJob
}
