package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sony/gobreaker/v2"
)

// CircuitBreaker says when a worker leaves a handler in peace that fails packet
// after packet, as the system behind it is likely to be away. Fields that are zero
// have their defaults.
type CircuitBreaker struct {
	// Failures in a row open the breaker (5), whatever the repositories.
	Failures int
	// Rest is how long it stays open (60 s). Then it is half-open.
	Rest time.Duration
	// Trials is how many packets must be done for a half-open breaker to close (1);
	// the first one that fails opens it again.
	Trials int
	// IsFailure says which errors of the handler, and of a fallback, count; others count as
	// a success. By default those do that are not Dead, which say something of their packet.
	IsFailure func(err error) bool
}

// WithCircuitBreaker spares a system that is away, and the packets their attempts.
// While the breaker is open the worker asks for no packets, and once the handlers
// that run have ended it gives back what it holds, none of it charged an attempt. Then
// it takes one packet, and when that is done begins again as WithSlowStart says.
//
// With WithFallback the worker goes on instead: what the open breaker keeps from the
// handler is the fallback's, until that has failed as often in a row: then it has another
// try each time that the breaker is half-open. The trials stay the handler's.
//
// The handler's own errors count, not those of the fallback, and not those that follow
// a lost lease or the end of a drain. Observer.OnBreaker is told of each change.
func WithCircuitBreaker(b CircuitBreaker) WorkOption {
	return func(c *workConfig) { c.breaker = &b }
}

// BreakerState is what a circuit breaker lets through.
type BreakerState int

// The states of a circuit breaker.
const (
	BreakerClosed   BreakerState = iota // everything
	BreakerHalfOpen                     // a trial
	BreakerOpen                         // nothing
)

func (s BreakerState) String() string { return gobreaker.State(s).String() }

func (b *CircuitBreaker) validate() error {
	if b != nil && (b.Failures < 0 || b.Trials < 0 || b.Rest < 0) {
		return fmt.Errorf("circuit breaker: %d failures, %v of rest and %d trials: none may be negative", b.Failures, b.Rest, b.Trials)
	}
	return nil
}

func (b CircuitBreaker) withDefaults() CircuitBreaker {
	if b.Failures == 0 {
		b.Failures = 5
	}
	if b.Rest == 0 {
		b.Rest = time.Minute
	}
	if b.Trials == 0 {
		b.Trials = 1
	}
	if b.IsFailure == nil {
		b.IsFailure = func(err error) bool { return !IsDead(err) }
	}
	return b
}

// breaker is a worker's circuit breaker, under the worker's mu.
type breaker struct {
	CircuitBreaker
	cb        *gobreaker.TwoStepCircuitBreaker[struct{}]
	openUntil time.Time // when it is open: the end of that
	lastErr   error     // the newest failure
	// hasFallback: there is one for what is kept from the handler. missed is how often it
	// has failed in a row.
	hasFallback      bool
	fallbackFailures int
}

var (
	// errNotTried is told to the breaker of a call that says nothing of the handler.
	errNotTried = errors.New("not tried")
	// errBreakerOpen is the handler's error with a packet that an open breaker kept from it.
	errBreakerOpen = errors.New("circuit breaker is open")
)

// newBreaker returns a closed breaker that tells changed what it does.
func newBreaker(policy CircuitBreaker, fallback bool, changed func(to BreakerState)) *breaker {
	b := &breaker{CircuitBreaker: policy.withDefaults(), hasFallback: fallback}
	b.cb = gobreaker.NewTwoStepCircuitBreaker[struct{}](gobreaker.Settings{
		MaxRequests: clampU32(b.Trials),
		Timeout:     b.Rest,
		ReadyToTrip: func(n gobreaker.Counts) bool { return n.ConsecutiveFailures >= clampU32(b.Failures) },
		IsSuccessful: func(err error) bool {
			if err == nil || !b.IsFailure(err) {
				return true
			}
			b.lastErr = err
			return false
		},
		IsExcluded: func(err error) bool { return errors.Is(err, errNotTried) },
		OnStateChange: func(_ string, _, to gobreaker.State) {
			if to == gobreaker.StateOpen {
				b.openUntil = time.Now().Add(b.Rest + time.Millisecond) // it is over after its time, not at it
			}
			changed(BreakerState(to))
		},
	})
	return b
}

// openFor is how long the breaker stays open; 0: it is not.
func (b *breaker) openFor() time.Duration {
	if b.cb.State() != gobreaker.StateOpen {
		return 0
	}
	return max(time.Until(b.openUntil), time.Millisecond)
}

// lacksFallback says that nobody takes what is kept from the handler.
func (b *breaker) lacksFallback() bool { return !b.hasFallback || b.fallbackFailures >= b.Failures }

// allow asks for a call of the handler, whose outcome is told to the function.
func (b *breaker) allow() (func(error), error) {
	report, err := b.cb.Allow()
	if err != nil {
		return nil, fmt.Errorf("%w, after: %s", errBreakerOpen, errorText(b.lastErr)) // in words: it was another packet's
	}
	return report, nil
}

// onBreakerChange is called with mu held.
func (w *worker) onBreakerChange(to BreakerState) {
	err := w.breaker.lastErr
	if to != BreakerOpen {
		err = nil
	}
	switch to { // the fallback has another try, too
	case BreakerHalfOpen:
		w.breaker.fallbackFailures = min(w.breaker.fallbackFailures, w.breaker.Failures-1)
	case BreakerClosed:
		w.breaker.fallbackFailures = 0
	}
	if to == BreakerClosed || w.breaker.lacksFallback() {
		w.slowStart = slowStart{credit: 1, alreadyHeld: w.ledger.heldPackets()}
	}
	w.wakeSender()
	w.c.cfg.logger.Warn("circuit breaker", "group", w.cfg.group, "worker", w.cfg.id, "state", to, "error", err)
	if f := w.c.cfg.observer.OnBreaker; f != nil {
		f(w.cfg.group, to, err, time.Now())
	}
}

// recordHandlerResult tells the breaker what the handler said, if it was asked.
func (w *worker) recordHandlerResult(ctx context.Context, c *handlerCall, err error) {
	if c.reportToBreaker == nil {
		return
	}
	if err != nil && ctx.Err() != nil {
		err = errNotTried // its lease was lost, or the drain is over
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	c.reportToBreaker(err)
	c.reportToBreaker = nil
}

// recordFallbackResult notes what the fallback said. Once it has failed as often as the handler
// may, the worker takes no packets while the breaker is open.
func (w *worker) recordFallbackResult(ctx context.Context, err error) {
	if w.breaker == nil || err != nil && ctx.Err() != nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil || !w.breaker.IsFailure(err) {
		w.breaker.fallbackFailures = 0
		return
	}
	if w.breaker.fallbackFailures++; w.breaker.fallbackFailures == w.breaker.Failures && w.breaker.openFor() > 0 {
		w.slowStart = slowStart{credit: 1, alreadyHeld: w.ledger.heldPackets()}
		w.wakeSender()
		w.c.cfg.logger.Warn("the fallback fails as well", "group", w.cfg.group, "worker", w.cfg.id, "error", err)
	}
}
