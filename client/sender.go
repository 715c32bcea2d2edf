package client

import (
	"context"
	"errors"
	"time"

	"github.com/waystation/waystation/client/internal/order"
	"github.com/waystation/waystation/internal/prefetch"
	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	// While maxUnansweredFrames frames are unanswered, a frame of fewer than smallFramePackets is
	// held back. The answers arrive soon, and callers respond to them with more packets. Without
	// this, a sender that is faster than its callers sends one frame per packet, which costs both
	// sides three times as much.
	maxUnansweredFrames = 4
	smallFramePackets   = 64
	// maxCoalesceDelay limits that wait. The unanswered frames may all be waiting for one slow
	// partition, which must not delay other repositories.
	maxCoalesceDelay = 2 * time.Millisecond
	// answerTimeout closes a stream that has tries in flight and receives nothing. It is longer
	// than any wait for a leader.
	answerTimeout = 30 * time.Second
	// failoverTimeout replaces answerTimeout if there is another node to fail over to. A healthy
	// node refuses at once what it cannot accept, and a node that has lost its majority or its
	// leader reports that within about a second.
	failoverTimeout = 2 * time.Second
	// lossyBytesPerRoundTrip is the approximate throughput of TCP on a link that loses 1 % of its segments.
	lossyBytesPerRoundTrip = 16 << 10
)

// patience returns how long to wait for an answer from addr: a fixed timeout plus the network time
// for the request's size.
func (c *Client) patience(addr string, bytes int) time.Duration {
	return c.cfg.failoverTimeout + time.Duration(4+bytes/lossyBytesPerRoundTrip)*c.nodes.RoundTrip(addr)
}

var (
	errStreamSilent   = errors.New("the node did not answer in time")
	errForeignCluster = errors.New("the address belongs to a node of another cluster")
)

// publishFrame is one PublishStreamRequest under construction. Its tries are in the order of their
// stream indexes.
type publishFrame struct {
	tries    []order.Try[*pendingPacket]
	maxBytes int     // upper bound of the encoded size
	encoded  *[]byte // the encoded frame, in a buffer from the client's pool
}

// run is the sender goroutine. It lives as long as one gRPC stream.
func (s *nodeStream) run() {
	answered, err := s.serve()
	s.onEnded(answered, explainUnreachable(s.addr, err))
}

// serve opens a stream and sends on it until it breaks. It reports whether any result arrived.
func (s *nodeStream) serve() (answered bool, err error) {
	c := s.p.c
	conn, err := s.p.conns.connTo(s.addr)
	if err != nil {
		return false, err
	}
	conn.Connect()
	c.nodes.Await(c.ctx, s.addr) // the client's first call chooses its cluster, so the nodes must have stated theirs
	ctx, cancel := context.WithCancelCause(c.ctx)
	defer cancel(nil)
	node := waystationv1.NewWaystationClient(conn)
	stream, err := node.PublishStream(ctx)
	if err != nil {
		return false, fromStatus(ctx, err)
	}
	if err := c.checkPin(ctx, node, s.addr); err != nil {
		return false, err
	}
	s.onOpened()
	c.startDiscovery()
	watchdog := s.startWatchdog(cancel)
	defer watchdog.Stop()
	var recvErr error
	broken, packing := make(chan struct{}), &packingSupport{known: make(chan struct{})}
	go func() {
		defer close(broken)
		answered, recvErr = s.receive(stream, packing)
		cancel(recvErr) // close the stream if the receiver stopped for its own reasons
	}()
	s.send(codec.NewFrameSender(stream, c.pool), packing, broken)
	<-broken
	if errors.Is(context.Cause(ctx), errStreamSilent) {
		recvErr = errStreamSilent
	}
	if errors.Is(recvErr, errForeignCluster) {
		return answered, recvErr
	}
	return answered, fromStatus(c.ctx, recvErr)
}

// send sends frames until the stream breaks or the client is closed.
func (s *nodeStream) send(frames *codec.FrameSender, packing *packingSupport, broken <-chan struct{}) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	var f publishFrame
	var sent uint64
	for s.nextFrame(&f, timer, broken) {
		sent += uint64(len(f.tries))
		s.sent.Store(sent)
		if frames.Send(f.encoded, frames.Remote() && packing.accepted(len(*f.encoded), broken)) != nil {
			return // the stream has ended; only the receiver gets the reason
		}
		clear(f.tries)
		f.tries, f.maxBytes, f.encoded = f.tries[:0], 0, nil
	}
}

