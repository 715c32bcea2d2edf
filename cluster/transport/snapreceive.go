package transport

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
)

// ErrSnapshot means that the receiver rejected a snapshot. The error that wraps it has the
// receiver's reason as text.
var ErrSnapshot = errors.New("snapshot not taken")

// errWithdrawn means that a sender gave up between its turn and the header. It reports the reason
// itself.
var errWithdrawn = errors.New("the sender has withdrawn the snapshot")

// serveSnapshots receives one snapshot or, on a ConnSnapshotSeries, several in a row until one fails or the sender closes.
func (t *Transport) serveSnapshots(conn net.Conn, h Hello) {
	in := readerOf(steadyReader{conn, t.allow(h.Node, t.cfg.Timeout)})
	for follows := false; !follows || h.Kind == ConnSnapshotSeries; follows = true {
		r := &snapshotReader{snapshotConn: t.newSnapshotConn(conn, t.cfg.WriteTimeout), r: in, follows: follows, uncounted: follows}
		if !t.serveSnapshot(r, h) {
			return
		}
	}
}

// serveSnapshot receives one snapshot, sends the result, and reports whether it was a success.
func (t *Transport) serveSnapshot(r *snapshotReader, h Hello) bool {
	ctx, cancel := context.WithCancel(t.ctx)
	var helper sync.WaitGroup
	helper.Go(func() { r.keepAlive(ctx) })
	g, err := t.receiveSnapshot(r, h)
	cancel()
	helper.Wait()
	if err != nil {
		if !r.uncounted && !errors.Is(err, replica.ErrBusy) && !errors.Is(err, errWithdrawn) {
			t.metrics.snapshotsFailed.Inc()
			t.logThrottle.loggerFor("snapshot "+h.Node.String()).Warn("snapshot not taken", "group", g, "node", h.Node, "bytes", r.size, "err", err)
		}
		_ = r.writeFrame(frameSnapResult, append([]byte{1}, truncateText(err.Error())...)) // best effort
		return false
	}
	if !r.uncounted {
		t.metrics.snapshotsReceived.Inc()
		t.cfg.Logger.Debug("snapshot taken", "group", g, "node", h.Node, "bytes", r.size)
	}
	return r.writeFrame(frameSnapResult, []byte{0}) == nil
}

func (t *Transport) receiveSnapshot(r *snapshotReader, h Hello) (storage.RaftGroupID, error) {
	if r.follows {
		if err := r.awaitHeader(); err != nil {
			return 0, err
		}
	}
	if err := t.takeSnapshotTurn(); err != nil {
		return 0, err
	}
	defer func() { <-t.snapshotTurn }()
	if !r.follows {
		if err := r.writeFrame(frameSnapTurn, nil); err != nil {
			return 0, err
		}
	}
	g, m, err := r.readHeader()
	if err != nil {
		return g, err
	}
	r.uncounted = replica.IsDelegation(m)
	if from := replica.SnapshotSender(m); !t.checkOrigin(g, from, h.Node) {
		return g, fmt.Errorf("replica %d is not on node %s", from, h.Node)
	}
	if err := t.cfg.ReceiveSnapshot(h.Node, g, m, r); err != nil {
		return g, err
	}
	if !r.complete {
		// A callback that knows the body's length may not have read the end frame.
		_, _ = r.Read(make([]byte, 1)) // r.complete shows the result
	}
	if !r.complete {
		return g, fmt.Errorf("body was not read to its end, only %d bytes", r.size)
	}
	return g, nil
}

// takeSnapshotTurn waits until no other snapshot is being received, for at most
// Config.SnapshotWait. The limit lets the sender serve other receivers meanwhile.
func (t *Transport) takeSnapshotTurn() error {
	select {
	case t.snapshotTurn <- struct{}{}:
		return nil
	case <-t.ctx.Done():
		return ErrStopped
	case <-time.After(t.cfg.SnapshotWait):
		return replica.ErrBusy
	}
}

// snapshotReader reads a snapshot's body from its frames.
type snapshotReader struct {
	snapshotConn
	r *bufio.Reader

	chunk    []byte // unread rest of the current chunk; points into buf
	buf      []byte
	size     int64
	crc      uint32
	err      error
	complete bool // the whole body arrived and was verified
	// follows is true if this snapshot is not the first snapshot on its connection.
	follows bool
	// uncounted is true if the metrics must ignore this transfer. That applies to a delegation, which only asks this node to send a
	// snapshot. It also applies before the next header of a series arrives, because the sender may close the connection instead.
	uncounted bool
}

func (r *snapshotReader) readHeader() (storage.RaftGroupID, *pb.Message, error) {
	kind, body, err := r.nextFrame(maxSnapHeader)
	if err != nil {
		return 0, nil, fmt.Errorf("read header: %w", err)
	}
	if kind == frameSnapAbort {
		return 0, nil, errWithdrawn
	}
	return parseSnapHeader(kind, body)
}

func parseSnapHeader(kind frameKind, body []byte) (storage.RaftGroupID, *pb.Message, error) {
	if kind != frameSnapHeader || len(body) < 4 {
		return 0, nil, fmt.Errorf("%w: kind %d of %d bytes where a snapshot's header should be", errFrame, kind, len(body))
	}
	g, m := storage.RaftGroupID(binary.BigEndian.Uint32(body)), new(pb.Message)
	if err := proto.Unmarshal(body[4:], m); err != nil {
		return g, nil, fmt.Errorf("%w: header: %w", errFrame, err)
	}
	if m.GetType() != pb.MsgSnap && !replica.IsDelegation(m) {
		return g, nil, fmt.Errorf("%w: header is a %s", errFrame, m.GetType())
	}
	return g, m, nil
}

// Read returns io.EOF only after the whole body has arrived intact.
func (r *snapshotReader) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, r.err
	}
	for len(r.chunk) == 0 && r.err == nil {
		r.err = r.fill()
	}
	if r.err != nil {
		return 0, r.err
	}
	n := copy(b, r.chunk)
	r.chunk = r.chunk[n:]
	return n, nil
}

func (r *snapshotReader) fill() error {
	kind, body, err := r.nextFrame(chunkBytes)
	if err != nil {
		return err
	}
	switch kind {
	case frameSnapChunk:
		r.chunk = body
		r.size += int64(len(body))
		r.crc = crc32.Update(r.crc, castagnoli, body)
		return nil
	case frameSnapEnd:
		return r.verifyEnd(body)
	case frameSnapAbort:
		return fmt.Errorf("sender gave up: %s", body)
	default:
		return fmt.Errorf("%w: kind %d on a snapshot connection", errFrame, kind)
	}
}

func (r *snapshotReader) verifyEnd(body []byte) error {
	if len(body) != 12 || binary.BigEndian.Uint64(body) != uint64(r.size) || binary.BigEndian.Uint32(body[8:]) != r.crc {
		return fmt.Errorf("%w: body ends after %d bytes with another checksum or size: %x", errFrame, r.size, body)
	}
	r.complete = true
	return io.EOF
}

// nextFrame returns the next frame that is not a keepalive.
func (r *snapshotReader) nextFrame(limit int) (frameKind, []byte, error) {
	for {
		if err := r.conn.SetReadDeadline(time.Now().Add(r.t.cfg.Timeout)); err != nil {
			return 0, nil, err
		}
		kind, body, err := readFrame(r.r, r.buf, limit)
		if err != nil {
			return 0, nil, r.t.wrapIfStopped(noEOF(err))
		}
		if cap(body) > cap(r.buf) {
			r.buf = body[:cap(body)]
		}
		if kind != frameKeepalive {
			return kind, body, nil
		}
	}
}
