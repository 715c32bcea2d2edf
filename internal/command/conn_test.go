package command

import (
	"context"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakenode"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestConnectionThatIsReadyFirstIsChosen(t *testing.T) {
	for _, x := range []struct {
		delays []time.Duration
		want   int
		takes  time.Duration
	}{
		{[]time.Duration{time.Hour, 2 * time.Second, time.Second}, 2, time.Second},
		{[]time.Duration{time.Second, 2 * time.Second}, 0, time.Second},
		{[]time.Duration{time.Hour, time.Hour, time.Hour}, 0, 5 * time.Second},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			l := bufconn.Listen(64 << 10)
			fakenode.Serve(t, l)
			var conns []*grpc.ClientConn
			for _, delay := range x.delays {
				conns = append(conns, dialAfter(t, l, delay))
			}
			begun := time.Now()
			if got := firstReady(t.Context(), conns); got != x.want || time.Since(begun) != x.takes {
				t.Errorf("%v: %d after %v", x.delays, got, time.Since(begun))
			}
		})
	}
}

func TestNodeThatServesIsPreferredToOneThatIsCutOff(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		near, far, s, cutOff := bufconn.Listen(64<<10), bufconn.Listen(64<<10), grpc.NewServer(), health.NewServer()
		cutOff.SetServingStatus("", healthv1.HealthCheckResponse_NOT_SERVING)
		healthv1.RegisterHealthServer(s, cutOff)
		go s.Serve(near)
		defer s.Stop()
		fakenode.Serve(t, far)
		testkit.Equal(t, "chosen", firstReady(t.Context(), []*grpc.ClientConn{dialAfter(t, near, 0), dialAfter(t, far, time.Second)}), 1)
	})
}

// Node b stops while it still counts as healthy, as when a whole site is lost. After a call fails at node a, the retry must go to a, not b.
func TestFailoverPassesOverAnotherStoppedNode(t *testing.T) {
	a, b := fakenode.Start(t), grpc.NewServer()
	port := testkit.Must((&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0"))
	go b.Serve(port)
	a.Script(0, fmt.Sprintf(`DescribeCluster nodes{addresses{grpc:%q}}`, port.Addr()), "ListGroups !UNAVAILABLE away", "ListGroups")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	conn := connectTo(t, a.Addr)
	f := invoked(conn, io.Discard).WithFailover(ctx, time.Minute)
	for range 8 { // wait until the monitor has made its first measurements of both nodes
		select {
		case <-conn.nodes.Changed():
		case <-time.After(300 * time.Millisecond):
		}
	}
	b.Stop()
	_, err := f.ListGroups(ctx, &waystationv1.ListGroupsRequest{})
	testkit.NoError(t, err)
}

func TestRepeatingClientOutlastsAnElectionButNotARefusal(t *testing.T) {
	node := fakenode.Start(t)
	node.Script(0, "CancelTimer !UNAVAILABLE away", "CancelTimer !UNKNOWN the leader has changed", "CancelTimer cancelled:true", "CancelTimer !PERMISSION_DENIED no")
	c := connectTo(t, node.Addr).RepeatingClient()
	testkit.Equal(t, "cancelled", testkit.Must(c.CancelTimer(t.Context(), &waystationv1.CancelTimerRequest{})).GetCancelled(), true)
	_, err := c.CancelTimer(t.Context(), &waystationv1.CancelTimerRequest{})
	testkit.Equal(t, "code", status.Code(err), codes.PermissionDenied)
}

// Calls are retried only after a node has answered once. If the node itself reports that it is unavailable, retries end after a minute.
func TestFailoverGivesUp(t *testing.T) {
	away := status.New(codes.Unavailable, "no leader")
	refused := testkit.Must(away.WithDetails(&waystationv1.Error{}))
	for name, x := range map[string]struct {
		answer  *status.Status
		reached bool
		since   time.Duration
		retries bool
	}{
		"never reached":    {away, false, 0, false},
		"away for long":    {away, true, time.Hour, true},
		"refused a minute": {refused, true, time.Minute, true},
		"refused for long": {refused, true, time.Minute + 1, false},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			n, _, dialer := fakenode.InMemory(t)
			conn := connectWith(t, dialer)
			n.ServeStream("ListGroups", func(grpc.ServerStream) error { return x.answer.Err() })
			if !x.reached {
				n.Script(0, "DescribeCluster !UNAVAILABLE away")
			}
			f := invoked(conn, io.Discard).WithFailover(t.Context(), time.Minute)
			call := func() (retried bool, err error) {
				ctx, cancel := context.WithTimeout(t.Context(), reconnectInterval/2)
				defer cancel()
				_, err = f.ListGroups(ctx, &waystationv1.ListGroupsRequest{})
				return ctx.Err() != nil, err
			}
			_, _ = call()
			time.Sleep(x.since - reconnectInterval/2)
			if retried, err := call(); err == nil || retried != x.retries {
				t.Errorf("%s: retried %v: %v", name, retried, err)
			}
		})
	}
}

func TestFailoverReportsTheLastRefusalWhenItsTimeIsOver(t *testing.T) {
	refused := testkit.Must(status.New(codes.Unavailable, "no leader").WithDetails(&waystationv1.Error{}))
	testkit.Bubble(t, func(t *testing.T) {
		n, _, dialer := fakenode.InMemory(t)
		n.ServeStream("ListGroups", func(grpc.ServerStream) error { return refused.Err() })
		f := invoked(connectWith(t, dialer), io.Discard).WithFailover(t.Context(), time.Minute)
		ctx, cancel := context.WithTimeout(t.Context(), reconnectInterval/2)
		defer cancel()
		if _, err := f.ListGroups(ctx, &waystationv1.ListGroupsRequest{}); err == nil || err.Error() != "no leader" {
			t.Errorf("got %v", err)
		}
	})
}

// An error with details is a node's own answer, so that node was reached.
func TestOnlyErrorsOfGRPCItselfMeanUnreachable(t *testing.T) {
	for code, want := range map[codes.Code]bool{codes.Unavailable: true, codes.DeadlineExceeded: true, codes.NotFound: false, codes.Canceled: false} {
		bare := status.New(code, "why")
		answer, err := bare.WithDetails(&waystationv1.Error{})
		if err != nil {
			t.Fatal(err)
		}
		if err := ExplainRPCError(bare.Err(), "127.0.0.1:7"); isUnreachable(err) != want || want && err.Error() != "could not reach 127.0.0.1:7: why" {
			t.Errorf("%v: %#v", code, err)
		}
		if err := ExplainRPCError(answer.Err(), "127.0.0.1:7"); isUnreachable(err) || err.Error() != "why" {
			t.Errorf("%v from a node: %#v", code, err)
		}
	}
}

func TestFailoverPrefersAnUnreadyNodeToAHungOne(t *testing.T) {
	s, unready := grpc.NewServer(), health.NewServer()
	unready.Shutdown()
	healthv1.RegisterHealthServer(s, unready)
	port := testkit.Must((&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0"))
	go s.Serve(port)
	t.Cleanup(s.Stop)
	conn := connectTo(t, hung(t), port.Addr().String())
	invoked(conn, io.Discard).WithFailover(t.Context(), time.Minute)
	testkit.Equal(t, "first node", conn.Addr, port.Addr().String())
}
