package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/space"
)

var (
	// errNoSpaceToPinLog aborts a snapshot that prevents truncation on a full disk.
	errNoSpaceToPinLog = errors.New("the disk is too full to keep the log while a snapshot is sent")
	// errLinkTooSlow aborts a snapshot transfer that would otherwise prevent the log's truncation indefinitely.
	errLinkTooSlow = errors.New("more was published during the transfer than the log keeps: the link to the replica's node is too narrow for this load")
	// errSnapshotObsolete cancels a snapshot whose receiver can continue from the log.
	errSnapshotObsolete = errors.New("the replica no longer needs a snapshot")
)

// progressLogInterval is how often a snapshot's progress is logged. A faster snapshot is logged
// only at debug level.
const progressLogInterval = 10 * time.Second

// snapshotTransfer is one attempt to send a snapshot.
type snapshotTransfer struct {
	sender *snapshotSender
	req    *snapshotRequest
	// onItsWay, if set, is called after all data for a far replica has been written and the view has been closed.
	onItsWay func()

	// mu is held while the transport calls open or writeBody, and guards the fields below.
	mu       sync.Mutex
	finished bool
	holdsLog bool
	view     *StateView
	records  storage.Reader // view, with the payloads from the log
	pace     snapshotPace
	// read counts the bytes read from the log, sent those written to the transport. total estimates
	// the final value of sent.
	read, sent, total  int64
	openedAt, loggedAt time.Duration
}

// runInTurn sends the snapshot, after any snapshot that this node is sending on another leader's behalf.
func (t *snapshotTransfer) runInTurn(onItsWay func()) error {
	t.sender.turn <- struct{}{}
	endTurn := sync.OnceFunc(func() { <-t.sender.turn })
	defer endTurn()
	t.onItsWay = func() {
		endTurn()
		onItsWay()
	}
	return t.run()
}

// run sends the snapshot and waits for the transport's result.
func (t *snapshotTransfer) run() error {
	if err := t.checkStillNeeded(); err != nil {
		return err
	}
	done := make(chan error, 1)
	t.sender.engine.transport.SendSnapshot(t.req.to.group, t.req.m, t.open, t.writeBody, func(err error) { done <- err })
	err := <-done
	if err == nil {
		t.sender.engine.metrics.snapshotsSent.Inc()
	}
	t.finish(err == nil)
	return err
}

// checkStillNeeded returns an error if sending should stop: the engine is stopping, the leadership
// has ended, the receiver has caught up, or the disk is too full to keep the log pinned.
func (t *snapshotTransfer) checkStillNeeded() error {
	e, g := t.sender.engine, t.req.group
	if e.ctx.Err() != nil {
		return ErrStopped
	}
	if !t.req.leadershipLasts() {
		return ErrNotLeader
	}
	// Raft asks again if it learns of a snapshot's end before the receiver's acknowledgement.
	if g.status.Load().matchOf(t.req.to.replica) >= t.req.index {
		return errSnapshotObsolete
	}
	if e.room(space.Copy) <= 0 {
		return errNoSpaceToPinLog
	}
	return nil
}

// open opens a view of the state, pins the log, and returns raft's description of the view.
func (t *snapshotTransfer) open() (*pb.Snapshot, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.checkStillNeeded(); err != nil {
		return nil, err
	}
	s, e, g := t.sender, t.sender.engine, t.req.group
	if err := g.applier.call(func() (err error) { t.view, err = g.openSnapshotView(); return err }); err != nil {
		return nil, err
	}
	t.req.holdLog()
	t.holdsLog = true
	if err := t.verifyView(); err != nil {
		return nil, err
	}
	if t.req.leader != 0 && (t.view.At.Term > t.req.term || !t.view.Conf.Has(t.req.to.replica)) {
		return nil, errDelegateDiffers
	}
	t.records = g.sm.SpilledView(t.view.State, t.readEntry)
	if r, ok := t.records.(SizeEstimator); ok {
		t.total = r.EstimateBytes()
	}
	t.pace, t.openedAt = snapshotPace{background: e.background}, e.sinceOpen()
	t.loggedAt = t.openedAt
	s.setProgress(t.req, 0, t.total)
	return replica.SnapshotOf(t.view.At, t.view.Conf, g.status.Load().Terms), nil
}

// verifyView checks that the view has the applied index and the configuration that the apply loop
// recorded. A mismatch stops the replica.
func (t *snapshotTransfer) verifyView() error {
	g, p := t.req.group, t.view
	index, bytes, err := g.sm.AppliedIn(p.State)
	if err != nil {
		return err
	}
	conf, err := replica.ParseConf(bytes)
	if err == nil && (index != p.At.Index || !conf.Equal(p.Conf)) {
		err = fmt.Errorf("the state is applied to %d under %v, the apply loop is at %d under %v", index, conf, p.At.Index, p.Conf)
		g.fail(err)
	}
	return err
}

