package client

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/prefetch"
	"github.com/waystation/waystation/internal/protocol/codec"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// receive processes responses until the stream ends.
func (s *nodeStream) receive(stream grpc.ClientStream, packing *packingSupport) (answered bool, err error) {
	var raw codec.Raw
	var results []streamResult
	var routes []byte
	var done []completion
	for {
		if err := stream.RecvMsg(&raw); err != nil {
			return answered, err
		}
		packing.learn(stream)
		if results, routes, err = parseResults(results[:0], raw.Bytes); err != nil {
			return answered, err
		}
		answered = answered || len(results) > 0
		sent := s.sent.Load()
		for i := range results {
			if results[i].index >= sent {
				return answered, fmt.Errorf("the node answered packet %d of the stream, but only %d were sent", results[i].index, sent)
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

// handleResults processes the results of one response, and appends the finished packets to done.
func (s *nodeStream) handleResults(results []streamResult, done []completion) []completion {
	p := s.p
	p.mu.Lock()
	s.unansweredFrames, s.waitingSince = 0, time.Now()
	for i := range results {
		s.prefetch(results, i)
		done = s.handleResult(&results[i], done)
	}
	if p.isolate {
		p.requestSendAll()
	} else if s.senderIdle && s.ready.head != nil {
		s.wakeSender()
	}
	refused := s.refusals
	s.refusals = nil
	p.mu.Unlock()
	for _, r := range refused {
		p.c.cfg.observer.OnRefused(r.repo, r.err, time.Now())
	}
	return done
}

// prefetch loads the lanes and packets of upcoming results into the CPU cache.
func (s *nodeStream) prefetch(results []streamResult, at int) {
	if next := at + 8; next < len(results) {
		if t := s.inFlight.Peek(results[next].index); t != nil {
			prefetch.Object(t.lane)
			prefetch.Object(t.packet)
		}
	}
	if next := at + 4; next < len(results) {
		if t := s.inFlight.Peek(results[next].index); t != nil && t.lane != nil {
			t.lane.Prefetch(t.key)
		}
	}
}

func (s *nodeStream) handleResult(r *streamResult, done []completion) []completion {
	t, ok := s.inFlight.Take(r.index)
	if !ok || t.generation != t.lane.generation {
		return done // already answered, or the lane has left this stream
	}
	l, p := t.lane, s.p
	pkt, ended := l.Answer(t.key, r.laneAnswer())
	switch {
	case pkt == nil:
	case ended && r.err == nil:
		l.overloaded = false
		if p.refusedLane == l {
			p.refusedLane = nil
		}
		done = append(done, p.finish(pkt, pkt.receipt(r), nil))
	case ended:
		done = append(done, p.finish(pkt, Receipt{}, r.err))
		done = p.failRestOfBatch(pkt, done)
	default:
		pkt.lastRefusal = r.err
		if r.err.Code == CodeResourceExhausted || r.err.Code == CodeUnavailable {
			p.refusedLane, p.lastRefusal = l, r.err
		}
		s.noteRefusal(pkt.fields.RepoID, r.err)
		l.overloaded = l.overloaded || r.err.Code == CodeResourceExhausted
	}
	return p.advance(l, done)
}

// repoRefusal holds the arguments of one Observer.OnRefused call.
type repoRefusal struct {
	repo string
	err  *Error
}

// noteRefusal queues a call of OnRefused, which runs after p.mu is released.
func (s *nodeStream) noteRefusal(repo string, err *Error) {
	if s.p.c.cfg.observer.OnRefused != nil && (err.Code == CodeResourceExhausted || err.Code == CodeUnavailable) {
		s.refusals = append(s.refusals, repoRefusal{repo, err})
	}
}

// handleRoutes processes a Routes message from the node at the other end.
func (s *nodeStream) handleRoutes(routes []byte) error {
	var r waystationv1.Routes
	if err := proto.Unmarshal(routes, &r); err != nil {
		return fmt.Errorf("parse routes: %w", err)
	}
	if !validRoutes(&r) {
		return nil // the node can still forward packets
	}
	s.p.c.cfg.cluster.Heard(s.addr, r.GetClusterId()) // a stream has no trailer until its end
	s.p.c.cfg.cluster.Choose()
	if !s.p.c.mergeRoutes(&r, s.isSeed) {
		return errForeignCluster
	}
	s.onIdentified(r.GetClusterId(), r.GetNodeId())
	return nil
}

// startWatchdog returns a timer that cancels the stream if sent packets stay unanswered for the time silenceLimit. After half
// that time the client asks another node for the current leaders, because this stream's node may be unable to reach the leaders.
func (s *nodeStream) startWatchdog(cancel context.CancelCauseFunc) *time.Timer {
	var t *time.Timer
	t = time.AfterFunc(time.Hour, func() {
		s.p.mu.Lock()
		silent := s.inFlight.Len() > 0
		limit := s.silenceLimit()
		left := limit - time.Since(s.waitingSince)
		if silent && left <= limit/2 {
			s.p.routesStale = true
			s.p.wakeSupervisor()
		}
		s.p.mu.Unlock()
		switch {
		case silent && left <= 0:
			cancel(errStreamSilent)
		case silent && left <= limit/2:
			t.Reset(left)
		case silent:
			t.Reset(left - limit/2)
		default:
			t.Reset(s.p.c.cfg.failoverTimeout / 2)
		}
	})
	t.Reset(s.p.c.cfg.failoverTimeout / 2)
	return t
}

// silenceLimit returns how long the stream may go without an answer. The caller holds p.mu.
func (s *nodeStream) silenceLimit() time.Duration {
	if s.p.conns.hasAlternatives() {
		return s.p.c.patience(s.addr, s.largestFrame)
	}
	return answerTimeout
}
