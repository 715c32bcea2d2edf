package peers

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type testServer struct {
	peerv1.UnimplementedPeerServer
	name string
}

func (n *testServer) Info(context.Context, *peerv1.InfoRequest) (*peerv1.InfoResponse, error) {
	return &peerv1.InfoResponse{NodeName: n.name}, nil
}

func serve(t *testing.T, name string, options ...grpc.ServerOption) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.NoError(t, err)
	s := grpc.NewServer(options...)
	peerv1.RegisterPeerServer(s, &testServer{name: name})
	healthv1.RegisterHealthServer(s, health.NewServer())
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(l) }()
	t.Cleanup(func() {
		s.Stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

func info(t *testing.T, p *Pool, addr string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	peer, err := p.Peer("", addr)
	if err != nil {
		return "", err
	}
	a, err := peer.Info(ctx, &peerv1.InfoRequest{})
	return a.GetNodeName(), err
}

func TestPool(t *testing.T) {
	a, b := serve(t, "a"), serve(t, "b")
	p := NewPool(nil, nil)
	defer p.Close()
	for addr, want := range map[string]string{a: "a", b: "b"} {
		if got, err := info(t, p, addr); got != want || err != nil {
			t.Errorf("%s answers %q, %v", addr, got, err)
		}
	}
	held, err := p.Conn("", a)
	testkit.NoError(t, err)
	if again, _ := p.Conn("", a); again != held {
		t.Error("one address has two connections")
	}
	kept, _ := p.Conn("id-b", b)
	p.Drop("")
	if again, _ := p.Conn("id-b", b); again != kept {
		t.Error("a connection that is in use was replaced")
	}
	if _, err := peerv1.NewPeerClient(held).Info(t.Context(), &peerv1.InfoRequest{}); status.Code(err) != codes.Canceled {
		t.Errorf("a connection that was dropped answers %v", err)
	}
	for addr, want := range map[string]string{a: "a", b: "b"} {
		if got, err := info(t, p, addr); got != want || err != nil {
			t.Errorf("%s answers %q, %v", addr, got, err)
		}
	}
}

func TestClosedPool(t *testing.T) {
	p := NewPool(nil, nil)
	p.Close()
	p.Close()
	if _, err := info(t, p, "127.0.0.1:1"); !errors.Is(err, ErrClosed) {
		t.Errorf("got %v", err)
	}
}

// TestCallForAnotherNode: a call that names a node is refused by any other one, and one that names none is served.
func TestCallForAnotherNode(t *testing.T) {
	addr := serve(t, "a", ForNode("id-a")...)
	p := NewPool(nil, nil)
	defer p.Close()
	for node, want := range map[string]codes.Code{"": codes.OK, "id-a": codes.OK, "id-b": codes.Unavailable} {
		c, err := p.Conn(node, addr)
		testkit.NoError(t, err)
		_, err = peerv1.NewPeerClient(c).Info(t.Context(), &peerv1.InfoRequest{})
		if status.Code(err) != want {
			t.Errorf("a call for node %q: %v", node, err)
		}
		stream, err := healthv1.NewHealthClient(c).Watch(t.Context(), &healthv1.HealthCheckRequest{})
		if err == nil {
			_, err = stream.Recv()
		}
		if status.Code(err) != want {
			t.Errorf("a stream for node %q: %v", node, err)
		}
		peer, _ := p.Peer(node, addr)
		_, err = peer.Info(t.Context(), &peerv1.InfoRequest{})
		if status.Code(err) != want || err != nil && status.Convert(err).Message() != "node id-b is no longer at this address: this is node id-a" {
			t.Errorf("a client for node %q: %v", node, err)
		}
	}
}

func TestEachNodeAtAnAddressHasItsOwnConnectionUntilClose(t *testing.T) {
	p := NewPool(nil, func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed })
	a, errA := p.Conn("a", "node:1")
	b, errB := p.Conn("b", "node:1")
	if a == b || errA != nil || errB != nil {
		t.Fatalf("one connection for two nodes: %v, %v, %v", a == b, errA, errB)
	}
	if c, err := p.Conn("a", "%"); c != nil || err == nil || len(p.conns) != 2 {
		t.Errorf("an invalid address: %v, %d connections", err, len(p.conns))
	}
	p.Close()
	if a.Close() == nil || b.Close() == nil {
		t.Error("a connection is still open")
	}
}

func TestLargeResponseArrives(t *testing.T) {
	name := strings.Repeat("n", 5<<20) // above gRPC's default limit
	p := NewPool(nil, nil)
	defer p.Close()
	if got, err := info(t, p, serve(t, name)); got != name || err != nil {
		t.Errorf("%d bytes, %v", len(got), err)
	}
}

func TestUnreachableNodeIsDialledEverySecond(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		var dials atomic.Int32
		p := NewPool(nil, func(_ context.Context, network, address string) (net.Conn, error) {
			if network == "tcp" && address == "node:1" {
				dials.Add(1)
			}
			return nil, net.ErrClosed
		})
		defer p.Close()
		c, err := p.Conn("a", "node:1")
		testkit.NoError(t, err)
		c.Connect()
		time.Sleep(time.Second / 2)
		early := dials.Load()
		time.Sleep(time.Minute)
		if late := dials.Load() - early; early < 4 || late < 45 {
			t.Errorf("%d dials in half a second, and %d in the next minute", early, late)
		}
	})
}

func TestPoolWithTLSNeverCallsWithoutIt(t *testing.T) {
	p := NewPool(selfSigned(t, "node", time.Hour), nil)
	defer p.Close()
	addr := serve(t, "a")
	if got, err := info(t, p, addr); status.Code(err) != codes.Unavailable {
		t.Errorf("got %q, %v", got, err)
	}
	if err := NewPool(nil, nil).Diagnose(t.Context(), addr); err != nil {
		t.Errorf("two nodes without TLS: %v", err)
	}
}

// A node whose machine has died does not close its connections.
func TestIdleConnectionToASilentNodeEndsAfterThirteenSeconds(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		p := NewPool(nil, fakePort(t, nil, "\x00\x00\x00\x04\x00\x00\x00\x00\x00"))
		defer p.Close()
		c, err := p.Conn("a", "node:1")
		testkit.NoError(t, err)
		c.Connect()
		time.Sleep(12500 * time.Millisecond)
		before := c.GetState()
		time.Sleep(time.Second)
		if after := c.GetState(); before != connectivity.Ready || after == connectivity.Ready {
			t.Errorf("%v after 12.5 s, and %v a second later", before, after)
		}
	})
}
