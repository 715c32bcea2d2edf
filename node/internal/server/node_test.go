package server_test

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/waystation/waystation/integrations"
	"github.com/waystation/waystation/internal/freeport"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/server"
)

// childNode is the variable that makes the test binary run a node on the named data folder, for
// tests of locks and ports between processes.
const childNode = "WAYSTATION_TEST_NODE"

func TestMain(m *testing.M) {
	if dir := os.Getenv(childNode); dir != "" {
		os.Exit(child(dir))
	}
	// Run more tests in parallel than there are processors, because these tests spend most of their time waiting.
	if err := flag.Set("test.parallel", strconv.Itoa(max(12, 3*runtime.GOMAXPROCS(0)))); err != nil {
		panic(err)
	}
	testkit.Main(m)
}

// heapLimit is shared by the nodes of all parallel tests. If the process used a single node's limit, garbage collection would stall the tests.
const heapLimit = 2 << 30

func child(dir string) int {
	cfg := testConfig(dir)
	if addr := os.Getenv(childNode + "_HTTP"); addr != "" {
		cfg.HTTP = addr
	}
	if gossip := strings.Split(os.Getenv(childNode+"_EXPECT"), ","); len(gossip) == 3 {
		expecting(gossip, 0)(&cfg)
	}
	if ports := strings.Split(os.Getenv(childNode+"_AUTO"), ","); len(ports) == 4 {
		cfg.Join, cfg.Listen, cfg.HTTP, cfg.Gossip, cfg.Peer = "auto", ports[0], ports[1], ports[2], ports[3]
	}
	if err := server.Run(context.Background(), cfg, os.Stdout, slog.New(slog.DiscardHandler), server.Hooks{Integrations: integrations.Served()}); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// testConfig is a node on free ports.
func testConfig(dir string) config.Config {
	cfg := config.Default()
	cfg.Name, cfg.DataDir, cfg.Listen, cfg.HTTP = "test", dir, "127.0.0.1:0", "127.0.0.1:0"
	cfg.Gossip, cfg.Peer, cfg.Join = "127.0.0.1:0", "127.0.0.1:0", "none"
	cfg.MemoryLimit = 256 * config.MiB
	cfg.Partitions, cfg.Compression = 4, "always" // compression must not depend on the machine's load
	cfg.Limits.DiskReserve = 0
	return cfg
}

// node is a node in this process, from one start to its stop.
type node struct {
	local.Endpoints
	t      testing.TB
	dir    string
	conn   *grpc.ClientConn
	rpc    waystationv1.WaystationClient
	banner bytes.Buffer
	said   testkit.Buffer // warnings
	log    testkit.Buffer // the node's whole log, including debug lines
	web    http.Transport
	cancel context.CancelFunc
	ended  chan error
	once   sync.Once
}

// start runs a node on dir until the test ends.
func start(t testing.TB, dir string, change ...func(*config.Config)) *node {
	t.Helper()
	return startWith(t, dir, server.Hooks{}, change...)
}

func startWith(t testing.TB, dir string, hooks server.Hooks, change ...func(*config.Config)) *node {
	t.Helper()
	return launch(t, dir, hooks, change...).ready()
}

// launch begins a node, which is not ready yet.
func launch(t testing.TB, dir string, hooks server.Hooks, change ...func(*config.Config)) *node {
	t.Helper()
	cfg := testConfig(dir)
	for _, f := range change {
		f(&cfg)
	}
	testkit.NoError(t, cfg.Validate())
	ctx, cancel := context.WithCancel(context.Background())
	n := &node{t: t, dir: dir, cancel: cancel, ended: make(chan error, 1)}
	log := slog.New(slog.NewMultiHandler(
		slog.NewTextHandler(io.MultiWriter(testWriter{t}, &n.said), &slog.HandlerOptions{Level: slog.LevelWarn}),
		slog.NewTextHandler(&n.log, &slog.HandlerOptions{Level: slog.LevelDebug}),
	))
	hooks.HeapLimit, hooks.Integrations = heapLimit, integrations.Served()
	go func() { n.ended <- server.Run(ctx, cfg, &n.banner, log, hooks) }()
	t.Cleanup(n.stop)
	return n
}

// ready waits until the node serves.
func (n *node) ready() *node {
	n.t.Helper()
	if err := n.serves(); err != nil {
		n.t.Fatalf("the node ended: %v", err)
	}
	return n
}

// serves waits until the node serves, or returns why it ended instead.
func (n *node) serves() (refused error) {
	n.t.Helper()
	await(n.t, "the node to serve or to end", func() bool {
		if refused = n.ran(); refused != nil {
			return true
		}
		e, err := local.ReadEndpoints(n.dir)
		if err == nil {
			n.Endpoints = *e
			n.connect()
		}
		return err == nil
	})
	return refused
}

// turnedAway returns why the cluster has refused the node. The refusal may arrive just after the node has opened its ports.
func (n *node) turnedAway() error {
	n.t.Helper()
	if err := n.serves(); err != nil {
		return err
	}
	return n.end()
}

// ran returns why the node has ended by itself; nil if it runs.
func (n *node) ran() error {
	select {
	case err := <-n.ended:
		n.ended <- nil // for stop
		return err
	default:
		return nil
	}
}

// connect opens the node's API.
func (n *node) connect() {
	n.t.Helper()
	var err error
	n.conn, err = grpc.NewClient(n.Addresses.GRPC, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(64<<20)))
	testkit.NoError(n.t, err)
	n.rpc = waystationv1.NewWaystationClient(n.conn)
}

