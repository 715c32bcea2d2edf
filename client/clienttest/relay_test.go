package clienttest_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/clienttest"
	"github.com/waystation/waystation/internal/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// withRelay runs a test in a bubble, with the given number of packets in the repository "r".
func withRelay(t *testing.T, packets int, test func(context.Context, *testing.T, *client.Client), opts ...client.Option) {
	testkit.Bubble(t, func(t *testing.T) {
		c := clienttest.New(t).Client(t, opts...)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		for range packets {
			testkit.Must(c.Publish(ctx, &client.Packet{RepoID: "r"}))
		}
		test(ctx, t, c)
		testkit.Equal(t, "timeout", ctx.Err(), nil)
	})
}

func TestRelaysAreSeparateAndLeaveNothing(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"HOME", "TMPDIR", "XDG_RUNTIME_DIR"} {
		t.Setenv(name, dir)
	}
	t.Chdir(dir)
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(1 << 50))
	inMemory, onPort := clienttest.New(t), clienttest.New(t, clienttest.WithLoopback())
	byAddress := testkit.Must(client.Dial(t.Context(), onPort.Addr()))
	defer byAddress.Close()
	for _, c := range []*client.Client{inMemory.Client(t), byAddress} {
		testkit.Equal(t, "number", testkit.Must(c.Publish(t.Context(), &client.Packet{RepoID: "r"})).Sequence, 1)
		testkit.Equal(t, "nodes", len(testkit.Must(c.Cluster(t.Context())).Nodes), 1)
	}
	testkit.Equal(t, "close with open streams", []error{inMemory.Close(), onPort.Close()}, []error{nil, nil})
	_, err := inMemory.Client(t).Groups(t.Context())
	testkit.Equal(t, "after Close", client.ErrorCode(err), client.CodeUnavailable)
	testkit.Equal(t, "files", len(testkit.Must(os.ReadDir(dir))), 0)
	testkit.Equal(t, "memory limit", debug.SetMemoryLimit(-1), 1<<50)
}

func TestDelayedCallOfTheLargestSize(t *testing.T) {
	withRelay(t, 0, func(ctx context.Context, t *testing.T, c *client.Client) {
		go c.Work(ctx, "g", func(_ context.Context, d *client.Delivery) error {
			d.SetResult(d.Content[:1<<20])
			return nil
		}, client.WithRepos("*"))
		start := time.Now()
		answer := testkit.Must(c.Call(ctx, &client.Packet{RepoID: "r", Content: make([]byte, 8<<20), DeliverAfter: time.Minute}, "g"))
		testkit.Equal(t, "result", len(answer.Value), 1<<20)
		testkit.Equal(t, "delay", time.Since(start).Round(time.Minute), time.Minute)
	})
}

// failureLog records a test's failures and clean-ups instead of acting on them.
type failureLog struct {
	testing.TB
	failures []string
	cleanups []func()
}

func (l *failureLog) Cleanup(f func()) { l.cleanups = append(l.cleanups, f) }

func (l *failureLog) Errorf(format string, args ...any) {
	l.failures = append(l.failures, fmt.Sprintf(format, args...))
}

func (l *failureLog) Fatal(args ...any) {
	l.Errorf("%s", fmt.Sprint(args...))
	runtime.Goexit()
}

// fatalOf returns the failures of a call that may end its goroutine.
func fatalOf(t *testing.T, call func(testing.TB)) string {
	l := &failureLog{TB: t}
	var ended sync.WaitGroup
	ended.Go(func() { call(l) })
	ended.Wait()
	for _, f := range l.cleanups {
		f()
	}
	return strings.Join(l.failures, "; ")
}

func TestRelayThatCannotStartFailsTheTest(t *testing.T) {
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	got := fatalOf(t, func(tb testing.TB) { clienttest.New(tb) })
	testkit.Equal(t, got, strings.HasPrefix(got, "start a test relay: make a temporary folder"), true)
}

// messageCount is a log that counts its messages.
type messageCount struct{ atomic.Int32 }

func (c *messageCount) Write(b []byte) (int, error) {
	c.Add(1)
	return len(b), nil
}

func TestRelayHasItsLoggerAndAShortBackOff(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		var log messageCount
		relay := clienttest.New(t, clienttest.WithLogger(nil), clienttest.WithLogger(slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))))
		testkit.Equal(t, "address", relay.Addr(), "127.0.0.1:0")
		group := testkit.Must(relay.Client(t).CreateGroup(t.Context(), "g", client.GroupSettings{}))
		testkit.Equal(t, "back-off", *group.Settings.BackoffBase, 10*time.Millisecond)

		got := fatalOf(t, func(tb testing.TB) { relay.Client(tb, client.WithWindow(0)) })
		testkit.Equal(t, got, strings.Contains(got, "window: 0 packets"), true)
		var c *client.Client
		fatalOf(t, func(tb testing.TB) { c = relay.Client(tb) })
		_, err := c.Groups(t.Context())
		testkit.Equal(t, "closed with its test", errors.Is(err, client.ErrClosed), true)
		testkit.Equal(t, "close", relay.Close(), nil)
		testkit.Equal(t, "logged", log.Load() > 0, true)
	})
}

func TestDialOptionReachesALoopbackRelayUnderAnyName(t *testing.T) {
	c := testkit.Must(client.Dial(t.Context(), "any name", clienttest.New(t, clienttest.WithLoopback()).DialOption()))
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	testkit.Equal(t, "ready", c.WaitReady(ctx), nil)
}
