// Package wan makes in-memory connections behave like TCP over a long, lossy or cut link. It is meant for tests on the
// fake clock of testing/synctest. It does not model bandwidth or congestion.
package wan

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/waystation/waystation/internal/cadence"
)

// Link is the path between two hosts.
type Link struct {
	RoundTrip time.Duration
	// Loss is the probability that a write is delayed by a retransmission. Each retransmission is lost with the same probability.
	Loss float64
	// IsCut reports whether the link currently blocks all traffic. Connections stay open during a cut.
	IsCut func() bool
}

// minRetransmission is the least time that Linux adds to the round trip before it retransmits.
const minRetransmission = 200 * time.Millisecond

// Dial waits for the duration of a handshake, opens the connection, and wraps it so that its traffic crosses the link.
func (l Link) Dial(ctx context.Context, open func() (net.Conn, error)) (net.Conn, error) {
	if !l.pass(ctx, time.Now().Add(l.delay()+l.delay())) {
		return nil, ctx.Err()
	}
	far, err := open()
	if err != nil {
		return nil, err
	}
	near, inner := net.Pipe()
	go l.carry(far, inner)
	go l.carry(inner, far)
	return near, nil
}

// delay returns the one-way delay of a write, including any retransmissions. Their timeout doubles each time.
func (l Link) delay() time.Duration {
	d := l.RoundTrip / 2
	for timeout := l.RoundTrip + minRetransmission; rand.Float64() < l.Loss; timeout *= 2 {
		d += timeout
	}
	return d
}

// pass waits until the given time has passed and the link is not cut.
func (l Link) pass(ctx context.Context, due time.Time) bool {
	ok := cadence.Sleep(ctx, time.Until(due))
	for ok && l.IsCut() {
		ok = cadence.Sleep(ctx, l.RoundTrip+minRetransmission)
	}
	return ok
}

// lingerTime is how long a closed connection keeps trying to deliver its last bytes while the link is cut.
const lingerTime = 20 * time.Second

// carry copies the bytes of one direction in order, and applies the link's delay to them. At the end, it closes the writer.
func (l Link) carry(to io.WriteCloser, from io.Reader) {
	type segment struct {
		data []byte
		due  time.Time
	}
	segments := make(chan segment, 256)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var writer sync.WaitGroup
	writer.Go(func() {
		for s := range segments {
			if l.pass(ctx, s.due) && len(s.data) > 0 {
				_, _ = to.Write(s.data) // if the connection is closed, the goroutine for the other direction notices it
			}
		}
		_ = to.Close()
	})
	buf := make([]byte, 16<<10)
	for err := error(nil); err == nil; {
		var n int
		n, err = from.Read(buf)
		segments <- segment{bytes.Clone(buf[:n]), time.Now().Add(l.delay())}
	}
	close(segments)
	defer time.AfterFunc(lingerTime, func() { cancel(); _ = to.Close() }).Stop()
	writer.Wait()
}
