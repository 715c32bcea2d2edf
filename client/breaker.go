package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sony/gobreaker/v2"
)

// CircuitBreaker configures [WithCircuitBreaker]. A zero field selects its default.
type CircuitBreaker struct {
	// Failures is the number of consecutive failures, across all repositories, that opens the
	// breaker. The default is 5.
	Failures int
	// Rest is how long the breaker stays open before it becomes half-open. The default is 60 s.
	Rest time.Duration
	// Trials is the number of packets that must succeed to close a half-open breaker. One failure
	// opens it again. The default is 1.
	Trials int
	// IsFailure reports whether an error of the handler or the fallback counts as a failure. Other
	// errors count as successes. By default all errors count except those from [Dead], which blame
	// the packet and not the service.
	IsFailure func(err error) bool
	// Ignore is optional. It selects the handler errors that count neither as a failure nor as a success. If the
	// trial packet after a pause ends with such an error, the next packet is tried at once.
	Ignore func(err error) bool
}

// WithCircuitBreaker pauses the worker when its handler fails repeatedly. This takes load off a service that is down,
// and prevents packets from using up their attempts.
//
// While the breaker is open, the worker requests no packets. Once the running handlers have finished, the worker gives
// its remaining packets back to the cluster. These packets are not charged an attempt. After the time b.Rest, the breaker
// is half-open: the worker takes one packet as a trial. If the trial succeeds, the worker gradually takes more packets.
// Failed trials and the failures that open the breaker count as attempts, unless the handler returns [Uncharged].
//
// With [WithFallback], the worker does not pause. While the breaker is open, packets go straight to the fallback. If
// the fallback also fails b.Failures times in a row, the worker does pause. The fallback then gets one more try each
// time the breaker is half-open. Trial packets always go to the handler. If a packet skips the handler and then fails
// in the fallback, it is not charged an attempt.
//
// In a group with tenants, only a tenant's first failure in a row counts towards opening the breaker. If one tenant fails b.Failures
// times in a row, only that tenant is held for the time b.Rest, as by [HoldTenant]. These attempts count too.
//
// Only the handler's errors open the breaker. Errors after a lost lease or a drain timeout are ignored, and so are
// those from [HoldGroup] and [HoldTenant]. Observer.OnBreaker reports each change of state.
func WithCircuitBreaker(b CircuitBreaker) WorkOption {
	return func(c *workConfig) { c.breaker = &b }
}

// BreakerState is the state of a circuit breaker.
type BreakerState int

// The states of a circuit breaker.
const (
	BreakerClosed   BreakerState = iota // all packets reach the handler
	BreakerHalfOpen                     // only trial packets reach the handler
	BreakerOpen                         // no packet reaches the handler
)

// String returns "closed", "half-open" or "open".
func (s BreakerState) String() string { return gobreaker.State(s).String() }

func (b *CircuitBreaker) validate() error {
	if b != nil && (b.Failures < 0 || b.Trials < 0 || b.Rest < 0) {
		return fmt.Errorf("circuit breaker: Failures is %d, Rest %v and Trials %d: none may be negative", b.Failures, b.Rest, b.Trials)
	}
	return nil
}

func (b CircuitBreaker) withDefaults() CircuitBreaker {
	b.Failures = cmp.Or(b.Failures, 5)
	b.Rest = cmp.Or(b.Rest, time.Minute)
	b.Trials = cmp.Or(b.Trials, 1)
	if b.IsFailure == nil {
		b.IsFailure = notDead
	}
	if b.Ignore == nil {
		b.Ignore = func(error) bool { return false }
	}
	return b
}

// breaker is a worker's circuit breaker. It is guarded by worker.mu.
type breaker struct {
	CircuitBreaker
	cb        *gobreaker.TwoStepCircuitBreaker[struct{}]
	openUntil time.Time // valid while the breaker is open
	lastErr   error     // the latest failure
	// hasFallback is set with WithFallback. fallbackFailures counts its consecutive failures.
	hasFallback      bool
	fallbackFailures int
	tenantFailures   map[string]int // each tenant's failures since its last success
}

