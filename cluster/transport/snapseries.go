package transport

import (
	"fmt"
	"sync"
	"time"

	"github.com/waystation/waystation/cluster/replica"
)

// If a snapshot in a series fails, the later snapshots of the series fail with errSeriesEnded. It wraps ErrBusy, so that they are retried.
var errSeriesEnded = fmt.Errorf("%w: an earlier one has failed: %w", ErrSnapshot, replica.ErrBusy)

// sendSeries sends j and the following snapshots on one connection, without waiting for each result. It reuses the
// connection because a new connection to a far peer needs many round trips to open and to reach full speed. The
// receiver still processes one snapshot at a time.
func (p *peer) sendSeries(j snapshotJob) {
	dialled, _, err := p.t.dial(p.ctx, p.node, ConnSnapshotSeries)
	if err != nil {
		p.finishSnapshot(j, err)
		return
	}
	defer p.t.closeConn(dialled.conn)
	var results sync.WaitGroup
	defer results.Wait()
	w := newSnapshotWriter(p, dialled.conn, nil)
	if err := w.awaitTurn(); err != nil {
		w.close()
		p.finishSnapshot(j, err)
		return
	}
	for {
		writer, job, sent := w, j, w.sendJob(j)
		results.Go(func() { p.finishInSeries(writer, job, sent) })
		if sent != nil {
			return
		}
		var more bool
		if j, more = p.nextInSeries(w); !more {
			return
		}
		w = newSnapshotWriter(p, dialled.conn, w)
	}
}

// finishInSeries waits for a snapshot's result. The last argument is the error from writing the snapshot.
func (p *peer) finishInSeries(w *snapshotWriter, j snapshotJob, sent error) {
	defer w.close()
	<-w.reading // a failure must not close the connection while earlier snapshots await their results
	err := w.finalError(sent)
	w.keepConn.Store(err == nil)
	p.finishSnapshot(j, err)
}

// nextInSeries waits for the next snapshot to send. It returns false if the series ends.
func (p *peer) nextInSeries(last *snapshotWriter) (j snapshotJob, ok bool) {
	select {
	case j = <-p.snapshots.items:
		return j, true
	case <-last.answered:
	}
	if !last.accepted {
		return j, false
	}
	select {
	case j = <-p.snapshots.items:
		return j, true
	case <-time.After(p.t.cfg.Timeout * 3 / 4): // end the series before the receiver times out
	case <-p.ctx.Done():
	}
	return j, false
}

// succeeds waits for the receiver's result, and reports whether it is a success.
func (w *snapshotWriter) succeeds() bool {
	<-w.answered
	return w.accepted
}

// awaitHeader blocks until the sender begins its next snapshot on this connection. A node receives only one snapshot at a time.
// Call awaitHeader before reserving the node for the next snapshot. Otherwise an idle connection would block other senders.
func (r *snapshotReader) awaitHeader() error {
	for {
		head, err := r.r.Peek(headerSize)
		if err != nil {
			return err
		}
		if h, _, err := parseHeader(head, maxSnapHeader); err != nil || h.kind != frameKeepalive {
			return err
		}
		if _, _, err := readFrame(r.r, nil, 0); err != nil {
			return err
		}
	}
}
