package clienttest_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/clienttest"
)

func TestCancelStopsTheHandlerAndEndsTheCall(t *testing.T) {
	c := clienttest.New(t).Client(t)
	started, cause, ended := make(chan struct{}), make(chan error, 1), make(chan error, 2)
	go func() {
		ended <- c.Work(t.Context(), "ci", func(ctx context.Context, _ *client.Delivery) error {
			close(started)
			<-ctx.Done()
			cause <- context.Cause(ctx)
			return ctx.Err()
		}, client.WithMaxPackets(1), client.WithRepos("*"))
	}()
	go func() {
		_, err := c.Call(t.Context(), &client.Packet{RepoID: "a", PacketID: "slow", Content: []byte("x")}, "ci")
		if _, ok := errors.AsType[*client.CancelledError](err); !ok {
			t.Errorf("call: %v", err)
		}
		ended <- nil
	}()
	<-started
	x, err := c.CancelID(t.Context(), "a", "slow")
	if err != nil || !x.Cancelled || x.Sequence != 1 || !slices.Equal(x.Leased, []string{"ci"}) {
		t.Fatalf("cancel: %+v, %v", x, err)
	}
	if err := <-cause; !errors.Is(err, client.ErrLeaseRevoked) {
		t.Errorf("the handler's cause: %v", err)
	}
	if err := errors.Join(<-ended, <-ended); err != nil {
		t.Error(err)
	}
	if _, err := c.Cancel(t.Context(), "a", 2); client.ErrorCode(err) != client.CodeNotFound {
		t.Errorf("cancel of an unknown packet: %v", err)
	}
}
