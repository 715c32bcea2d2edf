package cluster

import (
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/cpulabel"
	"github.com/waystation/waystation/internal/protocol/envelope"
)

// raftDriver is a goroutine that owns the raft cores of some groups. In each pass it takes the
// groups that have input, feeds their cores and collects the resulting jobs. It queues the jobs of
// all these groups together, so that they share one fsync. The package documentation describes the
// whole loop.
type raftDriver struct {
	engine *Engine
	groups workQueue[*raftGroup]
	calls  workQueue[func()]

	// in is the input of the current group. Requests are zeroed as they are handled.
	in           groupInput
	flushSkipped bool // the previous pass did not flush the transport
	appends      []logRequest
	applies      []applyRequest
}

// applyRequest is a job that the driver has yet to pass to its group's apply loop.
type applyRequest struct {
	group *raftGroup
	job   *replica.ApplyJob
}

func newRaftDriver(e *Engine) *raftDriver {
	return &raftDriver{engine: e, groups: newWorkQueue[*raftGroup](), calls: newWorkQueue[func()]()}
}

func (d *raftDriver) schedule(g *raftGroup) {
	d.scheduleQuietly(g)
	d.groups.wake()
}

// scheduleQuietly queues g without waking the driver.
func (d *raftDriver) scheduleQuietly(g *raftGroup) {
	if d.groups.pushQuietly(g) {
		d.engine.holdFlush()
	}
}

// call runs done in the driver's loop, after the input that is queued now has been processed.
func (d *raftDriver) call(done func()) {
	d.calls.push(done)
	d.groups.wake()
}

