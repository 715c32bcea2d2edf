package transport

import (
	"sync"
	"time"
)

// clockSamples is how many of the last measurements the best is taken from.
const clockSamples = 8

// clockJump is by how much a peer's clock may differ from what earlier
// measurements say, beyond what their travel times explain, before these are
// forgotten.
const clockJump = 50 * time.Millisecond

// clockSample is one measurement of a peer's clock.
type clockSample struct {
	rtt time.Duration
	// base is what the peer's wall clock showed when this node's monotonic clock
	// began: its own wall clock plays no part in it.
	base int64
}

// peerClock is what is known of one peer's clock: of the last measurements the
// one with the shortest travel time.
type peerClock struct {
	mu            sync.Mutex
	last          [clockSamples]clockSample
	n             int
	best          clockSample
	measuredAt    time.Duration // monotonic, of the newest measurement
	ownWallOffset int64         // this node's wall clock less its monotonic one, at the newest measurement
}

// add takes a pong: sent and now are this node's monotonic clock, wall the
// peer's in between. own is by how much this node's wall clock is ahead of its
// monotonic one.
func (c *peerClock) add(sent, now time.Duration, wall, own int64) {
	if sent < 0 || sent > now {
		return // no answer to anything that was asked
	}
	s := clockSample{rtt: now - sent, base: wall - int64(sent+(now-sent)/2)}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.n > 0 {
		differ := time.Duration(s.base - c.best.base).Abs()
		if differ > s.rtt/2+c.best.rtt/2+clockJump {
			c.n = 0
		}
	}
	c.last[c.n%clockSamples] = s
	c.n++
	c.measuredAt, c.ownWallOffset = now, own
	c.best = s
	for _, x := range c.last[:min(c.n, clockSamples)] {
		if x.rtt < c.best.rtt {
			c.best = x
		}
	}
}

// read returns the peer's clock at now, and the travel time there and back. It
// says false if nothing was measured for longer than max, or since this node's
// wall clock jumped: while a host is suspended its monotonic clock stands still,
// and every other node's clock would seem to be behind.
func (c *peerClock) read(now, max time.Duration, own int64) (wall int64, rtt time.Duration, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.n == 0 || now-c.measuredAt > max || time.Duration(own-c.ownWallOffset).Abs() > clockJump {
		return 0, 0, false
	}
	return c.best.base + int64(now), c.best.rtt, true
}
