package cli

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit/fakenode"
)

// A worker is listed with its self-description and counts, and disappears once it has signed off.
func TestWorkersCommand(t *testing.T) {
	e := startNode(t)
	c := dialed(t, e.Addresses.GRPC)
	if _, err := c.Publish(t.Context(), &client.Packet{RepoID: "acme/api", Content: []byte("x")}); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() {
		ended <- c.Work(ctx, "ci", func(context.Context, *client.Delivery) error { return nil },
			client.WithWorkerName("w1"), client.WithWorkerVersion("1.4"), client.WithWorkerMetadata(map[string]string{"b": "2", "a": "1"}), client.WithRepos("*"))
	}()
	awaitOut(t, func(out string) bool { return strings.Contains(out, `"done":"1"`) }, "workers", "--group", "ci", "--output", "json")
	cli(t, "", "workers").says(t, 0, "ci", "w1", "healthy", "test", "1.4", "a=1,b=2")
	cli(t, "", "workers", "--group", "nobody").says(t, 1, "there is no such group")
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	awaitOut(t, func(out string) bool { return !strings.Contains(out, "w1") }, "workers")
}

func TestWorkersShowHowLongAgoTheyWereHeard(t *testing.T) {
	n := fakenode.Start(t)
	n.Script(0, fmt.Sprintf("ListWorkers workers{last_heard{seconds:%d}}", time.Now().Add(-100*time.Hour).Unix()))
	cli(t, "", "workers", "--addr", n.Addr).says(t, exitOK, " 100h")
}

// The commands `workers`, `group list` and `repo` must all report the same state for a worker that accepts no packets.
func TestListingsAgreeAboutAWorkerThatTakesNoPackets(t *testing.T) {
	e := startNode(t)
	c := dialed(t, e.Addresses.GRPC)
	await := func(want string, args ...string) {
		t.Helper()
		var r commandResult
		for end := time.Now().Add(time.Minute); time.Now().Before(end); <-time.After(10 * time.Millisecond) {
			if r = cli(t, "", args...); regexp.MustCompile(want).MatchString(r.out) {
				return
			}
		}
		t.Fatalf("%v: want %s: %+v", args, want, r)
	}
	cli(t, "x", "send", "--repo", "a").says(t, exitOK)
	var working sync.WaitGroup
	defer working.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	working.Go(func() {
		_ = c.Work(ctx, "broken", func(context.Context, *client.Delivery) error { return io.EOF }, client.WithCircuitBreaker(client.CircuitBreaker{Failures: 1, Rest: time.Hour}), client.WithRepos("*"))
	})
	await(`broken: no_worker.*1 worker has paused with an open circuit breaker.*workers --group broken`, "repo", "a")
	await(`broken +\S+ +breaker_open`, "workers")
	await(`broken .* 0 +active,breaker_open`, "group", "list")

	draining, drain := context.WithCancel(ctx)
	finish := make(chan struct{})
	working.Go(func() {
		_ = c.Work(draining, "leaving", func(context.Context, *client.Delivery) error {
			drain()
			select {
			case <-finish:
			case <-ctx.Done():
			}
			return nil
		}, client.WithRepos("*"))
	})
	await(`leaving +\S+ +draining`, "workers")
	await(`leaving .* 0 +active\n`, "group", "list")
	await(`leaving: leased.*the worker is draining`, "repo", "a")
	cli(t, "x", "send", "--repo", "b").says(t, exitOK)
	await(`leaving: no_worker.*1 worker is draining`, "repo", "b")
	close(finish)
	await(`METADATA\n$`, "workers", "--group", "leaving")
}