func (d *raftDriver) loop() {
	cpulabel.Set()
	for d.groups.wait(d.engine.ctx) {
		calls := d.calls.take()
		groups := d.groups.take()
		for _, g := range groups {
			d.runGuarded(g)
		}
		d.groups.recycle(groups)
		// Apply jobs first: the log writer starts snapshot installs, and an install must find the
		// group's earlier apply jobs already queued.
		for _, a := range d.applies {
			a.group.applier.jobs.push(a.job)
		}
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

// endPass releases the driver's flush hold. Held-back heartbeats (see Transport.Flush) are sent
// when no other goroutine is about to add more, and at the latest after every second pass.
func (d *raftDriver) endPass(ranGroups bool) {
	if ranGroups && !d.engine.releaseFlush() {
		if d.flushSkipped = !d.flushSkipped; d.flushSkipped {
			return
		}
		d.engine.transport.Flush()
	}
	d.flushSkipped = false
}

// runGuarded runs a group's pass. Raft panics when one of its invariants is violated; such a panic
// stops only this replica.
func (d *raftDriver) runGuarded(g *raftGroup) {
	d.in = g.inbox.take()
	defer func() {
		if v := recover(); v != nil {
			g.fail(raftPanicError(g, v))
		}
		if g.failure.Load() != nil {
			g.failRequests(d.in)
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

func (d *raftDriver) runGroup(g *raftGroup) {
	if err := d.runStartupChecks(g, &d.in); err != nil {
		g.fail(err)
		return
	}
	g.measureDistance(d.in.ticks)
	deferred := g.deferTicks.Load()
	if deferred {
		g.core.TickDeferred(d.engine.ticker.alignTicks(g, d.in.ticks))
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
	if d.in.handOverLeadership {
		d.in.transferTo = g.core.Successor()
	}
	if len(d.in.confChanges) > 0 || d.in.transferTo != 0 {
		d.proposeConfChanges(g, &d.in)
	}
	for _, id := range g.core.ExpireReads() {
		g.readRounds.failOne(id, ErrNotLeader)
	}
	d.startReadRound(g, &d.in)
	if d.in.truncateTo > 0 {
		d.truncate(g, d.in.truncateTo, d.in.truncateFloor)
	}
	d.dispatchJobs(g, d.in.ticks > 0 && g.leaderTerm.Load() != 0)
	if d.in.persistCommit {
		if job := g.core.CommitJob(); job != nil {
			d.queueAppend(g, job)
		}
	}
	if len(d.in.applied) > 0 && g.leaderTerm.Load() != 0 && !g.status.Load().Established {
		g.publishStatus(false) // the term's first entry may now be applied, and an idle group has no later Ready
	}
	g.updateDeferTicks()
	g.declineSnapshot()
}

// runStartupChecks compares the replica's log with the records of other nodes, and then ends the
// replica's hold if that was requested.
func (d *raftDriver) runStartupChecks(g *raftGroup, in *groupInput) error {
	for _, a := range in.ownAcked {
		if err := g.core.CheckAcked(a); err != nil {
			return err
		}
	}
	for _, a := range in.committedTerms {
		if err := g.core.CompareCommitted(a); err != nil {
			return err
		}
	}
	if in.endStartupHold {
		g.core.EndStartupHold()
	}
	return nil
}

// feedCore passes the input to the core. Completed jobs go first, so that the next Ready includes
// their consequences. It returns an error if the log cannot be read, or if a message shows that
// this replica, or the rest of its group, has lost entries.
func (d *raftDriver) feedCore(g *raftGroup, in *groupInput) error {
	for _, job := range in.appended {
		g.core.Appended(job)
	}
	for _, job := range in.applied {
		g.core.Applied(job)
	}
	for _, f := range in.fetched {
		if err := g.core.Fetched(f.job, f.entries, f.err); err != nil {
			return err
		}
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
		g.core.ReportExit(in.exitedLeader)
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

// stepSnapshot passes a snapshot's message to raft. If raft accepts the snapshot, the next append
// job has an Install.
func (d *raftDriver) stepSnapshot(g *raftGroup, in *stagedSnapshot) error {
	g.stagedSnapshot = in
	err := g.core.StepSnapshot(in.m)
	if errors.Is(err, ErrQuarantined) {
		return err
	}
	if err != nil {
		d.engine.cfg.Logger.Debug("snapshot refused", "group", g.id, "err", err)
	}
	return nil
}

func (d *raftDriver) campaign(g *raftGroup) {
	if err := g.core.Campaign(); err != nil {
		d.engine.cfg.Logger.Debug("cannot campaign", "group", g.id, "err", err)
	}
}

func (d *raftDriver) propose(g *raftGroup, in *groupInput) {
	for i, p := range in.proposals {
		in.proposals[i] = proposal{}
		d.proposeOne(g, p)
	}
}

// proposeOne registers the waiter before it passes the entry to raft, and removes the waiter if
// raft rejects the entry.
func (d *raftDriver) proposeOne(g *raftGroup, p proposal) {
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

// proposeConfChanges passes the queued configuration changes and leadership transfer to raft.
func (d *raftDriver) proposeConfChanges(g *raftGroup, in *groupInput) {
	for i, p := range in.confChanges {
		in.confChanges[i] = confProposal{}
		d.proposeConfChange(g, p)
	}
	if in.transferTo != 0 {
		if err := g.core.TransferLeader(in.transferTo); err != nil {
			d.engine.cfg.Logger.Debug("leadership not transferred", "group", g.id, "err", err)
		}
	}
}

func (d *raftDriver) proposeConfChange(g *raftGroup, p confProposal) {
	g.lastProposal++
	id := waiterID{term: p.term, proposal: g.lastProposal}
	p.change.Context = id.context()
	done := func(_ any, err error) { p.done(err) }
	if !g.waiters.add(proposalWaiter{term: id.term, proposal: id.proposal, done: done}) {
		p.done(g.stoppedErr())
		return
	}
	if err := g.core.ProposeConf(p.term, p.change); err != nil {
		if done := g.waiters.take(id.term, id.proposal); done != nil {
			done(nil, err)
		}
	}
}

func (d *raftDriver) startReadRound(g *raftGroup, in *groupInput) {
	if len(in.reads) == 0 {
		return
	}
	id := g.readRounds.begin(in.reads)
	clear(in.reads)
	if err := g.core.ReadIndex(id); err != nil {
		g.readRounds.failOne(id, err)
	}
}

func (d *raftDriver) truncate(g *raftGroup, upTo, floor uint64) {
	job, ok, err := g.core.Truncate(upTo, floor)
	switch {
	case err != nil:
		g.fail(err)
	case ok:
		g.sizes.markTruncated(job.To.Index)
		d.appends = append(d.appends, logRequest{group: g, truncate: job.To})
		g.publishStatus(false) // a truncation causes no Ready that would publish the status
	}
}

// dispatchJobs takes all jobs from the core and routes them. If withProgress is set, it also
// publishes the progress of the other replicas.
func (d *raftDriver) dispatchJobs(g *raftGroup, withProgress bool) {
	worked, leaderChanged := withProgress, false
	for {
		jobs, ok := g.core.Ready()
		if !ok {
			break
		}
		worked = true
		if jobs.LeadershipChange != nil {
			d.onLeaderChange(g, *jobs.LeadershipChange)
			withProgress, leaderChanged = true, true
		}
		if jobs.Append != nil {
			d.queueAppend(g, jobs.Append)
		}
		if jobs.Apply != nil {
			d.applies = append(d.applies, applyRequest{group: g, job: jobs.Apply})
		}
		for _, job := range jobs.Fetch {
			d.engine.queueFetch(g, job)
		}
		if len(jobs.Send) > 0 {
			d.engine.transport.Send(g.id, jobs.Send)
		}
		for _, m := range jobs.Snapshots {
			g.publishStatus(true) // publish first, because the snapshot sender uses the status to choose a delegate
			d.engine.senderFor(g).request(g, m)
		}
		for _, r := range jobs.Reads {
			g.confirmedReads.add(r.Index, g.readRounds.end(r.ID), g.applied.Load)
		}
	}
	g.publishCatchUpBytes()
	if worked {
		g.publishStatus(withProgress)
	}
	if leaderChanged && d.engine.cfg.OnLeaderChange != nil {
		d.engine.cfg.OnLeaderChange(g.id)
	}
}

func (d *raftDriver) queueAppend(g *raftGroup, job *replica.AppendJob) {
	req := logRequest{group: g, job: job}
	if job.Install != nil {
		if g.stagedSnapshot == nil || replica.InstallOf(g.stagedSnapshot.m.GetSnapshot()).To != job.Install.To {
			panic(fmt.Sprintf("raft installs a snapshot of %d that is not staged", job.Install.To.Index))
		}
		req.snapshot, g.stagedSnapshot = g.stagedSnapshot, nil
	}
	d.appends = append(d.appends, req)
}

// onLeaderChange handles a new term, leader or role, and fails the requests of a leadership that
// has ended. It sets leaderTerm before the new term's first entry can be applied.
func (d *raftDriver) onLeaderChange(g *raftGroup, c replica.Leadership) {
	leads, cache := uint64(0), d.engine.cfg.FollowerCacheBytes
	if c.Leads {
		leads, cache = c.Term, d.engine.cfg.CacheBytes
	}
	g.cache.SetLimit(cache)
	if old := g.leaderTerm.Swap(leads); old != leads && old != 0 {
		g.applier.notifyLeadershipLost(old)
	}
	g.waiters.fail(c.Term, ErrUnknown)
	if leads == 0 {
		g.waiters.fail(0, ErrUnknown)
	}
	g.readRounds.fail(ErrNotLeader)
	// Debug only: one line per group would flood the log. The engine's owner logs a summary.
	d.engine.cfg.Logger.Debug("term or leader changed", "group", g.id, "term", c.Term, "leader", c.Leader, "leads", c.Leads)
}

// raftPanicError converts a panic of raft into an error. Raft panics with only the text of a disk
// error, so the original error is wrapped too: it shows whether the data is damaged.
func raftPanicError(g *raftGroup, v any) error {
	err := fmt.Errorf("raft panicked: %v\n%s", v, debug.Stack())
	if fault := g.core.LastDiskError(); fault != nil {
		err = fmt.Errorf("%w: %w", fault, err)
	}
	return err
}
