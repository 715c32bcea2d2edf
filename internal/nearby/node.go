package nearby

import (
	"context"
	"sync/atomic"
	"time"
)

const (
	// tick is the interval of the monitor's loop. The wait for a node's answer is counted in ticks instead of clock
	// time. Otherwise a pause of this process would look as if the node had stopped answering.
	tick = 200 * time.Millisecond
	// checkInterval is the longest time between two probes of a node in use.
	checkInterval = 2 * time.Second
	// maxRetryInterval is the longest time between two probes of a node that has failed.
	maxRetryInterval = 5 * time.Second
	// Each node is measured firstSamples times. A node that seems far is measured certainSamples times, because a
	// busy machine can inflate round trips.
	firstSamples, certainSamples = 3, 10
	// assumedRoundTrip is used as the round trip of a node that has never answered.
	assumedRoundTrip = 250 * time.Millisecond
)

// state is the result of a node's last probe.
type state int

const (
	unknown state = iota
	serving
	unready // the node is starting, draining, or cut off from its cluster
	down
)

// node holds a Monitor's state for one address. Monitor.mu guards the fields that are not atomic.
type node struct {
	addr    string
	trusted bool

	openCalls   atomic.Int32
	sent, heard atomic.Bool // whether a call has sent, or has received, a message since the last tick
	life        atomic.Pointer[life]

	state      state
	roundTrip  time.Duration // the shortest round trip since the node was last down
	samples    int
	failures   int // the number of consecutive probes that found the node down or unready
	silences   int
	avoidUntil time.Time

	wakeup       chan struct{} // wakes the node's prober; nil until the prober runs
	probing      bool
	askedAt      time.Time     // when the last probe began
	probedAt     time.Time     // when the last probe ended
	answeredAt   time.Time     // the start time of the last probe that got an answer
	active       bool          // true if a call has sent or received a message since the last probe began
	waited       time.Duration // how long the current probe has been unanswered
	waitingSince time.Time
}

// life holds a context that is cancelled when the node stops answering. Cancelling it aborts all open calls to the node.
type life struct {
	ctx context.Context
	end context.CancelFunc
}

func newNode(addr string) *node {
	n := &node{addr: addr}
	n.beginLife()
	return n
}

func (n *node) beginLife() {
	ctx, end := context.WithCancel(context.Background())
	n.life.Store(&life{ctx, end})
}

func (n *node) isSilent() bool { return n.life.Load().ctx.Err() != nil }

func (n *node) inOrder(now time.Time) bool {
	return n.state == serving && !n.overdue() && !now.Before(n.avoidUntil)
}

func (n *node) expectedRoundTrip() time.Duration {
	if n.state == unknown {
		return assumedRoundTrip
	}
	return n.roundTrip
}

// overdue reports whether the node's answer is so late that the other nodes should be probed too.
func (n *node) overdue() bool { return n.waited >= 2*tick+2*n.expectedRoundTrip() }

// outOfPatience reports whether a probe has been unanswered for so long that the node may be unreachable. The
// limit allows TCP to send the probe three times.
func (n *node) outOfPatience() bool { return n.waited >= 900*time.Millisecond+4*n.expectedRoundTrip() }

// onTick records whether calls to the node are active, and reports whether the node should be probed now. If the node's round trip
// exceeds the given limit, the node gets additional probes.
func (n *node) onTick(now time.Time, limit time.Duration) (due bool) {
	sent, heard, open := n.sent.Swap(false), n.heard.Swap(false), n.openCalls.Load() > 0
	n.active = n.active || sent || heard
	switch {
	case heard:
		n.waited, n.waitingSince = 0, now
	case n.probing:
		n.waited += tick
	}
	idle := now.Sub(n.probedAt)
	avoided := now.Before(n.avoidUntil) // without probes, the client would return to a node that is shutting down
	switch {
	case n.state == unknown, open && n.active && !heard:
		return true
	case n.state == down && sent, (open || sent || avoided) && idle >= checkInterval:
		return true
	case n.state != serving:
		return idle >= min(time.Duration(n.failures)*tick, maxRetryInterval)
	}
	return n.samples < firstSamples || n.samples < certainSamples && n.roundTrip > limit
}

func (n *node) record(r probeResult, now time.Time) {
	if n.failures++; r.state == serving {
		n.failures = 0
	}
	if r.state != down {
		if n.state == down { // the route to the node may have changed
			n.samples = 0
		}
		if n.samples++; n.samples == 1 || r.roundTrip < n.roundTrip {
			n.roundTrip = r.roundTrip
		}
		n.answeredAt = n.askedAt
	}
	n.state, n.probing, n.probedAt = r.state, false, now
	if r.timedOut {
		return
	}
	if n.waited = 0; n.isSilent() { // a refused connection also ends the silence, because calls then fail instead of hanging
		n.beginLife()
	}
}
