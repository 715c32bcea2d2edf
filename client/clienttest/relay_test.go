package clienttest_test

import (
	"context"
	"os"
	"reflect"
	"runtime/debug"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/clienttest"
	"github.com/waystation/waystation/internal/bubble"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func equal[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%s:\n got %+v\nwant %+v", what, got, want)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// withRelay runs a test in a bubble, with the given number of packets in the repository "r".
func withRelay(t *testing.T, packets int, test func(context.Context, *testing.T, *client.Client), opts ...client.Option) {
	bubble.Test(t, func(t *testing.T) {
		c := clienttest.New(t).Client(t, opts...)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		for range packets {
			must(c.Publish(ctx, &client.Packet{RepoID: "r"}))
		}
		test(ctx, t, c)
		equal(t, "timeout", ctx.Err(), nil)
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
	byAddress := must(client.Dial(t.Context(), onPort.Addr()))
	defer byAddress.Close()
	for _, c := range []*client.Client{inMemory.Client(t), byAddress} {
		equal(t, "number", must(c.Publish(t.Context(), &client.Packet{RepoID: "r"})).Sequence, 1)
		equal(t, "nodes", len(must(c.Cluster(t.Context())).Nodes), 1)
	}
	equal(t, "close with open streams", []error{inMemory.Close(), onPort.Close()}, []error{nil, nil})
	_, err := inMemory.Client(t).Groups(t.Context())
	equal(t, "after Close", client.ErrorCode(err), client.CodeUnavailable)
	equal(t, "files", len(must(os.ReadDir(dir))), 0)
	equal(t, "memory limit", debug.SetMemoryLimit(-1), 1<<50)
}

func TestDelayedCallOfTheLargestSize(t *testing.T) {
	withRelay(t, 0, func(ctx context.Context, t *testing.T, c *client.Client) {
		go c.Work(ctx, "g", func(_ context.Context, d *client.Delivery) error {
			d.SetResult(d.Content[:1<<20])
			return nil
		})
		start := time.Now()
		answer := must(c.Call(ctx, &client.Packet{RepoID: "r", Content: make([]byte, 8<<20), DeliverAfter: time.Minute}, "g"))
		equal(t, "result", len(answer.Value), 1<<20)
		equal(t, "delay", time.Since(start).Round(time.Minute), time.Minute)
	})
}
