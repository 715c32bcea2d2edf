package peers

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/waystation/waystation/internal/cadence"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
)

// Every node calls every leader every few seconds, and keeps silent streams to it. Neither may keep a connection from resting.
func TestOnlySlowCallsAndSendingStreamsAreReported(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		l, s := bufconn.Listen(1<<16), grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error {
			<-s.Context().Done()
			return nil
		}))
		Register(s, &testServer{})
		go s.Serve(l)
		defer s.Stop()
		p := NewPool(nil, func(ctx context.Context, _, _ string) (net.Conn, error) { return l.DialContext(ctx) })
		defer p.Close()
		var reports atomic.Int32
		p.ReportUse(func(string) func() { return func() { reports.Add(1) } })
		expect := func(what string, want int32) {
			t.Helper()
			cadence.Sleep(t.Context(), 5*time.Second)
			testkit.Equal(t, what, reports.Swap(0), want)
		}
		c := testkit.Must(p.Conn("a", "node:1"))
		testkit.Must(peerv1.NewPeerClient(c).Info(t.Context(), &peerv1.InfoRequest{}))
		expect("a fast call", 0)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_ = c.Invoke(ctx, "/test/Wait", &peerv1.InfoRequest{}, &peerv1.InfoResponse{}) // ends with its deadline
		expect("a slow call", 1)

		stream := testkit.Must(c.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true}, "/test/Wait"))
		expect("a new stream", 1)
		expect("a silent stream", 0)
		testkit.NoError(t, stream.SendMsg(&peerv1.InfoRequest{}))
		expect("a message", 1)
	})
}
