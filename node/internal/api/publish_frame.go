package api

import (
	"context"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
)

// maxPacedRequestWait limits how long a rate limit may delay a frame that was sent as a single request. It is shorter than
// the limit for streams, because the node cannot send keep-alives during a single request.
const maxPacedRequestWait = time.Second

// FrameCall is a frame that was published in a single request. It collects the encoded results.
type FrameCall struct {
	calls *Calls
	done  chan struct{} // closed when the last result has arrived

	mu      sync.Mutex
	encoded []byte   // the results in the order of their arrival
	spans   [][2]int // for each packet, the start and end of its result in FrameCall.encoded
	missing int
	nodes   []*waystationv1.RouteNode // the cluster's nodes; loaded when a refusal first names a leader
}

// Buffers returns the buffer pool that is used for protobuf request and response bodies.
func (c *Calls) Buffers() *codec.Pool { return c.buffers }

// OfferFrame publishes an encoded batch of packets that arrived as one request. It takes ownership of the body, which must come from the
// pool that Buffers returns. It blocks while the caller exceeds its rate limit, but does not wait for the results.
func (c *Calls) OfferFrame(ctx context.Context, body *[]byte) (*FrameCall, error) {
	if err := c.checkNotDraining(); err != nil {
		c.buffers.Put(body)
		return nil, err
	}
	frame := new(codec.PublishFrame)
	if err := c.codec.ParseFrame(body, frame); err != nil {
		return nil, err
	}
	n, caller := len(frame.Packets), access.FromContext(ctx)
	call := &FrameCall{calls: c, done: make(chan struct{}), encoded: make([]byte, 0, 64*n), spans: make([][2]int, n), missing: n}
	if n == 0 {
		frame.Free()
		close(call.done)
		return call, nil
	}
	f := &actors.Frame{Namespace: namespace.FromContext(ctx).ID, Packets: frame.Packets, Bytes: frame.Bytes(), Release: frame.Free}
	c.offerFrame(ctx, caller, f, call, maxPacedRequestWait, nil)
	return call, nil
}

// Results implements actors.Sink.
func (f *FrameCall) Results(rs []actors.PublishResult) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range rs {
		v, begin := resultView(&rs[i]), len(f.encoded)
		if v.Leader != "" {
			v.LeaderHTTP = f.httpAddress(v.Leader)
		}
		f.encoded = wire.AppendResult(f.encoded, rs[i].Index, &v)
		f.spans[rs[i].Index] = [2]int{begin, len(f.encoded)}
	}
	if f.missing -= len(rs); f.missing == 0 && len(rs) > 0 {
		close(f.done)
	}
}

// httpAddress returns the HTTP address of the node with the given gRPC address, or "". The caller holds f.mu.
func (f *FrameCall) httpAddress(grpcAddress string) string {
	if f.nodes == nil {
		var resp waystationv1.PublishStreamResponse
		message, _, _ := f.calls.routes(namespace.Default)
		_ = proto.Unmarshal(message, &resp) // after an error the list stays empty, and no address is returned
		f.nodes = resp.GetRoutes().GetNodes()
	}
	for _, n := range f.nodes {
		if n.GetGrpc() == grpcAddress {
			return n.GetHttp()
		}
	}
	return ""
}

// Response waits for all results, and returns an encoded PublishStreamResponse that has them in order.
func (f *FrameCall) Response(ctx context.Context, withRoutes bool) (response []byte, err error) {
	if !cadence.Receive(ctx, f.done) {
		return nil, ctx.Err()
	}
	var routes []byte
	if withRoutes {
		if routes, _, err = f.calls.routes(namespace.FromContext(ctx).ID); err != nil {
			return nil, err
		}
	}
	response = make([]byte, 0, len(f.encoded)+len(routes))
	for _, span := range f.spans {
		response = append(response, f.encoded[span[0]:span[1]]...)
	}
	return appendRateLimit(append(response, routes...), access.FromContext(ctx))
}
