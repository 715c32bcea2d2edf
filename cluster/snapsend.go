package cluster

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/storage"
)

// snapshotSender sends snapshots, one at a time, to replicas that need truncated entries.
//
// A request first waits in the queue. A queued request has no view of the state, and keeps no more of the log than
// any lagging replica does. If the receiver is busy with another snapshot, the request returns to the end of the
// queue without a report to raft. Otherwise a replica near the receiver (snapdelegate.go) or a snapshotTransfer
// sends the snapshot, and the result is reported to raft. After a failure raft repeats the request, which then
// waits for a back-off. After a success the log is kept until the receiver has caught up.
type snapshotSender struct {
	engine *Engine
	wakeup chan struct{}
	// turn is a lock (capacity 1) that is held while this node sends a snapshot, as the leader or on a leader's behalf.
	turn chan struct{}
	// unanswered is a semaphore with one element for each attempt in progress.
	unanswered chan struct{}
	// delegated passes a request from another node's leader to delegateLoop.
	delegated chan delegatedRequest

	mu sync.Mutex
	// queue includes the request that is being sent. It is bounded: raft requests one snapshot per
	// replica and term, and no other until the result is reported.
	queue    []*snapshotRequest
	failures map[snapshotReceiver]snapshotFailure
}

// snapshotReceiver identifies the replica that a snapshot is for.
type snapshotReceiver struct {
	group   storage.RaftGroupID
	replica storage.ReplicaID
}

// snapshotRequest is raft's request for a snapshot. m is addressed to the receiver.
type snapshotRequest struct {
	group *raftGroup
	to    snapshotReceiver
	term  uint64
	index uint64 // the applied index at the time of the request
	m     *pb.Message
	// leader is the leader's id if this replica sends the snapshot as a delegate, and otherwise 0.
	leader storage.ReplicaID

	// Guarded by snapshotSender.mu.
	notBefore time.Duration // on the clock of Engine.sinceOpen
	progress  replica.SnapshotProgress
	started   bool // true while an attempt is in progress
}

// leadershipLasts reports whether the leadership is unchanged since the snapshot was requested.
func (r *snapshotRequest) leadershipLasts() bool {
	if r.leader == 0 {
		return r.group.leaderTerm.Load() == r.term
	}
	s := r.group.status.Load()
	return s.Term == r.term && s.Leader == r.leader && r.group.failure.Load() == nil
}

// snapshotFailure records the consecutive failed snapshots for one receiver.
type snapshotFailure struct {
	err             error
	count, warnings int
	at, nextWarning time.Duration
}

const (
	// maxUnanswered limits how many snapshots may have been sent to far replicas without an answer yet.
	maxUnanswered = 8
	// maxRetryDoublings limits the back-off after failures, which starts at one election timeout.
	maxRetryDoublings = 3
	// The pause between two warnings about one receiver starts at firstWarningPause and doubles
	// maxWarningDoublings times.
	firstWarningPause   = 4 * time.Second
	maxWarningDoublings = 6
	// failureLifetime is how long a failure is remembered if no other attempt follows.
	failureLifetime = 10 * time.Minute
)

func newSnapshotSender(e *Engine) *snapshotSender {
	return &snapshotSender{
		engine: e, wakeup: make(chan struct{}, 1),
		turn: make(chan struct{}, 1), unanswered: make(chan struct{}, maxUnanswered), delegated: make(chan delegatedRequest),
		failures: map[snapshotReceiver]snapshotFailure{},
	}
}

func (e *Engine) senderFor(g *raftGroup) *snapshotSender {
	if e.cfg.IsUrgent != nil && e.cfg.IsUrgent(g.id) {
		return e.urgentSender
	}
	return e.snapshotSender
}

// request queues raft's request m for a snapshot of g. It does not block.
func (s *snapshotSender) request(g *raftGroup, m *pb.Message) {
	to := snapshotReceiver{g.id, storage.ReplicaID(m.GetTo())}
	req := &snapshotRequest{
		group: g, to: to, term: m.GetTerm(), index: m.GetSnapshot().GetMetadata().GetIndex(), m: m,
		progress: replica.SnapshotProgress{To: to.replica},
	}
	s.mu.Lock()
	if f, ok := s.failures[to]; ok && s.engine.sinceOpen()-f.at < failureLifetime {
		req.notBefore, req.progress.LastErr = f.at+s.electionTimeout()<<min(f.count-1, maxRetryDoublings), f.err
	}
	s.queue = append(s.queue, req)
	s.mu.Unlock()
	cadence.Wake(s.wakeup)
}

func (s *snapshotSender) electionTimeout() time.Duration {
	return time.Duration(s.engine.cfg.ElectionTicks) * s.engine.cfg.Tick
}

