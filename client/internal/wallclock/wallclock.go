// Package wallclock notices that the machine was suspended. On most systems the monotonic clock stands still
// meanwhile, so only the wall clock shows that time has passed.
package wallclock

import (
	"context"
	"sync/atomic"
	"time"
)

// minJump is the smallest jump that counts. It is far above the drift between two readings.
const minJump = 500 * time.Millisecond

// Watch compares the wall clock with the monotonic clock. It is not safe for concurrent use.
type Watch struct {
	began time.Time
	ahead time.Duration // how far the wall clock had moved ahead of the monotonic clock at the last reading
	shift *atomic.Int64 // nil outside of tests
}

type shiftKey struct{}

// WithShift lets a test move the wall clock of the Watch that is created with the returned context. shift is in nanoseconds.
func WithShift(ctx context.Context, shift *atomic.Int64) context.Context {
	return context.WithValue(ctx, shiftKey{}, shift)
}

// NewWatch returns a Watch that starts at now, which must come from time.Now.
func NewWatch(ctx context.Context, now time.Time) Watch {
	shift, _ := ctx.Value(shiftKey{}).(*atomic.Int64)
	return Watch{began: now, shift: shift}
}

// Jump returns how far the wall clock has jumped forward since the last call, or 0. After a jump, the machine was suspended,
// or its clock was set. now must come from time.Now.
func (w *Watch) Jump(now time.Time) time.Duration {
	before := w.ahead
	w.ahead = time.Duration(now.UnixNano()-w.began.UnixNano()) - now.Sub(w.began)
	if w.shift != nil {
		w.ahead += time.Duration(w.shift.Load())
	}
	if jump := w.ahead - before; jump >= minJump {
		return jump
	}
	return 0
}
