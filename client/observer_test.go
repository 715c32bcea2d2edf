package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
)

func TestEveryHookOfEveryObserverIsCalled(t *testing.T) {
	for field := range reflect.TypeFor[Observer]().Fields() {
		var cfg config
		var called []int
		for i := range 2 {
			var o Observer
			reflect.ValueOf(&o).Elem().FieldByIndex(field.Index).Set(reflect.MakeFunc(field.Type, func([]reflect.Value) []reflect.Value {
				called = append(called, i)
				return nil
			}))
			WithObserver(o)(&cfg)
			WithObserver(Observer{})(&cfg)
		}
		var args []reflect.Value
		for in := range field.Type.Ins() {
			args = append(args, reflect.Zero(in))
		}
		reflect.ValueOf(cfg.observer).FieldByIndex(field.Index).Call(args)
		testkit.Equal(t, field.Name, called, []int{0, 1})
	}
}

func TestAttemptsAreReportedAndLogged(t *testing.T) {
	const failed, dead = `msg="handler failed"`, `msg="packet became a dead letter"`
	for _, x := range []struct {
		err       error
		answer    string
		outcome   WorkOutcome
		settleErr error
		logged    []string
	}{
		{nil, ``, WorkDone, nil, nil},
		{io.EOF, ``, WorkRetry, nil, []string{failed}},
		{io.EOF, `dead:true`, WorkDead, nil, []string{failed, dead}},
		{Dead(io.EOF), ``, WorkDead, nil, []string{failed, dead}},
		{Dead(io.EOF), `error{code:"STALE_LEASE"}`, WorkUnsettled, &Error{Code: CodeStaleLease}, []string{failed, "settlement refused"}},
	} {
		var events recorder[WorkEvent]
		var log warningLog
		for _, hook := range []func(WorkEvent){nil, func(e WorkEvent) { events.add(e) }} {
			withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
				w := s.worker(WithWorkerName("n"))
				w.send(grantOf("r", 1))
				h, start := w.starts("r"), time.Now()
				elapse(time.Second)
				h.finish(x.err)
				w.send(answerOf("r", 1, `error{code:"UNAVAILABLE"}`))
				elapse(time.Second)
				events.expect(t, "before the final answer")
				w.send(answerOf("r", 1, x.answer))
				if hook != nil {
					events.expect(t, "event", WorkEvent{"g", "n", h.Delivery, x.outcome, x.err, x.settleErr, start, time.Second})
				}
				lines := log.take()
				testkit.Equal(t, "lines", len(lines), len(x.logged))
				for i, line := range lines {
					mentions(t, line, x.logged[i], "group=g", "repo=r sequence=1", "error=")
				}
			}, log.option(), WithObserver(Observer{OnWorked: hook}))
		}
	}
}

func TestUnusualAttemptsAreReportedOnce(t *testing.T) {
	answer := func(w *scriptedWorker) { w.send(answerOf("r", 1)) }
	for _, x := range []struct {
		opts    []WorkOption
		run     func(*scriptedWorker, *runningHandler)
		outcome WorkOutcome
		cause   error
	}{
		{nil, func(w *scriptedWorker, h *runningHandler) { w.stop(); h.finish(context.Canceled) }, WorkInterrupted, context.Canceled},
		{nil, func(_ *scriptedWorker, h *runningHandler) { elapse(time.Minute); h.finish(io.EOF) }, WorkUnsettled, ErrLeaseLost},
		{nil, func(_ *scriptedWorker, h *runningHandler) { h.finish(nil) }, WorkUnsettled, errUnanswered},
		{nil, func(w *scriptedWorker, h *runningHandler) {
			h.SetResult(make([]byte, 1<<20+1))
			h.finish(nil)
			answer(w)
		}, WorkDead, ErrResultTooLarge},
		{[]WorkOption{WithFallback(succeed)}, func(w *scriptedWorker, h *runningHandler) { h.finish(io.EOF); answer(w) }, WorkDone, io.EOF},
		{[]WorkOption{WithPacketTimeout(time.Second)}, func(w *scriptedWorker, _ *runningHandler) { elapse(2 * time.Second); answer(w) }, WorkRetry, ErrPacketTimeout},
	} {
		var events recorder[WorkEvent]
		withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
			w := s.worker(x.opts...)
			w.send(grantOf("r", 1))
			x.run(w, w.starts("r"))
			s.Close()
			e := events.one(t)
			testkit.Equal(t, x.cause.Error(), testkit.Values(e.Outcome, errors.Is(errors.Join(e.Err, e.SettleErr), x.cause)), testkit.Values(x.outcome, true))
		}, WithObserver(Observer{OnWorked: func(e WorkEvent) { events.add(e) }}))
	}
}

func TestEachPublishedPacketIsReportedOnce(t *testing.T) {
	var events recorder[PublishEvent]
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		expect := func(want string) {
			t.Helper()
			var got []string
			for _, e := range events.take() {
				got = append(got, fmt.Sprint(e.Outcome, " ", e.Sequence))
			}
			testkit.Equal(t, "events", strings.Join(got, ", "), want)
		}
		ctx, cancel := context.WithCancel(t.Context())
		start, p, bad := time.Now(), plainPacket(), &Packet{RepoID: "r", Priority: 9}
		background(func() []any { return testkit.Values(s.Publish(ctx, p)) })
		elapse(time.Second)
		r := s.next("a:1", 0)
		r.send(receiptFor(0))
		events.expect(t, "event", PublishEvent{ctx, "r", "id", "kind", "trace", 9, PublishAccepted, 1, nil, start, time.Second})
		s.publish("r")
		r.send(`results{index:1 receipt{sequence:2 duplicate:true}}`)
		expect("duplicate 2")
		s.Publish(ctx, bad)
		s.PublishAsync(ctx, bad, nil)
		s.Call(ctx, bad, "g")
		expect("failed 0, failed 0, failed 0")
		background(func() []any { return testkit.Values(s.Call(ctx, p, "g")) })
		s.next("a:1", 0).send(`receipt{sequence:3} result{state:"dead"}`)
		expect("accepted 3")
		s.Call(within(t), p, "g")
		expect("unknown 0")
		background(func() []any { return testkit.Values(s.PublishBatch(ctx, []*Packet{p, p, bad, p})) })
		r.send(receiptFor(2))
		cancel()
		expect("accepted 1, unknown 0, failed 0, failed 0")
		s.Close()
		expect("")
	}, WithObserver(Observer{OnPublished: func(e PublishEvent) { events.add(e) }}))
}

func TestEverySettlementWithoutAnAnswerIsReported(t *testing.T) {
	var outcomes recorder[WorkOutcome]
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		w := s.worker()
		for i, repo := range []string{"x", "x", "y"} {
			w.send(grantOf(repo, i+1))
			w.starts(repo).finish(nil)
		}
		w.stop()
		elapse(20 * time.Second)
		outcomes.expect(t, "events within the drain timeout")
		elapse(time.Minute)
		outcomes.expect(t, "events", WorkUnsettled, WorkUnsettled, WorkUnsettled)
		mentions(t, fmt.Sprint(lastError(w.result)), "drain: 3 settlements without an answer")
	}, WithObserver(Observer{OnWorked: func(e WorkEvent) { outcomes.add(e.Outcome) }}))
}
