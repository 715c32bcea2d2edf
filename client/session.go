package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/client/internal/order"
	"github.com/waystation/waystation/internal/prefetch"
	"github.com/waystation/waystation/messages/codec"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/messages/wire"
)

const (
	// A small frame is held back while maxUnansweredFrames frames have no answer: their
	// answers come in a moment and bring packets with them. Without that, a sender
	// that is quicker than its callers makes a frame of each packet, which costs
	// three times as much on both sides.
	maxUnansweredFrames = 4
	smallFramePackets   = 64
	// maxCoalesceDelay ends that, as the frames ahead may all wait for one partition, which
	// is no business of the other repositories.
	maxCoalesceDelay = 2 * time.Millisecond
	// answerTimeout ends a stream on which something was sent and nothing is
	// answered, neither accepted nor refused. Above any wait for a leader.
	answerTimeout = 30 * time.Second
	// failoverTimeout is the same where there is another node to go on at: one that
	// lives refuses what it cannot take at once, and one that lost its majority or
	// its leader says so within about a second.
	failoverTimeout = 2 * time.Second
)

var (
	errStreamSilent   = errors.New("no answer for too long")
	errForeignCluster = errors.New("the address is that of another cluster's node")
)

// run serves one stream from its beginning to its end.
func (s *nodeStream) run() {
	answered, err := s.serve()
	s.onEnded(answered, explainUnreachable(s.addr, err))
}

// serve opens a serve and sends on it until it breaks. It says whether any
// answer came.
func (s *nodeStream) serve() (answered bool, err error) {
	c := s.p.c
	conn, err := s.p.conns.connTo(s.addr)
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithCancelCause(c.ctx)
	defer cancel(nil)
	stream, err := waystationv1.NewWaystationClient(conn).PublishStream(ctx)
	if err != nil {
		return false, fromStatus(ctx, err)
	}
	s.onOpened()
	c.startDiscovery()
	watchdog := s.startWatchdog(cancel)
	defer watchdog.Stop()
	var recvErr error
	broken := make(chan struct{})
	go func() {
		defer close(broken)
		answered, recvErr = s.receive(stream, watchdog)
		cancel(recvErr) // where the stream itself did not end
	}()
	s.send(stream, broken)
	<-broken
	if errors.Is(context.Cause(ctx), errStreamSilent) {
		recvErr = errStreamSilent
	}
	if errors.Is(recvErr, errForeignCluster) {
		return answered, recvErr
	}
	return answered, fromStatus(c.ctx, recvErr)
}

// send sends what gathers, until the stream breaks or the client is closed.
func (s *nodeStream) send(stream grpc.ClientStream, broken <-chan struct{}) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	var f publishFrame
	var sent uint64
	for s.nextFrame(&f, timer, broken) {
		sent += uint64(len(f.tries))
		s.sent.Store(sent)
		if stream.SendMsg(f.raw) != nil {
			return // it ended the stream, and only the receiver learns why
		}
		clear(f.tries)
		f.tries, f.maxBytes, f.raw = f.tries[:0], 0, nil
	}
}

// encodeFrame writes a frame into a buffer that goes back to the pool when gRPC
// has sent it. The caller holds p.encode.
func (p *publisher) encodeFrame(f *publishFrame) *codec.Raw {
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
	return &codec.Raw{Bytes: b, Release: func() { p.c.pool.Put(buf) }}
}

// prefetch has the packets behind the one at i fetched from memory: first what is known of them, then their contents.
func (f *publishFrame) prefetch(i int) {
	if next := i + 4; next < len(f.tries) {
		prefetch.Object(f.tries[next].Payload)
	}
	if next := i + 2; next < len(f.tries) {
		prefetch.Slice(f.tries[next].Payload.fields.Content)
	}
}

// receive takes answers until the stream ends.
func (s *nodeStream) receive(stream grpc.ClientStream, watchdog *time.Timer) (answered bool, err error) {
	var raw codec.Raw
	var results []streamResult
	var routes []byte
	var done []completion
	for {
		if err := stream.RecvMsg(&raw); err != nil {
			return answered, err
		}
		watchdog.Reset(s.silenceLimit())
		if results, routes, err = parseResults(results[:0], raw.Bytes); err != nil {
			return answered, err
		}
		answered = answered || len(results) > 0
		sent := s.sent.Load()
		for i := range results {
			if results[i].index >= sent {
				return answered, fmt.Errorf("answer to packet %d of the stream, of %d sent", results[i].index, sent)
			}
		}
		if len(results) > 0 {
			done = s.handleResults(results, done[:0])
			s.p.complete(done)
			clear(done)
		}
		if routes != nil {
			if err := s.handleRoutes(routes); err != nil {
				return answered, err
			}
		}
	}
}

