package delivery

import (
	"sync/atomic"
	"time"

	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// WorkerLiveness records whether a worker's requests are overdue, so that listings can show this. The worker's stream
// updates the record. A zero or nil WorkerLiveness means that no request is overdue. It is safe for concurrent use.
type WorkerLiveness struct{ silence atomic.Pointer[workerSilence] }

type workerSilence struct {
	state peerv1.Liveness
	since time.Time
}

// Record stores the worker's state and the time of the worker's last request.
func (l *WorkerLiveness) Record(state peerv1.Liveness, lastRequest time.Time) {
	l.silence.Store(&workerSilence{state, lastRequest})
}

// State returns the recorded state, and the time since the recorded request.
func (l *WorkerLiveness) State() (state peerv1.Liveness, silentMs int64) {
	if l != nil {
		if s := l.silence.Load(); s != nil && s.state != peerv1.Liveness_LIVENESS_UNSPECIFIED {
			return s.state, time.Since(s.since).Milliseconds()
		}
	}
	return peerv1.Liveness_LIVENESS_UNSPECIFIED, 0
}
