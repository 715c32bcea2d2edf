package client

import (
	"context"
	"sync/atomic"
)

// The values of Delivery.lateEffects. It is accessed atomically, because a late effect comes from another goroutine.
const (
	effectsAccepted uint32 = iota
	effectsWarn            // the handler has finished the packet, so the next effect is a mistake
	effectsIgnored         // the warning was logged, or the handler was cancelled
)

// acceptEffects prepares packets for a handler call. An earlier call may have finished some that were then not settled.
func acceptEffects(batch []*Delivery) {
	for _, d := range batch {
		if atomic.LoadUint32(&d.lateEffects) != effectsAccepted {
			atomic.StoreUint32(&d.lateEffects, effectsAccepted)
		}
	}
}

// closeEffects marks the packets that a handler has finished. ctx is the handler's context.
func closeEffects(ctx context.Context, finished []*Delivery) {
	late := effectsWarn
	if ctx.Err() != nil {
		late = effectsIgnored
	}
	for _, d := range finished {
		atomic.StoreUint32(&d.lateEffects, late)
	}
}

// isLate reports whether the handler has already finished the packet, and logs the first such call.
func (d *Delivery) isLate(method string) bool {
	if atomic.LoadUint32(&d.lateEffects) == effectsAccepted {
		return false
	}
	if w := d.worker; w != nil && atomic.CompareAndSwapUint32(&d.lateEffects, effectsWarn, effectsIgnored) {
		w.c.cfg.visibleLogger().Warn("waystation: a call was made after the handler returned, and has no effect: wait for the handler's goroutines before returning",
			"group", w.cfg.group, "method", method, "repo", d.RepoID, "sequence", d.Sequence)
	}
	return true
}
