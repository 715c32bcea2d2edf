package nearby

import (
	"context"
	"errors"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// errSilent ends calls to a node that has stopped answering. Its text begins like gRPC's connection errors, so that callers treat it as one.
var errSilent = status.Error(codes.Unavailable, "connection error: the node has stopped answering, while other nodes answer")

// DialOptions starts to watch the node at addr, and returns gRPC options for connecting to it. If that node stops answering while other
// nodes still answer, the options make its calls fail with codes.Unavailable. Such a failed call may still have taken effect. Place the
// options before any other interceptor that makes calls.
func (m *Monitor) DialOptions(addr string) []grpc.DialOption {
	m.Add(addr)
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.find(addr)
	if n == nil {
		return nil
	}
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(n.interceptCall), grpc.WithChainStreamInterceptor(n.interceptStream)}
}

// beginCall returns a context that is cancelled if the node stops answering. The returned function also cancels it, and is idempotent.
func (n *node) beginCall(ctx context.Context) (_ context.Context, end func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	n.sent.Store(true)
	if n.isSilent() {
		cancel(errSilent)
	}
	n.openCalls.Add(1)
	stop := context.AfterFunc(n.life.Load().ctx, func() { cancel(errSilent) })
	context.AfterFunc(ctx, func() {
		stop()
		n.openCalls.Add(-1)
	})
	return ctx, func() { cancel(nil) }
}

// explain returns errSilent if the call was canceled because the node stopped answering. Otherwise it returns err.
func explain(ctx context.Context, err error) error {
	if err != nil && errors.Is(context.Cause(ctx), errSilent) {
		return errSilent
	}
	return err
}

func (n *node) interceptCall(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	ctx, end := n.beginCall(ctx)
	defer end()
	err := invoke(ctx, method, req, reply, cc, opts...)
	if err == nil {
		n.heard.Store(true)
	}
	return explain(ctx, err)
}

func (n *node) interceptStream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	ctx, end := n.beginCall(ctx)
	s, err := open(ctx, desc, cc, method, append(slices.Clip(opts), grpc.OnFinish(func(error) { end() }))...)
	if err != nil {
		end()
		return nil, explain(ctx, err)
	}
	return &watchedStream{s, ctx, n}, nil
}

type watchedStream struct {
	grpc.ClientStream
	ctx  context.Context
	node *node
}

// SendMsg implements grpc.ClientStream.
func (s *watchedStream) SendMsg(m any) error {
	s.node.sent.Store(true)
	return s.ClientStream.SendMsg(m)
}

// RecvMsg implements grpc.ClientStream.
func (s *watchedStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if err == nil {
		s.node.heard.Store(true)
	}
	return explain(s.ctx, err)
}
