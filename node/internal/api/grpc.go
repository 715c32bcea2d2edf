package api

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/apispec"
	"github.com/waystation/waystation/internal/protocol/codec"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
)

// GRPC is the gRPC interface.
type GRPC struct {
	calls          *Calls
	buffers        sync.Pool      // of *[]byte, for publish results
	readers        sync.WaitGroup // the read loops of all streams
	publishPermits *ReadPermits   // for unary requests that carry a packet
	otherPermits   *ReadPermits   // separate, so that workers do not wait for publishers
	scalerStreams  Shares[string] // counts the open streams of each connection; the key is the client's address and port
}

// NewGRPC returns the gRPC interface for the given Calls. The server must use the codec of internal/protocol/codec. The second argument limits
// how many unary requests are read concurrently (0: no limit). Requests with a packet and requests without one are limited separately.
func NewGRPC(calls *Calls, arriving int) *GRPC {
	return &GRPC{calls: calls, publishPermits: NewReadPermits(arriving), otherPermits: NewReadPermits(arriving)}
}

// Wait blocks until the goroutines of all streams have ended. They end once the server is stopped.
func (g *GRPC) Wait() { g.readers.Wait() }

// Register registers the service with r.
//
// Unary calls are registered as streams too, which is the same on the wire. This lets each handler
// choose the types that it reads and writes: frames and raw bytes for packets, messages for the
// rest. All calls are declared as server streams, because gRPC runs no interceptor for a stream
// that is declared as neither kind.
func (g *GRPC) Register(r grpc.ServiceRegistrar) {
	own := map[string]grpc.StreamHandler{
		"Publish": g.publish, "PublishStream": g.publishStream, "Work": g.work, "ExportGroup": g.exportGroup,
		"Pull": g.pull, "LookupPacket": stored[*waystationv1.LookupPacketRequest](g.calls), "ReadPackets": stored[*waystationv1.ReadPacketsRequest](g.calls),
	}
	generated := &waystationv1.Waystation_ServiceDesc
	desc := &grpc.ServiceDesc{ServiceName: generated.ServiceName, Metadata: generated.Metadata, HandlerType: (*any)(nil)}
	for _, call := range apispec.Calls() {
		if call.Method == nil {
			continue
		}
		handler := own[call.Name]
		if handler == nil {
			handler = g.unary(call)
		}
		switch handler = g.calls.admitStream("/"+desc.ServiceName+"/"+call.Name, headerCredentials, handler); {
		case call.Name == "ListSignIns":
			handler = g.listSignIns
		case call.Method.IsStreamingClient():
		case call.Name == "Publish", call.Name == "Call":
			handler = g.publishPermits.limitHandler(handler)
		default:
			handler = g.otherPermits.limitHandler(handler)
		}
		desc.Streams = append(desc.Streams, grpc.StreamDesc{StreamName: call.Name, Handler: handler, ServerStreams: true, ClientStreams: call.Method.IsStreamingClient()})
	}
	r.RegisterService(desc, g)
	if g.calls.demand != nil || g.calls.cluster == nil { // a starting node gets its DemandMeter later
		g.registerScaler(r)
	}
}

// unary returns the handler of a call with one request and one response.
func (g *GRPC) unary(call *apispec.Call) grpc.StreamHandler {
	return func(_ any, stream grpc.ServerStream) error {
		response, err := g.calls.Invoke(stream.Context(), call, func(request proto.Message) error { return receive(stream, request) })
		if err != nil {
			return GRPCError(err)
		}
		return stream.SendMsg(response)
	}
}

// encoded returns the gRPC handler of a unary call whose response is already encoded, so that the packets in it need not be decoded.
func encoded[Q proto.Message](call func(context.Context, Q) (*codec.Raw, error)) grpc.StreamHandler {
	return func(_ any, stream grpc.ServerStream) error {
		var request Q
		request, _ = request.ProtoReflect().New().Interface().(Q)
		if err := receive(stream, request); err != nil {
			return GRPCError(err)
		}
		response, err := call(stream.Context(), request)
		if err != nil {
			return GRPCError(err)
		}
		return stream.SendMsg(response)
	}
}

// listSignIns serves ListSignIns to anybody. It does not read the request, which is empty, because a stranger could send a large one.
func (g *GRPC) listSignIns(_ any, stream grpc.ServerStream) error {
	response, err := g.calls.ListSignIns(stream.Context(), nil)
	if err != nil {
		return GRPCError(err)
	}
	return stream.SendMsg(response)
}

// pull serves Pull. Its packets count as handed out once gRPC has accepted the response.
func (g *GRPC) pull(_ any, stream grpc.ServerStream) (err error) {
	ctx, finish := TrackAnswer(stream.Context())
	defer func() { finish(err == nil) }()
	return encoded(func(_ context.Context, q *waystationv1.PullRequest) (*codec.Raw, error) {
		return g.calls.PullEncoded(ctx, q)
	})(nil, stream)
}

// stored returns the handler of a call that reads stored packets. gRPC releases the response once it is sent.
func stored[Q proto.Message](c *Calls) grpc.StreamHandler {
	return encoded(func(ctx context.Context, q Q) (*codec.Raw, error) { return c.ReadStored(ctx, q, 1) })
}

// receive reads one message. If the message cannot be decoded, or is a frame above the limits, the
// error names the field. The caller's key may have ended while the node waited for the message.
func receive(stream grpc.ServerStream, msg any) error {
	if err := stream.RecvMsg(msg); err != nil {
		return err // gRPC has already sent the status
	}
	if err := codec.DecodeError(msg); err != nil {
		return err
	}
	if _, isFrame := msg.(*codec.PublishFrame); isFrame {
		return nil // see checkFrame
	}
	return access.FromContext(stream.Context()).Err()
}

// publish serves Publish. Its request has the same encoding as a publish frame with one packet.
func (g *GRPC) publish(_ any, stream grpc.ServerStream) error {
	f := new(codec.PublishFrame)
	if err := receive(stream, f); err != nil {
		return GRPCError(err)
	}
	if len(f.Packets) != 1 {
		f.Free()
		return grpcError(refuse.Invalid("packet", "is missing or given more than once: send exactly one"))
	}
	outcomes, err := g.calls.PublishPackets(stream.Context(), f.Packets, f.Bytes(), f.Free)
	switch {
	case err != nil:
		return GRPCError(err)
	case outcomes[0].Err != nil:
		return grpcError(outcomes[0].Err)
	}
	return stream.SendMsg(&waystationv1.PublishResponse{Receipt: outcomes[0].Receipt})
}

func (g *GRPC) publishStream(_ any, stream grpc.ServerStream) error {
	if err := g.calls.checkNotDraining(); err != nil {
		return GRPCError(err)
	}
	return newPublishStream(g.calls, stream, &g.buffers).run(&g.readers)
}

func (g *GRPC) work(_ any, stream grpc.ServerStream) error {
	if err := g.calls.checkNotDraining(); err != nil {
		return GRPCError(err)
	}
	first, err := grpcWork{stream}.receive()
	if err != nil {
		return GRPCError(err)
	}
	w := newWorkStream(g.calls, grpcWork{stream})
	// A proxy answers the worker's pings itself. Only the stream's silence can then show that this node is frozen.
	if len(metadata.ValueFromIncomingContext(stream.Context(), "x-forwarded-for")) > 0 {
		keepAlive := time.NewTicker(splitKeepAlive)
		defer keepAlive.Stop()
		w.keepAlive = keepAlive.C
	}
	return GRPCError(w.run(first, &g.readers, nil))
}
