package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/cpulabel"
)

const (
	// appendFrameBytes is the size at which a frame accepts no more appends. It also limits how much of the log is
	// read in one replica's turn.
	appendFrameBytes = 256 << 10
	// appendKeepalives is the number of keepalives that each end of an append connection sends per
	// Config.WriteTimeout.
	appendKeepalives = 5
)

var errOverwritten = errors.New("the entries were overwritten")

// startAppends starts appendLoop and the receivers' loops for the lifetime of a raft connection. The returned function stops
// them and does not wait. Otherwise a handshake that hangs on a broken link would delay the next raft connection.
func (p *peer) startAppends(receivers int) (stop func()) {
	ctx, stop := context.WithCancel(p.ctx)
	p.t.running.Go(func() { p.appendLoop(ctx) })
	cadence.Wake(p.outbox.farWakeup)
	for _, r := range p.outbox.setReceivers(receivers) {
		p.t.running.Go(func() { p.receiverLoop(ctx, r) })
	}
	return stop
}

// appendLoop keeps an append connection open while the peer is far. It runs until ctx ends.
func (p *peer) appendLoop(ctx context.Context) {
	cpulabel.Set()
	for ctx.Err() == nil && cadence.Receive(ctx, p.outbox.farWakeup) {
		if !p.outbox.usesFarQueue() {
			continue
		}
		if err := p.sendAppends(ctx); err != nil && ctx.Err() == nil {
			p.dropAll(p.outbox.drainFarQueue(false), dropBroken)
			p.logAppends(ctx, err)
			cadence.Sleep(ctx, p.t.cfg.BackoffMin)
		}
	}
}

// logAppends logs the failure of an append connection, unless the raft connection has ended too.
func (p *peer) logAppends(ctx context.Context, err error) {
	if ctx.Err() == nil {
		p.t.logThrottle.loggerFor("appends "+p.node.String()).Info("no connection for appends", "node", p.node, "err", err)
	}
}

// dialAppends tries to open an append connection until ctx ends. After a failed attempt, the appends fall back to the raft
// connection. Without this fallback only heartbeats would arrive, so the leader could neither commit nor be replaced.
func (p *peer) dialAppends(ctx context.Context) (net.Conn, error) {
	defer p.farness.undialable.Store(false)
	for pause := (cadence.Backoff{Min: p.t.cfg.BackoffMin, Max: p.t.cfg.BackoffMax}); ; {
		dialled, _, err := p.t.dial(ctx, p.node, ConnAppends)
		switch {
		case err == nil:
			return dialled.conn, nil
		case ctx.Err() != nil:
			return nil, err
		}
		p.farness.undialable.Store(true)
		p.dropAll(p.outbox.drainFarQueue(true), dropBroken)
		p.logAppends(ctx, err)
		if err := cadence.Wait(ctx, pause.Next()); err != nil {
			return nil, err
		}
	}
}

// appendWriter writes the frames of one append connection. A write has no deadline, because a large
// message may take any time on a narrow link. The receiver's keepalives show that bytes arrive.
type appendWriter struct {
	frameWriter
	p        *peer
	wakeup   chan struct{}
	far      bool // the connection ends when the peer is no longer far; a receiver's ends when the peer becomes far
	messages []queuedMessage
}

// sendAppends opens an append connection, and sends the messages of the far queue until the peer is near again or the connection fails.
func (p *peer) sendAppends(ctx context.Context) error {
	conn, err := p.dialAppends(ctx)
	if err != nil {
		return err
	}
	p.routeAppends()
	w := &appendWriter{frameWriter: frameWriter{conn: conn}, p: p, wakeup: p.outbox.farWakeup, far: true}
	limitUnsent(w.conn, appendFrameBytes)
	return w.run(ctx, &p.appendLinks[0], w.drain)
}

// run calls drain after each wake-up, until the connection fails or is no longer needed. It then closes the connection.
func (w *appendWriter) run(ctx context.Context, link *linkMeter, drain func() error) error {
	link.begin(func() (tcpInfo, bool) { return readTCPInfo(w.conn) })
	ctx, cancel := context.WithCancelCause(ctx)
	var helpers sync.WaitGroup
	defer helpers.Wait()
	defer cancel(nil)
	helpers.Go(func() {
		<-ctx.Done()
		link.end()
		w.p.t.closeConn(w.conn)
	})
	if err := w.conn.SetDeadline(time.Time{}); err != nil {
		return err
	}
	helpers.Go(func() { cancel(w.readKeepalives()) })
	if err := w.writeLoop(ctx, drain); err != nil {
		cancel(err)
	}
	return context.Cause(ctx)
}

