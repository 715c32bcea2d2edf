package actors

import (
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

// The retry delay for a full backlog follows the rate at which the backlog drains.
func TestRoomFollowsTheDrain(t *testing.T) {
	var x backlogDrain
	at := time.Second
	full := func(passed time.Duration, accepted, refused int, want time.Duration) {
		t.Helper()
		at += passed
		x.accepted += accepted
		if got := x.retryAfter(at, refused, 1_000_000); got != want {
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

// A delay that outlasts the backlog must not count as slow draining, or it confirms itself.
func TestSendersDoNotWaitBesideAnEmptyRepository(t *testing.T) {
	for name, x := range map[string]struct {
		sent  int
		pause time.Duration // between the first refusal and the next send
	}{
		"many more packets than fit": {sent: 100},
		"a few more than fit":        {sent: 8},
		"after the sender's pause":   {sent: 5, pause: 20 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withRelay(t, nil, func(t *testing.T, h *relayHarness) {
				h.configure(func(c *repository.Config) { c.BacklogPackets = 4 })
				for round := range 4 {
					raws := make([][]byte, x.sent)
					for i := range raws {
						raws[i] = actorstest.PlainPacket("r", "x")
					}
					wait := h.publish(raws...)[x.sent-1].refusal.RetryAfter
					if round > 0 && wait != 100*time.Millisecond {
						t.Errorf("round %d: wait %v, although the worker has emptied the repository at once", round, wait)
					}
					h.leaseAndSettle(repository.Settle{Through: repository.Seq(4 * (round + 1))})
					actorstest.Pass(max(wait, x.pause))
				}
			})
		})
	}
}

func TestBacklogMessageNamesTheSlowestGroupOfNow(t *testing.T) {
	withRelay(t, nil, func(t *testing.T, h *relayHarness) {
		p := h.partition("r")
		testkit.Equal(t, "group without packets", p.MostBackloggedGroup(), "")
		p.backlogMessages = map[string]cachedMessage{"r": {message: "long ago", until: time.Second}}
		h.publish(actorstest.PlainPacket("r", "x"))
		testkit.Equal(t, "message", p.backlogRefusal([]byte("r"), time.Minute, &backlogDrain{}, 1).Message,
			`r: the repository's backlog is full (the cluster has --backlog-packets 1000000, --backlog-bytes 1073741824): it waits for group "g", which has the most unsettled packets. `+
				"Send again when the group's workers have caught up; if the group has no workers, delete it")
	})
}

func TestEachFullRepositoryGetsItsOwnRefusal(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		h := newHarness(t, func(c *Config) { c.Partitions = 1 })
		h.configure(func(c *repository.Config) { c.BacklogPackets = 1 })
		got := h.publish(growingPackets("a", "a", "b", "b", "b", "c")...)
		for i, repo := range []string{1: "a", 3: "b", 4: "b", 5: ""} {
			if repo == "" {
				testkit.Equal(t, "answer", got[i].code(), "OK")
				continue
			}
			testkit.Equal(t, "refusal", got[i].refusal.Message, repo+": the repository's backlog is full (the cluster has --backlog-packets 1, "+
				"--backlog-bytes 1073741824): no group has processed it. Start a worker, then send again")
		}
	})
}
