package link

import (
	"bytes"
	"context"
	"io"
	"time"

	"github.com/waystation/waystation/internal/alarm"
	"github.com/waystation/waystation/internal/cadence"
)

const (
	chunkSize = 64 << 10
	// maxChunks limits the number of chunks that a stream buffers.
	maxChunks = 1024
)

type chunk struct {
	data    []byte
	err     error
	arrival time.Time
}

// stream is a reader whose bytes are delayed by a line.
type stream struct {
	ctx    context.Context
	cancel context.CancelFunc
	alarm  *alarm.Alarm
	chunks chan chunk // closed when fill has returned
	rest   chunk
}

// Carry wraps a reader, and applies the line's delay and bandwidth limit to it. No data is dropped. Close waits for any
// pending read of the wrapped reader.
func (l *Line) Carry(ctx context.Context, in io.Reader) (io.ReadCloser, error) {
	a, err := alarm.New()
	if err != nil {
		return nil, err
	}
	s := &stream{alarm: a, chunks: make(chan chunk, maxChunks)}
	s.ctx, s.cancel = context.WithCancel(ctx)
	go s.fill(l, in)
	return s, nil
}

// fill queues chunks from the reader until a read fails. When the router's buffer is full, it pauses instead of dropping data.
func (s *stream) fill(l *Line, in io.Reader) {
	defer close(s.chunks)
	b := make([]byte, chunkSize)
	for {
		n, err := in.Read(b)
		l.mu.Lock()
		c, queued := chunk{bytes.Clone(b[:n]), err, l.transmit(n)}, time.Until(l.idleAt)
		l.mu.Unlock()
		select {
		case s.chunks <- c:
		case <-s.ctx.Done():
			return
		}
		if err != nil || !cadence.Sleep(s.ctx, queued-routerBuffer) {
			return
		}
	}
}

func (s *stream) Read(b []byte) (int, error) {
	if len(s.rest.data) == 0 && s.rest.err == nil {
		var open bool
		if s.rest, open = <-s.chunks; !open {
			return 0, io.ErrClosedPipe
		}
		waitUntil(s.alarm, s.rest.arrival)
	}
	n := copy(b, s.rest.data)
	if s.rest.data = s.rest.data[n:]; len(s.rest.data) > 0 {
		return n, nil
	}
	return n, s.rest.err
}

func (s *stream) Close() error {
	s.cancel()
	for range s.chunks { //nolint:revive // until it is closed
	}
	return s.alarm.Close()
}
