package api

import (
	"cmp"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/cadence"
)

// fakeSession delivers the packets that the test adds to it.
type fakeSession struct {
	ready   chan struct{}
	done    chan struct{}
	pending atomic.Bool

	groupLeaseMs atomic.Uint32

	mu       sync.Mutex
	waiting  []delivery.Delivery
	credit   uint32
	held     int
	drained  bool
	closed   bool
	settled  int
	renewed  int
	returned []string
	onSettle func([]delivery.Settlement, func([]delivery.SettleReply))
	onHeld   func() // called before Held counts

	losesReturns bool // otherwise a return ends all leases
}

func newFakeSession() *fakeSession {
	return &fakeSession{ready: make(chan struct{}, 1), done: make(chan struct{})}
}

func (s *fakeSession) put(list ...delivery.Delivery) {
	s.mu.Lock()
	s.waiting = append(s.waiting, list...)
	s.mu.Unlock()
	cadence.Wake(s.ready)
}

func (s *fakeSession) Ready() <-chan struct{} { return s.ready }
func (s *fakeSession) Done() <-chan struct{}  { return s.done }
func (s *fakeSession) Err() error {
	return &refuse.Refusal{Code: refuse.CodeUnavailable, Field: "worker", Message: "taken over"}
}

func (s *fakeSession) Take(limit int, dst []delivery.Delivery) []delivery.Delivery {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := min(limit, len(s.waiting))
	dst = append(dst, s.waiting[:n]...)
	s.waiting = s.waiting[n:]
	s.held += n
	return dst
}

func (s *fakeSession) Pending() bool { return s.pending.Load() }

func (s *fakeSession) Held() int {
	s.mu.Lock()
	before := s.onHeld
	s.mu.Unlock()
	if before != nil {
		before()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.held
}

func (s *fakeSession) SetCredit(n uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.credit = n
}

func (s *fakeSession) Settle(list []delivery.Settlement, done func([]delivery.SettleReply)) {
	s.mu.Lock()
	s.settled += len(list)
	s.held -= len(list)
	f := s.onSettle
	s.mu.Unlock()
	if f != nil {
		f(list, done)
		return
	}
	done(settleAll(list))
}

func (s *fakeSession) Renew(list []delivery.LeaseRef, done func([]delivery.RenewReply)) {
	s.mu.Lock()
	s.renewed += len(list)
	replies := renewAll(list)
	for i := 0; i < len(replies) && len(s.returned) > 0 && !s.losesReturns; i++ {
		replies[i].Refusal = stale
	}
	s.mu.Unlock()
	done(replies)
}

func (s *fakeSession) Return(list []delivery.LeaseRef) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.returned = append(s.returned, fmt.Sprint(list, " credit ", s.credit))
}

func (s *fakeSession) GroupLeaseMs() uint32 { return cmp.Or(s.groupLeaseMs.Load(), 8000) }

func (s *fakeSession) GroupMaxAttempts() uint32 { return 2 }

func (s *fakeSession) Release() {}

func (s *fakeSession) Drain() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.drained = true
}

func (s *fakeSession) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
}

func (s *fakeSession) is(f func(*fakeSession) bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return f(s)
}
