package transport

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/storage"
)

// chunkBytes is the size of a snapshot's chunks.
const chunkBytes = 128 << 10

// maxSnapHeader limits a snapshot's header, which holds the raft message.
const maxSnapHeader = 4 << 20

// snapshotJob is a snapshot to send. done is called once.
type snapshotJob struct {
	group storage.RaftGroupID
	m     *pb.Message
	open  func() (*pb.Snapshot, error)
	body  func(io.Writer) error
	done  func(error)
}

// SendSnapshot queues a snapshot for the replica that m is addressed to. Snapshots use their own
// connection and are sent one at a time per peer. It does not block.
//
// open and body are called from another goroutine, once it is this snapshot's turn at the receiver.
// open returns the description that replaces m.Snapshot. body writes the snapshot, and should return
// the writer's error, if any. done is called exactly once: with nil after the receiver has accepted
// the whole snapshot, or with replica.ErrBusy if the turn did not come. It may be called before
// SendSnapshot returns, and must not block.
func (t *Transport) SendSnapshot(
	g storage.RaftGroupID, m *pb.Message, open func() (*pb.Snapshot, error), body func(io.Writer) error, done func(error),
) {
	p := t.peerOf(g, storage.ReplicaID(m.GetTo()))
	if p == nil {
		err := fmt.Errorf("send snapshot of group %d: the node of replica %d is unknown", g, m.GetTo())
		if t.ctx.Err() != nil {
			err = fmt.Errorf("send snapshot of group %d: %w", g, ErrStopped)
		}
		done(err)
		return
	}
	err := p.snapshots.push(snapshotJob{group: g, m: m, open: open, body: body, done: done})
	if errors.Is(err, errFull) {
		err = fmt.Errorf("%w: %d snapshots are already queued", ErrBusy, t.cfg.QueuedSnapshots)
	}
	if err != nil {
		done(fmt.Errorf("send snapshot of group %d: %w", g, err))
	}
}

// snapshotLoop sends the queued snapshots, one at a time.
func (p *peer) snapshotLoop() {
	for p.ctx.Err() == nil {
		select {
		case j := <-p.snapshots.items:
			p.sendSnapshot(j)
		case <-p.ctx.Done():
		}
	}
}

func (p *peer) sendSnapshot(j snapshotJob) {
	if p.isFar() {
		p.sendSeries(j)
		return
	}
	p.finishSnapshot(j, p.trySnapshot(j))
}

// finishSnapshot counts a snapshot's result and passes it to j.done, which must log any failure.
func (p *peer) finishSnapshot(j snapshotJob, err error) {
	switch {
	case replica.IsDelegation(j.m), errors.Is(err, replica.ErrBusy):
	case err == nil:
		p.t.metrics.snapshotsSent.Inc()
	default:
		p.t.metrics.snapshotsFailed.Inc()
	}
	if err != nil {
		err = p.t.wrapIfStopped(fmt.Errorf("send snapshot of group %d to %s: %w", j.group, p.node, err))
	}
	j.done(err)
}

func (p *peer) trySnapshot(j snapshotJob) error {
	dialled, _, err := p.t.dial(p.ctx, p.node, ConnSnapshot)
	if err != nil {
		return err
	}
	w := newSnapshotWriter(p, dialled.conn, nil)
	defer w.close()
	if err := w.awaitTurn(); err != nil {
		return err
	}
	return w.finalError(w.sendJob(j))
}

// sendJob opens the snapshot and writes it.
func (w *snapshotWriter) sendJob(j snapshotJob) error {
	head, err := j.header()
	if err != nil {
		return w.abort(err)
	}
	return w.send(head, j.body)
}

// header opens the snapshot and returns the body of its frameSnapHeader.
func (j *snapshotJob) header() (head []byte, err error) {
	if j.m.Snapshot, err = j.open(); err != nil {
		return nil, err
	}
	head = binary.BigEndian.AppendUint32(nil, uint32(j.group))
	if head, err = (proto.MarshalOptions{}).MarshalAppend(head, j.m); err != nil {
		return nil, fmt.Errorf("marshal header: %w", err)
	}
	if len(head) > maxSnapHeader {
		return nil, fmt.Errorf("header of %d bytes, the limit is %d", len(head), maxSnapHeader)
	}
	return head, nil
}

// snapshotWriter writes a snapshot's body in chunks.
type snapshotWriter struct {
	snapshotConn
	to     identity.NodeID
	ctx    context.Context // done when the transfer is aborted or complete
	cancel context.CancelFunc
	// keepConn is set if the next snapshot may use the connection.
	keepConn atomic.Bool

	helpers sync.WaitGroup
	turn    chan struct{} // buffered for the receiver's frameSnapTurn
	result  chan error
	// The channel `reading` is closed once the results of all earlier snapshots have been read. The channel `answered` is
	// closed once this snapshot's result has been read. If that result is a success, `accepted` is set first.
	reading, answered chan struct{}
	accepted          bool

	chunk []byte
	size  int64
	crc   uint32
	err   error // the connection's error
	// bodyErr is the error of the header or of the body function.
	bodyErr error
}

