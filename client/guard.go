package client

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/waystation/waystation/internal/excerpt"
)

// ErrPacketTimeout is the cause of a handler's context when the handler exceeds
// [WithPacketTimeout].
var ErrPacketTimeout = errors.New("packet timed out")

// DefaultPacketTimeout limits the handler calls of a worker without [WithPacketTimeout]. That worker checks its handlers once a
// minute, so their contexts have no deadline, and it calls no fallback after a timeout.
const DefaultPacketTimeout = time.Hour

// WithPacketTimeout limits each handler call to d, instead of [DefaultPacketTimeout]. 0 means no limit. Other values
// below 1 ms make Work fail.
//
// After d, the handler's context ends with the cause [ErrPacketTimeout]. If the handler does not
// return within a grace period (a tenth of d, at least 100 ms), the worker abandons it and calls
// Observer.OnAbandoned. The packet is retried after the group's back-off.
//
// An abandoned handler keeps running until it returns, but no longer affects the packet, and Work
// does not wait for it. It must not modify the delivery's content or metadata.
func WithPacketTimeout(d time.Duration) WorkOption {
	return func(c *workConfig) { c.packetTimeout, c.hasOwnTimeout = d, true }
}

// WithFallback calls h for each packet whose handler panicked, timed out, or returned an error that is not from [Dead].
// h is not called if the lease is lost. The timeout of [WithPacketTimeout] restarts for h.
//
// If h returns nil, the packet is done, and its result is a [FallbackResult], which holds the handler's error and h's
// result. If the FallbackResult would exceed the size limit, only h's result is stored. If h fails, the handler's error
// settles the packet, with h's error appended to its text.
//
// h must start with empty output. If the handler has written to [Delivery.Output], h therefore needs a new attempt. The
// packet is then retried without counting an attempt, and goes straight to h when this worker gets it again.
func WithFallback(h Handler) WorkOption {
	return func(c *workConfig) { c.fallback = h }
}

// WithFallbackFor selects the handler errors for which [WithFallback] applies. The default is every
// error that is not from [Dead]. Packets that an open circuit breaker rejects always go to the
// fallback.
func WithFallbackFor(is func(err error) bool) WorkOption {
	return func(c *workConfig) { c.fallbackFor = is }
}

func notDead(err error) bool { return !IsDead(err) }

// minGracePeriod is the shortest time that a handler gets to return after its timeout.
const minGracePeriod = 100 * time.Millisecond

// callWithFallback calls the handler, and then the fallback, if any, for the packet that failed.
func (w *worker) callWithFallback(ctx context.Context, c *handlerCall, batch []*Delivery) (done int, err error) {
	if err = w.takePostponed(batch[0]); err != nil {
		w.recordHandlerResult(ctx, c, errNotTried)
	} else if err = c.breakerErr; err == nil {
		done, err = w.callWithTimeout(ctx, w.handler, batch)
		w.recordHandlerResult(ctx, c, err)
	}
	if err == nil || w.cfg.fallback == nil || done > 0 && batch[0].Stateful() { // the failed packet returns alone later
		return done, err
	}
	if batch[0].ConfirmLease(ctx) != nil || w.interrupted(ctx, err) || c.breakerErr == nil && !w.cfg.fallbackFor(err) {
		return done, err
	}
	d := batch[done]
	if retry := w.postponeFallback(d, err); retry != nil {
		return done, retry
	}
	d.discard()
	_, second := w.callWithTimeout(ctx, asBatchHandler(w.cfg.fallback), batch[done:done+1])
	w.recordFallbackResult(ctx, err, second)
	if errors.Is(second, ErrResultTooLarge) { // do not retry, because the result would be too large again
		return done, second
	}
	if isUncharged(err) && isCostly(second) { // see package provider: free retries would pay the fallback without end
		err = fmt.Errorf("fallback: %s; the attempt counts, although it was free after: %s", excerpt.Of(second.Error(), maxError/2), errorText(err))
		return done, &costlyError{err}
	}
	if isCostly(second) {
		return done, &costlyError{&fallbackError{primary: err, fallback: second}}
	}
	if second != nil {
		return done, &fallbackError{primary: err, fallback: second}
	}
	if wrapped, whole := wrapFallbackResult(err, d.result); whole {
		d.result = wrapped
	}
	c.primaryErr = err
	return done + 1, nil
}

