package api

import (
	"context"
	"fmt"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/protocol/codec"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
)

// Local makes unary calls inside the node, on behalf of a client. It runs the handlers of the gRPC server, so a call is
// admitted, validated and audited as if it had arrived there. In a call's context, the incoming metadata must hold the
// client's headers, and the gRPC peer must describe the client's connection. Local implements grpc.ClientConnInterface.
type Local struct {
	codec    *codec.Codec
	handlers map[string]grpc.StreamHandler // keyed by the full gRPC method name
	asNode   bool
}

// NewLocal returns a Local that invokes the given Calls.
func NewLocal(calls *Calls) *Local {
	l := &Local{codec: calls.codec, handlers: map[string]grpc.StreamHandler{}}
	NewGRPC(calls, 0).Register(l) // the requests are in memory already, so they need no read permits
	l.handlers[waystationv1.Waystation_PublishStream_FullMethodName] = calls.admitStream(waystationv1.Waystation_Publish_FullMethodName, headerCredentials, calls.publishOneFrame)
	return l
}

// AsNode returns a Local whose calls have the node's own authority: they need no key, and have no limits and no audit.
// The incoming metadata of a call's context only names the namespace.
func (l *Local) AsNode() *Local { return &Local{codec: l.codec, handlers: l.handlers, asNode: true} }

// asNodeKey marks the context of a call that has the node's own authority.
type asNodeKey struct{}

// RegisterService implements grpc.ServiceRegistrar.
func (l *Local) RegisterService(desc *grpc.ServiceDesc, _ any) {
	for _, s := range desc.Streams {
		l.handlers["/"+desc.ServiceName+"/"+s.StreamName] = s.Handler
	}
}

// Invoke makes a call. Its error is a gRPC status.
func (l *Local) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	handler := l.handlers[method]
	if handler == nil {
		return ErrNoRule()
	}
	if l.asNode {
		ctx = context.WithValue(access.NewContext(ctx, nil), asNodeKey{}, true)
	}
	return GRPCError(handler(nil, &localStream{ctx: ctx, codec: l.codec, request: request, response: response, options: options}))
}

// NewStream fails, because Local has only unary calls. NewFrameStream stands in for a PublishStream.
func (*Local) NewStream(_ context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, fmt.Errorf("call %s inside the node: streams are not supported", method)
}

// localStream is the server's end of one call of Local. It drops trailers.
type localStream struct {
	ctx               context.Context
	codec             *codec.Codec
	request, response any
	options           []grpc.CallOption
}

// Context implements grpc.ServerStream.
func (s *localStream) Context() context.Context { return s.ctx }

// RecvMsg implements grpc.ServerStream.
func (s *localStream) RecvMsg(into any) error {
	if s.request == nil {
		return io.EOF
	}
	data, err := s.codec.Marshal(s.request)
	if s.request = nil; err != nil {
		return err
	}
	defer data.Free()
	return s.codec.Unmarshal(data, into)
}

// SendMsg implements grpc.ServerStream.
func (s *localStream) SendMsg(m any) error {
	data, err := s.codec.Marshal(m)
	if err != nil {
		return err
	}
	defer data.Free()
	response, _ := s.response.(proto.Message)
	return proto.Unmarshal(data.Materialize(), response)
}

// SetHeader implements grpc.ServerStream.
func (s *localStream) SetHeader(header metadata.MD) error {
	for _, option := range s.options {
		if o, ok := option.(grpc.HeaderCallOption); ok {
			*o.HeaderAddr = metadata.Join(*o.HeaderAddr, header)
		}
	}
	return nil
}

// SendHeader implements grpc.ServerStream.
func (*localStream) SendHeader(metadata.MD) error { return nil }

// SetTrailer implements grpc.ServerStream.
func (*localStream) SetTrailer(metadata.MD) {}
