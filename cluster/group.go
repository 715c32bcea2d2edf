package cluster

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/cluster/entrycache"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
)

// raftGroup is this node's replica of one raft group, with its queues. The fields of the first
// block never change once the group is registered.
type raftGroup struct {
	engine  *Engine
	id      storage.RaftGroupID
	replica storage.ReplicaID
	sm      StateMachine
	cache   *entrycache.Cache
	driver  *raftDriver
	applier *applier

	// Owned by the driver.
	core           *replica.Replica
	lastProposal   uint64
	readRounds     readRounds
	ticksToMeasure int             // the number of ticks until measureDistance measures again
	alignedTerm    uint64          // the leader term whose heartbeats are aligned with other groups'
	stagedSnapshot *stagedSnapshot // just passed to raft, not yet accepted or declined

	// Owned by the ticker: the values that persistAcked last queued for writing.
	persistedAcked  []replica.Acked
	persistedCommit uint64

	// Owned by the apply loop: the term passed to LeaderStart (0 after LeaderStop), the last
	// applied entry, and the configuration stored with that entry.
	startedTerm uint64
	appliedPos  storage.LogPosition
	conf        replica.Conf
	// installing is set while a snapshot replaces the state.
	installing   bool
	pendingViews []*PendingView // waiting for their index to be applied

	inbox          groupInbox
	waiters        proposalWaiters
	confirmedReads confirmedReads
	sizes          logSizes
	cacheDemand    cacheDemand
	reserveUsedAt  time.Time // when a snapshot was last allowed to use the disk's reserve; see admitSnapshot

	leaderTerm      atomic.Uint64 // the term in which this replica leads, or 0
	deferTicks      atomic.Bool   // ticks need not wake the driver; see tick
	snapshotSends   atomic.Int32  // snapshots that are being sent, or whose receivers still catch up
	bytesAtSnapshot atomic.Int64  // sizes.totalBytes when the newest of those snapshots was taken
	snapshotTo      atomic.Uint64 // the id of the replica that receives the newest snapshot
	logPinned       atomic.Bool   // a snapshot being sent reads the log: do not truncate
	pinnedFrom      atomic.Uint64 // the first entry that a view from Engine.PinnedView needs, or 0
	pinWasHit       atomic.Bool   // that view has prevented a truncation
	catchUpBytes    atomic.Int64  // the core's CatchUpBytes
	farCatchUpBytes atomic.Int64  // a copy of the core's FarCatchUpBytes for other goroutines
	applied         atomic.Uint64
	applyTimer      applyTimer
	truncateTo      atomic.Uint64 // the log is, or is about to be, truncated up to this index
	scrubTo         atomic.Uint64 // a scrub needs the log truncated up to this index
	scrubFloor      atomic.Uint64 // the same, once the scrub no longer waits for other replicas
	spilledTo       atomic.Uint64 // how far the spills since the start have come
	hasDetached     atomic.Bool   // the state may have detached entries; implies that sm is a Detacher
	status          atomic.Pointer[publishedStatus]
	failure         atomic.Pointer[replicaFailure]

	storeUsersMu sync.Mutex
	storesClosed bool           // acquireStores fails from now on; guarded by storeUsersMu
	storeUsers   sync.WaitGroup // goroutines other than the loops that use the group's stores
}

// publishedStatus is an immutable copy of a core's status, for other goroutines.
type publishedStatus struct {
	replica.Status
	progress []replica.Progress
}

// replicaFailure is the reason why a replica has stopped.
type replicaFailure struct{ err error }

// post calls add on the group's queued input, under the inbox's lock, and schedules the group. If
// the inbox is closed, post returns false without calling add.
func (g *raftGroup) post(add func(*groupInput)) bool {
	b := &g.inbox
	b.mu.Lock()
	if b.closed {
		b.mu.Unlock()
		return false
	}
	add(&b.in)
	call := !b.scheduled
	b.scheduled = true
	b.mu.Unlock()
	if call {
		g.driver.schedule(g)
	}
	return true
}

