package report

import (
	"strings"
	"time"
)

// Timeline is how a run went, moment by moment. Times are durations since it began.
type Timeline struct {
	Began time.Time
	// Begin and End of the time that figures are taken of; both 0 when that is all of it.
	Begin, End time.Duration
	Samples    []Sample
	Events     []Event
}

// Sample is a short time of a run.
type Sample struct {
	From, To time.Duration
	// Acked and Settled are packets a second.
	Acked, Settled float64
	// Open are packets that wait for a worker at its end, Failed those that got no receipt in it.
	Open, Failed int64
	// Ack is of the receipts, Delivery of the first deliveries that came in it.
	Ack, Delivery Quantiles
}

// Event is what was done to the nodes or the workers.
type Event struct {
	At   time.Duration
	What string
	// Recovery is how long it took until there were receipts from everywhere again; 0 when
	// there were none before the load ended, or when nobody looked.
	Recovery time.Duration
}

// label is what was done and to whom, without how: "pause node-1".
func (e *Event) label() string {
	what := e.What
	for _, end := range []string{" for ", " over ", ", ", ": "} {
		what, _, _ = strings.Cut(what, end)
	}
	return what
}
