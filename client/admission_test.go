package client

import (
	"context"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestAdaptiveDecisions(t *testing.T) {
	a, now := newAdaptiveLimiter(4, 13), time.Hour
	for _, x := range []struct {
		why           string
		calls, failed int
		seconds       int
		allUsed       bool
		limit         int
	}{
		{"measured", 5, 0, 1, true, 6},
		{"not all in use", 6, 0, 1, false, 6},
		{"just twice as slow", 6, 0, 2, true, 8},
		{"few failures", 8, 1, 1, true, 10},
		{"a fifth fails", 10, 2, 1, true, 7},
		{"recovered", 7, 0, 1, true, 9},
		{"grows by the root", 9, 0, 1, true, 12},
		{"the most", 12, 0, 1, true, 13},
		{"halved at worst, and due to be measured", 13, 0, 300, true, 4},
		{"back after measuring", 5, 0, 10, true, 6},
		{"slower than the new base", 6, 0, 22, true, 5},
		{"the least", 5, 5, 1, true, 4},
	} {
		begin, before := now, a.limit
		now += time.Duration(x.seconds) * time.Second
		a.saturated = a.saturated || x.allUsed
		for i := range x.calls {
			testkit.Equal(t, x.why, a.record(begin, now, i < x.failed), i == x.calls-1 && x.limit != before)
		}
		testkit.Equal(t, "changed by a call that began under the old limit", a.record(begin, now, true), false)
		testkit.Equal(t, x.why, []int{a.limit, a.scaleCredit(26), a.scaleCredit(1)}, []int{x.limit, 2 * x.limit, 1})
	}
}

func TestDeadPacketsDoNotHoldConcurrencyBack(t *testing.T) {
	for err, want := range map[error]int{nil: 2, Dead(nil): 2, io.EOF: 1} {
		withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
			w := s.worker(WithAdaptiveConcurrency(1, 4))
			for i := range 9 {
				w.send(grantOf(fmt.Sprint(i), 1))
			}
			for range 5 {
				w.started.one(t).finish(err)
			}
			testkit.Equal(t, "handlers", len(w.started.take()), want)
			if err == nil {
				testkit.Equal(t, "credit", w.received().(*waystationv1.WorkRequest).GetCredit(), 8)
			}
		})
	}
}

func TestOpenBreakerReturnsLeasesAndRests(t *testing.T) {
	var told recorder[any]
	withScript(t, "a:1,b:1", func(t *testing.T, s *scriptedClient) {
		w := s.worker(WithConcurrency(1), WithCircuitBreaker(CircuitBreaker{Failures: 1, Trials: 2}))
		w.send(grantOf("x", 1), grantOf("y", 1), `returnable:true`)
		elapse(250 * time.Millisecond)
		w.starts("x").finish(io.EOF)
		elapse(250 * time.Millisecond)
		w.says(`settlements{repo_id:"x" sequence:1 lease_token:7 outcome:RETRY error:"EOF"} drain:true breaker_open_ms:60001`, returnOf("y"))
		w.reconnect()
		w.says(`settlements{repo_id:"x" sequence:1 lease_token:7 outcome:RETRY error:"EOF"} drain:true breaker_open_ms:59651`, renewalOf("x"))
		w.send(answerOf("x", 1))
		w.scriptedRPC = s.next("b:1", time.Minute-349*time.Millisecond)
		w.says()
		testkit.Equal(t, "credit", w.credit, 1)
		w.send(grantOf("y", 1), grantOf("y", 2))
		w.starts("y").finish(nil)
		told.expect(t, "changes", BreakerOpen, io.EOF, BreakerHalfOpen, nil)
		w.starts("y").finish(nil)
		told.expect(t, "after the second trial", BreakerClosed, nil)
	}, WithObserver(Observer{OnBreaker: func(_ string, to BreakerState, err error, _ time.Time) { told.add(to, err) }}))
}

func TestBreakerAndFallbackIgnoreLostAndDamagedPackets(t *testing.T) {
	var told recorder[any]
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		w := s.worker(WithCircuitBreaker(CircuitBreaker{Failures: 1}), WithFallback(func(_ context.Context, d *Delivery) error {
			told.add(d.RepoID, len(d.Result()))
			return nil
		}))
		w.send(grantOf("lost", 1), `deliveries{packet{repo_id:"damaged" content_crc32c:1} sequence:1 lease_token:7 lease_ms:60000}`)
		elapse(time.Minute)
		w.starts("lost").finish(io.EOF)
		w.send(grantOf("failed", 1))
		h := w.starts("failed")
		h.SetResult([]byte("half"))
		h.finish(io.EOF)
		told.expect(t, "breaker and fallback", BreakerOpen, "failed", 0)
	}, WithObserver(Observer{OnBreaker: func(_ string, to BreakerState, _ error, _ time.Time) { told.add(to) }}))
}

// If a trial call is admitted but its result is never reported, the breaker stays half-open.
func TestCallThatWaitsForTokensTakesNoTrial(t *testing.T) {
	withScriptedWorker(t, func(t *testing.T, w *scriptedWorker) {
		w.send(grantOf("x", 1))
		w.started.one(t).finish(io.EOF)
		elapse(2 * time.Second)
		w.scriptedRPC = w.s.calls.one(t) // the worker opens a new stream after the breaker's rest period
		w.send(grantOf("y", 1))
		w.started.expect(t, "started without a token")
		elapse(9 * time.Second)
		testkit.Equal(t, "the trial", w.started.one(t).RepoID, "y")
	}, WithRateLimit(0.1, 1), WithCircuitBreaker(CircuitBreaker{Failures: 1, Rest: time.Second}))
}
