package nearby

import (
	"context"
	"errors"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// errSilent ends calls to a node that has stopped answering. Its text begins like gRPC's connection errors, so that callers treat it as one.
var errSilent = status.Error(codes.Unavailable, "connection error: the node has stopped answering, while other nodes answer")

// DialOptions starts to watch the node at addr, and returns gRPC options for connecting to it. If that node stops answering while other
// nodes still answer, the options make its calls fail with codes.Unavailable. Such a failed call may still have taken effect. Place the
// options before any other interceptor that makes calls. The options also keep the calls in the monitor's [Cluster].
func (m *Monitor) DialOptions(addr string) []grpc.DialOption {
	m.Add(addr)
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.find(addr)
	if n == nil { // too many addresses: the node is not probed
		n = newNode(addr)
	}
	w := watchedNode{n, m}
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(w.interceptCall), grpc.WithChainStreamInterceptor(w.interceptStream)}
}

// watchedNode intercepts the calls to one node.
type watchedNode struct {
	*node
	monitor *Monitor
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

func (n watchedNode) interceptCall(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	ctx, end := n.beginCall(ctx)
	defer end()
	expected, trailer := n.monitor.cluster.Choose(), metadata.MD(nil)
	err := invoke(expecting(ctx, expected), method, req, reply, cc, append(slices.Clip(opts), grpc.Trailer(&trailer))...)
	if method != healthv1.Health_Check_FullMethodName { // a command checks all its nodes before it chooses one
		n.monitor.onTrailer(ctx, n.node, expected, trailer)
	}
	if err == nil {
		n.heard.Store(true)
	}
	return explain(ctx, err)
}

func (n watchedNode) interceptStream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	callers, expected := ctx, n.monitor.cluster.Choose()
	ctx, end := n.beginCall(ctx)
	s, err := open(expecting(ctx, expected), desc, cc, method, append(slices.Clip(opts), grpc.OnFinish(func(error) { end() }))...)
	if err != nil {
		end()
		return nil, explain(ctx, err)
	}
	return &watchedStream{s, ctx, n.node, func() { n.monitor.onTrailer(callers, n.node, expected, s.Trailer()) }}, nil
}

type watchedStream struct {
	grpc.ClientStream
	ctx   context.Context
	node  *node
	onEnd func()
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
	} else {
		s.onEnd()
	}
	return explain(s.ctx, err)
}
