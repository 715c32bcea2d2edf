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

// snapshotSender sends snapshots to replicas that lack what was cut off the log, one at
// a time. Raft asks for one for each such replica, and not again before it is
// told what came of it: that bounds the queue.
type snapshotSender struct {
	engine   *Engine
	requests workQueue[snapshotRequest]
	// views has room for the one that is being taken.
	views chan viewResult
}

// snapshotRequest is a snapshot that raft asks for: m is addressed to who is to have it.
type snapshotRequest struct {
	group *group
	term  uint64
	m     *pb.Message
}

// viewResult is a group's state at one moment of the apply loop. Where all that it refers to
// in the log was not spilled before, the log is held: see StateMachine.Standalone.
type viewResult struct {
	state *storage.StateSnapshot
	at    storage.Position
	conf  replica.Conf
	err   error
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

// shutdown frees what was taken and not sent. The loops have ended.
func (s *snapshotSender) shutdown() {
	select {
	case p := <-s.views:
		p.close()
	default:
	}
}

func (p viewResult) close() {
	if p.state != nil {
		_ = p.state.Close() // read-only: nothing to lose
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
	return s.stream(req, req.group.sm.Standalone(p.state, req.group.readEntry))
}

// checkStillNeeded says why a snapshot is not to be sent any more.
func (s *snapshotSender) checkStillNeeded(req snapshotRequest) error {
	select {
	case <-s.engine.quit:
		return ErrStopped
	default:
	}
	if req.group.leaderTerm.Load() != req.term {
		return ErrNotLeader
	}
	if free := s.engine.cfg.Free; free != nil {
		if left, known := free(); known && left <= 0 {
			return errNoSpaceToPinLog
		}
	}
	return nil
}

// verifyView holds what the apply loop thinks it applied against what the state
// says.
func (s *snapshotSender) verifyView(g *group, p *viewResult) error {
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

// stream waits until the transport is done with the snapshot, which is soon once
// there is no point in it.
func (s *snapshotSender) stream(req snapshotRequest, state storage.Reader) error {
	lower, upper := req.group.sm.KeyRange()
	var stateMu sync.Mutex // the state is, by the body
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

// checkedWriter writes as long as check finds nothing wrong.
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

// errNoSpaceToPinLog ends a snapshot that keeps the log from being cut.
var errNoSpaceToPinLog = errors.New("there is no room on the disk to hold the log for a snapshot")

// openSnapshotView takes a photo of now, and holds the log for it. It is called by the apply loop,
// between entries.
func (a *applier) openSnapshotView(g *group) viewResult {
	if err := g.checkStateUsable(); err != nil {
		return viewResult{err: err}
	}
	g.logPinned.Store(true)
	g.bytesAtSnapshot.Store(g.sizes.totalBytes())
	return viewResult{state: a.engine.cfg.State.Snapshot(), at: g.appliedPos, conf: g.conf}
}

// errInstalling refuses what would write into a state that is being replaced.
var errInstalling = errors.New("a snapshot is being installed")

// checkStateUsable says why the group's state is not to be spilled into or photographed now, or nil. It
// is for the apply loop.
func (g *group) checkStateUsable() error {
	switch {
	case g.failure.Load() != nil:
		return g.stoppedErr()
	case g.installing:
		return errInstalling
	}
	return nil
}
