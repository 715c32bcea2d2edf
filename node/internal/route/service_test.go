package route

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/internal/protocol/codec"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
)

// peerStream opens a stream to the service of node b, and sends the given messages.
func (c *stubCluster) peerStream(method string, messages ...string) grpc.ClientStream {
	c.t.Helper()
	conn, err := c.r.conns.Conn("b", "b:1")
	testkit.Equal(c.t, "connect", err, nil)
	st, err := conn.NewStream(c.t.Context(), deliverDesc, method, c.r.callOption)
	testkit.NoError(c.t, err)
	for _, m := range messages {
		st.SendMsg(&codec.Raw{Bytes: []byte(m)})
	}
	st.CloseSend()
	return st
}

func TestHowADeliverStreamEnds(t *testing.T) {
	open := nested(1, "")
	for name, x := range map[string]struct {
		messages []string
		sessions int
		want     string
	}{
		"no open":             {[]string{"\x10\x01"}, 0, "InvalidArgument desc = open: is missing"},
		"a malformed open":    {[]string{open + "\xff"}, 0, "InvalidArgument"},
		"a malformed request": {[]string{open, "\xff"}, 1, "InvalidArgument"},
		"closed in order":     {[]string{open}, 1, "EOF"},
	} {
		withStubs(t, func(t *testing.T, c *stubCluster) {
			st := c.peerStream(peerv1.Peer_Deliver_FullMethodName, x.messages...)
			var err error
			for err == nil {
				err = st.RecvMsg(&codec.Raw{})
			}
			if !strings.Contains(err.Error(), x.want) || name == "closed in order" && !errors.Is(err, io.EOF) {
				t.Errorf("%s: %v, want %s", name, err, x.want)
			}
			sessions := c.b.sessions.take()
			testkit.Equal(t, name+": sessions", len(sessions), x.sessions)
			for _, s := range sessions {
				s.calls.expect(t, name, "close")
			}
		})
	}
}

// testStream is the server side of a stream. It receives the test's requests, and ends once
// requests is closed.
type testStream struct {
	grpc.ServerStream
	ctx      context.Context
	requests chan proto.Message
	sendErrs recorder[error] // the results of the next sends
	sent     recorder[any]
}

func (s *testStream) Context() context.Context { return s.ctx }

func (s *testStream) RecvMsg(m any) error {
	request, ok := <-s.requests
	if !ok {
		return io.ErrUnexpectedEOF
	}
	proto.Merge(m.(proto.Message), request)
	return nil
}

func (s *testStream) SendMsg(m any) (err error) {
	s.sent.add(m)
	s.sendErrs.mu.Lock()
	defer s.sendErrs.mu.Unlock()
	if len(s.sendErrs.list) > 0 {
		err, s.sendErrs.list = s.sendErrs.list[0], s.sendErrs.list[1:]
	}
	return err
}

// testService returns a service over a stub, and a stream whose Open has arrived.
func testService(ctx context.Context) (*Service, *stubNode, *testStream) {
	n, st := &stubNode{}, &testStream{ctx: ctx, requests: make(chan proto.Message, 3)}
	st.requests <- &peerv1.DeliverRequest{Open: &peerv1.DeliverOpen{RoomBytes: 1 << 30}}
	r := &Router{cfg: DefaultConfig(), relay: n, delivery: n, buffers: codec.NewPool()}
	server := grpc.NewServer()
	defer server.Stop()
	return serveRouter(r, server, api.NewHealth(func() error { return nil })), n, st
}

func TestFailedSendEndsTheSessionAndWaitOutlastsItsReader(t *testing.T) {
	for _, sends := range [][]error{{io.ErrClosedPipe}, {nil, io.ErrClosedPipe}} {
		testkit.Bubble(t, func(t *testing.T) {
			v, n, st := testService(t.Context())
			st.sendErrs.add(sends...)
			out := errorFrom(func() []any { return testkit.Values(v.Deliver(asDeliverStream(st))) })
			s := n.sessions.one(t)
			s.answer(0, true)
			out.expect(t, "error", io.ErrClosedPipe)
			s.calls.expect(t, "calls", "close")

			waited := make(chan struct{})
			go func() { v.Wait(); close(waited) }()
			testkit.Equal(t, "Wait has returned", fired(waited), len(sends) == 1)
			close(st.requests)
			<-waited
		})
	}
}

func TestLongQueueIsSentWithoutAnotherSignal(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		v, n, st := testService(t.Context())
		defer close(st.requests)
		go v.Deliver(asDeliverStream(st))
		n.sessions.one(t).answer(0, false, slices.Repeat([]delivery.Delivery{deliveryOf("r", 1)}, maxDeliveriesPerMessage+1)...)
		testkit.Equal(t, "messages, with the answer to the Open", len(st.sent.take()), 3)
	})
}

func TestUnknownOutcomeDoesNotWrapAroundToAKnownOne(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		s := &stubSession{}
		(&deliverStream{session: s}).handleRequest(&peerv1.DeliverRequest{Settlements: []*peerv1.DeliverSettlement{
			{Settlement: &waystationv1.Settlement{Outcome: 257}}, {Settlement: &waystationv1.Settlement{Outcome: -255}},
		}})
		s.calls.expect(t, "settlements", delivery.Settlement{}, delivery.Settlement{})
	})
}

// The pool pings idle connections, and a server that does not allow that closes them.
func TestIdleConnectionBetweenNodesStaysOpen(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		for range 2 {
			c.r.Unpark(t.Context(), c.repos[1])
			elapse(2 * time.Minute)
		}
		testkit.Equal(t, "connections", len(c.wires.open), 1)
	})
}
