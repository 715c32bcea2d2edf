package server_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// The second node has no voter, so it forwards the cancel, and the notice to its worker crosses nodes.
func TestCancelThroughAnotherNode(t *testing.T) {
	t.Parallel()
	first := start(t, dataDir(t))
	second := start(t, dataDir(t), joining(first, "second"))
	err := first.operate(func(ctx context.Context) error {
		_, err := first.rpc.CreateNamespace(ctx, &waystationv1.CreateNamespaceRequest{Name: "team"})
		return err
	})
	testkit.NoError(t, err)
	for _, ns := range []string{"default", "team"} {
		first.publish("caf\u00e9/a", "slow", "Waystation-Packet-Id", "slow", "Waystation-Namespace", ns)
		first.publish("caf\u00e9/a", "next", "Waystation-Namespace", ns)
		first.must("POST /v1/groups", `{"name":"ci"}`, nil, "Waystation-Namespace", ns)
		cancelInFlight(t, second, ns)
	}
}

// cancelInFlight cancels the first of two packets while a worker of the node second has it.
func cancelInFlight(t *testing.T, second *node, ns string) {
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	c, err := client.Dial(ctx, second.Addresses.GRPC, client.WithNamespace(ns), client.WithDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "tcp", second.Addresses.GRPC) // whichever node the client discovers
	}))
	testkit.NoError(t, err)
	defer c.Close()
	started, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		ended <- c.Work(ctx, "ci", func(ctx context.Context, d *client.Delivery) error {
			if d.Sequence == 2 {
				if d.Attempt != 1 {
					t.Errorf("the next packet is at attempt %d", d.Attempt)
				}
				return nil
			}
			close(started)
			if <-ctx.Done(); !errors.Is(context.Cause(ctx), client.ErrLeaseRevoked) {
				t.Errorf("the handler's cause: %v", context.Cause(ctx))
			}
			return ctx.Err()
		}, client.WithMaxPackets(2), client.WithLease(time.Hour), client.WithCredit(2))
	}()
	<-started
	var x cancelAnswer
	cancel := func(path string) (status int) {
		await(t, "an answer", func() bool {
			x = cancelAnswer{}
			status = second.http("DELETE", "/v1/repos/"+path, "", &x, "Waystation-Namespace", ns)
			return status < http.StatusInternalServerError
		})
		return status
	}
	for range 2 { // under another spelling of the name
		if status := cancel("cafe%CC%81/a/packets/slow"); status != http.StatusOK || x.Sequence != 1 || !slices.Equal(x.Leased, []string{"ci"}) {
			t.Fatalf("cancel: %d %+v", status, x)
		}
	}
	testkit.NoError(t, <-ended)
	for path, want := range map[string]int{
		"caf%C3%A9/a/packets/2": 409, "caf%C3%A9/a/packets/3": 404, "caf%C3%A9/a/packets/typo": 404,
		"caf%C3%A9/a/packets/slow?by=sequence": 400, "caf%C3%A9/a/packets/%FF": 400, "%FF%00%00%00%01a/packets/1": 400,
	} {
		if status := cancel(path); status != want {
			t.Errorf("DELETE %s: %d, want %d", path, status, want)
		}
	}
	if result, err := c.ResultID(ctx, "caf\u00e9/a", "slow", "ci"); err != nil || result.State != client.ResultCancelled {
		t.Errorf("result: %+v, %v", result, err)
	}
}

type cancelAnswer struct {
	Sequence uint64 `json:",string"`
	Leased   []string
}