// maxFailingTenants limits the tenants whose failures a breaker remembers.
const maxFailingTenants = 10_000

var (
	// errNotTried reports a call that must count neither as a success nor as a failure.
	errNotTried = errors.New("not tried")
	// errBreakerOpen stands in for the handler's error when the open breaker rejects a call.
	errBreakerOpen = errors.New("circuit breaker is open")
)

// newBreaker returns a closed breaker that calls changed after each change of state.
func newBreaker(policy CircuitBreaker, fallback bool, changed func(to BreakerState)) *breaker {
	b := &breaker{CircuitBreaker: policy.withDefaults(), hasFallback: fallback, tenantFailures: map[string]int{}}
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
		IsExcluded: func(err error) bool { return errors.Is(err, errNotTried) || err != nil && b.Ignore(err) },
		OnStateChange: func(_ string, _, to gobreaker.State) {
			if to == gobreaker.StateOpen {
				b.openUntil = time.Now().Add(b.Rest + time.Millisecond) // gobreaker is half-open after Rest, not at it
			}
			changed(BreakerState(to))
		},
	})
	return b
}

// openFor returns how much longer the breaker stays open, or 0 if it is not open.
func (b *breaker) openFor() time.Duration {
	if b.cb.State() != gobreaker.StateOpen {
		return 0
	}
	return max(time.Until(b.openUntil), time.Millisecond)
}

// lacksFallback reports whether there is no fallback, or the fallback keeps failing too.
func (b *breaker) lacksFallback() bool { return !b.hasFallback || b.fallbackFailures >= b.Failures }

// allow asks for permission to call the handler. The caller passes the call's result to the
// returned function.
func (b *breaker) allow() (func(error), error) {
	report, err := b.cb.Allow()
	if err != nil {
		return nil, Uncharged(fmt.Errorf("%w, after: %s", errBreakerOpen, errorText(b.lastErr))) // not wrapped: the error belongs to another packet
	}
	return report, nil
}

// onBreakerChange is called with w.mu held.
func (w *worker) onBreakerChange(to BreakerState) {
	err := w.breaker.lastErr
	if to != BreakerOpen {
		err = nil
	}
	switch to { // give the fallback another try as well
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

// recordHandlerResult reports the handler's result to the breaker, at most once per call.
func (w *worker) recordHandlerResult(ctx context.Context, c *handlerCall, err error) {
	if c.reportToBreaker == nil {
		return
	}
	if err != nil && (ctx.Err() != nil || holdsGroup(err) || holdsTenant(err)) {
		err = errNotTried // the lease was lost, the drain timed out, or the node stops the deliveries
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.abandoned {
		return
	}
	failures := 0
	if len(c.batch) > 0 && c.batch[0].Tenant != "" {
		failures = w.breaker.countForTenant(c.batch[0].Tenant, err)
	}
	if failures > 1 && w.breaker.cb.State() == gobreaker.StateClosed {
		err = errNotTried
	}
	if failures >= max(w.breaker.Failures, 2) {
		c.holdTenantFor = w.breaker.Rest
	}
	c.reportToBreaker(err)
	c.reportToBreaker = nil
}

// countForTenant returns how often in a row the tenant has failed, or 0 if err is no failure.
func (b *breaker) countForTenant(tenant string, err error) int {
	switch {
	case errors.Is(err, errNotTried) || err != nil && b.Ignore(err):
		return 0
	case err == nil || !b.IsFailure(err):
		delete(b.tenantFailures, tenant)
		return 0
	case len(b.tenantFailures) == maxFailingTenants:
		clear(b.tenantFailures)
	}
	b.tenantFailures[tenant]++
	return b.tenantFailures[tenant]
}

// recordFallbackResult counts the fallback's consecutive failures. Once they reach
// CircuitBreaker.Failures, the worker takes no packets while the breaker is open.
func (w *worker) recordFallbackResult(ctx context.Context, primary, err error) {
	if w.breaker == nil || err != nil && (ctx.Err() != nil || w.breaker.Ignore(primary)) {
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
		w.c.cfg.logger.Warn("the fallback is failing too", "group", w.cfg.group, "worker", w.cfg.id, "error", err)
	}
}