// end waits until the node ends by itself, and returns why.
func (n *node) end() (err error) {
	n.t.Helper()
	n.once.Do(func() {
		n.conn.Close()
		n.web.CloseIdleConnections()
		limit := time.NewTimer(time.Minute)
		defer limit.Stop()
		select {
		case err = <-n.ended:
		case <-limit.C:
			n.cancel()
			<-n.ended
			n.t.Error("the node went on for a minute")
		}
	})
	return err
}

// stop ends the node as SIGTERM would, and checks that it ends well.
func (n *node) stop() {
	n.once.Do(func() {
		if n.conn != nil {
			n.conn.Close()
		}
		n.web.CloseIdleConnections()
		n.cancel()
		if err := <-n.ended; err != nil {
			n.t.Errorf("stop: %v", err)
		}
	})
}

type testWriter struct{ t testing.TB }

func (w testWriter) Write(p []byte) (int, error) {
	w.t.Logf("%s", bytes.TrimSpace(p))
	return len(p), nil
}

// await waits for a condition. After a slow check it pauses longer, up to a limit. Otherwise the checks would use most of the
// nodes' time on a busy machine.
func await(t testing.TB, what string, condition func() bool) {
	t.Helper()
	const limit = 90 * time.Second
	for end := time.Now().Add(limit); ; {
		begin := time.Now()
		if condition() {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("waited %v for %s", limit, what)
		}
		<-time.After(min(max(5*time.Millisecond, 4*time.Since(begin)), 100*time.Millisecond))
	}
}

func dataDir(t testing.TB) string { return filepath.Join(t.TempDir(), "waystation-data") }

// freePort returns an address on which nothing listens, and that no other test will take.
func freePort(t testing.TB) string {
	t.Helper()
	at, err := freeport.Addr()
	testkit.NoError(t, err)
	return at
}

func says(t *testing.T, err error, words ...string) {
	t.Helper()
	if err == nil {
		t.Error("it was not refused")
		return
	}
	for _, w := range words {
		if !strings.Contains(err.Error(), w) {
			t.Errorf("%q is not in: %v", w, err)
		}
	}
}

// refusal runs a node with flags and returns why it ended.
func refusal(t *testing.T, flags ...string) error {
	t.Helper()
	return refusalWith(t, server.Hooks{}, flags...)
}

func refusalWith(t *testing.T, hooks server.Hooks, flags ...string) error {
	t.Helper()
	base := []string{
		"--data-dir", dataDir(t), "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "--gossip", "127.0.0.1:0", "--peer", "127.0.0.1:0",
		"--memory-limit", "256MiB", "--partitions", "4",
	}
	c, err := config.Load(append(base, flags...), func(string) (string, bool) { return "", false })
	testkit.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	hooks.HeapLimit = heapLimit
	return server.Run(ctx, c, io.Discard, slog.New(slog.DiscardHandler), hooks)
}
