package api

import (
	"context"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/waystation/waystation/internal/protocol/codec"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// publishOneFrame serves PublishStream as a unary call of Local. The response has all results, in order.
func (c *Calls) publishOneFrame(_ any, stream grpc.ServerStream) error {
	f := new(codec.PublishFrame)
	if err := receive(stream, f); err != nil {
		return GRPCError(err)
	}
	// A drain refuses sends to make clients change to another node. An integration's client knows one address, and would only lose a try.
	outcomes, err := c.publishPackets(stream.Context(), f.Packets, f.Bytes(), f.Free)
	if err != nil {
		return GRPCError(err)
	}
	response := &waystationv1.PublishStreamResponse{Results: make([]*waystationv1.PublishResult, len(outcomes))}
	for i, x := range outcomes {
		response.Results[i] = &waystationv1.PublishResult{Index: uint64(i), Receipt: x.Receipt, Error: ErrorProto(x.Err)}
	}
	return stream.SendMsg(response)
}

// NewFrameStream returns a PublishStream for a single frame, which must not be empty. The connection must be a Local, or
// wrap one. The frame is published when the caller receives, in one call that is admitted like Publish. Unlike a real
// stream, this needs no goroutine and no buffer.
func NewFrameStream(ctx context.Context, local grpc.ClientConnInterface) grpc.ClientStream {
	return &frameStream{ctx: ctx, local: local}
}

type frameStream struct {
	ctx   context.Context
	local grpc.ClientConnInterface
	frame any
}

// SendMsg implements grpc.ClientStream.
func (s *frameStream) SendMsg(frame any) error {
	s.frame = frame
	return nil
}

// RecvMsg implements grpc.ClientStream.
func (s *frameStream) RecvMsg(response any) error {
	frame := s.frame
	if s.frame = nil; frame == nil {
		return io.EOF
	}
	return s.local.Invoke(s.ctx, waystationv1.Waystation_PublishStream_FullMethodName, frame, response)
}

// Context implements grpc.ClientStream.
func (s *frameStream) Context() context.Context { return s.ctx }

// Header implements grpc.ClientStream.
func (*frameStream) Header() (metadata.MD, error) { return nil, nil }

// Trailer implements grpc.ClientStream.
func (*frameStream) Trailer() metadata.MD { return nil }

// CloseSend implements grpc.ClientStream.
func (*frameStream) CloseSend() error { return nil }
