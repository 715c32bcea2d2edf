package drive

import (
	"context"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

type publishingNode struct {
	waystationv1.UnimplementedWaystationServer
	repos chan string
}

func (n *publishingNode) Publish(_ context.Context, r *waystationv1.PublishRequest) (*waystationv1.PublishResponse, error) {
	n.repos <- r.GetPacket().GetRepoId()
	return &waystationv1.PublishResponse{}, nil
}

// A truncated call tests something only if the whole call is valid.
func TestWholeCallPublishes(t *testing.T) {
	l := testkit.Must(new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0"))
	server, node := grpc.NewServer(), &publishingNode{repos: make(chan string, 1)}
	waystationv1.RegisterWaystationServer(server, node)
	go func() { _ = server.Serve(l) }()
	defer server.Stop()
	conn := testkit.Must(new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String()))
	defer conn.Close()
	testkit.Must(conn.Write(testkit.Must(encodePublish(&waystationv1.CodePacket{RepoId: "a"}))))
	select {
	case repo := <-node.repos:
		testkit.Equal(t, "repository", repo, "a")
	case <-time.After(time.Minute):
		t.Fatal("the server has not received the call")
	}
}
