package actors

import (
	"testing"
	"time"
)

// The retry delay for a full backlog follows the rate at which the backlog drains.
func TestRoomFollowsTheDrain(t *testing.T) {
	var x backlogDrain
	at := time.Second
	full := func(passed time.Duration, accepted, refused int, want time.Duration) {
		t.Helper()
		at += passed
		x.accepted += accepted
		if got := x.retryAfter(at, refused); got != want {
			t.Errorf("%v later, %d accepted, %d refused: wait %v, want %v", passed, accepted, refused, got, want)
		}
	}
	full(0, 1000, 10, time.Second) // the rate is still unknown
	full(2*time.Second, 200, 50, 500*time.Millisecond)
	full(time.Millisecond, 0, 100, time.Second)
	full(999*time.Millisecond, 100, 1, 100*time.Millisecond)
	full(time.Second, 0, 100, 2*time.Second) // nothing leaves any more
	full(time.Second, 0, 100, 4*time.Second)
	full(time.Second, 0, 1_000_000_000, 30*time.Second)
}
