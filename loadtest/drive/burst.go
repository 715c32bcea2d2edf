package drive

import "time"

// burst is a period in which a publisher's rate is multiplied by factor. The zero value means no
// burst.
type burst struct {
	factor float64
	// start is measured from the publisher's start.
	start, duration time.Duration
}

// due returns when packet n is to be sent at the given base rate, measured from the publisher's
// start.
func (b burst) due(n int, rate float64) time.Duration {
	at := time.Duration(float64(n) / rate * float64(time.Second)) // without a burst
	if b.factor == 0 || at <= b.start {
		return at
	}
	if worth := time.Duration(float64(b.duration) * b.factor); at > b.start+worth {
		return at - worth + b.duration
	}
	return b.start + time.Duration(float64(at-b.start)/b.factor)
}
