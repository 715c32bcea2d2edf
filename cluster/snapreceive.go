package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
)

// ErrBusy means that another snapshot is being received. The sender should retry later.
var ErrBusy = replica.ErrBusy

// ErrSnapshot means that a snapshot was declined, because this replica does not need it or its
// message is outdated.
var ErrSnapshot = replica.ErrSnapshot

// stagedSnapshot is a received snapshot whose data is completely staged.
type stagedSnapshot struct {
	m    *pb.Message
	done chan error // buffered for the one result
}

// ReceiveSnapshot receives a snapshot of group g. m and body are the message and the bytes that the
// sending engine passed to Transport.SendSnapshot. It blocks until the snapshot is installed, and
// returns nil, or until the snapshot has failed. The replica keeps applying entries while the data
// arrives, at the pace of background work. One snapshot is received at a time; another waits for
// Config.SnapshotWait and then fails with ErrBusy.
//
// If m is a replica.Delegation, ReceiveSnapshot sends a snapshot instead, and returns the result of that transfer.
func (e *Engine) ReceiveSnapshot(g storage.RaftGroupID, m *pb.Message, body io.Reader) error {
	gr := e.group(g)
	if gr == nil || gr.replica != storage.ReplicaID(m.GetTo()) {
		return fmt.Errorf("receive snapshot of group %d: %w", g, ErrNoGroup)
	}
	if replica.IsDelegation(m) {
		return e.senderFor(gr).acceptDelegation(gr, replica.DelegationOf(m))
	}
	if err := e.receiveSnapshot(gr, m, body); err != nil {
		return fmt.Errorf("receive snapshot of group %d: %w", g, err)
	}
	e.metrics.snapshotsReceived.Inc()
	return nil
}

func (e *Engine) receiveSnapshot(gr *raftGroup, m *pb.Message, body io.Reader) error {
	if err := e.acquireReceive(); err != nil {
		return err
	}
	defer func() { <-e.receiveSemaphore }()
	if !gr.acquireStores() {
		return gr.stoppedErr()
	}
	defer gr.storeUsers.Done()
	if m.GetType() != pb.MsgSnap {
		return ErrSnapshot
	}
	// A snapshot that is not newer than the state is not staged. The core still gets its message,
	// and answers with this replica's index. Without that answer the leader of an idle group would
	// resend the snapshot forever.
	if replica.InstallOf(m.GetSnapshot()).To.Index > gr.applied.Load() {
		if err := e.stageSnapshot(gr, body); err != nil {
			return errors.Join(err, e.dropStaged(gr))
		}
	}
	in := &stagedSnapshot{m: m, done: make(chan error, 1)}
	if !gr.post(func(i *groupInput) { i.snapshot = in }) {
		return errors.Join(gr.stoppedErr(), e.dropStaged(gr))
	}
	select {
	case <-e.working.Done(): // the next start completes or drops the install
		if len(in.done) > 0 {
			return <-in.done // the install's own failure has stopped the engine
		}
		return ErrStopped
	case err := <-in.done:
		if errors.Is(err, ErrSnapshot) {
			err = errors.Join(err, e.dropStaged(gr))
		}
		return err
	}
}

// acquireReceive acquires receiveSemaphore, waiting at most Config.SnapshotWait.
func (e *Engine) acquireReceive() error {
	select {
	case e.receiveSemaphore <- struct{}{}:
		return nil
	case <-e.ctx.Done():
		return ErrStopped
	case <-time.After(e.cfg.SnapshotWait):
		return ErrBusy
	}
}

// spaceCheckBytes is how much is staged between two checks of the free disk space.
const spaceCheckBytes = 32 << 20

// stageSnapshot writes a snapshot's data to staging files, apart from the state.
func (e *Engine) stageSnapshot(gr *raftGroup, body io.Reader) error {
	lower, upper := gr.sm.KeyRange()
	checkAt, err := e.admitSnapshot(gr)
	if err != nil {
		return err
	}
	stage, err := e.cfg.State.NewStage(gr.id)
	if err != nil {
		return err
	}
	r := storage.NewRangeReader(body)
	pace := snapshotPace{background: e.background}
	for {
		key, value, err := r.Next()
		if errors.Is(err, io.EOF) {
			if err = expectEOF(body); err == nil {
				return stage.Seal()
			}
		}
		if err == nil && (bytes.Compare(key, lower) < 0 || bytes.Compare(key, upper) >= 0) {
			err = fmt.Errorf("key %x is another group's", key)
		}
		if err == nil {
			err = stage.Add(key, value)
		}
		if err == nil {
			err = pace.advance(int64(stage.Bytes()))
		}
		if err == nil && stage.Bytes() >= checkAt {
			checkAt = stage.Bytes() + spaceCheckBytes
			err = e.checkSpace()
		}
		if err == nil && gr.failure.Load() != nil {
			err = gr.stoppedErr()
		}
		if err != nil {
			return errors.Join(err, stage.DiscardInSteps(logCleaner{e}.AfterRemoval))
		}
	}
}

// expectEOF reads body to its end and fails if there is more data. The transport verifies the
// length and the checksum only at the end.
func expectEOF(body io.Reader) error {
	n, err := io.Copy(io.Discard, body)
	if err == nil && n > 0 {
		err = fmt.Errorf("%d extra bytes after the end of the snapshot", n)
	}
	return err
}

// checkSpace returns an error if no more data may be staged.
func (e *Engine) checkSpace() error {
	if e.ctx.Err() != nil {
		return ErrStopped
	}
	if e.cfg.CheckSpace == nil {
		return nil
	}
	err := e.cfg.CheckSpace(spaceCheckBytes)
	if err != nil {
		e.WantRoom()
	}
	return err
}

func (e *Engine) dropStaged(gr *raftGroup) error { return e.cfg.State.DropStage(gr.id) }