// nextFrame blocks until f holds an encoded frame. It returns false once the stream is broken or
// the client is closed.
func (s *nodeStream) nextFrame(f *publishFrame, timer *time.Timer, broken <-chan struct{}) bool {
	for waited := false; ; {
		wait, lingers, gathered := s.tryBuildFrame(f, waited)
		if gathered {
			return true
		}
		wakeup := s.wakeup
		if lingers {
			wakeup = nil // new packets must not cut the linger short
		}
		var timeout <-chan time.Time
		if wait > 0 {
			timer.Reset(wait)
			timeout = timer.C
		}
		select {
		case <-wakeup:
		case <-timeout:
			waited = true
		case <-broken:
			return false
		case <-s.p.c.ctx.Done():
			return false
		}
	}
}

// tryBuildFrame calls tryGather and encodes the frame, if there is one.
func (s *nodeStream) tryBuildFrame(f *publishFrame, waited bool) (wait time.Duration, lingers, gathered bool) {
	s.p.encodeMu.RLock()
	defer s.p.encodeMu.RUnlock()
	if wait, lingers, gathered = s.tryGather(f, waited); gathered {
		f.encoded = s.p.encodeFrame(f)
	}
	return wait, lingers, gathered
}

// tryGather gathers ready packets into f. It holds a small frame back unless the sender has already
// waited. Without a frame, wait is the longest time to sleep (0 means until woken), and lingers
// reports whether that wait is WithLinger's.
func (s *nodeStream) tryGather(f *publishFrame, waited bool) (wait time.Duration, lingers, gathered bool) {
	cfg := &s.p.c.cfg
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	switch {
	case s.ready.head == nil, !s.usable():
	case !waited && cfg.linger > 0 && s.newPackets < cfg.framePackets:
		wait, lingers = cfg.linger, true
	case !waited && s.unansweredFrames >= maxUnansweredFrames && s.newPackets < smallFramePackets:
		wait = maxCoalesceDelay
	default:
		if s.inFlight.Len() == 0 {
			s.waitingSince, s.largestFrame = time.Now(), 0
		}
		s.gather(f)
		s.largestFrame = max(s.largestFrame, f.maxBytes)
		if gathered = len(f.tries) > 0; gathered {
			s.unansweredFrames++
		}
	}
	s.senderIdle = !gathered
	return wait, lingers, gathered
}

// gather fills f from the ready lanes, round-robin. The caller holds p.mu.
func (s *nodeStream) gather(f *publishFrame) {
	p := s.p
	maxPackets := p.c.cfg.framePackets
	if p.isolate {
		if p.inFlight() > 0 {
			return
		}
		maxPackets = 1
	}
	overhead := positionOverhead + len(p.c.producer)
	for len(f.tries) < maxPackets {
		l := s.ready.pop()
		if l == nil {
			break
		}
		l.inReadyList = false
		prefetch.Object(s.ready.head)
		full := s.gatherLane(f, l, maxPackets, overhead)
		p.markReady(l)
		if full {
			break
		}
	}
	s.newPackets = 0
}

// gatherLane adds the packets of one lane to f, and reports whether f is full.
func (s *nodeStream) gatherLane(f *publishFrame, l *publishLane, maxPackets, overhead int) (full bool) {
	for len(f.tries) < maxPackets {
		pkt, ok := l.Peek()
		if !ok {
			return false
		}
		size := pkt.size + overhead
		if len(f.tries) > 0 && f.maxBytes+size > s.p.c.cfg.frameBytes {
			return true
		}
		t := l.Take()
		s.inFlight.Put(sentTry{lane: l, packet: t.Payload, key: t.Key, generation: l.generation})
		f.tries = append(f.tries, t)
		f.maxBytes += size
	}
	return true
}

// encodeFrame encodes f into a pooled buffer. The caller holds p.encodeMu.
func (p *publisher) encodeFrame(f *publishFrame) *[]byte {
	buf := p.c.pool.Get(f.maxBytes)
	b := (*buf)[:0]
	for i := range f.tries {
		t := &f.tries[i]
		f.prefetch(i)
		fields := &t.Payload.fields
		fields.Epoch, fields.Sequence = t.Epoch, t.Sequence
		b = wire.AppendFramePacket(b, fields)
	}
	*buf = b
	return buf
}

// prefetch loads the packets after index i into the CPU cache: first their structs, then their
// contents.
func (f *publishFrame) prefetch(i int) {
	if next := i + 4; next < len(f.tries) {
		prefetch.Object(f.tries[next].Payload)
	}
	if next := i + 2; next < len(f.tries) {
		prefetch.Slice(f.tries[next].Payload.fields.Content)
	}
}
