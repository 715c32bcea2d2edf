package client

import (
	"github.com/waystation/waystation/client/internal/order"
	"github.com/waystation/waystation/internal/prefetch"
	"github.com/waystation/waystation/messages/codec"
)

// publishFrame is one PublishStreamRequest under construction. Its tries are in the order of their
// stream indexes.
type publishFrame struct {
	tries    []order.Try[*pendingPacket]
	maxBytes int // upper bound of the encoded size
	raw      *codec.Raw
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

// inFlight counts the unanswered tries on all streams.
func (p *publisher) inFlight() (n int) {
	for _, s := range p.streams {
		n += s.inFlight.Len()
	}
	return n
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
