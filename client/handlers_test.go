package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/internal/testkit"
)

func TestOversizedResultEndsItsBatch(t *testing.T) {
	var got []settlementOutcome
	for _, s := range appendBatchSettlements(nil, []*Delivery{{reply: reply{result: make([]byte, 1<<20)}}, {reply: reply{result: make([]byte, 1<<20+1)}}, {}, {}}, 3, io.EOF) {
		got = append(got, s.outcome)
	}
	testkit.Equal(t, "outcomes", got, []settlementOutcome{outcomeDone, outcomeDead})
}

func TestWrappedErrorsDecideTheSettlement(t *testing.T) {
	for err, want := range map[error]settlement{
		RetryAfter(Uncharged(io.EOF), -1):                       {outcome: outcomeRetry, message: "EOF", uncharged: true},
		RetryAfter(RetryAfter(nil, 1), 2):                       {outcome: outcomeRetry, message: "to be tried again", retryAfter: 2},
		Uncharged(nil):                                          {outcome: outcomeRetry, message: "to be tried again", uncharged: true},
		Uncharged(RetryAfter(Dead(nil), 1)):                     {outcome: outcomeDead, message: "rejected by the worker"},
		&fallbackError{errors.New(letters(5000)), Dead(io.EOF)}: {outcome: outcomeRetry, message: letters(681) + " … " + letters(1362) + "; fallback: EOF"},
	} {
		testkit.Equal(t, "settlement", newSettlement(&Delivery{reply: reply{result: []byte("x")}}, err), want)
	}
}

func TestWhichErrorsAreInterruptions(t *testing.T) {
	errs := []error{nil, io.EOF, Dead(io.EOF), Dead(context.Canceled), status.Error(codes.Canceled, "")}
	for cause, want := range map[error][]bool{
		ErrDrainTimeout: {false, true, false, true, true},
		ErrClosed:       {false, true, false, true, true},
		ErrLeaseLost:    {false, false, false, true, true},
	} {
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(cause)
		for i, err := range errs {
			testkit.Equal(t, fmt.Sprint(cause, err), (&worker{ctx: ctx}).interrupted(ctx, err), want[i])
		}
	}
}

func TestLostLeaseIsRegainedOnANewStream(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		w := s.worker()
		w.send(grantOf("r", 1), grantOf("r", 2))
		elapse(time.Minute)
		w.reconnect()
		w.says()
		w.send(grantOf("r", 1), grantOf("r", 2))
		w.starts("r").finish(nil)
		h := w.starts("r")
		testkit.Equal(t, "second packet", testkit.Values(h.Sequence, h.ctx.Err()), testkit.Values(uint64(2), nil))
		w.send(`deliveries{packet{repo_id:"r"} sequence:2 lease_token:8 lease_ms:60000}`, answerOf("r", 1, `error{code:"STALE_LEASE"}`))
		h.finish(nil)
		w.says(doneOf("r", 1), doneOf("r", 2))
		w.send(answerOf("r", 2, `error{code:"STALE_LEASE"}`))
		h = w.starts("r")
		testkit.Equal(t, "an old refusal ends the new lease", h.ctx.Err(), nil)
		h.finish(nil)
		w.send(answerOf("r", 2))
		testkit.Equal(t, "context after the lease", h.ctx.Err(), context.Canceled)
	})
}

func TestRenewalCountsOnItsOwnStream(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		w := s.worker()
		w.send(grantOf("r", 1))
		elapse(50 * time.Second)
		w.says(renewalOf("r"), renewalOf("r"))
		w.reconnect()
		w.send(renewalOf("r"))
		elapse(59 * time.Second)
		testkit.Equal(t, "ended", w.starts("r").ctx.Err(), nil)
	})
}

func TestEndedGrantsAreBounded(t *testing.T) {
	b := newLeaseLedger()
	for i := range 1<<16 + 1 {
		b.returnLease(b.laneFor(fmt.Append(nil, i)))
	}
	testkit.Equal(t, "lanes, and ended grants", []int{len(b.lanes), len(b.endedGrants)}, []int{0, 1})
}

// A batch stops before a damaged packet, and the packets that it leaves do not count for WithMaxPackets.
func TestShortenedBatchMakesRoomForOthers(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		var batches recorder[any]
		proceed := make(chan struct{})
		go s.WorkBatch(t.Context(), "g", func(_ context.Context, batch []*Delivery) (int, error) {
			batches.add(batch[0].RepoID, len(batch))
			<-proceed
			return 0, io.EOF
		}, WithMaxPackets(2))
		r := s.next("a:1", 0)
		r.send(grantOf("x", 1), `deliveries{packet{repo_id:"x" content_crc32c:1} sequence:2 lease_token:7 lease_ms:60000}`)
		r.send(grantOf("y", 1), grantOf("y", 2))
		batches.expect(t, "first batch", "x", 1)
		close(proceed)
		batches.expect(t, "second batch", "y", 1)
	})
}

func TestHandlerThatEndsItsGoroutineIsReplaced(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		var repos recorder[string]
		go s.Work(t.Context(), "g", func(_ context.Context, d *Delivery) error {
			repos.add(d.RepoID)
			runtime.Goexit()
			return nil
		}, WithConcurrency(1))
		r := s.next("a:1", 0)
		r.send(grantOf("x", 1), grantOf("y", 1))
		r.send(grantOf("z", 1))
		repos.expect(t, "handled", "x", "y", "z")
	})
}

func TestHandlerGetsTheValuesOfWorksContext(t *testing.T) {
	type tenant struct{}
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		var got recorder[any]
		note := func(ctx context.Context) error {
			got.add(ctx.Value(tenant{}))
			return nil
		}
		go s.Work(context.WithValue(t.Context(), tenant{}, "acme"), "g", func(ctx context.Context, _ *Delivery) error { return note(ctx) }, WithWarmUp(note))
		s.next("a:1", 0).send(grantOf("r", 1))
		got.expect(t, "in the warm-up and the handler", "acme", "acme")
	})
}

func TestSlowStartDoublesTheHandlers(t *testing.T) {
	withScriptedWorker(t, func(t *testing.T, w *scriptedWorker) {
		for i := range 9 {
			w.send(grantOf(fmt.Sprint(i), 1))
		}
		running := w.started.take()
		for _, want := range []int{1, 2, 2, 4} {
			testkit.Equal(t, "handlers", len(running), want)
			running[0].finish(nil)
			running = append(running[1:], w.started.take()...)
		}
	}, WithSlowStart())
}

func TestNoHandlerStartsOnceWorkIsEnding(t *testing.T) {
	withScriptedWorker(t, func(t *testing.T, w *scriptedWorker) {
		w.send(grantOf("r", 1), grantOf("r", 2))
		w.stop()
		w.starts("r").finish(nil)
		w.started.expect(t, "started")
	})
}
