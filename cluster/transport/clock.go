package transport

import (
	"slices"
	"sync"
	"time"
)

// clockSamples is the number of recent samples from which the best is chosen.
const clockSamples = 8

// clockJump is how far a sample may differ from the best earlier one, beyond what their round trips
// explain, before the earlier samples are discarded.
const clockJump = 50 * time.Millisecond

const (
	// distanceSamples is how many round-trip times are kept. The shortest of them counts as the peer's distance. The samples
	// cover about a minute. Over a shorter time, a busy CPU could delay all samples, and make a near peer seem far.
	distanceSamples = 128
	// The distance rises at once if each of the last clockSamples pongs was delayed by more than busyDelay. A smaller delay may be due to a busy CPU.
	busyDelay = 50 * time.Millisecond
)

// clockSample is one measurement of a peer's clock.
type clockSample struct {
	rtt time.Duration
	// base is the peer's wall clock at the zero of this node's monotonic clock. It does not depend
	// on this node's wall clock.
	base int64
}

// peerClock estimates a peer's clock from the recent sample with the shortest round trip.
type peerClock struct {
	mu            sync.Mutex
	last          [clockSamples]clockSample
	n             int
	best          clockSample
	measuredAt    time.Duration   // monotonic time of the newest sample
	ownWallOffset int64           // Transport.wallOffset at the newest sample
	trips         []time.Duration // the last distanceSamples round trips
	distance      time.Duration   // the shortest of these round trips
}

// add records a pong. sent and now are this node's monotonic times of the ping and the pong. wall
// is the peer's clock in between. own is the current Transport.wallOffset.
func (c *peerClock) add(sent, now time.Duration, wall, own int64) {
	if sent < 0 || sent > now {
		return // not a reply to any ping of this process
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
	c.addTrip(s.rtt)
}

func (c *peerClock) addTrip(rtt time.Duration) {
	if c.best.rtt > c.distance+busyDelay {
		c.trips = append(c.trips[:0], c.best.rtt)
	}
	c.trips = append(c.trips[max(0, len(c.trips)+1-distanceSamples):], rtt)
	c.distance = slices.Min(c.trips)
}

// roundTrip returns the last measured distance to the peer, regardless of its age. It returns 0 before the first measurement.
func (c *peerClock) roundTrip() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.distance
}

// lastPong returns the monotonic time of the newest sample.
func (c *peerClock) lastPong() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.measuredAt
}

// read returns the peer's clock at now, and the round-trip time. ok is false if the newest sample
// is older than max, or this node's wall clock has jumped since. The monotonic clock stops while a
// host is suspended, so after a resume all peers' clocks would seem to be behind.
func (c *peerClock) read(now, max time.Duration, own int64) (wall int64, rtt time.Duration, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.n == 0 || now-c.measuredAt > max || time.Duration(own-c.ownWallOffset).Abs() > clockJump {
		return 0, 0, false
	}
	return c.best.base + int64(now), c.best.rtt, true
}
