package cluster

import (
	"errors"
	"fmt"
	"io"
	"sync"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
)

// snapshotSender sends snapshots, one at a time, to replicas that need truncated entries. Its queue
// is bounded: raft requests one snapshot per replica, and no other until the result is reported.
type snapshotSender struct {
	engine   *Engine
	requests workQueue[snapshotRequest]
	// views is buffered for the one view that is being opened.
	views chan viewResult
}

// snapshotRequest is raft's request for a snapshot. m is addressed to the receiver.
type snapshotRequest struct {
	group *raftGroup
	term  uint64
	m     *pb.Message
}

func newSnapshotSender(e *Engine) *snapshotSender {
	return &snapshotSender{engine: e, requests: newWorkQueue[snapshotRequest](), views: make(chan viewResult, 1)}
}

func (s *snapshotSender) loop() {
	for s.requests.wait(s.engine.quit) {
		all := s.requests.take()
		for _, req := range all {
			err := s.send(req)
			if err != nil {
				s.engine.cfg.Logger.Warn("snapshot not sent", "group", req.group.id, "to", req.m.GetTo(), "err", err)
			}
			to := storage.ReplicaID(req.m.GetTo())
			req.group.snapshotSends.Add(-1)
			req.group.post(func(in *groupInput) { in.snapshotReports = append(in.snapshotReports, snapshotReport{to, err == nil}) })
		}
		s.requests.recycle(all)
	}
}

// shutdown closes a view that was opened but not sent. The loops must have ended.
func (s *snapshotSender) shutdown() {
	select {
	case p := <-s.views:
		p.close()
	default:
	}
}

func (s *snapshotSender) send(req snapshotRequest) error {
	if err := s.checkStillNeeded(req); err != nil {
		return err
	}
	s.engine.applier.call(func() { s.views <- s.engine.applier.openSnapshotView(req.group) })
	var p viewResult
	select {
	case <-s.engine.quit:
		return ErrStopped
	case p = <-s.views:
	}
	defer s.engine.truncator.unpinLog(req.group)
	defer p.close()
	if p.err == nil {
		p.err = s.verifyView(req.group, &p)
	}
	if p.err != nil {
		return p.err
	}
	req.m.Snapshot = replica.SnapshotOf(p.at, p.conf, req.group.status.Load().Terms)
	return s.stream(req, req.group.sm.SpilledView(p.state, req.group.readEntry))
}

// checkStillNeeded returns an error if sending should stop: the engine is stopping, the leadership
// has ended, or the disk is too full to keep the log pinned.
func (s *snapshotSender) checkStillNeeded(req snapshotRequest) error {
	select {
	case <-s.engine.quit:
		return ErrStopped
	default:
	}
	if req.group.leaderTerm.Load() != req.term {
		return ErrNotLeader
	}
	if free := s.engine.cfg.FreeBytes; free != nil {
		if left, known := free(); known && left <= 0 {
			return errNoSpaceToPinLog
		}
	}
	return nil
}

// verifyView checks that the view has the applied index and the configuration that the apply loop
// recorded. A mismatch stops the replica.
func (s *snapshotSender) verifyView(g *raftGroup, p *viewResult) error {
	index, bytes, err := g.sm.AppliedIn(p.state)
	if err != nil {
		return err
	}
	conf, err := replica.ParseConf(bytes)
	if err == nil && (index != p.at.Index || !conf.Equal(p.conf)) {
		err = fmt.Errorf("the state is applied to %d under %v, the apply loop is at %d under %v", index, conf, p.at.Index, p.conf)
		g.fail(err)
	}
	return err
}

// stream sends the snapshot and waits for the transport's result. Every write calls
// checkStillNeeded, so an obsolete transfer ends soon.
func (s *snapshotSender) stream(req snapshotRequest, state storage.Reader) error {
	lower, upper := req.group.sm.KeyRange()
	var stateMu sync.Mutex // held while body reads the state
	finished := false
	body := func(w io.Writer) error {
		stateMu.Lock()
		defer stateMu.Unlock()
		if finished {
			return ErrStopped
		}
		_, err := storage.ExportRange(checkedWriter{w, func() error { return s.checkStillNeeded(req) }}, state, lower, upper)
		if errors.Is(err, storage.ErrCorrupt) {
			req.group.fail(err)
		}
		return err
	}
	done := make(chan error, 1)
	s.engine.transport.SendSnapshot(req.group.id, req.m, body, func(err error) { done <- err })
	err := <-done
	stateMu.Lock()
	finished = true
	stateMu.Unlock()
	if err == nil {
		s.engine.metrics.snapshotsSent.Inc()
	}
	return err
}

// checkedWriter calls check before each write and fails with its error.
type checkedWriter struct {
	w     io.Writer
	check func() error
}

func (g checkedWriter) Write(b []byte) (int, error) {
	if err := g.check(); err != nil {
		return 0, err
	}
	return g.w.Write(b)
}

// errNoSpaceToPinLog aborts a snapshot that prevents truncation on a full disk.
var errNoSpaceToPinLog = errors.New("the disk is too full to keep the log while a snapshot is sent")
