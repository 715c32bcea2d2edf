package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// A deploy that interrupts a handler is not the packet's failure.
func TestInterruptedHandlerIsNotCharged(t *testing.T) {
	broken := errors.New("does not compile")
	var outer context.Context // Work's context, which handlers often capture
	for name, c := range map[string]struct {
		handler Handler
		timeout time.Duration
		want    waystationv1.Outcome // 0: given back
	}{
		"drain timed out": {timeout: time.Millisecond, handler: func(ctx context.Context, _ *Delivery) error {
			<-ctx.Done()
			return errors.New("signal: terminated")
		}},
		"drain timed out, every error is dead": {timeout: time.Millisecond, handler: func(ctx context.Context, _ *Delivery) error {
			<-ctx.Done()
			return Dead(fmt.Errorf("compile: %w", ctx.Err()))
		}},
		"drain timed out, and the packet is bad": {timeout: time.Millisecond, want: waystationv1.Outcome_DEAD, handler: func(ctx context.Context, _ *Delivery) error {
			<-ctx.Done()
			return Dead(broken)
		}},
		"uses Work's context":           {timeout: time.Minute, handler: func(context.Context, *Delivery) error { return fmt.Errorf("query: %w", outer.Err()) }},
		"calls gRPC with it":            {timeout: time.Minute, handler: func(context.Context, *Delivery) error { return status.FromContextError(outer.Err()).Err() }},
		"fails by itself in the drain":  {timeout: time.Minute, want: waystationv1.Outcome_RETRY, handler: func(context.Context, *Delivery) error { return broken }},
		"a call that somebody canceled": {timeout: time.Minute, handler: func(context.Context, *Delivery) error { return status.Error(codes.Canceled, "canceled") }},
	} {
		t.Run(name, func(t *testing.T) {
			r := relay(t, nil)
			fill(r, 2, "a")
			cl := dial(t, r)
			ctx, cancel := context.WithCancel(within(t))
			defer cancel()
			outer = ctx
			fallback := func(context.Context, *Delivery) error { return errors.New("the fallback is not there") }
			err := cl.Work(ctx, "ci", func(ctx context.Context, d *Delivery) error {
				cancel()
				return c.handler(ctx, d)
			}, WithDrainTimeout(c.timeout), WithFallback(fallback))
			if err != nil {
				t.Fatal(err)
			}
			got := settledAfterStart(r)
			if len(got) != 1 || got[0].GetOutcome() != cmp.Or(c.want, waystationv1.Outcome_RELEASE) || got[0].GetStarted() != (c.want == 0) {
				t.Fatalf("settled: %v, want %v", got, c.want)
			}
			if c.want != 0 {
				return
			}
			// The node has the packet back at once, with no attempt charged.
			err = cl.Work(within(t), "ci", func(_ context.Context, d *Delivery) error {
				if d.Sequence != 1 || d.Attempt != 1 {
					t.Errorf("delivered next: #%d, attempt %d", d.Sequence, d.Attempt)
				}
				return nil
			}, WithMaxPackets(1))
			if err != nil {
				t.Fatal(err)
			}
		})
	}
}

// A cancellation error while Work is still running is an ordinary failure.
func TestCanceledCallIsCharged(t *testing.T) {
	r := relay(t, nil)
	fill(r, 1, "a")
	err := dial(t, r).Work(within(t), "ci", func(context.Context, *Delivery) error { return context.Canceled }, WithMaxPackets(1))
	if got := r.Settled(); err != nil || len(got) != 1 || got[0].GetOutcome() != waystationv1.Outcome_RETRY {
		t.Errorf("settled: %v, %v", got, err)
	}
}

// Deleting a group cancels its handlers at once, without waiting for their leases to expire.
func TestDeletedGroupEndsItsHandlers(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		r, ctx := bubbleRelay(t)
		r.Lease = time.Hour
		var deleted atomic.Bool
		r.OnOpen = func(string) error {
			if deleted.Load() {
				return status.Error(codes.NotFound, "the group was deleted")
			}
			return nil
		}
		fill(r, 1, "a")
		err := dial(t, r).Work(ctx, "ci", func(ctx context.Context, _ *Delivery) error {
			deleted.Store(true)
			r.Cut()
			begun := time.Now()
			<-ctx.Done()
			if took := time.Since(begun); took > time.Minute || !errors.Is(context.Cause(ctx), ErrLeaseLost) {
				t.Errorf("the handler's context ended after %v with %v", took, context.Cause(ctx))
			}
			return ctx.Err()
		})
		if ErrorCode(err) != CodeNotFound {
			t.Errorf("work returned %v", err)
		}
	})
}

func TestInterruptedHandlerWithALostLeaseIsReportedOnce(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		r, ctx := bubbleRelay(t)
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		var down atomic.Bool
		r.OnOpen = func(string) error {
			if down.Load() {
				return status.Error(codes.Unavailable, "no leader")
			}
			return nil
		}
		fill(r, 1, "a")
		var got []WorkOutcome
		c := dial(t, r, WithObserver(Observer{OnWorked: func(e WorkEvent) { got = append(got, e.Outcome) }}))
		err := c.Work(ctx, "ci", func(lease context.Context, _ *Delivery) error {
			down.Store(true)
			r.Cut()
			<-lease.Done()
			stop()
			return lease.Err()
		})
		if err != nil || len(got) != 1 || got[0] != WorkInterrupted {
			t.Errorf("work returned %v, and reported %v", err, got)
		}
	})
}