// newSnapshotWriter returns a writer for one snapshot. The last argument is the previous writer on the same connection, or nil.
func newSnapshotWriter(p *peer, conn net.Conn, previous *snapshotWriter) *snapshotWriter {
	w := &snapshotWriter{
		snapshotConn: p.t.newSnapshotConn(conn, p.t.cfg.SnapshotStall),
		turn:         make(chan struct{}, 1), result: make(chan error, 1), chunk: make([]byte, 0, chunkBytes),
		reading: make(chan struct{}), answered: make(chan struct{}), to: p.node,
	}
	if previous != nil {
		w.writing = previous.writing
	}
	w.ctx, w.cancel = context.WithCancel(p.ctx)
	w.helpers.Go(func() { w.readResult(previous) })
	w.helpers.Go(func() { w.keepAlive(w.ctx) })
	w.helpers.Go(w.closeOnCancel)
	return w
}

func (w *snapshotWriter) close() {
	w.cancel()
	w.helpers.Wait()
}

// closeOnCancel closes the connection when ctx is done, to interrupt a blocked write.
func (w *snapshotWriter) closeOnCancel() {
	<-w.ctx.Done()
	if !w.keepConn.Load() {
		w.t.closeConn(w.conn)
	}
}

// awaitTurn blocks until the receiver is ready for the header, or has refused the snapshot.
func (w *snapshotWriter) awaitTurn() error {
	select {
	case <-w.turn:
		return nil
	case err := <-w.result:
		if err == nil {
			err = fmt.Errorf("%w: a snapshot is accepted before it was sent", errFrame)
		}
		return err
	}
}

// finalError waits for the receiver's result and combines it with the error of sending. A rejection
// explains more than the broken pipe that follows it, so it takes precedence, unless the body
// function failed.
func (w *snapshotWriter) finalError(sent error) error {
	if sent != nil {
		giveUp := time.AfterFunc(w.t.cfg.Timeout, w.cancel)
		defer giveUp.Stop()
	}
	answer := <-w.result
	if sent == nil || errors.Is(answer, ErrSnapshot) && w.bodyErr == nil {
		return answer
	}
	return sent
}

// send writes the header, the body and the end frame, or an abort frame if body fails.
func (w *snapshotWriter) send(head []byte, body func(io.Writer) error) error {
	if err := w.writeFrame(frameSnapHeader, head); err != nil {
		return err
	}
	err := body(w)
	if err == nil {
		err = w.flush()
	}
	if w.err != nil {
		return w.err
	}
	if err != nil {
		return w.abort(err)
	}
	end := binary.BigEndian.AppendUint64(nil, uint64(w.size))
	return w.writeFrame(frameSnapEnd, binary.BigEndian.AppendUint32(end, w.crc))
}

// abort tells the receiver that the sender has failed with err, and returns err.
func (w *snapshotWriter) abort(err error) error {
	w.bodyErr = err
	return errors.Join(err, w.writeFrame(frameSnapAbort, []byte(truncateText(err.Error()))))
}

// Write sends bytes of the body. It blocks on the rate limit, the network and the receiver.
func (w *snapshotWriter) Write(b []byte) (int, error) {
	n := 0
	for n < len(b) {
		if w.err != nil {
			return n, w.err
		}
		take := min(len(b)-n, chunkBytes-len(w.chunk))
		w.chunk = append(w.chunk, b[n:n+take]...)
		n += take
		if len(w.chunk) == chunkBytes {
			w.err = w.flush()
		}
	}
	return n, w.err
}

func (w *snapshotWriter) flush() error {
	if len(w.chunk) == 0 {
		return w.err
	}
	if err := w.t.snapshotRate.wait(w.ctx, len(w.chunk)); err != nil {
		w.err = err
		return err
	}
	w.crc = crc32.Update(w.crc, castagnoli, w.chunk)
	w.size += int64(len(w.chunk))
	w.t.metrics.snapshotBytes.Add(float64(len(w.chunk)))
	w.err = w.writeFrame(frameSnapChunk, w.chunk)
	w.chunk = w.chunk[:0]
	return w.err
}

// readResult waits for the receiver's result. Until then the receiver must send keepalives, or the
// connection is closed.
func (w *snapshotWriter) readResult(previous *snapshotWriter) {
	err := errSeriesEnded
	follows := previous == nil || previous.succeeds()
	close(w.reading)
	if follows {
		err = w.awaitResult()
	}
	w.accepted = err == nil
	close(w.answered)
	w.result <- err
	if err != nil {
		w.cancel() // interrupts a blocked write
	}
}

func (w *snapshotWriter) awaitResult() error {
	buf := make([]byte, maxText+1)
	for {
		if err := w.conn.SetReadDeadline(time.Now().Add(w.t.allow(w.to, w.t.cfg.Timeout))); err != nil {
			return err
		}
		kind, body, err := readFrame(w.conn, buf, maxText+1)
		switch {
		case err != nil:
			return fmt.Errorf("wait for the answer: %w", noEOF(err))
		case kind == frameKeepalive:
		case kind == frameSnapTurn:
			cadence.Wake(w.turn)
		case kind == frameSnapResult && len(body) > 0 && body[0] == 0:
			return nil
		case kind == frameSnapResult && bytes.HasSuffix(body, []byte(replica.ErrBusy.Error())):
			return fmt.Errorf("%w: %w", ErrSnapshot, replica.ErrBusy)
		case kind == frameSnapResult && len(body) > 0:
			return fmt.Errorf("%w: %s", ErrSnapshot, body[1:])
		default:
			return fmt.Errorf("%w: kind %d where an answer should be", errFrame, kind)
		}
	}
}
