// Package fakenode is a gRPC server for tests, which answers the public API from a script.
package fakenode

import (
	"context"
	"encoding/json"
	"net"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Node logs unary calls and answers them from a script.
type Node struct {
	Addr string

	mu      sync.Mutex
	answers map[string][]string
	fail    int
	log     []string
	onCall  func(ctx context.Context, method string)
	streams map[string]func(grpc.ServerStream) error
}

// Start serves a Node on a free port until the test ends.
func Start(t *testing.T) *Node {
	t.Helper()
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return Serve(t, l)
}

// Serve serves a Node on l until the test ends.
func Serve(t *testing.T, l net.Listener) *Node {
	n := &Node{Addr: l.Addr().String(), streams: map[string]func(grpc.ServerStream) error{}}
	s := grpc.NewServer(grpc.UnknownServiceHandler(n.serve), grpc.WaitForHandlers(true))
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.Serve(l) })
	t.Cleanup(serving.Wait)
	t.Cleanup(s.Stop)
	return n
}

// Script sets the node's answers. Each line is "Method RESPONSE" (in protobuf's text format) or "Method !CODE message". A method repeats
// its last answer. A method without a line returns an empty message. If the first argument is n > 0, the nth call fails.
func (n *Node) Script(fail int, lines ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.fail, n.answers, n.log = fail, map[string][]string{}, nil
	for _, line := range lines {
		name, text, _ := strings.Cut(line, " ")
		n.answers[name] = append(n.answers[name], text)
	}
}

// BeforeCalls makes the node run f before it serves a call.
func (n *Node) BeforeCalls(f func(ctx context.Context, method string)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.onCall = f
}

// ServeStream makes the node handle calls of the given method with f, instead of answering from the script.
func (n *Node) ServeStream(method string, f func(grpc.ServerStream) error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.streams[method] = f
}

// Requests returns the calls that the node has received since Script was last called.
func (n *Node) Requests() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.log)
}

func (n *Node) next(name string, request []byte) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.log = append(n.log, name+" "+string(request))
	list := n.answers[name]
	switch {
	case len(n.log) == n.fail:
		return "!INTERNAL broken"
	case len(list) == 0:
		return ""
	case len(list) > 1:
		n.answers[name] = list[1:]
	}
	return list[0]
}

func (n *Node) serve(_ any, stream grpc.ServerStream) error {
	if method, _ := grpc.Method(stream.Context()); strings.HasPrefix(method, "/grpc.health.") {
		return status.Error(codes.Unimplemented, method)
	}
	full, _ := grpc.MethodFromServerStream(stream)
	n.mu.Lock()
	onCall, own := n.onCall, n.streams[path.Base(full)]
	n.mu.Unlock()
	if onCall != nil {
		onCall(stream.Context(), path.Base(full))
	}
	if own != nil {
		return own(stream)
	}
	m := (&waystationv1.Error{}).ProtoReflect().Descriptor().ParentFile().Services().Get(0).Methods().ByName(protoreflect.Name(path.Base(full)))
	in, out := dynamicpb.NewMessage(m.Input()), dynamicpb.NewMessage(m.Output())
	if err := stream.RecvMsg(in); err != nil {
		return err
	}
	if wait := m.Input().Fields().ByName("wait_ms"); wait != nil {
		in.Clear(wait) // it depends on the clock
	}
	request, _ := json.Marshal(json.RawMessage(protojson.MarshalOptions{UseProtoNames: true}.Format(in)))
	text, fails := strings.CutPrefix(n.next(path.Base(full), request), "!")
	if fails {
		name, message, _ := strings.Cut(text, " ")
		var code codes.Code
		if err := code.UnmarshalJSON([]byte(`"` + name + `"`)); err != nil {
			return err
		}
		return status.Error(code, message)
	}
	if err := prototext.Unmarshal([]byte(text), out); err != nil {
		return err
	}
	return stream.SendMsg(out)
}

// InMemory starts a Node for a synctest bubble. It also returns a connected client, and a gRPC option for further connections.
func InMemory(t *testing.T) (*Node, *client.Client, grpc.DialOption) {
	t.Helper()
	l := bufconn.Listen(64 << 10)
	n := Serve(t, l)
	c, option := Dial(t, l.DialContext)
	return n, c, option
}

// Dial returns a client that connects with the given function, and a gRPC option that uses the same function.
func Dial(t *testing.T, dial func(context.Context) (net.Conn, error)) (*client.Client, grpc.DialOption) {
	t.Helper()
	dialer := func(ctx context.Context, _ string) (net.Conn, error) { return dial(ctx) }
	c := testkit.Must(client.Dial(t.Context(), "127.0.0.1:0", client.WithDialer(dialer)))
	t.Cleanup(func() { _ = c.Close() })
	return c, grpc.WithContextDialer(dialer)
}