// propose queues p, or fails it at once.
func (g *raftGroup) propose(p proposal) {
	cfg := &g.engine.cfg
	full := false
	ok := g.post(func(in *groupInput) {
		n := len(in.proposals)
		if full = n > 0 && (n >= cfg.QueuedProposals || in.proposalBytes+len(p.data) > cfg.QueuedBytes); full {
			return
		}
		in.proposals = append(in.proposals, p)
		in.proposalBytes += len(p.data)
	})
	switch {
	case !ok:
		p.done(nil, g.stoppedErr())
	case full:
		p.done(nil, ErrDropped)
	}
}

func (g *raftGroup) readIndex(done func(uint64, error)) {
	full := false
	ok := g.post(func(in *groupInput) {
		if full = len(in.reads) >= maxReads; !full {
			in.reads = append(in.reads, done)
		}
	})
	switch {
	case !ok:
		done(0, g.stoppedErr())
	case full:
		done(0, ErrDropped)
	}
}

func (g *raftGroup) postOwnAcked(known []replica.Acked) {
	for _, a := range known {
		if a.Replica == g.replica {
			g.post(func(in *groupInput) { in.ownAcked = append(in.ownAcked, a) })
		}
	}
}

// tick counts one tick, and schedules the group only if necessary. A leader without other replicas
// needs no ticks, because it sends no heartbeats and cannot be deposed. A group with deferTicks is
// scheduled only when its heartbeats are due, or when it is a follower that should have received
// one.
func (g *raftGroup) tick(heartbeatDue bool) {
	leads := g.leaderTerm.Load() != 0
	if leads && g.status.Load().Alone {
		return
	}
	deferred := g.deferTicks.Load() && (!leads || !heartbeatDue)
	b := &g.inbox
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return
	}
	b.in.ticks++
	if !b.scheduled && (!deferred || b.in.ticks >= g.engine.maxDeferredTicks()) {
		b.scheduled = true
		g.driver.scheduleQuietly(g)
	}
}

// updateDeferTicks records, after a driver's pass, whether the group's next ticks may be deferred.
func (g *raftGroup) updateDeferTicks() {
	leads := g.leaderTerm.Load()
	deferred := g.core.CanDeferTicks() && (leads == 0 || leads == g.alignedTerm)
	g.deferTicks.Store(deferred)
	if !deferred {
		g.engine.ticker.leaveIdle()
	}
}

