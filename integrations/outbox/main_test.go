package outbox_test

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/integrations/outbox"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestMain(m *testing.M) { testkit.Main(m) }

// fakeNode stores a packet if the test's answer function accepts it. It drops a packet whose producer position it has
// already seen. The tests of the command line use real nodes instead.
type fakeNode struct {
	waystationv1.UnimplementedWaystationServer
	addr string

	mu      sync.Mutex
	answer  func(context.Context, *waystationv1.CodePacket) error
	packets []*waystationv1.CodePacket

	level atomic.Uint32 // the feature level that all nodes support
}

func startNode(t *testing.T) *fakeNode {
	l := testkit.Must(net.Listen("tcp", "127.0.0.1:0"))
	n, server := &fakeNode{addr: l.Addr().String()}, grpc.NewServer()
	waystationv1.RegisterWaystationServer(server, n)
	go server.Serve(l)
	t.Cleanup(server.Stop)
	return n
}

func (n *fakeNode) answerWith(answer func(context.Context, *waystationv1.CodePacket) error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.answer = answer
}

func (n *fakeNode) DescribeCluster(context.Context, *waystationv1.DescribeClusterRequest) (*waystationv1.DescribeClusterResponse, error) {
	return &waystationv1.DescribeClusterResponse{FeatureLevel: n.level.Load()}, nil
}

func (n *fakeNode) Publish(ctx context.Context, q *waystationv1.PublishRequest) (*waystationv1.PublishResponse, error) {
	n.mu.Lock()
	answer, p := n.answer, q.GetPacket()
	n.mu.Unlock()
	if answer != nil {
		if err := answer(ctx, p); err != nil {
			return nil, err
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if !slices.ContainsFunc(n.packets, func(old *waystationv1.CodePacket) bool {
		return old.GetPosition().GetProducer() == p.GetPosition().GetProducer()
	}) {
		n.packets = append(n.packets, p)
	}
	return &waystationv1.PublishResponse{}, nil
}

func (n *fakeNode) stored(repo string) (list []*waystationv1.CodePacket) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range n.packets {
		if repo == "" || p.GetRepoId() == repo {
			list = append(list, p)
		}
	}
	return list
}

// contents returns the contents of a repository's packets. An empty name selects all repositories.
func (n *fakeNode) contents(repo string) (list []string) {
	for _, p := range n.stored(repo) {
		list = append(list, string(p.GetContent()))
	}
	return list
}

func refusal(code, field string) error {
	return testkit.Must(status.New(codes.Unknown, code+" "+field).WithDetails(&waystationv1.Error{Code: code, Field: field})).Err()
}

func dial(_ context.Context, d outbox.Destination) (*grpc.ClientConn, error) {
	if d.Addr == "" {
		return nil, &command.UnreachableError{Message: "nobody answers"}
	}
	return grpc.NewClient("passthrough:///"+d.Addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
}

func newOutbox(t testing.TB, addr string) *outbox.Outbox {
	return configure(filepath.Join(t.TempDir(), "a", "outbox"), func(s *outbox.Settings) { s.Addr = addr })
}

func configure(dir string, change func(*outbox.Settings)) *outbox.Outbox {
	return testkit.Must(outbox.Configure(dir, func(s *outbox.Settings, _ bool) error { change(s); return nil }))
}

func storePackets(o *outbox.Outbox, packets ...outbox.Packet) error {
	return testkit.ErrorOf(o.Store(func(yield func(outbox.Packet, error) bool) {
		for _, p := range packets {
			if !yield(p, nil) {
				return
			}
		}
	}))
}

func tryStore(o *outbox.Outbox, repo string, contents ...string) error {
	var packets []outbox.Packet
	for _, content := range contents {
		packets = append(packets, outbox.Packet{Packet: client.Packet{RepoID: repo, Content: []byte(content)}})
	}
	return storePackets(o, packets...)
}

func store(t testing.TB, o *outbox.Outbox, repo string, contents ...string) {
	t.Helper()
	testkit.NoError(t, tryStore(o, repo, contents...))
}

func flush(t *testing.T, o *outbox.Outbox) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	testkit.NoError(t, o.Flush(ctx, dial))
}

// keepSending runs Flush in the background. The returned function waits for the result.
func keepSending(t *testing.T, o *outbox.Outbox) (result func() error) {
	ended := make(chan error, 1)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	go func() { ended <- o.Flush(ctx, dial) }()
	result = sync.OnceValue(func() error { return <-ended })
	t.Cleanup(func() { cancel(); _ = result() })
	return result
}

func awaitStatus(t *testing.T, o *outbox.Outbox, what string, ok func(*outbox.Status) bool) (s *outbox.Status) {
	t.Helper()
	testkit.Until(t, time.Minute, 5*time.Millisecond, what, func() bool {
		s = testkit.Must(o.Status())
		return ok(s)
	})
	return s
}

func waitingFile(o *outbox.Outbox, number int) string {
	return filepath.Join(o.Dir, "waiting", fmt.Sprintf("%016d", number))
}

func numbers(n int) (list []string) {
	for i := range n {
		list = append(list, fmt.Sprint(i))
	}
	return list
}
