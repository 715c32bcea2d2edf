package drive

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/report"
)

// refusalStats counts the temporary refusals that a client observed. It is safe for concurrent use.
type refusalStats struct {
	delays     *report.Latency
	overloaded atomic.Int64
	noLeader   atomic.Int64
	// withoutDelay counts the refusals that had no retry delay.
	withoutDelay atomic.Int64
	// minDelay is the shortest retry delay, or 0 if there was none.
	minDelay    atomic.Int64
	lastMessage atomic.Pointer[string]
}

func newRefusalStats() *refusalStats { return &refusalStats{delays: report.NewLatency()} }

// record is the client's OnRefused hook.
func (f *refusalStats) record(_ string, err *client.Error, _ time.Time) {
	if err.Code != client.CodeResourceExhausted {
		f.noLeader.Add(1)
	} else {
		f.overloaded.Add(1)
		f.lastMessage.Store(&err.Message)
	}
	if err.RetryAfter <= 0 {
		f.withoutDelay.Add(1)
		return
	}
	if err.Code != client.CodeResourceExhausted {
		return
	}
	f.delays.Record(int(f.overloaded.Load()), err.RetryAfter)
	for old := f.minDelay.Load(); old == 0 || int64(err.RetryAfter) < old; old = f.minDelay.Load() {
		if f.minDelay.CompareAndSwap(old, int64(err.RetryAfter)) {
			break
		}
	}
}

func (f *refusalStats) any() bool { return f.overloaded.Load()+f.noLeader.Load() > 0 }

// String summarizes the refusals and their delays.
func (f *refusalStats) String() string {
	text := fmt.Sprintf("%d for overload", f.overloaded.Load())
	if n := f.noLeader.Load(); n > 0 {
		text += fmt.Sprintf(", %d without a leader", n)
	}
	if q := f.delays.Quantiles(); q.Max > 0 {
		text += fmt.Sprintf("; retry delay: min %v, median %.0f ms, max %.0f ms",
			time.Duration(f.minDelay.Load()), q.P50, q.Max)
	}
	if n := f.withoutDelay.Load(); n > 0 {
		text += fmt.Sprintf("; %d without a retry delay", n)
	}
	if why := f.lastMessage.Load(); why != nil {
		text += " (" + *why + ")"
	}
	return text
}
