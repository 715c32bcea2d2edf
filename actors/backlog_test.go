package actors

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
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

func TestBacklogMessageIsReadAgainAfterItsTime(t *testing.T) {
	r := newManualRelay(t, nil)
	message := func(now time.Duration) string { return r.p.backlogRefusal([]byte("r"), now, 7).Message }
	actorstest.Equal(t, "without a group", message(1),
		"r: the repository's backlog is full (the cluster has --backlog-packets 1000000, --backlog-bytes 1073741824): no group has processed it. Start a worker, then send again")
	old := r.p.loop.backlogMessages["r"]
	old.message = "cached"
	r.p.loop.backlogMessages["r"] = old
	actorstest.Equal(t, "before its time", message(backlogMessageTTL), "cached")
	actorstest.Equal(t, "at its time", message(backlogMessageTTL+1) == "cached", false)
	actorstest.Equal(t, "the shared refusal names no repository", strings.HasPrefix(refusedBacklogFull.Message, "the "), true)
}

func TestDrainRateNeedsALongEnoughSample(t *testing.T) {
	for passed, want := range map[time.Duration]time.Duration{minDrainSample - 1: defaultBacklogRetry, minDrainSample: 2 * time.Second} {
		x := backlogDrain{fullAt: time.Second, accepted: 5}
		actorstest.Equal(t, fmt.Sprint("delay after ", passed), x.retryAfter(time.Second+passed, 200), want)
	}
}
