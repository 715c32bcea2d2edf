package nsmeta

import (
	"context"
	"net"
	"path"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/waystation/waystation/internal/protocol/namespace"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// fakeNode answers every call with an empty message, and records it as "Method@namespace".
type fakeNode struct {
	confirms bool
	refusal  error

	mu    sync.Mutex
	calls []string
}

func (n *fakeNode) serve(_ any, stream grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(stream)
	name := strings.Join(metadata.ValueFromIncomingContext(stream.Context(), namespace.MetadataKey), "+")
	n.mu.Lock()
	n.calls = append(n.calls, path.Base(method)+"@"+name)
	n.mu.Unlock()
	if n.refusal != nil {
		return n.refusal
	}
	if n.confirms {
		_ = stream.SetHeader(metadata.Pairs(namespace.MetadataKey, name))
	}
	return stream.SendMsg(&emptypb.Empty{})
}

func (n *fakeNode) wantCalls(t *testing.T, want string) {
	t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	if got := strings.Join(n.calls, " "); got != want {
		t.Errorf("calls: %s, want %s", got, want)
	}
}

func (n *fakeNode) dial(t *testing.T, name string) waystationv1.WaystationClient {
	t.Helper()
	l, s := bufconn.Listen(1<<16), grpc.NewServer(grpc.UnknownServiceHandler(n.serve))
	go func() { _ = s.Serve(l) }()
	t.Cleanup(s.Stop)
	conn, err := grpc.NewClient("passthrough:///node", append(DialOptions(name), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return waystationv1.NewWaystationClient(conn)
}

func TestNothingIsSentToANodeThatDoesNotConfirmTheNamespace(t *testing.T) {
	for want, n := range map[string]*fakeNode{
		"does not confirm":  {},
		"no such namespace": {refusal: status.Error(codes.NotFound, "no such namespace")},
	} {
		c := n.dial(t, "shop")
		_, unary := c.Publish(t.Context(), &waystationv1.PublishRequest{})
		_, stream := c.Work(t.Context())
		for _, err := range []error{unary, stream} {
			if status.Code(err) != codes.NotFound || !strings.Contains(err.Error(), want) {
				t.Errorf("%v, want NOT_FOUND with %q", err, want)
			}
		}
		n.wantCalls(t, "ResolveRepository@shop ResolveRepository@shop")
	}
}

func TestEachNamespaceIsConfirmedOnce(t *testing.T) {
	n := &fakeNode{confirms: true}
	c := n.dial(t, "shop")
	if _, err := c.CreateNamespace(t.Context(), &waystationv1.CreateNamespaceRequest{}); err != nil {
		t.Fatal(err)
	}
	for _, ctx := range []context.Context{t.Context(), t.Context(), NewContext(t.Context(), "other"), NewContext(t.Context(), "default")} {
		if _, err := c.Publish(ctx, &waystationv1.PublishRequest{}); err != nil {
			t.Fatal(err)
		}
	}
	n.wantCalls(t, "CreateNamespace@shop ResolveRepository@shop Publish@shop Publish@shop ResolveRepository@other Publish@other Publish@default")
}
