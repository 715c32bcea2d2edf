package client

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"
)

// ErrPacketTimeout is the cause of a handler's context when the packet took longer
// than WithPacketTimeout lets it.
var ErrPacketTimeout = errors.New("packet timed out")

// WithPacketTimeout ends a handler that takes longer than d for one packet: its
// context ends with the cause ErrPacketTimeout, and once it did not return within
// a tenth of d, or 100 ms where that is longer, the worker goes on without it. The
// packet is tried again after the group's back-off. What a handler does after that
// has no effect on the packet; its goroutine goes on until it returns, Work does not
// wait for it, and Observer.OnAbandoned is told of it. It must not use the delivery's
// memory for anything but reading. 0, the default: no limit. Work refuses other values below 1 ms.
func WithPacketTimeout(d time.Duration) WorkOption {
	return func(c *workConfig) { c.packetTimeout = d }
}

// WithFallback has h work off what the handler cannot: each packet for which that
// returned an error that is not Dead, panicked or timed out. If h returns nil, the
// packet is done, and its result is what FallbackResult makes of the handler's error
// and h's result. If it does not, the packet is settled as the handler's error says,
// with h's added. h has WithPacketTimeout for itself once more, and is not called when
// the lease is lost.
func WithFallback(h Handler) WorkOption {
	return func(c *workConfig) { c.fallback = h }
}

// WithFallbackFor says for which errors of the handler WithFallback's is called; by
// default for those that are not Dead. What an open circuit breaker keeps from the
// handler is the fallback's in any case.
func WithFallbackFor(is func(err error) bool) WorkOption {
	return func(c *workConfig) { c.fallbackFor = is }
}

func notDead(err error) bool { return !IsDead(err) }

// minGracePeriod is the least time that a handler has to return in once its context ended.
const minGracePeriod = 100 * time.Millisecond

// callWithFallback calls the handler, and the fallback, where there is one, for the packet that
// it fails at.
func (w *worker) callWithFallback(ctx context.Context, c *handlerCall, batch []*Delivery) (done int, err error) {
	if err = c.breakerErr; err == nil {
		done, err = w.callWithTimeout(ctx, w.handler, batch)
		w.recordHandlerResult(ctx, c, err)
	}
	if err == nil || w.cfg.fallback == nil || ctx.Err() != nil || w.interrupted(ctx, err) || c.breakerErr == nil && !w.cfg.fallbackFor(err) {
		return done, err
	}
	d := batch[done]
	d.result = nil
	_, second := w.callWithTimeout(ctx, asBatchHandler(w.cfg.fallback), batch[done:done+1])
	w.recordFallbackResult(ctx, second)
	if second != nil {
		return done, &fallbackError{primary: err, fallback: second}
	}
	d.result, c.primaryErr = FallbackResult(err, d.result), err
	return done + 1, nil
}

// fallbackError is the handler's error, with the fallback's said after it: only the
// former decides what becomes of the packet.
type fallbackError struct{ primary, fallback error }

func (e *fallbackError) Error() string {
	return fmt.Sprintf("%s; fallback: %s", truncateUTF8(e.primary.Error(), maxError/2), e.fallback)
}
func (e *fallbackError) Unwrap() error { return e.primary }

// handlerResult is what a handler returned.
type handlerResult struct {
	done int
	err  error
}

// callWithTimeout calls a handler for as long as it may take.
func (w *worker) callWithTimeout(ctx context.Context, h BatchHandler, batch []*Delivery) (done int, err error) {
	if w.cfg.packetTimeout == 0 {
		return w.callWithRecover(ctx, h, batch)
	}
	timeoutErr := fmt.Errorf("%w: %v", ErrPacketTimeout, w.cfg.packetTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, w.cfg.packetTimeout, timeoutErr)
	defer cancel()
	// Copies: a handler that is left behind must not set the results of a later call.
	copies := copyDeliveries(batch)
	returned := make(chan handlerResult, 1)
	go func() {
		a := handlerResult{err: errGoexit}
		defer func() { returned <- a }()
		a.done, a.err = w.callWithRecover(ctx, h, copies)
	}()
	abandonTimer := time.NewTimer(w.cfg.packetTimeout + max(w.cfg.packetTimeout/10, minGracePeriod))
	defer abandonTimer.Stop()
	finish := func(a handlerResult) (int, error) {
		for i, d := range batch {
			d.result = copies[i].result
		}
		if a.err != nil && errors.Is(context.Cause(ctx), ErrPacketTimeout) {
			a.err = fmt.Errorf("%w: %w", timeoutErr, a.err)
		}
		return a.done, a.err
	}
	select {
	case a := <-returned:
		return finish(a)
	case <-abandonTimer.C:
	}
	select {
	case a := <-returned: // at the same time: on a busy machine both are there
		return finish(a)
	default:
	}
	d := batch[0]
	w.c.cfg.logger.Error("handler does not return", "group", w.cfg.group, "repo", d.RepoID, "sequence", d.Sequence, "timeout", w.cfg.packetTimeout)
	if f := w.c.cfg.observer.OnAbandoned; f != nil {
		f(d, time.Now())
	}
	return 0, timeoutErr
}

// copyDeliveries returns deliveries of their own, without results.
func copyDeliveries(batch []*Delivery) []*Delivery {
	all, out := make([]Delivery, len(batch)), make([]*Delivery, len(batch))
	for i, d := range batch {
		all[i], out[i] = *d, &all[i]
		all[i].result = nil
	}
	return out
}

var errPanic = errors.New("panic")

// callWithRecover calls a handler, and makes sense of what it returns; a panic becomes an
// error with its stack.
func (w *worker) callWithRecover(ctx context.Context, h BatchHandler, batch []*Delivery) (done int, err error) {
	defer func() {
		if v := recover(); v != nil {
			stack := debug.Stack()
			w.c.cfg.logger.Error("handler panicked", "group", w.cfg.group, "repo", batch[0].RepoID,
				"sequence", batch[0].Sequence, "panic", v, "stack", string(stack))
			done, err = 0, fmt.Errorf("%w: %v\n\n%s", errPanic, v, stack)
		}
	}()
	done, err = h(ctx, batch)
	if err != nil && done == len(batch) && done > 1 {
		w.c.cfg.logger.Warn("batch handler returned an error with all packets done: only the last one fails; use AllOrNothing for a transaction",
			"group", w.cfg.group, "repo", batch[0].RepoID, "from", batch[0].Sequence, "to", batch[done-1].Sequence)
	}
	return checkBatchResult(len(batch), done, err)
}
