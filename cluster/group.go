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

// group is one replica and what surrounds it. Fields without a word about
// their guard never change.
type group struct {
	engine  *Engine
	id      storage.GroupID
	replica storage.ReplicaID
	sm      StateMachine
	cache   *entrycache.Cache
	driver  *raftDriver

	// Of the worker alone.
	core           *replica.Replica
	lastProposal   uint64
	readRounds     readRounds
	alignedTerm    uint64          // the term whose heartbeats come with those of other groups
	stagedSnapshot *stagedSnapshot // a snapshot that raft was just given

	// Of the ticker alone: what keepAcked had written last.
	persistedAcked  []replica.Acked
	persistedCommit uint64

	// Of the apply loop alone: the term in which sm was told that it leads, what
	// is applied, and the configuration that is stored with it.
	startedTerm uint64
	appliedPos  storage.Position
	conf        replica.Conf
	// installing says that the state is being replaced.
	installing   bool
	pendingViews []*PendingView // that wait for an entry

	inbox          groupInbox
	waiters        proposalWaiters
	confirmedReads confirmedReads
	sizes          logSizes

	leaderTerm      atomic.Uint64 // the term in which this replica leads, or 0
	deferTicks      atomic.Bool   // ticks may wait, see tick
	snapshotSends   atomic.Int32  // snapshots that are wanted or under way
	bytesAtSnapshot atomic.Int64  // the log's growth when the newest of them was taken
	logPinned       atomic.Bool   // one is being sent, and reads the log: it is not cut
	applied         atomic.Uint64
	applyTimer      applyTimer    // of the entries that are applied
	truncateTo      atomic.Uint64 // the log is truncated up to here, or about to be
	status          atomic.Pointer[publishedStatus]
	failure         atomic.Pointer[replicaFailure]

	storeUsersMu sync.Mutex
	storesClosed bool           // nobody may begin to; guarded by door
	storeUsers   sync.WaitGroup // who works on the group's stores beside the loops
}

// appliedEntries is how many applied appliedEntries the log has, but for those about to be truncated.
func (g *group) appliedEntries() uint64 {
	first, applied := max(g.status.Load().First, g.truncateTo.Load()+1), g.applied.Load()
	return max(applied+1, first) - first
}

// publishedStatus is what others may know of a core.
type publishedStatus struct {
	replica.Status
	progress []replica.Progress
}

// replicaFailure is why a replica runs no more.
type replicaFailure struct{ err error }

// groupInput is what waits for the worker.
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
	floor           uint64 // who lacks what is below gets a snapshot
	confChanges     []confProposal
	transferTo      storage.ReplicaID
	handover        bool
	snapshotReports []snapshotReport
	unreachable     []storage.ReplicaID // messages to them were
	exitedLeader    storage.ReplicaID   // its process has ended
	snapshot        *stagedSnapshot
	ownAcked        []replica.Acked  // what this replica promised, as others know it
	admit           bool             // it may take part
	committedTerms  []replica.Agreed // what its group has committed, for a replica that hears of no leader
	// persistCommit has the commit index written.
	persistCommit bool
}

// snapshotReport is what came of a snapshot that was to be sent.
type snapshotReport struct {
	to storage.ReplicaID
	ok bool
}

type proposal struct {
	term uint64
	data []byte
	done func(any, error)
}

// groupInbox gathers input for the worker. A group with a full groupInbox is on its
// worker's list exactly once.
type groupInbox struct {
	mu        sync.Mutex
	in        groupInput
	spare     groupInput
	scheduled bool
	closed    bool
}

// post lets add change the waiting input, and calls the worker if it does not
// know yet. It returns false, without having called add, after close.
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

// take returns all that waits. It is valid until recycle.
func (b *groupInbox) take() groupInput {
	b.mu.Lock()
	defer b.mu.Unlock()
	in := b.in
	b.in, b.spare, b.scheduled = b.spare, groupInput{}, false
	return in
}

// recycle gives the slices of a taken input back, so that a busy group does
// not allocate them anew each time.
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

// close refuses input from now on and returns what waits.
func (b *groupInbox) close() groupInput {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	in := b.in
	b.in = groupInput{}
	return in
}

// propose queues p, or answers it at once.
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
	// maxReads bounds the reads that wait for one group's worker. They share
	// one round.
	maxReads = 64 << 10
	// maxMessages bounds the messages of other replicas that wait. Raft itself
	// bounds the bytes of what a leader sends ahead.
	maxMessages = 1024
)

// stoppedErr says why the group takes nothing any more.
func (g *group) stoppedErr() error {
	if f := g.failure.Load(); f != nil {
		return fmt.Errorf("replica of group %d: %w: %w", g.id, ErrStopped, f.err)
	}
	return ErrStopped
}

// fail stops this replica for good: it never skips what it cannot do.
// It may be called from any goroutine, and more than once.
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
	// The rounds that raft was asked for are the worker's: it gives them up.
	g.driver.schedule(g)
}

// refuse answers what waited for the worker and will not be seen by it. What
// was answered already is zero.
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