func (s *snapshotSender) loop() {
	for ctx, running := s.engine.ctx, true; running; {
		switch req, wait := s.next(); {
		case req != nil:
			s.start(req)
		case wait > 0:
			running = cadence.SleepOrWake(ctx, wait, s.wakeup)
		default:
			running = woken(ctx, s.wakeup)
		}
	}
}

// next returns the first request that is due. If none is due, it returns the time until the next request is due, or 0 if no request is
// delayed. Each group sends one snapshot at a time, so that the receiver of one snapshot can be the delegate for the next snapshot.
func (s *snapshotSender) next() (req *snapshotRequest, wait time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.engine.sinceOpen()
	busy := map[*raftGroup]bool{}
	for _, r := range s.queue {
		if r.started {
			busy[r.group] = true
		}
	}
	for _, r := range s.queue {
		if busy[r.group] {
			continue
		}
		if r.notBefore <= now {
			r.started = true
			return r, 0
		}
		if wait == 0 || r.notBefore-now < wait {
			wait = r.notBefore - now
		}
	}
	return nil, wait
}

// start begins an attempt, and blocks until the attempt ends. For a far replica it returns as soon as all data is
// written, because the link would otherwise be idle for a round trip, and while the receiver installs the snapshot.
func (s *snapshotSender) start(req *snapshotRequest) {
	s.unanswered <- struct{}{}
	next := make(chan struct{}, 1)
	s.engine.running.Go(func() {
		s.attempt(req, func() { cadence.Wake(next) })
		<-s.unanswered
		cadence.Wake(next)
		cadence.Wake(s.wakeup)
	})
	<-next
}

// attempt tries to send one snapshot. It calls onItsWay once all data for a far replica is written.
func (s *snapshotSender) attempt(req *snapshotRequest, onItsWay func()) {
	began := s.engine.sinceOpen()
	t := &snapshotTransfer{sender: s, req: req}
	err := t.delegate()
	if errors.Is(err, errNoDelegate) {
		err = t.runInTurn(onItsWay)
	}
	if errors.Is(err, ErrBusy) {
		s.requeue(req, began+s.electionTimeout())
		return
	}
	s.remove(req)
	switch log := s.engine.cfg.Logger; {
	case err == nil:
		s.forgetFailures(req.to)
	case errors.Is(err, errSnapshotObsolete), errors.Is(err, ErrNotLeader), errors.Is(err, ErrStopped):
		log.Debug("snapshot cancelled", "group", req.to.group, "to", req.to.replica, "why", err)
	default:
		if count, warn := s.recordFailure(req.to, err); warn {
			log.Warn("snapshot not sent", "group", req.to.group, "to", req.to.replica, "bytes", t.sent, "attempts", count, "err", err)
		}
	}
	if req.group.leaderTerm.Load() == req.term { // a later term has its own requests
		req.group.post(func(in *groupInput) {
			in.snapshotReports = append(in.snapshotReports, snapshotReport{req.to.replica, err == nil})
		})
	}
}

// requeue moves a request whose receiver is busy to the end of the queue.
func (s *snapshotSender) requeue(req *snapshotRequest, notBefore time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	req.notBefore, req.progress, req.started = notBefore, replica.SnapshotProgress{To: req.to.replica}, false
	s.queue = append(slices.DeleteFunc(s.queue, func(r *snapshotRequest) bool { return r == req }), req)
}

func (s *snapshotSender) remove(req *snapshotRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue = slices.DeleteFunc(s.queue, func(r *snapshotRequest) bool { return r == req })
}

// recordFailure returns the number of consecutive failures, and whether this one is to be logged.
func (s *snapshotSender) recordFailure(to snapshotReceiver, err error) (count int, warn bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, f := s.engine.sinceOpen(), s.failures[to]
	maps.DeleteFunc(s.failures, func(_ snapshotReceiver, old snapshotFailure) bool { return now-old.at >= failureLifetime })
	f.err, f.at = err, now
	f.count++
	if warn = now >= f.nextWarning; warn {
		f.nextWarning = now + firstWarningPause<<min(f.warnings, maxWarningDoublings)
		f.warnings++
	}
	s.failures[to] = f
	return f.count, warn
}

func (s *snapshotSender) forgetFailures(to snapshotReceiver) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.failures, to)
}

// setProgress records that req is being sent.
func (s *snapshotSender) setProgress(req *snapshotRequest, sent, total int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	req.progress.Sending, req.progress.SentBytes, req.progress.TotalBytes = true, sent, total
}

// progress describes the requests of g's current leadership.
func (s *snapshotSender) progress(g *raftGroup) (list []replica.SnapshotProgress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.queue {
		if r.group == g && r.term == g.leaderTerm.Load() {
			list = append(list, r.progress)
		}
	}
	return list
}
