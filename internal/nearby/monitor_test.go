package nearby_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/test/bufconn"

	"github.com/waystation/waystation/internal/nearby"
	"github.com/waystation/waystation/internal/testkit"
)

// The handling of far and silent nodes is tested through the Go client, in client/sites_test.go.
func TestMain(m *testing.M) { testkit.Main(m) }

func TestNodeThatIsNotReadyIsLeftUnlessAllAre(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		nodes, ports := map[string]*health.Server{}, map[string]*bufconn.Listener{}
		for _, addr := range []string{"a:1", "b:1"} {
			nodes[addr], ports[addr] = health.NewServer(), bufconn.Listen(1<<16)
			server := grpc.NewServer()
			healthv1.RegisterHealthServer(server, nodes[addr])
			go server.Serve(ports[addr])
			defer server.Stop()
		}
		dial := func(addr string) []grpc.DialOption {
			return []grpc.DialOption{
				grpc.WithTransportCredentials(insecure.NewCredentials()),
				grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return ports[addr].DialContext(ctx) }),
			}
		}
		m := nearby.New(nearby.NewCluster("", nil), []string{"a:1", "b:1"}, dial)
		defer m.Close()
		m.Await(t.Context(), "a:1")
		for addr := range nodes { // the monitor watches only nodes that are in use
			conn := testkit.Must(grpc.NewClient("passthrough:///"+addr, append(m.DialOptions(addr), dial(addr)...)...))
			defer conn.Close()
			testkit.Must(healthv1.NewHealthClient(conn).Watch(t.Context(), &healthv1.HealthCheckRequest{}))
		}
		for _, step := range []struct {
			change func()
			pick   string
			leave  bool
		}{
			{func() {}, "a:1", false},
			{nodes["a:1"].Shutdown, "b:1", true},
			{nodes["b:1"].Shutdown, "a:1", false},
			{nodes["b:1"].Resume, "b:1", true},
			{nodes["a:1"].Resume, "a:1", false},
		} {
			step.change()
			time.Sleep(3 * time.Second) // the bubble's clock
			testkit.Equal(t, "pick, should leave", testkit.Values(m.Pick("a:1"), m.ShouldLeave("a:1")), testkit.Values(step.pick, step.leave))
		}
	})
}

func TestLateProbeDoesNotLeadBackToAFailedNode(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		var hangs atomic.Bool
		port, server := bufconn.Listen(1<<16), grpc.NewServer()
		healthv1.RegisterHealthServer(server, health.NewServer())
		go server.Serve(port)
		defer server.Stop()
		m := nearby.New(nearby.NewCluster("", nil), []string{"a:1", "b:1"}, func(addr string) []grpc.DialOption {
			return []grpc.DialOption{
				grpc.WithTransportCredentials(insecure.NewCredentials()),
				grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return port.DialContext(ctx) }),
				grpc.WithUnaryInterceptor(func(ctx context.Context, method string, q, a any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
					if addr == "b:1" && hangs.Load() {
						<-ctx.Done()
					}
					return invoke(ctx, method, q, a, cc, opts...)
				}),
			}
		})
		defer m.Close()
		m.Await(t.Context(), "b:1")
		time.Sleep(100 * time.Millisecond) // the bubble's clock; the second probes begin at 200 ms
		hangs.Store(true)
		m.Avoid("a:1")
		time.Sleep(800 * time.Millisecond)
		testkit.Prints(t, "while the probe is late", "b:1 b:1", m.Pick("a:1"), m.Pick("b:1"))
		time.Sleep(time.Second)
		testkit.Prints(t, "once the node is silent", "a:1 a:1", m.Pick("a:1"), m.Pick("b:1"))
	})
}
