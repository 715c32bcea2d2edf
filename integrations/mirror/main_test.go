package mirror

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/embedded"
	"github.com/waystation/waystation/node/nodetest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var quiet = slog.New(slog.DiscardHandler)

// serve runs a single-node cluster on a data folder.
func serve(t *testing.T, dir string, hooks nodetest.Hooks) (c *client.Client, addr string, stop func()) {
	t.Helper()
	cfg := config.Default()
	cfg.MemoryLimit = 512 * config.MiB // a large node clears up to 1 GiB of the shared heap at each start
	cfg.Name, cfg.ClusterName, cfg.Partitions, cfg.DataDir, cfg.Limits.DiskReserve = "one", "mirror-test", 2, dir, 0
	cfg.Listen, cfg.HTTP, cfg.Gossip, cfg.Peer, cfg.Join = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0", "none"
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	hooks.HeapLimit = 2 << 30 // for all nodes of the process
	go func() { ended <- nodetest.Run(ctx, cfg, io.Discard, quiet, hooks) }()
	stop = sync.OnceFunc(func() {
		if c != nil {
			_ = c.Close()
		}
		cancel()
		testkit.NoError(t, <-ended)
	})
	t.Cleanup(stop)
	testkit.Until(t, time.Minute, 5*time.Millisecond, "the node", func() bool {
		e, err := local.ReadEndpoints(dir)
		if err == nil {
			addr = e.Addresses.GRPC
		}
		return err == nil
	})
	c, err := client.Dial(ctx, addr, client.WithLogger(quiet))
	testkit.NoError(t, err)
	return c, addr, stop
}

// serveInMemory runs a node with the given dedup window in a bubble, and returns its client.
func serveInMemory(t *testing.T, dedupWindow time.Duration) *client.Client {
	t.Helper()
	seed := config.Default().Seed
	seed.DedupWindow = dedupWindow
	return serveSeed(t, seed)
}

func serveSeed(t *testing.T, seed config.Seed, options ...client.Option) *client.Client {
	t.Helper()
	l := embedded.NewListener(netip.MustParseAddrPort("127.0.0.1:0"))
	results := make(chan error, 2) // nil when the node is ready, and then the result of Run
	go func() { results <- embedded.Run(t.Context(), l, seed, quiet, func() { results <- nil }) }()
	testkit.NoError(t, <-results)
	t.Cleanup(func() { testkit.NoError(t, <-results) })
	dial := func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }
	c := testkit.Must(client.Dial(t.Context(), l.Addr().String(), append(options, client.WithDialer(dial), client.WithLogger(quiet))...))
	t.Cleanup(func() { _ = c.Close() })
	return c
}
