package cluster

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/entrycache"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
)

// group is this node's replica of one raft group, with its queues. The fields of the first block
// never change once the group is registered.
type group struct {
	engine  *Engine
	id      storage.GroupID
	replica storage.ReplicaID
	sm      StateMachine
	cache   *entrycache.Cache
	driver  *raftDriver

	// Owned by the driver.
	core           *replica.Replica
	lastProposal   uint64
	readRounds     readRounds
	alignedTerm    uint64          // the leader term whose heartbeats are aligned with other groups'
	stagedSnapshot *stagedSnapshot // just passed to raft, not yet accepted or declined

	// Owned by the ticker: the values that persistAcked last queued for writing.
	persistedAcked  []replica.Acked
	persistedCommit uint64

	// Owned by the apply loop: the term passed to LeaderStart (0 after LeaderStop), the last
	// applied entry, and the configuration stored with that entry.
	startedTerm uint64
	appliedPos  storage.Position
	conf        replica.Conf
	// installing is set while a snapshot replaces the state.
	installing   bool
	pendingViews []*PendingView // waiting for their index to be applied

	inbox          groupInbox
	waiters        proposalWaiters
	confirmedReads confirmedReads
	sizes          logSizes

	leaderTerm      atomic.Uint64 // the term in which this replica leads, or 0
	deferTicks      atomic.Bool   // ticks need not wake the driver; see tick
	snapshotSends   atomic.Int32  // snapshots that are queued or being sent
	bytesAtSnapshot atomic.Int64  // sizes.totalBytes when the newest of those snapshots was taken
	logPinned       atomic.Bool   // a snapshot being sent reads the log: do not truncate
	applied         atomic.Uint64
	applyTimer      applyTimer
	truncateTo      atomic.Uint64 // the log is, or is about to be, truncated up to this index
	status          atomic.Pointer[publishedStatus]
	failure         atomic.Pointer[replicaFailure]

	storeUsersMu sync.Mutex
	storesClosed bool           // acquireStores fails from now on; guarded by storeUsersMu
	storeUsers   sync.WaitGroup // goroutines other than the loops that use the group's stores
}

// appliedEntries returns the number of applied entries in the log, excluding those about to be
// truncated.
func (g *group) appliedEntries() uint64 {
	first, applied := max(g.status.Load().First, g.truncateTo.Load()+1), g.applied.Load()
	return max(applied+1, first) - first
}

// publishedStatus is an immutable copy of a core's status, for other goroutines.
type publishedStatus struct {
	replica.Status
	progress []replica.Progress
}

// replicaFailure is the reason why a replica has stopped.
type replicaFailure struct{ err error }

// groupInput is the input that a group has accumulated for its driver's next pass.
type groupInput struct {
	proposals       []proposal
	proposalBytes   int
	reads           []func(uint64, error)
	messages        []*pb.Message
	appended        []*replica.AppendJob
	applied         []*replica.ApplyJob
	ticks           int
	campaign        bool
	truncate        uint64
	floor           uint64 // replicas that lack entries up to this index get a snapshot
	confChanges     []confProposal
	transferTo      storage.ReplicaID
	handover        bool
	snapshotReports []snapshotReport
	unreachable     []storage.ReplicaID // replicas to which messages were dropped
	exitedLeader    storage.ReplicaID   // a leader whose process has ended
	snapshot        *stagedSnapshot
	ownAcked        []replica.Acked  // what this replica acknowledged, according to other nodes
	admit           bool             // end the hold of Config.Held
	committedTerms  []replica.Agreed // the group's committed terms, for a replica without a leader
	// persistCommit requests a write of the commit index.
	persistCommit bool
}

// snapshotReport is the result of sending a snapshot.
type snapshotReport struct {
	to storage.ReplicaID
	ok bool
}

type proposal struct {
	term uint64
	data []byte
	done func(any, error)
}

// groupInbox collects input for the driver. While scheduled is set, the group is in its driver's
// queue exactly once.
type groupInbox struct {
	mu        sync.Mutex
	in        groupInput
	spare     groupInput
	scheduled bool
	closed    bool
}

// post calls add on the group's queued input, under the inbox's lock, and schedules the group. If
// the inbox is closed, post returns false without calling add.
func (g *group) post(add func(*groupInput)) bool {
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

// take returns the queued input, which is valid until recycle.
func (b *groupInbox) take() groupInput {
	b.mu.Lock()
	defer b.mu.Unlock()
	in := b.in
	b.in, b.spare, b.scheduled = b.spare, groupInput{}, false
	return in
}

// recycle returns the slices of a taken input for reuse, so that a busy group does not allocate on
// every pass.
func (b *groupInbox) recycle(in groupInput) {
	clear(in.proposals)
	clear(in.reads)
	clear(in.messages)
	clear(in.appended)
	clear(in.applied)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.spare = groupInput{
		proposals: in.proposals[:0], reads: in.reads[:0], messages: in.messages[:0],
		appended: in.appended[:0], applied: in.applied[:0],
	}
}

// close rejects all further input and returns the queued input.
func (b *groupInbox) close() groupInput {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	in := b.in
	b.in = groupInput{}
	return in
}

// propose queues p, or fails it at once.
func (g *group) propose(p proposal) {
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

func (g *group) readIndex(done func(uint64, error)) {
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

const (
	// maxReads limits the reads queued for one group. They share one quorum round.
	maxReads = 64 << 10
	// maxMessages limits the raft messages queued for one group. Raft's flow control limits their
	// bytes.
	maxMessages = 1024
)

// stoppedErr returns the error for requests to a stopped group.
func (g *group) stoppedErr() error {
	if f := g.failure.Load(); f != nil {
		return fmt.Errorf("replica of group %d: %w: %w", g.id, ErrStopped, f.err)
	}
	return ErrStopped
}

// fail stops this replica permanently. A replica never skips an entry that it cannot process. fail
// may be called from any goroutine, and more than once.
func (g *group) fail(err error) {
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
			slog.Any("err", err), StopEvent(g.id, err))
	}
	if term := g.leaderTerm.Swap(0); term != 0 {
		e.applier.notifyLeadershipLost(g, term)
	}
	g.refuse(g.inbox.close())
	g.waiters.close(ErrUnknown)
	g.confirmedReads.fail(g.stoppedErr())
	// The driver owns the open read rounds. Schedule the group so that the driver fails them.
	g.driver.schedule(g)
}

// refuse fails the requests in an input that the driver will not process. Requests that were
// already handled are zero values.
func (g *group) refuse(in groupInput) {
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
