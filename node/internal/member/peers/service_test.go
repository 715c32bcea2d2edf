package peers

import (
	"context"
	"net"
	"path"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/waystation/waystation/cluster/identity"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
)

// releasedNames are the method names that released versions use on the wire. No name may change.
var releasedNames = []string{
	"Peer/Info", "Peer/Promise", "Peer/Join", "Peer/Propose", "Peer/Spread", "Peer/Report", "Peer/MarkFolder", "Peer/Workers",
	"Lanes/Deliver", "Lanes/Spelling", "Copies/Verify", "Copies/Advance", "Copies/Export", "Access/AwaitAccess", "Access/ShareUsage",
	"NamespaceAdmin/LastOperation", "NamespaceAdmin/CountNamespace", "NamespaceAdmin/AwaitDeletion", "DiskUsage/StoredBytes",
	"GroupControl/CountGroup", "GroupControl/MarkGroup", "Listing/CountGroups", "Listing/RankRepos", "Demand/CountDemand",
	"Cancels/Cancel", "Scrubs/ConfirmScrub", "Schedules/LastTimes", "Backups/NoteBackup",
}

// connectTo serves s in memory, and returns a pool's connection to it.
func connectTo(t *testing.T, s *grpc.Server) *grpc.ClientConn {
	l := bufconn.Listen(1 << 16)
	go s.Serve(l)
	t.Cleanup(s.Stop)
	pool := NewPool(nil, func(ctx context.Context, _, _ string) (net.Conn, error) { return l.DialContext(ctx) })
	t.Cleanup(pool.Close)
	return testkit.Must(pool.Conn("a", "a:1"))
}

func TestReleasedNamesAreCalledAndServed(t *testing.T) {
	released := connectTo(t, grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error {
		name, _ := grpc.MethodFromServerStream(s)
		return status.Error(codes.Aborted, name)
	})))
	server := grpc.NewServer()
	Register(server, peerv1.UnimplementedPeerServer{})
	current := connectTo(t, server)
	for _, name := range releasedNames {
		wire, method := "/waystation.peer.v1."+name, path.Base(name)
		generated, empty := "/waystation.peer.v1.Peer/"+method, &peerv1.InfoRequest{}
		answer := func(conn *grpc.ClientConn, name string) string {
			return status.Convert(conn.Invoke(t.Context(), name, empty, &peerv1.InfoResponse{})).Message()
		}
		testkit.Equal(t, "name of a unary call", answer(released, generated), wire)
		stream := testkit.Must(released.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true}, generated))
		testkit.Equal(t, "name of a stream", status.Convert(stream.RecvMsg(empty)).Message(), wire)
		testkit.Equal(t, "handler of "+wire, answer(current, wire), "method "+method+" not implemented")
	}
}

func TestAskSeparatesAnswersFromFailures(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		self, running, older, frozen, unknown := identity.NodeID{1}, identity.NodeID{2}, identity.NodeID{3}, identity.NodeID{4}, identity.NodeID{5}
		answering, silent := grpc.NewServer(), grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error {
			time.Sleep(2 * time.Second)
			return nil
		}))
		defer time.Sleep(time.Second) // wait until the silent server's handler has returned
		Register(answering, &testServer{name: "running"})
		conns := map[identity.NodeID]*grpc.ClientConn{running: connectTo(t, answering), older: connectTo(t, grpc.NewServer()), frozen: connectTo(t, silent)}
		nodes := Nodes{IDs: []identity.NodeID{frozen, self, running, older, unknown}, Self: self, Client: func(n identity.NodeID) (peerv1.PeerClient, error) {
			if conns[n] == nil {
				return nil, ErrNoAddress
			}
			return peerv1.NewPeerClient(conns[n]), nil
		}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		answers, failures := Ask(ctx, nodes, peerv1.PeerClient.Info, (&testServer{name: "self"}).Info, &peerv1.InfoRequest{})
		testkit.Equal(t, "answers", []any{len(answers), answers[self].GetNodeName(), answers[running].GetNodeName()}, []any{2, "self", "running"})
		testkit.Equal(t, "failures", []any{len(failures), status.Code(failures[older]), status.Code(failures[frozen]), failures[unknown]},
			[]any{3, codes.Unimplemented, codes.DeadlineExceeded, ErrNoAddress})

		nodes.IDs = []identity.NodeID{self}
		answers, failures = Ask(t.Context(), nodes, peerv1.PeerClient.Info, nil, &peerv1.InfoRequest{})
		testkit.Equal(t, "results without a local function", len(answers)+len(failures), 0)
	})
}