// isCostly reports whether a failed attempt may have cost money. The errors of package provider say so.
func isCostly(err error) bool { return errors.As(err, new(interface{ Costly() })) }

// costlyError keeps that mark of a fallback's error, which must decide nothing else.
type costlyError struct{ error }

func (e *costlyError) Unwrap() error { return e.error }
func (*costlyError) Costly()         {}

// fallbackError combines the errors of the handler and the fallback. It unwraps only to the
// handler's, which decides the settlement.
type fallbackError struct{ primary, fallback error }

func (e *fallbackError) Error() string {
	return fmt.Sprintf("%s; fallback: %s", excerpt.Of(e.primary.Error(), maxError/2), e.fallback)
}
func (e *fallbackError) Unwrap() error { return e.primary }

type handlerResult struct {
	done int
	err  error
}

// callWithTimeout calls h, and abandons it if it outlasts the packet timeout and the grace period.
func (w *worker) callWithTimeout(ctx context.Context, h BatchHandler, batch []*Delivery) (done int, err error) {
	if w.cfg.packetTimeout == 0 {
		return w.callWithRecover(ctx, h, batch)
	}
	timeoutErr := fmt.Errorf("%w: %v", ErrPacketTimeout, w.cfg.packetTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, w.cfg.packetTimeout, timeoutErr)
	defer cancel()
	// h gets copies, so that an abandoned handler cannot overwrite the result of a later call.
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
			d.reply = copies[i].reply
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
	case a := <-returned: // on a busy machine both channels may be ready; prefer the result
		return finish(a)
	default:
	}
	w.mu.Lock()
	for _, d := range batch {
		d.ensureOutput() // create d.output now, so that an abandoned handler cannot set it while the fallback reads d
	}
	w.mu.Unlock()
	w.reportAbandoned(batch[0], "timeout", w.cfg.packetTimeout)
	return 0, timeoutErr
}

func (w *worker) reportAbandoned(d *Delivery, limit string, length time.Duration) {
	w.c.cfg.logger.Error("handler does not return", "group", w.cfg.group, "repo", d.RepoID, "sequence", d.Sequence, limit, length)
	if f := w.c.cfg.observer.OnAbandoned; f != nil {
		f(d, time.Now())
	}
}

// copyDeliveries returns shallow copies without results.
func copyDeliveries(batch []*Delivery) []*Delivery {
	all, out := make([]Delivery, len(batch)), make([]*Delivery, len(batch))
	var state *callState
	if s := batch[0].state; s != nil {
		state = &callState{before: s.before}
	}
	for i, d := range batch {
		all[i], out[i] = *d, &all[i]
		all[i].reply = reply{cost: d.cost, state: state}
	}
	return out
}

var errPanic = errors.New("panic")

// panicError logs a handler's panic, and returns an error that includes the stack trace. d is the first packet of the handler call.
func (w *worker) panicError(d *Delivery, value any) error {
	stack := debug.Stack()
	w.c.cfg.logger.Error("handler panicked", "group", w.cfg.group, "repo", d.RepoID, "sequence", d.Sequence, "panic", value, "stack", string(stack))
	return fmt.Errorf("%w: %v\n\n%s", errPanic, value, stack)
}

// callWithRecover calls h and validates its return values. A panic becomes an error that includes
// the stack.
func (w *worker) callWithRecover(ctx context.Context, h BatchHandler, batch []*Delivery) (done int, err error) {
	defer func() {
		if v := recover(); v != nil {
			done, err = 0, w.panicError(batch[0], v)
		}
	}()
	acceptEffects(batch)
	done, err = h(ctx, batch)
	done, err = checkBatchResult(len(batch), done, err)
	closeEffects(ctx, batch[:done])
	return done, err
}
