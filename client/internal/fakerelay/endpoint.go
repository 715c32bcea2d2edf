package fakerelay

import (
	"context"
	"net"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

type endpoint struct {
	waystationv1.UnimplementedWaystationServer

	listener *bufconn.Listener
	server   *grpc.Server
	serving  sync.WaitGroup
}

func (e *endpoint) serve(api waystationv1.WaystationServer, pool *codec.Pool) {
	e.listener = bufconn.Listen(1 << 20)
	e.server = grpc.NewServer(
		grpc.ForceServerCodecV2(codec.NewServer(pool, wire.DefaultLimits())),
		grpc.MaxRecvMsgSize(64<<20), grpc.WaitForHandlers(true),
	)
	waystationv1.RegisterWaystationServer(e.server, api)
	e.serving.Go(func() { _ = e.server.Serve(e.listener) })
}

// Dial connects to the server, regardless of the target.
func (e *endpoint) Dial(ctx context.Context, _ string) (net.Conn, error) {
	return e.listener.DialContext(ctx)
}

// Stop ends the server and waits for its goroutines.
func (e *endpoint) Stop() {
	e.server.Stop()
	e.serving.Wait()
	_ = e.listener.Close()
}

// receiveAsync calls read in a new goroutine until read fails or ctx ends. It returns a channel of
// the messages and a channel for the final error.
func receiveAsync[T any](ctx context.Context, read func() (T, error)) (messages <-chan T, failed <-chan error) {
	all, end := make(chan T), make(chan error, 1)
	go func() {
		for {
			x, err := read()
			if err != nil {
				end <- err
				return
			}
			select {
			case all <- x:
			case <-ctx.Done():
				end <- ctx.Err() // the reader waits on the two channels, not on ctx
				return
			}
		}
	}()
	return all, end
}