// handleRoutes takes in who leads what, as the node at the other end knows.
func (s *nodeStream) handleRoutes(routes []byte) error {
	var r waystationv1.Routes
	if err := proto.Unmarshal(routes, &r); err != nil {
		return fmt.Errorf("parse routes: %w", err)
	}
	if !validRoutes(&r) {
		return nil // it forwards all the same
	}
	if !s.p.c.mergeRoutes(&r, s.isSeed) {
		return errForeignCluster
	}
	s.onIdentified(r.GetClusterId(), r.GetNodeId())
	return nil
}

// startWatchdog ends a stream on which nothing is answered any more.
func (s *nodeStream) startWatchdog(cancel context.CancelCauseFunc) *time.Timer {
	var t *time.Timer
	t = time.AfterFunc(time.Hour, func() {
		s.p.mu.Lock()
		silent := s.inFlight.Len() > 0
		limit := s.silenceLimit()
		left := limit - time.Since(s.waitingSince)
		s.p.mu.Unlock()
		switch {
		case silent && left <= 0:
			cancel(errStreamSilent)
		case silent:
			t.Reset(left)
		default:
			t.Reset(limit)
		}
	})
	t.Reset(s.silenceLimit())
	return t
}

// silenceLimit is how long a stream may be silent.
func (s *nodeStream) silenceLimit() time.Duration {
	if s.p.conns.hasAlternatives() {
		return s.p.c.cfg.failoverTimeout
	}
	return answerTimeout
}

// nextFrame blocks until there is something to send, which it gathers into f. It
// returns false once the stream broke or the client is closed.
func (s *nodeStream) nextFrame(f *publishFrame, timer *time.Timer, broken <-chan struct{}) bool {
	for waited := false; ; {
		wait, lingers, gathered := s.tryBuildFrame(f, waited)
		if gathered {
			return true
		}
		wakeup := s.wakeup
		if lingers {
			wakeup = nil // what comes meanwhile is what it waits for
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

// tryBuildFrame gathers and encodes if there is anything.
func (s *nodeStream) tryBuildFrame(f *publishFrame, waited bool) (wait time.Duration, lingers, gathered bool) {
	s.p.encodeMu.RLock()
	defer s.p.encodeMu.RUnlock()
	if wait, lingers, gathered = s.tryGather(f, waited); gathered {
		f.raw = s.p.encodeFrame(f)
	}
	return wait, lingers, gathered
}

// tryGather gathers if there is anything, and a small frame only if it waited. Otherwise
// it says how long to sleep at most, 0 for without an end, and whether that is the
// linger.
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
			s.waitingSince = time.Now()
		}
		s.gather(f)
		if gathered = len(f.tries) > 0; gathered {
			s.unansweredFrames++
		}
	}
	s.senderIdle = !gathered
	return wait, lingers, gathered
}

// isolateInvalid: the relay ended the stream because of something in it. Sent alone, the
// packet that it does not bear shows itself and ends with the relay's error.
func (p *publisher) isolateInvalid(s *nodeStream, err error, done []completion) []completion {
	if !p.isolate {
		p.isolate = s.inFlight.Len() > 0
		return done
	}
	var at *sentTry
	s.inFlight.Each(func(t sentTry) { at = &t })
	if at == nil {
		return done
	}
	p.isolate = false
	if pkt, ended := at.lane.Answer(at.key, order.Answer{Verdict: order.Refused}); ended {
		done = append(done, p.finish(pkt, Receipt{}, err))
		done = p.failRestOfBatch(pkt, done)
		done = p.advance(at.lane, done)
	}
	return done
}

// failAll ends everything that waits with an error that another try cannot mend.
func (p *publisher) failAll(err error) {
	var e *Error
	_ = errors.As(err, &e)
	p.giveUp(func(pkt *pendingPacket) bool {
		pkt.lastRefusal = e
		return true
	})
}

// stopAll ends everything, as the client is closed.
func (p *publisher) stopAll() {
	p.mu.Lock()
	var done []completion
	for l := range p.lanes.All() {
		l.Stop()
		done = p.collectEnded(l, done)
	}
	p.mu.Unlock()
	p.complete(done)
}

// close waits for the end of the sender; the client's context has ended before.
func (p *publisher) close() {
	p.mu.Lock()
	p.closed = true
	begun := p.started
	p.mu.Unlock()
	if begun {
		<-p.stopped
	}
}
