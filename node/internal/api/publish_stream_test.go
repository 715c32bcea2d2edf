package api

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api/apitest"
)

func send(t *testing.T, s grpc.BidiStreamingClient[waystationv1.PublishStreamRequest, waystationv1.PublishStreamResponse], packets ...*waystationv1.CodePacket) {
	t.Helper()
	if err := s.Send(&waystationv1.PublishStreamRequest{Packets: packets}); err != nil {
		t.Fatal(err)
	}
}

func TestPublishStream(t *testing.T) {
	_, _, c := grpcFixture(t)
	s, err := c.PublishStream(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	const frames, size = 50, 7
	for range frames {
		var packets []*waystationv1.CodePacket
		for i := range size {
			repo := "a"
			if i == size-1 {
				repo = ""
			}
			packets = append(packets, code(repo, []byte("x")))
		}
		send(t, s, packets...)
	}
	send(t, s) // an empty frame is ignored
	if err := s.CloseSend(); err != nil {
		t.Fatal(err)
	}
	got := make(map[uint64]*waystationv1.PublishResult)
	for {
		resp, err := s.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range resp.GetResults() {
			if got[r.GetIndex()] != nil {
				t.Fatalf("packet %d is answered twice", r.GetIndex())
			}
			got[r.GetIndex()] = r
		}
	}
	if len(got) != frames*size {
		t.Fatalf("%d answers to %d packets", len(got), frames*size)
	}
	for i, r := range got {
		if bad := i%size == size-1; bad != (r.GetError().GetField() == "repo_id") || bad == (r.GetReceipt() != nil) {
			t.Fatalf("packet %d: %v", i, r)
		}
	}
}

func TestPublishStreamRefusesBadFrames(t *testing.T) {
	_, conn, c := grpcFixture(t)
	for name, x := range map[string]struct {
		packets []*waystationv1.CodePacket
		field   string
	}{
		"over 4 MiB":         {[]*waystationv1.CodePacket{code("a", make([]byte, 3<<20)), code("a", make([]byte, 2<<20))}, "packets"},
		"over 1,024 packets": {make([]*waystationv1.CodePacket, 1025), "packets"},
	} {
		for i := range x.packets {
			if x.packets[i] == nil {
				x.packets[i] = code("a", nil)
			}
		}
		s, err := c.PublishStream(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		send(t, s, code("first", nil))
		if resp, err := s.Recv(); err != nil || resp.GetResults()[0].GetReceipt() == nil {
			t.Fatalf("%s: the frame before: %v, %v", name, resp, err)
		}
		_ = s.Send(&waystationv1.PublishStreamRequest{Packets: x.packets}) // the stream may have ended already
		_, err = s.Recv()
		if status.Code(err) != codes.InvalidArgument || field(t, err) != x.field {
			t.Errorf("%s: field %q: %v", name, field(t, err), err)
		}
	}
	// One packet that is too large, or is not UTF-8, is refused alone.
	one, err := c.PublishStream(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	send(t, one, code("a", make([]byte, 8<<20+1)))
	if resp, err := one.Recv(); err != nil || resp.GetResults()[0].GetError().GetField() != "content" {
		t.Errorf("large content: %v, %v", resp, err)
	}
	send(t, one, code("a", nil))
	if resp, err := one.Recv(); err != nil || resp.GetResults()[0].GetReceipt() == nil {
		t.Errorf("after it: %v, %v", resp, err)
	}
	raw := grpc.ForceCodecV2(codec.NewClient(codec.NewPool()))
	s, err := conn.NewStream(t.Context(), &waystationv1.Waystation_ServiceDesc.Streams[0], waystationv1.Waystation_PublishStream_FullMethodName, raw)
	if err != nil {
		t.Fatal(err)
	}
	frame := wire.AppendFramePacket(nil, &wire.PacketFields{RepoID: "a\xff"})
	frame = wire.AppendFramePacket(frame, &wire.PacketFields{RepoID: "a"})
	if err := s.SendMsg(&codec.Raw{Bytes: frame}); err != nil {
		t.Fatal(err)
	}
	var resp waystationv1.PublishStreamResponse
	if err := s.RecvMsg(&resp); err != nil || resp.GetResults()[0].GetError().GetField() != "repo_id" || resp.GetResults()[1].GetReceipt() == nil {
		t.Errorf("one bad packet: %v, %v", &resp, err)
	}
}

// TestClientThatNeverReads: the node stops reading from such a client, which limits its unsent
// answers. Other clients are not affected.
func TestClientThatNeverReads(t *testing.T) {
	f, _, c := grpcFixture(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s, err := c.PublishStream(ctx)
	if err != nil {
		t.Fatal(err)
	}
	packets := make([]*waystationv1.CodePacket, 1024)
	for i := range packets {
		packets[i] = code(strings.Repeat("r", 400), nil) // 400 bytes of answer each
	}
	stuck := make(chan int)
	go func() {
		n := 0
		defer func() { stuck <- n }()
		for ; n < 2000; n++ {
			if s.Send(&waystationv1.PublishStreamRequest{Packets: packets}) != nil {
				return
			}
		}
	}()
	last := -1
	await(t, "the stream to be read no more", func() bool {
		n := f.relay.Offers()
		still := n == last && n > 0
		last = n
		if !still {
			select {
			case <-time.After(200 * time.Millisecond):
			case <-ctx.Done():
			}
		}
		return still
	})
	// The answers in gRPC's flow-control windows, plus the unanswered packets.
	if most := 3 * maxUnansweredPackets / 1024 * 4; last > most {
		t.Errorf("%d frames were taken in, want at most %d", last, most)
	}
	if _, err := c.Publish(ctx, &waystationv1.PublishRequest{Packet: code("other", nil)}); err != nil {
		t.Errorf("another client: %v", err)
	}
	cancel()
	if n := <-stuck; n == 2000 {
		t.Error("everything was taken from a client that never reads")
	}
}

// TestManyThatNeverRead: the unsent answers of all such clients together are limited, and a client
// that reads still gets all its answers.
func TestManyThatNeverRead(t *testing.T) {
	f, _, c := grpcFixture(t)
	const much, streams = 8192, 6
	f.calls.unread.threshold = much
	packets := make([]*waystationv1.CodePacket, 1024)
	for i := range packets {
		packets[i] = code("", nil)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var deaf sync.WaitGroup
	for range streams {
		s, err := c.PublishStream(ctx)
		if err != nil {
			t.Fatal(err)
		}
		deaf.Go(func() {
			for range 2 * maxUnansweredPackets / len(packets) {
				if s.Send(&waystationv1.PublishStreamRequest{Packets: packets}) != nil {
					return
				}
			}
			<-ctx.Done()
		})
	}
	waiting := &f.calls.unread.count
	await(t, "the answers to gather", func() bool { return waiting.Load() > much })
	s, err := c.PublishStream(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for range 10 {
		if err := s.Send(&waystationv1.PublishStreamRequest{Packets: packets}); err != nil {
			t.Fatal(err)
		}
		for left := len(packets); left > 0; {
			got, err := s.Recv()
			if err != nil {
				t.Fatal(err)
			}
			left -= len(got.GetResults())
		}
	}
	if n := waiting.Load(); n > much+(streams+1)*int64(len(packets)) {
		t.Errorf("%d answers wait for their readers", n)
	}
	cancel()
	deaf.Wait()
	await(t, "the answers to be forgotten", func() bool { return waiting.Load() == 0 })
}

func TestPublishStreamDrains(t *testing.T) {
	f, _, c := grpcFixture(t)
	f.relay.Hold = true
	s, err := c.PublishStream(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	send(t, s, code("a", nil))
	await(t, "the packet", func() bool { return f.relay.Offers() == 1 })
	f.health.Drain()
	time.AfterFunc(20*time.Millisecond, f.relay.Release)
	resp, err := s.Recv()
	if err != nil || resp.GetResults()[0].GetReceipt() == nil {
		t.Fatalf("what was in flight: %v, %v", resp, err)
	}
	if _, err := s.Recv(); status.Code(err) != codes.Unavailable {
		t.Errorf("the end: %v", err)
	}
	if s, err = c.PublishStream(t.Context()); err == nil {
		_, err = s.Recv()
	}
	if status.Code(err) != codes.Unavailable {
		t.Errorf("another stream: %v", err)
	}
}

// TestStreamDrainsBehindTooMuch: the node drains while a client is above its limit of unanswered
// packets. The admitted packets are answered, and the stream ends.
func TestStreamDrainsBehindTooMuch(t *testing.T) {
	const frames = maxUnansweredPackets / 1024
	f, _, c := grpcFixture(t)
	f.relay.Hold = true
	s, err := c.PublishStream(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	packets := make([]*waystationv1.CodePacket, 1024)
	for i := range packets {
		packets[i] = code("a", nil)
	}
	for range frames + 1 {
		send(t, s, packets...)
	}
	await(t, "as many as may be unanswered", func() bool { return f.relay.Offers() == frames })
	f.health.Drain()
	f.relay.Release()
	answers := 0
	for err == nil {
		var resp *waystationv1.PublishStreamResponse
		resp, err = s.Recv()
		answers += len(resp.GetResults())
	}
	if status.Code(err) != codes.Unavailable || answers != f.relay.Offers()*len(packets) {
		t.Errorf("%d answers, then %v", answers, err)
	}
}

// TestAnswersAfterTheStream: answers for a stream that has ended are dropped.
func TestAnswersAfterTheStream(t *testing.T) {
	f, _, c := grpcFixture(t)
	f.relay.Hold = true
	ctx, cancel := context.WithCancel(t.Context())
	s, err := c.PublishStream(ctx)
	if err != nil {
		t.Fatal(err)
	}
	send(t, s, code("a", nil))
	await(t, "the packet", func() bool { return f.relay.Offers() == 1 })
	cancel()
	_, _ = s.Recv()
	f.relay.Release()
	if f.relay.Freed != 1 {
		t.Error("the frame was not given back")
	}
}

// routedRelay is a fake backend that also tells clients which node leads each partition.
type routedRelay struct {
	*apitest.Relay
	mu      sync.Mutex
	message []byte
	changed chan struct{}
}

func (r *routedRelay) CallLeaderOf(context.Context, string, string, proto.Message, any) (bool, error) {
	return true, nil
}

func (r *routedRelay) Routes() ([]byte, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.message, r.changed
}

func (r *routedRelay) tell(t *testing.T, node string) {
	t.Helper()
	message, err := proto.Marshal(&waystationv1.PublishStreamResponse{Routes: &waystationv1.Routes{NodeId: node}})
	if err != nil {
		t.Fatal(err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.changed != nil {
		close(r.changed)
	}
	r.message, r.changed = message, make(chan struct{})
}

// TestPublishStreamTellsRoutes: routes are sent before the first receipt and after each change,
// even to an idle client.
func TestPublishStreamTellsRoutes(t *testing.T) {
	f, _, c := grpcFixture(t)
	r := &routedRelay{Relay: f.relay}
	r.tell(t, "a")
	f.calls.relay = r
	s, err := c.PublishStream(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	expect := func(node string) {
		t.Helper()
		if resp, err := s.Recv(); err != nil || resp.GetRoutes().GetNodeId() != node || len(resp.GetResults()) > 0 {
			t.Fatalf("got %v, %v, want the routes of %s", resp, err, node)
		}
	}
	expect("a")
	r.tell(t, "b")
	expect("b")
	f.relay.Refuse = &refuse.Refusal{Code: refuse.CodeUnavailable, RetryAfter: time.Second, Leader: "c:1"}
	send(t, s, code("a", nil))
	if resp, err := s.Recv(); err != nil || resp.GetRoutes() != nil || resp.GetResults()[0].GetError().GetLeader() != "c:1" {
		t.Fatalf("got %v, %v, want a refusal that names the leader", resp, err)
	}
	r.tell(t, "c")
	expect("c")
}

func TestFrameAfterTheDrainIsFreedAndNotOffered(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		relay := &apitest.Relay{Hold: true}
		g := NewGRPC(NewCalls(relay, nil, nil, NewHealth(nil), wire.DefaultLimits()), 0)
		s := startStream(t, g, g.publishStream)
		for _, frame := range []string{`{}`, `{"packets":[{"repo_id":"a"}]}`} {
			s.send(&waystationv1.PublishStreamRequest{}, frame)
		}
		g.calls.health.Drain()
		synctest.Wait()
		s.send(&waystationv1.PublishStreamRequest{}, `{"packets":[{"repo_id":"b"}]}`)
		testkit.Equal(t, "offers, bytes of the late frame, ended", []any{relay.Offers(), s.frames[2].Bytes(), s.ended}, []any{1, 0, false})
		relay.Release()
		synctest.Wait()
		testkit.Equal(t, "answers, status", []any{len(s.sent), status.Code(s.err)}, []any{1, codes.Unavailable})
	})
}

// A client that closes its side after the drain began must still learn that it has to move.
func TestPublishStreamEndsWithItsFirstCause(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		relay := &apitest.Relay{Hold: true}
		g := NewGRPC(NewCalls(relay, nil, nil, NewHealth(nil), wire.DefaultLimits()), 0)
		s := startStream(t, g, g.publishStream)
		s.send(&waystationv1.PublishStreamRequest{}, `{"packets":[{"repo_id":"a"}]}`)
		g.calls.health.Drain()
		synctest.Wait()
		s.closeSend()
		relay.Release()
		synctest.Wait()
		testkit.Equal(t, "status", status.Code(s.err), codes.Unavailable)
	})
}

func TestRoutesAreSentOnceTheyAreKnown(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		relay := &routedRelay{changed: make(chan struct{})}
		g := NewGRPC(NewCalls(relay, nil, nil, NewHealth(nil), wire.DefaultLimits()), 0)
		s := startStream(t, g, g.publishStream)
		testkit.Equal(t, "messages without routes", len(s.sent), 0)
		relay.tell(t, "a")
		synctest.Wait()
		testkit.Equal(t, "messages", s.takeSent(), [][]byte{relay.message})
	})
}

func TestAnswersOfSeveralMessagesAreEachSentOnce(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		const packets = 300
		g := NewGRPC(NewCalls(&apitest.Relay{}, nil, nil, NewHealth(nil), wire.DefaultLimits()), 0)
		s := startStream(t, g, g.publishStream)
		s.requests <- bytes.Repeat(wire.AppendFramePacket(nil, &wire.PacketFields{RepoID: strings.Repeat("r", 500)}), packets)
		s.closeSend()
		messages := s.takeSent()
		var got waystationv1.PublishStreamResponse
		testkit.NoError(t, proto.Unmarshal(slices.Concat(messages...), &got))
		testkit.Equal(t, "messages, answers, ended", []any{len(messages), len(got.GetResults()), s.ended}, []any{3, packets, true})
		for i, r := range got.GetResults() {
			testkit.Equal(t, "index", r.GetIndex(), uint64(i))
		}
	})
}

// keepingStream keeps the messages that are sent, as gRPC does while its connection is busy.
type keepingStream struct {
	grpc.ServerStream
	kept   []*codec.Raw
	copies [][]byte
}

func (s *keepingStream) Context() context.Context { return context.Background() }

func (s *keepingStream) SendMsg(m any) error {
	raw := m.(*codec.Raw)
	s.kept, s.copies = append(s.kept, raw), append(s.copies, bytes.Clone(raw.Bytes))
	return nil
}

func TestMessageIsNotOverwrittenBeforeItsRelease(t *testing.T) {
	c, s := NewCalls(nil, nil, nil, nil, wire.DefaultLimits()), &keepingStream{}
	p, w := newPublishStream(c, s, &sync.Pool{}), newWorkStream(c, grpcWork{s})
	for seq := range repository.Seq(8) {
		p.Results([]actors.PublishResult{{Seq: seq + 1}})
		chunks, _, _, _ := p.takeMessages()
		testkit.NoError(t, p.send(chunks[0]))
		testkit.NoError(t, w.sendMessage(&waystationv1.WorkResponse{}, []delivery.Delivery{{Seq: seq + 1}}))
	}
	for i, raw := range s.kept {
		testkit.Equal(t, "message", raw.Bytes, s.copies[i])
	}
}
