package client

import "time"

// Observer has hooks that see what happens as it happens. Each may be nil. They
// are called from the client's goroutines, several at the same time, and must
// not block.
type Observer struct {
	// OnPublished is called once for each packet given to Publish, PublishAsync, PublishBatch or Call, before the
	// caller gets the receipt or error.
	OnPublished func(PublishEvent)
	// OnWorked is called once for each attempt at a packet, when the outcome is known: usually when the relay has
	// answered the settlement, and always before Work returns. Packets of a batch behind the one that failed had no attempt.
	OnWorked func(WorkEvent)
	// OnDelivery is called before a delivery's handler.
	OnDelivery func(d *Delivery, at time.Time)
	// OnSettled is called once the relay has answered a settlement; err is nil
	// when it was accepted, even if it reports a failure. OnWorked has the handler's error.
	OnSettled func(repo string, sequence, token uint64, err error, at time.Time)
	// OnBreaker is called when a worker's circuit breaker changed; err is the handler's
	// error that opened it.
	OnBreaker func(group string, state BreakerState, err error, at time.Time)
	// OnRefused is called when the relay refused a published packet for now: for load, or
	// for want of a leader. The client sends it again, no sooner than err.RetryAfter says.
	OnRefused func(repo string, err *Error, at time.Time)
	// OnAbandoned is called when a handler did not return although its packet timed
	// out (WithPacketTimeout): the worker went on, its goroutine is left behind.
	OnAbandoned func(d *Delivery, at time.Time)
}

// WithObserver adds hooks. It may be given several times: all observers are called, in the order of the options.
func WithObserver(o Observer) Option {
	return func(c *config) {
		all := &c.observer
		all.OnPublished = chain1(all.OnPublished, o.OnPublished)
		all.OnWorked = chain1(all.OnWorked, o.OnWorked)
		all.OnDelivery = chain2(all.OnDelivery, o.OnDelivery)
		all.OnAbandoned = chain2(all.OnAbandoned, o.OnAbandoned)
		all.OnRefused = chain3(all.OnRefused, o.OnRefused)
		all.OnBreaker = chain4(all.OnBreaker, o.OnBreaker)
		all.OnSettled = chain5(all.OnSettled, o.OnSettled)
	}
}

// chain returns the hook that is set, or both if both are. A hook that nobody set stays nil, and costs nothing.
func chain[F any](f, g F, hasF, hasG bool, both F) F {
	switch {
	case !hasF:
		return g
	case !hasG:
		return f
	}
	return both
}

func chain1[A any](f, g func(A)) func(A) {
	return chain(f, g, f != nil, g != nil, func(a A) { f(a); g(a) })
}

func chain2[A, B any](f, g func(A, B)) func(A, B) {
	return chain(f, g, f != nil, g != nil, func(a A, b B) { f(a, b); g(a, b) })
}

func chain3[A, B, C any](f, g func(A, B, C)) func(A, B, C) {
	return chain(f, g, f != nil, g != nil, func(a A, b B, c C) { f(a, b, c); g(a, b, c) })
}

func chain4[A, B, C, D any](f, g func(A, B, C, D)) func(A, B, C, D) {
	return chain(f, g, f != nil, g != nil, func(a A, b B, c C, d D) { f(a, b, c, d); g(a, b, c, d) })
}

func chain5[A, B, C, D, E any](f, g func(A, B, C, D, E)) func(A, B, C, D, E) {
	return chain(f, g, f != nil, g != nil, func(a A, b B, c C, d D, e E) { f(a, b, c, d, e); g(a, b, c, d, e) })
}
