package client

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/waystation/waystation/internal/testkit"
)

// warningLog records the log from level Warn on.
type warningLog struct{ recorder[string] }

func (w *warningLog) Write(b []byte) (int, error) {
	w.add(string(b))
	return len(b), nil
}

func (w *warningLog) option() Option {
	return WithLogger(slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelWarn})))
}

func mentions(t *testing.T, text string, words ...string) {
	t.Helper()
	for _, word := range words {
		if !strings.Contains(text, word) {
			t.Errorf("%q is missing in: %s", word, text)
		}
	}
}

// timesOut runs a call that must last until its deadline, and returns its error.
func timesOut(t *testing.T, d time.Duration, call func(context.Context) []any) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	out := call(ctx)
	err, _ := out[len(out)-1].(error)
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("got %v, want the deadline's error", err)
	}
	return err
}

func succeed(context.Context, *Delivery) error { return nil }

func TestErrorsNameTheUnreachableAddress(t *testing.T) {
	withScript(t, "gone:1", func(t *testing.T, s *scriptedClient) {
		p := &Packet{RepoID: "r"}
		for _, call := range []func(context.Context) []any{
			func(ctx context.Context) []any { return testkit.Values(s.Publish(ctx, p)) },
			func(ctx context.Context) []any { return testkit.Values(s.PublishBatch(ctx, []*Packet{p, p})) },
			func(ctx context.Context) []any { return testkit.Values(s.Call(ctx, p, "g")) },
			func(ctx context.Context) []any { return testkit.Values(s.Groups(ctx)) },
			func(ctx context.Context) []any { return testkit.Values(s.WaitReady(ctx)) },
			func(ctx context.Context) []any { return testkit.Values(s.Work(ctx, "g", succeed)) },
			func(ctx context.Context) []any { return testkit.Values(s.PublishAsync(ctx, p, nil), s.Flush(ctx)) },
			func(ctx context.Context) []any { return testkit.Values(s.PublishAsync(ctx, p, nil)) },
		} {
			mentions(t, timesOut(t, 250*time.Millisecond, call).Error(), "cannot reach gone:1", "closed network connection")
		}
	}, WithWindow(1))
}

func TestErrorNamesAnHTTPPort(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	addr := server.Listener.Addr().String()
	c, err := Dial(t.Context(), addr)
	testkit.Equal(t, "dial", err, nil)
	defer c.Close()
	_, err = c.Groups(within(t))
	mentions(t, err.Error(), addr, "gRPC port")
}

func TestFullWindowNamesItsCause(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		publish := func(ctx context.Context) []any { return testkit.Values(s.Publish(ctx, &Packet{RepoID: "other"})) }
		s.publish("busy")
		err := timesOut(t, time.Second, publish)
		testkit.Equal(t, "kind", testkit.Values(errors.Is(err, ErrWindowFull), ErrorCode(err)), testkit.Values(true, CodeResourceExhausted))
		mentions(t, err.Error(), "WithWindow is 1", "has not answered")
		s.next("a:1", 0).send(`results{error{code:"RESOURCE_EXHAUSTED" message:"backlog" retry_after_ms:9000}}`)
		mentions(t, timesOut(t, time.Second, publish).Error(), `"busy"`, "backlog")
	}, WithWindow(1))
}

func TestLastingOutageIsAWarning(t *testing.T) {
	var log warningLog
	withScript(t, "gone:1", func(t *testing.T, s *scriptedClient) {
		s.publish("r")
		timesOut(t, 45*time.Second, func(ctx context.Context) []any { return testkit.Values(s.Work(ctx, "g", succeed)) })
		text := strings.Join(log.take(), "")
		testkit.Equal(t, "warnings", testkit.Values(strings.Count(text, "work stream"), strings.Count(text, "publish stream")), testkit.Values(2, 2))
	}, log.option())
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		w := s.worker()
		w.reconnect()
		log.expect(t, "warnings after one reconnect")
		w.end(codes.Unavailable)
		w.stop()
		elapse(2 * time.Second)
		w.result.expect(t, "a worker that was served ends without an error", nil)
	}, log.option())
}

func TestNilHandlerTakesNoPackets(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		ctx := within(t)
		for _, err := range []error{s.Work(ctx, "g", nil), s.WorkBatch(ctx, "g", nil), s.WorkBatch(ctx, "g", AllOrNothing(nil))} {
			mentions(t, err.Error(), "handler is nil")
		}
		s.calls.expect(t, "streams")
	})
}

func TestDurationsWithoutAUnitAreLogged(t *testing.T) {
	var log warningLog
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		s.worker(WithDrainTimeout(30), WithExitWhenEmpty(30), WithCircuitBreaker(CircuitBreaker{Rest: 30}))
		mentions(t, strings.Join(log.take(), ""), "GiveUpAfter", "WithDrainTimeout", "WithExitWhenEmpty", "CircuitBreaker.Rest")
	}, log.option(), WithRetry(RetryPolicy{GiveUpAfter: 30}))
}

func TestOnlyTransportFailuresGetARemedy(t *testing.T) {
	for _, x := range []struct {
		code, message string
		explained     bool
	}{
		{CodeUnavailable, "connection error: refused", true},
		{CodeUnavailable, "write tcp: broken pipe", true},
		{CodeUnavailable, "error reading server preface: EOF", true},
		{CodeUnavailable, "the partition has no leader", false},
		{CodeInternal, "connection error: in the node", false},
	} {
		given, want := &Error{Code: x.code, Message: x.message}, x.message
		if x.explained {
			want = "cannot reach a:1: " + want + "; check that a node runs there, and that this is its gRPC port (--listen)"
		}
		testkit.Equal[error](t, "error", explainUnreachable("a:1", given), &Error{Code: x.code, Message: want})
		testkit.Equal(t, "the given error", given.Message, x.message)
	}
}

func TestOnlyDurationsWithoutAUnitAreLogged(t *testing.T) {
	for d, want := range map[time.Duration]int{time.Millisecond - 1: 1, time.Millisecond: 0} {
		var log warningLog
		testkit.Bubble(t, func(t *testing.T) {
			offlineClient(t, "a:1", log.option(), WithRetry(RetryPolicy{Max: d}))
			testkit.Equal(t, "warnings", strings.Count(strings.Join(log.take(), ""), "setting=RetryPolicy.Max value="+d.String()), want)
		})
	}
}

func TestErrorsNameTheAddressThatWasTriedLast(t *testing.T) {
	for _, call := range []func(context.Context, *Client) []any{
		func(ctx context.Context, c *Client) []any { return testkit.Values(c.Groups(ctx)) },
		func(ctx context.Context, c *Client) []any { return testkit.Values(c.WaitReady(ctx)) },
		func(ctx context.Context, c *Client) []any { return testkit.Values(c.Work(ctx, "g", succeed)) },
	} {
		withScript(t, "gone:1,lost:1", func(t *testing.T, s *scriptedClient) {
			s.discovering.Store(true) // discovery would change the target too
			err := timesOut(t, 250*time.Millisecond, func(ctx context.Context) []any { return call(ctx, s.Client) })
			mentions(t, err.Error(), "cannot reach lost:1")
		})
	}
}
