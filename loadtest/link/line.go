// Package link imitates the links between sites: their delay, loss and limited bandwidth.
//
// Start with line.go. A Line is one direction of one link, and a Mesh has the lines between all sites.
// tap_linux.go reads real Ethernet frames from the kernel and sends them over a line.
package link

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/waystation/waystation/internal/alarm"
	"github.com/waystation/waystation/loadtest/options"
)

const (
	// routerBuffer is the longest time that a packet may wait for bandwidth. A packet that would wait longer is dropped.
	routerBuffer = 100 * time.Millisecond
	// maxInFlight limits the number of packets on a line. In practice, TCP's windows keep the number far lower.
	maxInFlight = 1 << 16
)

// Line is one direction of a link. It keeps the order of its packets, and is safe for concurrent use.
type Line struct {
	shape    options.Link
	inFlight chan packet

	mu     sync.Mutex
	random *rand.Rand
	// idleAt is the time at which the line will have transmitted all queued packets.
	idleAt time.Time
	bytes  int64
}

type packet struct {
	arrival time.Time
	deliver func()
}

// Send simulates sending a packet of the given size, and runs the callback when the packet arrives. A lost packet
// causes no callback. Send does not block, and the callback must not block either.
func (l *Line) Send(size int, deliver func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.random.Float64() < l.shape.Loss || time.Until(l.idleAt) > routerBuffer {
		return
	}
	select {
	case l.inFlight <- packet{l.transmit(size), deliver}:
	default:
	}
}

// transmit reserves bandwidth for a packet of the given size, and returns its arrival time. The caller holds mu.
func (l *Line) transmit(size int) time.Time {
	if now := time.Now(); l.idleAt.Before(now) {
		l.idleAt = now
	}
	if l.shape.Bandwidth > 0 {
		l.idleAt = l.idleAt.Add(time.Duration(float64(size) / l.shape.Bandwidth * float64(time.Second)))
	}
	l.bytes += int64(size)
	return l.idleAt.Add(l.shape.RTT / 2)
}

// Bytes returns how many bytes the line has carried.
func (l *Line) Bytes() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bytes
}

// run delivers the packets until ctx ends, and closes the alarm.
func (l *Line) run(ctx context.Context, a *alarm.Alarm) {
	defer a.Close()
	for {
		select {
		case p := <-l.inFlight:
			waitUntil(a, p.arrival)
			p.deliver()
		case <-ctx.Done():
			return
		}
	}
}

// waitUntil sleeps until the given time. It uses an alarm, because a Go timer can be 2 ms late, which would distort short round trips.
func waitUntil(a *alarm.Alarm, at time.Time) {
	if d := time.Until(at); d > 0 && a.Set(d) == nil {
		_ = a.Wait() // fails only when the alarm is closed
	}
}
