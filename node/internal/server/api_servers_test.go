package server

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
	"github.com/waystation/waystation/node/internal/member/peers"
)

func TestDrainWaitsForCallsAndThenAMoment(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f, begin := &apiServers{logger: noLog(), start: newStartGate()}, time.Now()
		f.start.serving.Store(true)
		call := func(service any, d time.Duration) {
			err := f.recoverStream(service, nil, &grpc.StreamServerInfo{}, func(any, grpc.ServerStream) error { time.Sleep(d); panic("defect") })
			testkit.Equal(t, "stream that panics", status.Code(err), codes.Internal)
		}
		var calls sync.WaitGroup
		calls.Go(func() { call(&api.GRPC{}, 3*time.Second) })
		calls.Go(func() { call("health", time.Hour) })
		for _, limit := range []time.Duration{time.Second, time.Minute} {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			testkit.Equal(t, fmt.Sprint("quiet within ", limit), f.awaitQuiet(ctx, nil), limit == time.Minute)
			cancel()
		}
		if took := time.Since(begin); took < 3150*time.Millisecond || took > 3250*time.Millisecond {
			t.Errorf("quiet after %v", took)
		}
		calls.Wait()
		_, err := f.recoverUnary(t.Context(), nil, &grpc.UnaryServerInfo{}, func(context.Context, any) (any, error) { panic("defect") })
		testkit.Equal(t, "call that panics", status.Code(err), codes.Internal)
	})
}

// responseEncodings is a client's stats.Handler that records how each response is compressed.
type responseEncodings struct {
	budgetStats
	mu   sync.Mutex
	seen []string
}

func (r *responseEncodings) HandleRPC(_ context.Context, s stats.RPCStats) {
	if h, ok := s.(*stats.InHeader); ok {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.seen = append(r.seen, h.Compression)
	}
}

func TestCompressedRequestGetsAPlainResponse(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		var encodings responseEncodings
		c := waystationv1.NewWaystationClient(dialInMemory(t, f.run.ports.grpc, grpc.WithStatsHandler(&encodings)))
		testkit.NoError(t, testkit.ErrorOf(c.ListGroups(f.ctx, &waystationv1.ListGroupsRequest{}, grpc.UseCompressor("gzip"))))
		stream, err := c.ExportGroup(f.ctx, &waystationv1.ExportGroupRequest{}, grpc.UseCompressor("deflate"))
		testkit.NoError(t, err)
		testkit.NoError(t, testkit.ErrorOf(stream.Recv()))
		advance(time.Second)
		testkit.Equal(t, "encodings", encodings.seen, []string{"identity", "identity"})
	})
}

// scriptedCluster answers ListGroups.
type scriptedCluster struct {
	api.Cluster
	list func() error
}

func (c scriptedCluster) Groups(context.Context, string) ([]*waystationv1.Group, error) {
	return nil, c.list()
}

// serveGroups starts the API's servers in a bubble, and returns a call of ListGroups.
func serveGroups(t *testing.T, log io.Writer, list func() error) (*apiServers, func() error) {
	s, port := newAPIServers(wire.DefaultLimits(), mib, mib, false, textLog(log)), listenInMemory("127.0.0.1:1")
	s.startGRPC(port, api.NewGRPC(api.NewCalls(nil, nil, scriptedCluster{list: list}, nil, wire.DefaultLimits()), 1))
	s.startHTTP(listenInMemory("127.0.0.1:2"), nil)
	s.openAPI(nil)
	t.Cleanup(s.stopNow)
	c := waystationv1.NewWaystationClient(dialInMemory(t, port))
	return s, func() error { return testkit.ErrorOf(c.ListGroups(t.Context(), &waystationv1.ListGroupsRequest{})) }
}

func TestDrainAnswersAUnaryCallInFlight(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		s, call := serveGroups(t, io.Discard, func() error { time.Sleep(3 * time.Second); return nil })
		var draining sync.WaitGroup
		defer draining.Wait()
		draining.Go(func() {
			time.Sleep(time.Second)
			s.drain(t.Context())
		})
		testkit.NoError(t, call())
	})
}

// A proxy that has connected cannot take its request to another node.
func TestDrainAnswersARequestOnAnAcceptedConnection(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		s, port := newAPIServers(wire.DefaultLimits(), mib, mib, false, noLog()), listenInMemory("127.0.0.1:1")
		s.startHTTP(port, http.NotFoundHandler())
		accepted := testkit.Must(port.DialContext(t.Context()))
		defer accepted.Close()
		var draining sync.WaitGroup
		defer draining.Wait()
		draining.Go(func() { s.drain(t.Context()) })
		testkit.Until(t, time.Minute, 10*time.Millisecond, "the port to close", func() bool {
			conn, err := port.DialContext(t.Context())
			if err == nil {
				conn.Close()
			}
			return err != nil
		})
		fmt.Fprint(accepted, "GET / HTTP/1.0\r\n\r\n")
		testkit.Equal(t, "answered", strings.HasPrefix(string(testkit.Must(io.ReadAll(accepted))), "HTTP/1.0 404"), true)
	})
}

func TestPanicInAUnaryCallFailsOnlyThatCall(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		var log testkit.Buffer
		_, call := serveGroups(t, &log, func() error { panic("defect") })
		testkit.Equal(t, "status", status.Code(call()), codes.Internal)
		wantLines(t, &log, `msg="call panicked" method=/waystation.v1.Waystation/ListGroups panic=defect`, 1)
	})
}

// Another node may have taken over the address of the node for which a forwarded call is meant.
func TestUnaryCallForAnotherNodeIsRefused(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		pool := peers.NewPool(nil, func(ctx context.Context, _, _ string) (net.Conn, error) {
			return f.run.ports.peer.(*memoryListener).DialContext(ctx)
		})
		defer pool.Close()
		for id, want := range map[identity.NodeID]codes.Code{f.stores.id.Node: codes.OK, {9}: codes.Unavailable} {
			conn, err := pool.Conn(id.String(), "127.0.0.1:4")
			testkit.NoError(t, err)
			_, err = waystationv1.NewWaystationClient(conn).ListGroups(f.ctx, &waystationv1.ListGroupsRequest{})
			testkit.Equal(t, "status for node "+id.String(), status.Code(err), want)
		}
	})
}