// writeBody writes the view's records to w.
func (t *snapshotTransfer) writeBody(w io.Writer) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.finished {
		return ErrStopped
	}
	lower, upper := t.req.group.sm.KeyRange()
	_, err := storage.ExportRange(transferWriter{t, w}, t.records, lower, upper)
	if errors.Is(err, storage.ErrCorrupt) {
		t.req.group.fail(err)
	}
	if err == nil && t.onItsWay != nil && t.req.group.snapshotGoesFar() {
		t.closeView()
		t.onItsWay()
	}
	return err
}

// readEntry reads an entry whose payloads the snapshot needs.
func (t *snapshotTransfer) readEntry(index uint64) ([]byte, error) {
	if err := t.beforeStep(); err != nil {
		return nil, err
	}
	data, err := t.req.group.readEntry(t.view.State, index)
	t.read += int64(len(data))
	return data, err
}

// transferWriter paces and counts the writes of a transfer.
type transferWriter struct {
	t *snapshotTransfer
	w io.Writer
}

func (w transferWriter) Write(b []byte) (int, error) {
	t := w.t
	if err := t.beforeStep(); err != nil {
		return 0, err
	}
	n, err := w.w.Write(b)
	t.sent += int64(n)
	t.sender.setProgress(t.req, t.sent, t.total)
	if e := t.sender.engine; e.sinceOpen()-t.loggedAt >= progressLogInterval {
		t.loggedAt = e.sinceOpen()
		e.cfg.Logger.Info("sending snapshot", "group", t.req.to.group, "to", t.req.to.replica, "bytes", t.sent, "of_about", max(t.total, t.sent))
	}
	return n, err
}

// beforeStep gives way to new packets, and ends an obsolete transfer. It counts the bytes read if
// they are more than those sent, because a whole entry is read for a single unsettled packet.
func (t *snapshotTransfer) beforeStep() error {
	counted := t.pace.counted
	if err := t.pace.advance(max(t.read, t.sent)); err != nil {
		return err
	}
	if t.pace.counted != counted && t.sender.engine.truncator.outrunsFarReceiver(t.req.group) {
		return errLinkTooSlow
	}
	return t.checkStillNeeded()
}

// finish releases what open has acquired.
func (t *snapshotTransfer) finish(installed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.finished = true
	if !t.holdsLog {
		return
	}
	if installed {
		t.logSent()
	}
	t.req.releaseLog(installed)
	t.closeView()
}

// closeView closes the view, if it is open, and unpins the log.
func (t *snapshotTransfer) closeView() {
	if t.view != nil {
		t.view.Close()
		t.view = nil
		t.sender.engine.truncator.unpinLog(t.req.group)
	}
}

// holdLog keeps the entries that follow the snapshot (see raftGroup.bytesAtSnapshot) until releaseLog is called, because the receiver will need them.
func (r *snapshotRequest) holdLog() {
	r.group.snapshotTo.Store(uint64(r.to.replica))
	r.group.snapshotSends.Add(1)
}

// releaseLog undoes holdLog. If the receiver has installed the snapshot, the entries are kept until the receiver has caught up.
func (r *snapshotRequest) releaseLog(installed bool) {
	e, g := r.group.engine, r.group
	if !installed || e.truncator.heldBytes(g) == 0 {
		g.snapshotSends.Add(-1)
		return
	}
	e.running.Go(func() {
		e.awaitCatchUp(r)
		g.snapshotSends.Add(-1)
	})
}

func (t *snapshotTransfer) logSent() {
	e, level := t.sender.engine, slog.LevelDebug
	took := e.sinceOpen() - t.openedAt
	if took >= progressLogInterval {
		level = slog.LevelInfo
	}
	e.cfg.Logger.Log(context.Background(), level, "snapshot sent", "group", t.req.to.group, "to", t.req.to.replica, "bytes", t.sent, "took", took.Round(time.Millisecond))
}

// catchUpPatience is for how many election timeouts the receiver of a snapshot may acknowledge
// nothing before the log is no longer kept for it.
const catchUpPatience = 20

// awaitCatchUp blocks while the receiver of a snapshot fetches the entries that were written
// during the transfer. They can be more than is kept for a lagging replica, and truncating them
// would make the snapshot useless.
func (e *Engine) awaitCatchUp(req *snapshotRequest) {
	var match uint64
	for stalled := 0; stalled < catchUpPatience; stalled++ {
		commit := req.group.status.Load().Commit
		if !cadence.Sleep(e.ctx, e.snapshotSender.electionTimeout()) {
			return
		}
		now := req.group.status.Load().matchOf(req.to.replica)
		if now >= commit || req.group.leaderTerm.Load() != req.term {
			return
		}
		if now > match {
			match, stalled = now, -1
		}
	}
}

// matchOf returns the last index that another replica is known to have on disk, or 0.
func (s *publishedStatus) matchOf(id storage.ReplicaID) uint64 {
	for _, p := range s.progress {
		if p.Replica == id {
			return p.Match
		}
	}
	return 0
}
