package report

import (
	"strings"
	"time"
)

// Timeline is a test's samples and events. Durations are measured from Began.
type Timeline struct {
	Began time.Time
	// Begin and End delimit the measured period. Both are 0 if the whole test was measured.
	Begin, End time.Duration
	Samples    []Sample
	Events     []Event
}

// Sample holds the figures of a short interval.
type Sample struct {
	From, To time.Duration
	// Acked and Settled are packets per second.
	Acked, Settled float64
	// Open counts the unsettled packets at the interval's end. Failed counts the packets that
	// failed during it.
	Open, Failed int64
	// Ack and Delivery are the latencies of the interval's receipts and first deliveries.
	Ack, Delivery Quantiles
}

// Event is a fault or a change that hit the nodes or the workers.
type Event struct {
	At   time.Duration
	What string
	// Recovery is the time until every partition acknowledged packets again. It is 0 if that did
	// not happen before the load ended, or was not measured.
	Recovery time.Duration
}

// label returns the action and its target without details, such as "pause node-1".
func (e *Event) label() string {
	what := e.What
	for _, end := range []string{" for ", ", ", ": "} {
		what, _, _ = strings.Cut(what, end)
	}
	return what
}
