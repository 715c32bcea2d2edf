package access

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/internal/cadence"
)

// Rounds checks that a node's view of meta is current, and shares each check among many callers. It runs one check (a round) at a time,
// and pauses after each round. All callers that arrive before a round begins get that round's result. So more callers do not cause more
// rounds. Rounds is safe for concurrent use. It has no goroutine: the first caller that needs a new round runs that round.
type Rounds struct {
	ask   func() error
	pause func() time.Duration

	turn   chan struct{} // capacity 1; held while a caller reads the latest answer or runs a round
	begun  atomic.Uint64
	latest atomic.Pointer[roundAnswer]
}

type roundAnswer struct {
	round  uint64
	err    error
	nextAt time.Time // the earliest start of the next round
}

// NewRounds uses the function `ask` as the check. That function serves many callers, so it gets no context and needs its own timeout.
func NewRounds(ask func() error, pause func() time.Duration) *Rounds {
	r := &Rounds{ask: ask, pause: pause, turn: make(chan struct{}, 1)}
	r.latest.Store(&roundAnswer{})
	return r
}

// Wait returns the result of a round that began after Wait was called, or ctx's error.
func (r *Rounds) Wait(ctx context.Context) error {
	earlier := r.begun.Load()
	select {
	case r.turn <- struct{}{}:
		return r.answerAfter(ctx, earlier)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// WaitIfIdle runs a new check and returns its result, but only if no other caller is waiting for a check. Otherwise it returns the result
// of the last check at once, so that its callers never form a queue.
func (r *Rounds) WaitIfIdle(ctx context.Context) error {
	select {
	case r.turn <- struct{}{}:
		return r.answerAfter(ctx, r.begun.Load())
	default:
		return r.latest.Load().err
	}
}

// answerAfter returns the result of a check with a higher number than the given one, and runs a check if necessary. It releases r.turn.
func (r *Rounds) answerAfter(ctx context.Context, earlier uint64) error {
	defer func() { <-r.turn }()
	latest := r.latest.Load()
	if latest.round > earlier {
		return latest.err
	}
	if !cadence.Sleep(ctx, time.Until(latest.nextAt)) {
		return ctx.Err()
	}
	round := r.begun.Add(1)
	err := r.ask()
	r.latest.Store(&roundAnswer{round, err, time.Now().Add(r.pause())})
	return err
}
