package client

import "time"

// Observer holds hooks for metrics and traces; see [WithObserver]. Any hook may be nil. Hooks are
// called concurrently from the client's goroutines and must not block.
type Observer struct {
	// OnPublished is called once for each packet given to Publish, PublishAsync, PublishBatch or Call, before the
	// caller gets the receipt or error.
	OnPublished func(PublishEvent)
	// OnWorked is called once for each attempt at a packet, when its outcome is known. That is
	// usually when the cluster answers the settlement, and always before Work returns. It is not
	// called for the packets of a batch that follow a failed one.
	OnWorked func(WorkEvent)
	// OnDelivery is called before a delivery is passed to the handler.
	OnDelivery func(d *Delivery, at time.Time)
	// OnSettled is called when the cluster has answered a settlement. err is nil if the cluster
	// accepted the settlement, even one that reports a failure. Use OnWorked for the handler's
	// error.
	OnSettled func(repo string, sequence, token uint64, err error, at time.Time)
	// OnBreaker is called when a worker's circuit breaker changes its state. When it opens, err is
	// the handler's last error.
	OnBreaker func(group string, state BreakerState, err error, at time.Time)
	// OnRefused is called when the node temporarily refuses a packet, because of load or a missing
	// leader. The client resends the packet, no sooner than after err.RetryAfter.
	OnRefused func(repo string, err *Error, at time.Time)
	// OnAbandoned is called when a handler did not return after its timeout (see [WithPacketTimeout]), or after
	// [ErrLeaseRevoked] or [ErrDrainTimeout]. The worker continues, and the handler's goroutine keeps running.
	OnAbandoned func(d *Delivery, at time.Time)
}

// WithObserver adds hooks. It may be given several times; the observers are then called in the
// order of the options.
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

// chain returns both if f and g are set, and otherwise whichever is set. An unset hook stays nil
// and costs nothing.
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
