package drive

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/prefetch"
	"github.com/waystation/waystation/loadtest/workload"
)

// sendSlot is one packet in flight with all that it needs, so that sending allocates nothing.
type sendSlot struct {
	p        *publisher
	packet   client.Packet
	buf      []byte
	source   workload.Packet
	repo     int
	index    uint32
	due      time.Duration
	onResult func(client.Receipt, error)
	// onResendResult is the resend's callback, tries how often it was sent.
	onResendResult func(client.Receipt, error)
	tries          int
	resend         resendPlan
	// refs are the original and the resend: the slot is free after both.
	refs atomic.Int32
}

type resendPlan uint8

const (
	resendNever resendPlan = iota
	// resendBefore: while the first one's receipt is on its way.
	resendBefore
	// resendAfter: once the receipt is there.
	resendAfter
)

func (s *sendSlot) release() {
	if s.refs.Add(-1) == 0 {
		s.p.slots.put(s)
	}
}

// publishResult is what became of a packet.
type publishResult struct {
	slot      *sendSlot
	err       error
	sequence  uint64
	at        time.Duration
	duplicate bool
}

// recordResults takes answers in. What each is about was last touched some 20 ms ago, so it is fetched from memory while
// those before it are taken in, one thing after the other.
func (p *publisher) recordResults(results []publishResult) {
	for i := range results {
		if next := i + 12; next < len(results) {
			prefetch.Object(results[next].slot)
		}
		if next := i + 8; next < len(results) {
			p.verifier.Prefetch(results[next].slot.repo)
		}
		if next := i + 4; next < len(results) {
			p.verifier.PrefetchAck(results[next].slot.repo, results[next].slot.index)
		}
		results[i].slot.recordResult(&results[i], 0)
	}
}

// recordResult takes an answer in. Goroutines that do so at the same time give different keys, and seldom wait for
// each other.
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

// recordFailure: only a refusal that says so means that the packet is not stored.
func (p *publisher) recordFailure(s *sendSlot, err error) {
	p.lastErr.Store(&err)
	switch client.ErrorCode(err) {
	case client.CodeUnknown, "":
		p.verifier.Unknown(s.repo, s.index)
	default:
		p.verifier.Reject(s.repo, s.index)
	}
}

// slotPool are the free ones, and the answers of others that are not taken in yet. The publisher takes all at once,
// so that it meets the client's goroutines at the lock once a batch and not once a packet.
type slotPool struct {
	window int
	wakeup chan struct{} // there may be a slot or an answer

	mu      sync.Mutex
	free    swapBuffer[*sendSlot]
	results swapBuffer[publishResult]
	// inline has each answer taken in by whoever brings it: the publisher sleeps until a packet is due, or is gone.
	inline bool
}

// swapBuffer is a list that one goroutine takes as a whole while others add to it.
type swapBuffer[T any] struct{ items, spare []T }

// take returns the items. Those that it returned before must not be used any more.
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
		s.p, s.onResendResult = p, s.recordResendResult
		// The callback does not touch the slot, which is in nobody's cache.
		clock := p.clock
		s.onResult = func(r client.Receipt, err error) {
			l.addResult(publishResult{slot: s, err: err, sequence: r.Sequence, duplicate: r.Duplicate, at: clock.now()})
		}
		l.free.items = append(l.free.items, s)
	}
}

// take blocks until there are free slots or answers; both are empty when ctx ended first. What it returned before
// must not be used any more.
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
		select {
		case <-l.wakeup:
		case <-ctx.Done():
			return nil, nil
		}
	}
}

// addResult keeps an addResult for the publisher, or takes it in.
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
	l.notify()
}

// stop has answers taken in by whoever brings them, and returns those that are left.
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
	l.notify()
}

func (l *slotPool) notify() {
	select {
	case l.wakeup <- struct{}{}:
	default:
	}
}
