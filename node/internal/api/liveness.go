package api

import (
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/diagnosis"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

const (
	responsive   = peerv1.Liveness_LIVENESS_UNSPECIFIED
	overdue      = peerv1.Liveness_LIVENESS_OVERDUE
	busy         = peerv1.Liveness_LIVENESS_BUSY
	unresponsive = peerv1.Liveness_LIVENESS_UNRESPONSIVE
	gone         = peerv1.Liveness_LIVENESS_GONE

	minPulseInterval, maxPulseInterval = 250 * time.Millisecond, 5 * time.Second
	// pulseSlack is how late a pulse may be.
	pulseSlack = 1500 * time.Millisecond
)

// liveness distinguishes a busy worker from a frozen worker. Neither sends requests, and the kernel keeps the connections of both open.
// But a busy worker still sends pulses (signs of life), from a thread or process that its handlers cannot block.
//
// The node expects pulses only after it has received a first pulse on the stream. Some clients, such as older ones, cannot send pulses.
// They must not lose their work for that reason.
type liveness struct {
	lease     func() time.Duration // the length of the worker's next lease
	pulse     time.Duration        // the interval of pulses; it is fixed, because the worker learns it when the stream opens
	heartbeat time.Duration        // WorkOpen.heartbeat_ms
	limit     time.Duration        // WorkOpen.stall_ms
	listing   *delivery.WorkerLiveness

	state                  peerv1.Liveness
	lastRequest, lastPulse time.Time
	blocked                bool // true if the last request had WorkRequest.blocked_ms
}

func pulseIntervalFor(lease time.Duration) time.Duration {
	return min(max(lease/stallChecksPerLease, minPulseInterval), maxPulseInterval)
}

func (v *liveness) set(state peerv1.Liveness) {
	if state != v.state {
		v.state = state
		v.listing.Record(state, v.lastRequest)
	}
}

// onRequest records a request. A worker that reports a blocked event loop is listed as if it had sent only pulses for that
// time. Its state stays responsive, because it still renews its leases and sets its credit.
func (v *liveness) onRequest(now time.Time, blockedFor time.Duration) {
	v.lastRequest = now
	v.set(responsive)
	v.listBlocked(now, blockedFor)
}

func (v *liveness) listBlocked(now time.Time, blockedFor time.Duration) {
	if v.listing == nil {
		return
	}
	if blockedFor > 0 {
		v.listing.Record(v.stateIfBlocked(blockedFor), now.Add(-blockedFor))
	} else if v.blocked {
		v.listing.Record(v.state, v.lastRequest)
	}
	v.blocked = blockedFor > 0
}

func (v *liveness) stateIfBlocked(blockedFor time.Duration) peerv1.Liveness {
	if v.limit > 0 && blockedFor > v.limit {
		return unresponsive
	}
	return busy
}

func (v *liveness) onPulse(now time.Time) {
	if v.lastPulse = now; v.state != responsive {
		v.set(v.stateIfBlocked(now.Sub(v.lastRequest)))
	}
}

// unheard returns the time since the last request or pulse.
func (v *liveness) unheard(now time.Time) time.Duration {
	return min(now.Sub(v.lastRequest), now.Sub(v.lastPulse))
}

// isPulsing reports whether the worker sends pulses, and the next one is not overdue.
func (v *liveness) isPulsing(now time.Time) bool {
	return !v.lastPulse.IsZero() && v.unheard(now) <= v.pulse+pulseSlack
}

// mayBeBusy reports whether a silent worker may be busy rather than frozen. The node renews a silent worker's leases only if it may be busy.
func (v *liveness) mayBeBusy(now time.Time) bool {
	return v.limit > 0 && (v.lastPulse.IsZero() || v.isPulsing(now))
}

// onCheck updates the state of a silent worker. The argument `late` is true if a lease renewal is overdue. The argument
// `lapsed` is true if the worker has been silent for the whole length of a lease.
func (v *liveness) onCheck(now time.Time, late, lapsed bool) {
	unheard := v.unheard(now)
	lapsed = lapsed || !v.lastPulse.IsZero() && unheard >= max(v.lease(), maxPulseInterval)
	switch {
	case lapsed && !v.isPulsing(now), // the group's lease may have become shorter than the interval of pulses
		v.heartbeat > 0 && unheard >= diagnosis.MissedHeartbeats*v.heartbeat:
		v.set(unresponsive)
	case v.state == responsive && (late || v.heartbeat > 0 && now.Sub(v.lastRequest) >= 2*v.heartbeat):
		v.set(overdue)
	}
}

// onClose updates the worker's state when its stream ends. If a silent worker's connection closes, its process has usually exited. But if
// `pinged` is true, gRPC may have closed the connection because its pings got no answer. The worker may then be frozen rather than gone.
func (v *liveness) onClose(now time.Time, pinged bool) {
	switch {
	case v.state == responsive:
		v.listBlocked(now, 0)
	case pinged && v.heartbeat > 0 && v.unheard(now) >= 2*v.heartbeat:
		v.set(unresponsive)
	case v.state == unresponsive:
		v.set(gone)
	default:
		v.set(overdue)
	}
}
