package nearby_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/waystation/waystation/internal/nearby"
	"github.com/waystation/waystation/internal/protocol/clusterid"
	"github.com/waystation/waystation/internal/testkit"
)

// network connects each address to the nodes of the clusters that it lists, in turn. The node of cluster "x" answers first.
type network struct {
	mu       sync.Mutex
	clusters map[string]string // one letter for each node behind the address
	ports    map[byte]*bufconn.Listener
	warnings []string
}

func newNetwork(t *testing.T, clusters map[string]string) *network {
	n := &network{clusters: clusters, ports: map[byte]*bufconn.Listener{}}
	for i, id := range []string{"x", "y"} {
		server := grpc.NewServer(grpc.WaitForHandlers(true), grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error {
			time.Sleep(time.Duration(i) * time.Millisecond) // the bubble's clock
			s.SetTrailer(metadata.Pairs(clusterid.MetadataKey, id))
			method, _ := grpc.MethodFromServerStream(s)
			if want := metadata.ValueFromIncomingContext(s.Context(), clusterid.MetadataKey); method == "/s/Call" && want != nil && want[0] != id {
				return status.Error(codes.Unavailable, "another cluster")
			}
			return s.SendMsg(&emptypb.Empty{})
		}))
		n.ports[id[0]] = bufconn.Listen(1 << 16)
		go server.Serve(n.ports[id[0]])
		t.Cleanup(server.Stop)
	}
	return n
}

func (n *network) set(addr, clusters string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.clusters[addr] = clusters
}

func (n *network) dial(addr string) []grpc.DialOption {
	return []grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		n.mu.Lock()
		behind := n.clusters[addr]
		if behind != "" {
			n.clusters[addr] = behind[1:] + behind[:1]
		}
		n.mu.Unlock()
		if behind == "" {
			return nil, net.ErrClosed
		}
		return n.ports[behind[0]].DialContext(ctx)
	})}
}

func (n *network) watch(t *testing.T, given ...string) (*nearby.Monitor, *nearby.Cluster) {
	cluster := nearby.NewCluster("", func(text string) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.warnings = append(n.warnings, text)
	})
	m := nearby.New(cluster, given, n.dial)
	t.Cleanup(m.Close)
	m.Await(t.Context(), given[0])
	return m, cluster
}

// call makes one call on a new connection, and reports whether the node accepted it.
func (n *network) call(t *testing.T, m *nearby.Monitor, addr string) bool {
	conn := testkit.Must(grpc.NewClient("passthrough:///"+addr, append(m.DialOptions(addr), n.dial(addr)...)...))
	defer conn.Close()
	return conn.Invoke(t.Context(), "/s/Call", &emptypb.Empty{}, &emptypb.Empty{}) == nil
}

func TestFirstContactChoosesTheClusterOfMostAddresses(t *testing.T) {
	for list, want := range map[string]string{"x y y": "y", "y x": "y", "x y": "x", "y x x": "x"} {
		testkit.Bubble(t, func(t *testing.T) {
			clusters, given := map[string]string{}, []string{}
			for i, id := range strings.Fields(list) {
				given = append(given, fmt.Sprint("n:", i))
				clusters[given[i]] = id
			}
			n := newNetwork(t, clusters)
			m, _ := n.watch(t, given...)
			for i, id := range strings.Fields(list) {
				testkit.Equal(t, list+": accepted at "+given[i], n.call(t, m, given[i]), id == want)
			}
			testkit.Equal(t, list+": warnings", len(n.warnings), 1)
		})
	}
}

func TestClusterIsKeptWhileAnyOfItsNodesAnswers(t *testing.T) {
	for name, x := range map[string]struct{ given, discovered, want string }{
		"behind the same load balancer":      {"yyx", "", "x"},
		"at a discovered address":            {"y", "x", "x"},
		"at none":                            {"y", "", "y"},
		"a discovered stranger is not taken": {"", "y", "x"},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			n := newNetwork(t, map[string]string{"given:1": "x"})
			m, cluster := n.watch(t, "given:1")
			testkit.Equal(t, "the first call", n.call(t, m, "given:1"), true)
			n.set("given:1", x.given)
			n.set("discovered:1", x.discovered)
			m.Add("discovered:1")
			for range 3 {
				n.call(t, m, "given:1")
				n.call(t, m, "discovered:1")
			}
			testkit.Equal(t, name, cluster.Choose(), x.want)
		})
	}
}
