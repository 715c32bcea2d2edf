package api

import (
	"context"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// pipedStream is a streaming call whose client is the test. It must be used in a bubble.
type pipedStream struct {
	grpc.ServerStream
	t              *testing.T
	ctx            context.Context
	cancel         context.CancelFunc
	codec          encoding.CodecV2
	requests       chan []byte
	sent           chan []byte
	frames         []*codec.PublishFrame
	sends, failing int // the number of sends so far, and the number (from 1) of the send that must fail
	ended          bool
	err            error // of the handler
}

// startStream runs a handler until it returns or the test ends.
func startStream(t *testing.T, g *GRPC, handler grpc.StreamHandler) *pipedStream {
	s := &pipedStream{t: t, codec: codec.NewServer(codec.NewPool(), wire.DefaultLimits()), requests: make(chan []byte, 10), sent: make(chan []byte, 10)}
	s.ctx, s.cancel = context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { s.err = handler(nil, s); s.ended = true })
	t.Cleanup(func() { running.Wait(); g.Wait() })
	synctest.Wait()
	return s
}

func (s *pipedStream) Context() context.Context { return s.ctx }

func (s *pipedStream) RecvMsg(into any) error {
	select {
	case data, ok := <-s.requests:
		if !ok {
			return io.EOF
		}
		if f, ok := into.(*codec.PublishFrame); ok {
			s.frames = append(s.frames, f)
		}
		return s.codec.Unmarshal(mem.BufferSlice{mem.SliceBuffer(data)}, into)
	case <-s.ctx.Done():
		<-time.After(time.Millisecond) // the handler notices first
		return s.ctx.Err()
	}
}

func (s *pipedStream) SendMsg(m any) error {
	if s.sends++; s.sends == s.failing {
		return errSend
	}
	data, err := s.codec.Marshal(m)
	s.sent <- data.Materialize()
	data.Free()
	return err
}

// send sends a request that is given in JSON, and waits until the node is idle.
func (s *pipedStream) send(request proto.Message, text string) {
	s.t.Helper()
	testkit.NoError(s.t, protojson.Unmarshal([]byte(text), request))
	data, err := proto.Marshal(request)
	testkit.NoError(s.t, err)
	s.requests <- data
	synctest.Wait()
}

// takeSent waits until the node is idle, and returns the messages since the last call.
func (s *pipedStream) takeSent() (list [][]byte) {
	synctest.Wait()
	for len(s.sent) > 0 {
		list = append(list, <-s.sent)
	}
	return list
}

func (s *pipedStream) closeSend() {
	close(s.requests)
	synctest.Wait()
}
