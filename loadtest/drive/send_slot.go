package drive

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/loadtest/workload"
)

// sendSlot holds one packet in flight with its buffer and callbacks, so that sending does not
// allocate.
type sendSlot struct {
	p        *publisher
	packet   client.Packet
	buf      []byte
	source   workload.Packet
	repo     int
	index    uint32
	due      time.Duration
	onResult func(client.Receipt, error)
	// tries counts the resend's failed attempts.
	tries  int
	resend resendPlan
	// refs counts the original and the resend. The slot is free when both are complete.
	refs atomic.Int32
}

type resendPlan uint8

const (
	resendNever resendPlan = iota
	// resendBefore resends while the first copy still waits for its receipt.
	resendBefore
	// resendAfter resends after the first copy's receipt.
	resendAfter
)

func (s *sendSlot) release() {
	if s.refs.Add(-1) == 0 {
		s.p.slots.put(s)
	}
}

// publishResult is a packet's receipt or error.
type publishResult struct {
	slot      *sendSlot
	err       error
	sequence  uint64
	at        time.Duration
	duplicate bool
}

// recordResult records one result. Concurrent callers pass different keys to avoid lock contention
// in the histograms.
func (s *sendSlot) recordResult(a *publishResult, key int) {
	p, now := s.p, a.at
	if a.err == nil {
		p.verifier.Ack(s.repo, s.index, a.sequence, a.duplicate)
		p.ackLatency.record(key, s.due, now-s.due)
		p.history.Receipt(s.repo, s.index, a.sequence, now)
		p.gap.Event(now)
		p.outages.recordReceipt(s.repo, s.due, now)
		if p.onReceipt != nil {
			p.onReceipt(s.due, now-s.due)
		}
		if s.resend == resendAfter {
			p.resends.enqueue(s)
			return
		}
	} else {
		p.recordFailure(s, a.err)
	}
	s.release()
}

// recordResendResult reports a resend's receipt to the verifier and releases the slot.
func (s *sendSlot) recordResendResult(r client.Receipt, err error) {
	if err == nil {
		s.p.verifier.Ack(s.repo, s.index, r.Sequence, r.Duplicate)
	}
	s.release()
}

// slotPool holds the free slots and the results that are not recorded yet. The publisher takes all
// of them at once, so it contends with the client's goroutines once per batch instead of once per
// packet.
type slotPool struct {
	window int
	wakeup chan struct{} // signals that there may be a free slot or a result

	mu      sync.Mutex
	free    swapBuffer[*sendSlot]
	results swapBuffer[publishResult]
	// inline makes the client's callback record each result itself. It is set when the publisher
	// sleeps between packets (a fixed rate) or has stopped.
	inline bool
}

// swapBuffer is a list that one goroutine takes as a whole while others append to it. The pool's
// lock guards it.
type swapBuffer[T any] struct{ items, spare []T }

// take returns the items. It invalidates the slice that the previous call returned.
func (l *swapBuffer[T]) take() []T {
	taken := l.items
	l.items, l.spare = l.spare[:0], taken
	return taken
}

func (l *slotPool) reset(p *publisher) {
	all := make([]sendSlot, l.window)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.wakeup == nil {
		l.wakeup = make(chan struct{}, 1)
	}
	l.free, l.results, l.inline = swapBuffer[*sendSlot]{}, swapBuffer[publishResult]{}, p.rate > 0
	for i := range all {
		s := &all[i]
		s.p = p
		// The callback does not read the slot, which would be a cache miss.
		clock := p.clock
		s.onResult = func(r client.Receipt, err error) {
			l.addResult(publishResult{slot: s, err: err, sequence: r.Sequence, duplicate: r.Duplicate, at: clock.now()})
		}
		l.free.items = append(l.free.items, s)
	}
}

// take blocks until there are free slots or results. Both are empty if ctx ends first. It
// invalidates the slices that earlier calls returned.
func (l *slotPool) take(ctx context.Context) (free []*sendSlot, results []publishResult) {
	for {
		l.mu.Lock()
		switch {
		case len(l.results.items) > 0:
			results = l.results.take()
		case len(l.free.items) > 0:
			free = l.free.take()
		}
		l.mu.Unlock()
		if len(free)+len(results) > 0 {
			return free, results
		}
		if !cadence.Receive(ctx, l.wakeup) {
			return nil, nil
		}
	}
}

// addResult queues a result for the publisher, or records it inline.
func (l *slotPool) addResult(a publishResult) {
	l.mu.Lock()
	direct := l.inline
	if !direct {
		l.results.items = append(l.results.items, a)
	}
	l.mu.Unlock()
	if direct {
		a.slot.recordResult(&a, a.slot.repo)
		return
	}
	cadence.Wake(l.wakeup)
}

// stop switches to inline recording and returns the queued results.
func (l *slotPool) stop() []publishResult {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inline = true
	return l.results.take()
}

func (l *slotPool) put(s ...*sendSlot) {
	l.mu.Lock()
	l.free.items = append(l.free.items, s...)
	l.mu.Unlock()
	cadence.Wake(l.wakeup)
}
