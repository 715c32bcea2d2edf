package api

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/messages/codec"
)

const (
	// smallResponseBytes is what an answer may have without being counted, in bytes.
	smallResponseBytes = 64 << 10
	// jsonCopies is how often a packet is in memory while it becomes JSON.
	jsonCopies = 4
	// responsePollInterval is the time between two looks whether there is room for an answer.
	responsePollInterval = 10 * time.Millisecond
	// maxResponseWait is how long one is waited for, with a turn that others may want.
	maxResponseWait = time.Second
	// minGCInterval is how often memory is looked for that connections held which broke.
	minGCInterval = 10 * time.Second
)

// responseLimiter bounds what packets take that somebody asked to see: a few at a time are read, and what is on its way to
// clients, which may read slowly or not at all, holds no more than a budget; so do packets of calls that wait for their
// group. Deliveries are bounded by workers' credit.
type responseLimiter struct {
	reads     *Turns
	budget    *byteBudget
	overloads overloadCounter
	lastGC    atomic.Int64 // when, in Unix nanoseconds
}

// BoundAnswers has packets that are asked for, and not yet read by their clients, take about so many bytes at most. It
// is to be called before the first call; without it there is no bound.
func (c *Calls) BoundAnswers(bytes int64, reads int) {
	c.responses = &responseLimiter{reads: NewTurns(reads), budget: newByteBudget(bytes), overloads: c.overloads}
}

// read reads an answer in turn, and waits until there is room for copies of it. The room is given back by give, and at
// the latest when the memory is.
func (l *responseLimiter) read(ctx context.Context, copies int, call func() (*codec.Raw, error)) (raw *codec.Raw, release func(), err error) {
	if l == nil {
		raw, err = call()
		return raw, func() {}, err
	}
	turn, err := l.reads.Take(ctx)
	if err != nil {
		return nil, nil, err
	}
	defer turn.Give()
	if raw, err = call(); err != nil {
		return nil, nil, err
	}
	n := min(int64(len(raw.Bytes)*copies), l.budget.limit/8*7) // small ones that nobody reads must not keep it away
	if n < smallResponseBytes {
		return raw, func() {}, nil
	}
	for deadline := time.Now().Add(maxResponseWait); !l.budget.reserve(n); {
		if time.Now().After(deadline) {
			return nil, nil, l.refuse(n)
		}
		select {
		case <-time.After(responsePollInterval):
		case <-ctx.Done():
			return nil, nil, ctx.Err()
		}
	}
	handle := &reservationHandle{reservation: &budgetReservation{budget: l.budget, bytes: n}}
	runtime.AddCleanup(handle, (*budgetReservation).release, handle.reservation)
	return raw, handle.release, nil
}

// reserve has n bytes of a request counted that waits for something, until they are given back.
func (l *responseLimiter) reserve(n int64) (release func(), err error) {
	if l == nil || n < smallResponseBytes {
		return func() {}, nil
	}
	if !l.budget.reserve(n) {
		return nil, l.refuse(n)
	}
	return func() { l.budget.release(n) }, nil
}

// refuse refuses n bytes, and has memory looked for that connections held which broke.
func (l *responseLimiter) refuse(n int64) error {
	now := time.Now().UnixNano()
	if last := l.lastGC.Load(); now-last > int64(minGCInterval) && l.lastGC.CompareAndSwap(last, now) {
		go runtime.GC()
	}
	return l.overloads.refuse(refuse.ReasonAnswerMemory, "clients that wait for packets or results", l.budget, n)
}

// reservationHandle lives as long as somebody may still give its room back: a connection that breaks forgets to.
type reservationHandle struct{ reservation *budgetReservation }

func (h *reservationHandle) release() { h.reservation.release() }

// budgetReservation is a part of the budget that is given back once.
type budgetReservation struct {
	budget   *byteBudget
	bytes    int64
	released atomic.Bool
}

func (r *budgetReservation) release() {
	if !r.released.Swap(true) {
		r.budget.release(r.bytes)
	}
}

// readForGRPC reads an answer for gRPC, which gives the room back once the client has it.
func (l *responseLimiter) readForGRPC(ctx context.Context, call func() (*codec.Raw, error)) (any, error) {
	raw, release, err := l.read(ctx, 1, call)
	if err != nil {
		return nil, err
	}
	raw.Release = release
	return raw, nil
}
