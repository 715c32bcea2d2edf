package client

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
)

func TestWaitReadyEndsDuringADial(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		testkit.Equal(t, "with its context", errors.Is(s.WaitReady(ctx), context.DeadlineExceeded), true)
		out := background(func() []any { return testkit.Values(s.WaitReady(t.Context())) })
		s.Close()
		out.expect(t, "with the client", ErrClosed)
	}, WithDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}))
}

// redirect makes the client reach the node a:1 through wrap, whatever its target.
func redirect(wrap func(addr string, connect func() (net.Conn, error)) (net.Conn, error)) Option {
	return func(c *config) {
		connect := c.dialer
		c.dialer = func(ctx context.Context, addr string) (net.Conn, error) {
			return wrap(addr, func() (net.Conn, error) { return connect(ctx, "a:1") })
		}
	}
}

func TestDialerGetsEachTargetOnceAndUnchanged(t *testing.T) {
	for _, target := range []string{"[fe80::1%eth0]:1", "socket"} {
		var dialed recorder[string]
		withScript(t, target, func(t *testing.T, s *scriptedClient) {
			for range 2 {
				testkit.Equal(t, "ready", s.WaitReady(within(t)), nil)
			}
			dialed.expect(t, "dialed", target)
		}, redirect(func(addr string, connect func() (net.Conn, error)) (net.Conn, error) {
			dialed.add(addr)
			return connect()
		}))
	}
}

func TestNodeIsReachedSoonAfterALongOutage(t *testing.T) {
	var back atomic.Bool
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		s.publish("r")
		elapse(time.Minute)
		back.Store(true)
		elapse(1100 * time.Millisecond)
		s.next("a:1", 0).packets("r 1.1")
	}, redirect(func(_ string, connect func() (net.Conn, error)) (net.Conn, error) {
		if !back.Load() {
			return nil, net.ErrClosed
		}
		return connect()
	}))
}

// partitionedConn loses what is written to it once cut is set.
type partitionedConn struct {
	net.Conn
	cut *atomic.Bool
}

func (c partitionedConn) Write(b []byte) (int, error) {
	if c.cut.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func TestWorkerLeavesAConnectionThatIsCutOff(t *testing.T) {
	var cut atomic.Bool
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		s.worker()
		cut.Store(true)
		elapse(12 * time.Second)
		cut.Store(false)
		s.calls.expect(t, "streams before the keepalive timeout")
		elapse(2 * time.Second)
		s.next("a:1", 0)
	}, redirect(func(_ string, connect func() (net.Conn, error)) (net.Conn, error) {
		conn, err := connect()
		return partitionedConn{conn, &cut}, err
	}))
}

func TestWaitReadySkipsTargetsThatRefuse(t *testing.T) {
	withScript(t, "gone:1,lost:1,b:1", func(t *testing.T, s *scriptedClient) {
		begin := time.Now()
		testkit.Equal(t, "error, after", testkit.Values(s.WaitReady(within(t)), time.Since(begin)), testkit.Values(nil, time.Duration(0)))
	})
}
