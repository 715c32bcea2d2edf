package server_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
)

// callClient makes consecutive calls on its own repository.
type callClient struct {
	repo    string
	answers []string
	made    atomic.Int64
}

func (x *callClient) run(ctx context.Context, c *client.Client, over <-chan struct{}) error {
	for {
		select {
		case <-over:
			return nil
		default:
		}
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		n := len(x.answers) + 1
		got, err := c.Call(ctx, &client.Packet{RepoID: x.repo, PacketID: fmt.Sprint("ask-", n)}, "ci")
		cancel()
		if err != nil {
			return fmt.Errorf("call %d of %s: %w", n, x.repo, err)
		}
		if want := fmt.Sprintf("%s %d,", x.repo, n); got.Sequence != uint64(n) || !strings.HasPrefix(string(got.Value), want) {
			return fmt.Errorf("call %d of %s: %+v with %q", n, x.repo, got, got.Value)
		}
		x.answers = append(x.answers, string(got.Value))
		x.made.Add(1)
	}
}

// Nodes are killed in turn while calls wait on them. Each call's packet is accepted once and gets a
// result. Repeating the call returns the same result, even if the packet was processed twice.
func TestCallWhileLeadersCrash(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	nodes := m.together()
	var addresses []string
	for _, n := range nodes {
		addresses = append(addresses, n.Addresses.GRPC)
	}
	nodes[0].ensureGroup("ci")
	asks, works := dial(t, strings.Join(addresses, ",")), dial(t, strings.Join(addresses, ","))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var runs atomic.Int64
	worked := make(chan error, 1)
	go func() {
		worked <- works.Work(ctx, "ci", func(_ context.Context, d *client.Delivery) error {
			d.SetResult(fmt.Appendf(nil, "%s %d, run %d", d.RepoID, d.Sequence, runs.Add(1)))
			return nil
		}, client.WithLease(2*time.Second))
	}()
	callers := make([]*callClient, 6)
	over := make(chan struct{})
	var calls sync.WaitGroup
	for i := range callers {
		x := &callClient{repo: fmt.Sprint("acme/", i)}
		callers[i] = x
		calls.Go(func() {
			if err := x.run(ctx, asks, over); err != nil {
				t.Error(err)
			}
		})
	}
	onward := func(what string) {
		t.Helper()
		var from [6]int64
		for i, x := range callers {
			from[i] = x.made.Load()
		}
		await(t, what, func() bool {
			for i, x := range callers {
				if x.made.Load() < from[i]+5 {
					return t.Failed()
				}
			}
			return true
		})
	}
	onward("calls to be answered")
	for round := range 3 {
		nodes = m.together()
		for i, n := range nodes { // otherwise clients would have to learn the new addresses in time
			if n.Addresses.GRPC != addresses[i] {
				t.Errorf("node %d came back at %s, was at %s", i+1, n.Addresses.GRPC, addresses[i])
			}
		}
		var state struct{ Partition int }
		if status := nodes[0].read("/v1/repos/"+callers[round].repo, &state); status != 200 {
			t.Fatalf("repository: %d", status)
		}
		leader := nodes[0].leader(state.Partition)
		for _, n := range nodes {
			if n.NodeID == leader {
				m.killNode(n)
			}
		}
		onward("calls to be answered without " + leader)
		m.run()
	}
	close(over)
	calls.Wait()
	for _, x := range callers {
		for i, want := range x.answers {
			var got *client.PacketResult
			var err error
			await(t, "an answer", func() bool { // the last node has just come back: there may be no leader at the moment
				got, err = asks.Result(ctx, x.repo, uint64(i+1), "ci")
				var e *client.Error
				return !errors.As(err, &e) || !e.Retriable()
			})
			if err != nil || string(got.Value) != want {
				t.Errorf("%s %d again: %+v, %v, want %q", x.repo, i+1, got, err, want)
			}
		}
	}
	cancel()
	if err := <-worked; err != nil && !errors.Is(err, context.Canceled) {
		t.Errorf("work: %v", err)
	}
}

// A caller learns that its packet is a dead letter. After a redrive, the same call returns the
// redriven packet's result.
func TestCallThatDies(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t))
	n.ensureGroup("ci")
	c := dial(t, n.Addresses.GRPC)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var work sync.WaitGroup
	life := 0
	work.Go(func() {
		err := c.Work(ctx, "ci", func(_ context.Context, d *client.Delivery) error {
			if life++; life == 1 {
				return client.Dead(errors.New("not like this"))
			}
			d.SetResult([]byte("well then"))
			return nil
		}, client.WithMaxPackets(2))
		if err != nil {
			t.Errorf("work: %v", err)
		}
	})
	packet := &client.Packet{RepoID: "acme/api", PacketID: "ask-1"}
	var dead *client.DeadError
	if x, err := c.Call(ctx, packet, "ci"); !errors.As(err, &dead) || dead.Reason != "rejected" || dead.LastError != "not like this" {
		t.Fatalf("call: %+v, %v", x, err)
	}
	if status := n.http("POST", "/v1/groups/ci/dead/redrive", `{}`, nil); status != 200 {
		t.Fatalf("redrive: %d", status)
	}
	if x, err := c.Call(ctx, packet, "ci"); err != nil || string(x.Value) != "well then" || x.Sequence != 2 {
		t.Errorf("the same call: %+v, %v", x, err)
	}
	work.Wait()
	if x, err := c.Result(ctx, "acme/api", 1, "ci"); err != nil || string(x.Value) != "well then" {
		t.Errorf("under its old number: %+v, %v", x, err)
	}
	if _, err := c.Result(ctx, "acme/api", 3, "ci"); client.ErrorCode(err) != client.CodeNotFound {
		t.Errorf("no such packet: %v", err)
	}
	if _, err := c.ResultID(ctx, "acme/api", "ask-2", "ci"); client.ErrorCode(err) != client.CodeNotFound {
		t.Errorf("no such id: %v", err)
	}
}
