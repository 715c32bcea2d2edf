package drive

import "time"

// burst is a while in which a publisher's rate is times as high. The zero value is none.
type burst struct {
	factor float64
	// start is when it begins, since the publisher did.
	start, duration time.Duration
}

// due is when packet n is to be sent at such a rate, since the publisher began.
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