// publishStatus makes the core's status visible to other goroutines. The other replicas' progress
// is refreshed only if withProgress is set.
func (g *raftGroup) publishStatus(withProgress bool) {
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

// appliedEntries returns the number of applied entries in the log, excluding those about to be
// truncated.
func (g *raftGroup) appliedEntries() uint64 {
	first, applied := max(g.status.Load().First, g.truncateTo.Load()+1), g.applied.Load()
	return max(applied+1, first) - first
}

// readEntry returns the data of an applied entry that is in the cache, in the log, or detached in the state r.
// If r is nil, the current state is used. If the entry is damaged and no other voter has a copy, readEntry
// returns the readable parts. That is safe because each payload's checksum is verified when the payload is read.
func (g *raftGroup) readEntry(r storage.Reader, index uint64) ([]byte, error) {
	if data, ok := g.cache.Data(index); ok {
		return data, nil
	}
	ents, err := g.engine.cfg.Log.Entries(g.id, index, index+1, 0)
	if errors.Is(err, storage.ErrCompacted) && g.hasDetached.Load() {
		return g.readDetachedEntry(r, index)
	}
	if g.maySalvage(index, err) {
		return g.engine.cfg.Log.Salvage(g.id, index)
	}
	if err != nil {
		return nil, fmt.Errorf("read entry %d of group %d: %w", index, g.id, err)
	}
	return ents[0].Data, nil
}

// maySalvage reports whether err means that an entry is damaged and that no other voter has a copy. It logs that case.
func (g *raftGroup) maySalvage(index uint64, err error) bool {
	if !errors.Is(err, storage.ErrCorrupt) || !g.status.Load().SoleVoter {
		return false
	}
	g.engine.cfg.Logger.Error("entry damaged: keeping its readable parts", "group", g.id, "index", index, "err", err)
	return true
}

// errInstalling rejects spills and views while a snapshot replaces the state.
var errInstalling = errors.New("a snapshot is being installed")

// checkStateUsable returns an error if the group's state cannot be spilled into or viewed now. It
// runs in the apply loop.
func (g *raftGroup) checkStateUsable() error {
	switch {
	case g.failure.Load() != nil:
		return g.stoppedErr()
	case g.installing:
		return errInstalling
	}
	return nil
}

// acquireStores adds the caller to storeUsers. It returns false if the replica has stopped.
func (g *raftGroup) acquireStores() bool {
	g.storeUsersMu.Lock()
	defer g.storeUsersMu.Unlock()
	if g.storesClosed || g.failure.Load() != nil {
		return false
	}
	g.storeUsers.Add(1)
	return true
}

// closeStores rejects new users of the group's stores and waits for the current ones.
func (g *raftGroup) closeStores() {
	g.storeUsersMu.Lock()
	g.storesClosed = true
	g.storeUsersMu.Unlock()
	g.storeUsers.Wait()
}

// declineSnapshot fails the staged snapshot, if raft has not accepted it.
func (g *raftGroup) declineSnapshot() {
	if in := g.stagedSnapshot; in != nil {
		g.stagedSnapshot = nil
		in.done <- ErrSnapshot
	}
}

// fail stops this replica permanently. A replica never skips an entry that it cannot process. fail
// may be called from any goroutine, and more than once.
func (g *raftGroup) fail(err error) {
	if !g.failure.CompareAndSwap(nil, &replicaFailure{quarantineIfCorrupt(err)}) {
		return
	}
	e := g.engine
	g.persistQuarantine(g.failure.Load().err)
	if errors.Is(err, ErrRemoved) {
		e.cfg.Logger.Info("replica removed", "group", g.id, "replica", g.replica, "applied", g.applied.Load())
	} else {
		e.metrics.replicasFailed.Inc()
		e.cfg.Logger.Error("replica stopped", slog.Any("group", g.id), slog.Any("replica", g.replica), slog.Uint64("applied", g.applied.Load()),
			slog.Any("err", err), StopEvent(g.id, e.cfg.PartitionNumber, err))
	}
	if term := g.leaderTerm.Swap(0); term != 0 {
		g.applier.notifyLeadershipLost(term)
	}
	g.failRequests(g.inbox.close())
	g.waiters.close(ErrUnknown)
	g.confirmedReads.fail(g.stoppedErr())
	// The driver owns the open read rounds. Schedule the group so that the driver fails them.
	g.driver.schedule(g)
	if storage.IsDiskFailure(err) {
		e.fatal(err) // the disk may work again soon, but only a restart starts the replica
	}
}

// failRequests fails the requests in an input that the driver will not process. Requests that were
// already handled are zero values.
func (g *raftGroup) failRequests(in groupInput) {
	for _, p := range in.proposals {
		if p.done != nil {
			p.done(nil, g.stoppedErr())
		}
	}
	for _, done := range in.reads {
		if done != nil {
			done(0, g.stoppedErr())
		}
	}
	for _, p := range in.confChanges {
		if p.done != nil {
			p.done(g.stoppedErr())
		}
	}
	if in.snapshot != nil {
		in.snapshot.done <- g.stoppedErr()
	}
}

// stoppedErr returns the error for requests to a stopped group.
func (g *raftGroup) stoppedErr() error {
	if f := g.failure.Load(); f != nil {
		return fmt.Errorf("replica of group %d: %w: %w", g.id, ErrStopped, f.err)
	}
	return ErrStopped
}
