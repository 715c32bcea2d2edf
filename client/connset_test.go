package client

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"
)

func TestWaitReadyEndsDuringADial(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		equal(t, "with its context", errors.Is(s.WaitReady(ctx), context.DeadlineExceeded), true)
		out := background(func() []any { return values(s.WaitReady(t.Context())) })
		s.Close()
		out.expect(t, "with the client", ErrClosed)
	}, WithDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}))
}
