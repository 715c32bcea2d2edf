package client

import (
	"errors"
	"time"
)

type holdError struct{ error }

func (e *holdError) Unwrap() error { return e.error }

// HoldGroup wraps a handler's error so that no worker of the group gets a packet until the given delay has
// passed. Use it when the service that all workers call is down, or has answered 429 with a Retry-After.
// Afterwards one trial packet is delivered, and then the other packets follow gradually. The attempt does
// not count against the packet. The delay is capped at 24 h. If it is zero or negative, the group's BackoffBase is used.
// Each failed trial makes the next hold a quarter longer, up to the group's BackoffMax.
//
// A budget is still charged the packet's estimate, because a provider may bill a failed request. After a 429, first
// call [Delivery.SetCost] with 0.
//
// The worker returns the packets that it has not started. Running handlers continue.
// [WithCircuitBreaker] ignores the error, because the hold already pauses all workers.
// [WithFallback] treats the error like any other, so the group is not held if the fallback succeeds.
//
// HoldGroup has no effect on an error from [Dead].
func HoldGroup(err error, delay time.Duration) error {
	if err == nil {
		err = errors.New("the group is held")
	}
	return &holdError{Uncharged(RetryAfter(err, delay))}
}

func holdsGroup(err error) bool { return errors.As(err, new(*holdError)) && !IsDead(err) }

type tenantHoldError struct{ error }

func (e *tenantHoldError) Unwrap() error { return e.error }

// HoldTenant is like [HoldGroup], but stops only the packet's tenant: see [Delivery.Tenant]. Use it when the service refuses one
// customer, for example because that customer's key is over its quota. After the delay, the tenant gets one packet at a time
// until one is finished. Packets that workers have already read ahead still start.
//
// If the group has no tenants, only this packet is retried after the delay.
func HoldTenant(err error, delay time.Duration) error {
	if err == nil {
		err = errors.New("the tenant is held")
	}
	return &tenantHoldError{Uncharged(RetryAfter(err, delay))}
}

func holdsTenant(err error) bool { return errors.As(err, new(*tenantHoldError)) && !IsDead(err) }

// Unstarted wraps a handler's error to say that no work has begun, for example because the service refused the connection.
// The attempt then does not count against any rate limit or budget. Combine it with [Uncharged], [HoldTenant] or [HoldGroup]
// if it should not count against the packet either. Unstarted returns nil for nil.
func Unstarted(err error) error {
	if err == nil {
		return nil
	}
	return unstartedError{err}
}

// After a worker has asked to pause the group, it gives new packets back for the time holdSpreadTime. Packets can still
// arrive, because other partitions learn of the pause late. The worker does not give packets back for the whole pause,
// because an operator may end the pause early.
const holdSpreadTime = 250 * time.Millisecond

// onHold runs when a handler pauses the group. It marks queued and arriving packets to be given
// back instead of started.
func (w *worker) onHold(delay time.Duration) {
	if delay <= 0 || delay > holdSpreadTime {
		delay = holdSpreadTime
	}
	w.holdSpreadsUntil = max(w.holdSpreadsUntil, w.now()+delay)
	for _, l := range w.ledger.lanes {
		l.heldToken = l.token
	}
}

func (l *leasedLane) isHeld() bool { return l.heldToken != 0 && l.heldToken == l.token }
