package client

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// scriptedClient is a client in a synctest bubble. Its nodes, a:1, b:1 and c:1, send only the
// responses that the test provides. Messages are written in the protobuf text format.
type scriptedClient struct {
	*Client
	t        *testing.T
	calls    recorder[*scriptedRPC]
	describe atomic.Bool      // the test answers DescribeCluster
	outcomes recorder[string] // of published packets
}

// scriptedRPC is a call or stream at a node.
type scriptedRPC struct {
	t        *testing.T
	addr     string
	method   protoreflect.MethodDescriptor
	stream   grpc.ServerStream
	requests recorder[proto.Message]
	closed   atomic.Bool // the client closed the stream gracefully
	status   chan error
}

// withScript runs a test with a client whose retries wait 100 ms, 200 ms, and so on, without jitter.
func withScript(t *testing.T, targets string, test func(*testing.T, *scriptedClient), opts ...Option) {
	t.Helper()
	testkit.Bubble(t, func(t *testing.T) {
		s, ports := &scriptedClient{t: t}, map[string]*bufconn.Listener{}
		for _, addr := range []string{"a:1", "b:1", "c:1"} {
			server := grpc.NewServer(grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second}),
				grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error { return s.serve(addr, stream) }))
			ports[addr] = bufconn.Listen(1 << 16)
			go server.Serve(ports[addr])
			defer server.Stop()
		}
		dialer := WithDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			if ports[addr] == nil {
				return nil, net.ErrClosed
			}
			return ports[addr].DialContext(ctx)
		})
		retry := WithRetry(RetryPolicy{Min: 100 * time.Millisecond, Max: 2 * time.Second})
		var err error
		if s.Client, err = Dial(t.Context(), targets, append([]Option{dialer, retry, WithConnections(1)}, opts...)...); err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		s.levelConfirmed.Store(true)
		test(t, s)
		s.Close()
		synctest.Wait()
		w, p := s.window, s.publishers[0]
		testkit.Equal(t, "window packets, window bytes, open packets and flushes after Close",
			[]int{w.maxPackets - w.free.packets, int(w.maxBytes - w.free.bytes), p.pending, p.flushGroup.pending, len(p.sealedFlushGroups)}, make([]int, 5))
	})
}

func (s *scriptedClient) serve(addr string, stream grpc.ServerStream) error {
	name, _ := grpc.MethodFromServerStream(stream)
	d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(strings.ReplaceAll(name[1:], "/", ".")))
	if err != nil || d.Name() == "Check" {
		return status.Error(codes.Unimplemented, name)
	}
	if d.Name() == "DescribeCluster" && !s.describe.Load() {
		return stream.SendMsg(&waystationv1.DescribeClusterResponse{})
	}
	r := &scriptedRPC{t: s.t, addr: addr, method: d.(protoreflect.MethodDescriptor), stream: stream, status: make(chan error, 1)}
	s.calls.add(r)
	go func() {
		for {
			m := r.parse(r.method.Input(), "")
			if err := stream.RecvMsg(m); err != nil {
				r.closed.Store(errors.Is(err, io.EOF))
				return
			}
			r.requests.add(m)
		}
	}()
	select {
	case err = <-r.status:
	case <-stream.Context().Done():
	}
	return err
}

// next returns the only new call, which must arrive at addr exactly after the delay.
func (s *scriptedClient) next(addr string, delay time.Duration) *scriptedRPC {
	s.t.Helper()
	if delay > 0 {
		elapse(delay - 1)
		s.calls.expect(s.t, "calls before their time")
		elapse(1)
	}
	r := s.calls.one(s.t)
	testkit.Equal(s.t, "node", r.addr, addr)
	return r
}

func (r *scriptedRPC) parse(d protoreflect.MessageDescriptor, text string) proto.Message {
	kind, _ := protoregistry.GlobalTypes.FindMessageByName(d.FullName())
	m := kind.New().Interface()
	if err := prototext.Unmarshal([]byte(text), m); err != nil {
		r.t.Errorf("%s: %v", text, err)
	}
	return m
}

// received merges the requests that arrived since it was last called.
func (r *scriptedRPC) received() proto.Message {
	all := r.parse(r.method.Input(), "")
	for _, m := range r.requests.take() {
		proto.Merge(all, m)
	}
	return all
}

func (r *scriptedRPC) expect(text string) *scriptedRPC {
	r.t.Helper()
	r.compare(r.received(), text)
	return r
}

func (r *scriptedRPC) compare(got proto.Message, text string) {
	r.t.Helper()
	if !proto.Equal(got, r.parse(r.method.Input(), text)) {
		r.t.Errorf("%s:\n got %v\nwant %s", r.method.Name(), got, text)
	}
}

// send sends a response, which ends a unary call.
func (r *scriptedRPC) send(text ...string) {
	r.t.Helper()
	testkit.Equal(r.t, "send", r.stream.SendMsg(r.parse(r.method.Output(), strings.Join(text, " "))), nil)
	if !r.method.IsStreamingServer() {
		r.status <- nil
	}
	synctest.Wait()
}

func (r *scriptedRPC) end(code codes.Code) {
	r.status <- status.Error(code, "m")
	synctest.Wait()
}

// refuse ends the call as unavailable, with a delay.
func (r *scriptedRPC) refuse(delay time.Duration) {
	st, _ := status.New(codes.Unavailable, "m").WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(delay)})
	r.status <- st.Err()
	synctest.Wait()
}

func (r *scriptedRPC) over() bool {
	synctest.Wait()
	return r.stream.Context().Err() != nil
}

// background runs a call that blocks, and records what it returns.
func background(call func() []any) *recorder[any] {
	out := new(recorder[any])
	go func() { out.add(call()...) }()
	synctest.Wait()
	return out
}

func lastError(out *recorder[any]) (err error) {
	for _, v := range out.take() {
		err, _ = v.(error)
	}
	return err
}

func unix(seconds int64) time.Time { return time.Unix(seconds, 0).UTC() }

// elapse advances the bubble's clock.
func elapse(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// recorder collects values from other goroutines of a bubble.
type recorder[T any] struct {
	mu   sync.Mutex
	list []T
}

func (r *recorder[T]) add(v ...T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.list = append(r.list, v...)
}

// take waits until the bubble is idle, and returns what was added since the last call.
func (r *recorder[T]) take() (list []T) {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	list, r.list = r.list, nil
	return list
}

func (r *recorder[T]) expect(t *testing.T, what string, want ...T) {
	t.Helper()
	testkit.Equal(t, what, r.take(), want)
}

func (r *recorder[T]) one(t *testing.T) T {
	t.Helper()
	list := r.take()
	if len(list) != 1 {
		t.Fatalf("got %+v, want exactly one", list)
	}
	return list[0]
}

// offlineClient returns a client whose dials never complete. It must be used in a bubble.
func offlineClient(t *testing.T, targets string, opts ...Option) *Client {
	t.Helper()
	hang := WithDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	})
	retry := WithRetry(RetryPolicy{Min: 100 * time.Millisecond, Max: 2 * time.Second})
	c, err := Dial(t.Context(), targets, append([]Option{hang, retry, WithConnections(1)}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// encoded converts a message from the protobuf text format to its wire format.
func encoded(t *testing.T, m proto.Message, text ...string) []byte {
	t.Helper()
	if err := prototext.Unmarshal([]byte(strings.Join(text, " ")), m); err != nil {
		t.Fatal(err)
	}
	b, err := proto.Marshal(m)
	testkit.Equal(t, "marshal", err, nil)
	return b
}
