package drive

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/loadtest/options"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// startingNode is unavailable for more calls than one client.Dial makes.
type startingNode struct {
	waystationv1.UnimplementedWaystationServer
	calls atomic.Int32
}

func (n *startingNode) OpenProducer(context.Context, *waystationv1.OpenProducerRequest) (*waystationv1.OpenProducerResponse, error) {
	if n.calls.Add(1) <= 4 {
		return nil, status.Error(codes.Unavailable, "starting")
	}
	return &waystationv1.OpenProducerResponse{Epoch: 1}, nil
}

func TestDialWaitsForAStartingTarget(t *testing.T) {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	testkit.NoError(t, err)
	server := grpc.NewServer()
	waystationv1.RegisterWaystationServer(server, &startingNode{})
	go func() { _ = server.Serve(l) }()
	defer server.Stop()
	r := &testRun{cfg: Config{Targets: l.Addr().String()}, o: &options.Options{Window: 1}, names: newRunNames(nil)}
	r.raw = testkit.Must(dialRaw(r.cfg.Targets, &r.cfg.Credentials))
	defer r.raw.close()
	c, err := r.dialSender(t.Context())
	testkit.NoError(t, err)
	_ = c.Close()
}