func (w *appendWriter) readKeepalives() error {
	for {
		if err := w.conn.SetReadDeadline(time.Now().Add(w.p.t.cfg.WriteTimeout)); err != nil {
			return err
		}
		if _, _, err := readFrame(w.conn, nil, 0); err != nil {
			return fmt.Errorf("wait for keepalive: %w", err)
		}
	}
}

func (w *appendWriter) writeLoop(ctx context.Context, drain func() error) error {
	idle := time.NewTicker(w.p.t.cfg.WriteTimeout / appendKeepalives)
	defer idle.Stop()
	for ctx.Err() == nil {
		if err := drain(); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
		case <-w.wakeup:
		case <-idle.C:
			if w.p.outbox.usesFarQueue() != w.far {
				return nil
			}
			if _, err := w.conn.Write(appendFrame(nil, frameKeepalive)); err != nil {
				return err
			}
		}
	}
	return nil
}

// drain writes frames until the far queue is empty.
func (w *appendWriter) drain() error {
	t := w.p.t
	for began := t.now(); ; {
		messages := w.nextFrame()
		if len(messages) == 0 {
			return nil
		}
		if _, err := w.writeFrame(messages); err != nil {
			return err
		}
		if t.now()-began >= narrowDelay {
			w.p.markFar()
		}
	}
}

// writeFrame writes the messages as one frame, or drops them.
func (w *appendWriter) writeFrame(messages []queuedMessage) (size int, err error) {
	pieces, size, err := w.encode(messages)
	if err == nil {
		err = w.writePieces(pieces, size)
	}
	if err != nil {
		w.p.dropAll(messages, dropBroken)
		return 0, fmt.Errorf("write %d appends: %w", len(messages), err)
	}
	w.p.t.metrics.countSent(len(messages), size)
	return size, nil
}

// nextFrame takes the messages of one frame from the far queue.
func (w *appendWriter) nextFrame() (messages []queuedMessage) {
	for bytes := 0; bytes < min(appendFrameBytes, w.p.t.cfg.FrameBytes) && len(messages) < maxMessages; {
		run, ok := w.p.outbox.takeRun()
		if !ok {
			break
		}
		if run.entryTerm != 0 && w.readEntries(&run) != nil {
			w.p.t.drop(run.queuedMessage, dropFull) // raft resends the entries that the replica still needs
			continue
		}
		messages, bytes = append(messages, run.queuedMessage), bytes+run.size
	}
	return messages
}

// readEntries loads the run's first entries from the log, and puts the rest of the run back into the far queue. The leadership
// may have ended meanwhile, but that is harmless, because raft guarantees that entries with equal index and term are identical.
func (w *appendWriter) readEntries(run *appendRun) error {
	entries, err := w.p.t.cfg.Entries(run.group, run.m.GetIndex()+1, run.last+1, appendFrameBytes)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(entries, func(e *pb.Entry) bool { return e.GetTerm() != run.entryTerm }) {
		return errOverwritten
	}
	if reached := run.m.GetIndex() + uint64(len(entries)); reached < run.last {
		rest := *run
		rest.m = appendAfter(run.m, reached, run.entryTerm)
		w.p.outbox.putBack(rest)
	}
	run.m.Entries = entries
	run.size = sizeMessage(run.m)
	return nil
}

// steadyReader reads from a connection for as long as bytes keep arriving, however long a frame takes. It fails
// if no byte arrives within the timeout.
type steadyReader struct {
	net.Conn
	timeout time.Duration
}

func (r steadyReader) Read(b []byte) (int, error) {
	if err := r.SetReadDeadline(time.Now().Add(r.timeout)); err != nil {
		return 0, err
	}
	return r.Conn.Read(b)
}

// serveAppends receives appends until the connection breaks or stalls.
func (t *Transport) serveAppends(conn net.Conn, h Hello) {
	ctx, cancel := context.WithCancel(t.ctx)
	var helper sync.WaitGroup
	back := t.newSnapshotConn(conn, t.cfg.WriteTimeout)
	helper.Go(func() { back.keepAliveEvery(ctx, t.cfg.WriteTimeout/appendKeepalives) })
	t.serveRaft(steadyReader{conn, t.cfg.WriteTimeout}, h)
	cancel()
	_ = withoutTLS(conn).Close() // interrupts a blocked write
	helper.Wait()
}
