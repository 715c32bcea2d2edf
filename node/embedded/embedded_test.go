package embedded

import (
	"context"
	"encoding/binary"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
)

func TestMain(m *testing.M) { testkit.Main(m) }

var testAddress = netip.MustParseAddrPort("127.0.0.1:9")

func setTempDir(t *testing.T, dir string) {
	for _, name := range []string{"TMPDIR", "TMP", "TEMP", "HOME", "XDG_CACHE_HOME", "LocalAppData"} {
		t.Setenv(name, dir)
	}
}

func requireNoFiles(t *testing.T, pattern string) {
	t.Helper()
	if files, err := filepath.Glob(pattern); err != nil || len(files) > 0 {
		t.Errorf("files on disk: %v, %v", files, err)
	}
}

// streamWindow returns the size of a stream's window from a gRPC server's first frame.
func streamWindow(t *testing.T, l *Listener) uint32 {
	const header, initialWindowSize = 9, 4
	conn, err := l.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, http2.ClientPreface); err != nil { // the node sends nothing until it knows the client's HTTP version
		t.Fatal(err)
	}
	frame := make([]byte, 1024)
	if _, err := conn.Read(frame); err != nil {
		t.Fatal(err)
	}
	for setting := range slices.Chunk(frame[header:header+int(frame[2])], 6) {
		if binary.BigEndian.Uint16(setting) == initialWindowSize {
			return binary.BigEndian.Uint32(setting[2:])
		}
	}
	return 0
}

func TestNodeServesFromMemoryAndLeavesTheProgramAlone(t *testing.T) {
	dir, limit := t.TempDir(), debug.SetMemoryLimit(-1)
	setTempDir(t, dir)
	testkit.Bubble(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // memberlist's last probes must end before the bubble does
		l, seed := NewListener(testAddress), config.Default().Seed
		seed.MaxAttempts = 17
		conn, err := grpc.NewClient("passthrough:///node", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		served := false
		var log testkit.Buffer
		err = Run(ctx, l, seed, slog.New(slog.NewTextHandler(&log, nil)), func() {
			defer cancel()
			served = true
			c := waystationv1.NewWaystationClient(conn)
			g, err := c.CreateGroup(ctx, &waystationv1.CreateGroupRequest{Name: "g"})
			if err != nil || g.GetGroup().GetSettings().GetMaxAttempts() != 17 {
				t.Errorf("group: %v, %v", g, err)
			}
			d, err := c.DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
			if err != nil || d.GetName() != "embedded" || len(d.GetPartitions()) != 2 || d.GetNodes()[0].GetAddresses().GetGrpc() != testAddress.String() {
				t.Errorf("cluster: %v, %v", d, err)
			}
			if n := d.GetNodes()[0]; n.GetName() != "embedded" || n.GetState() != "up" || n.GetAddresses().GetHttp() != "127.0.0.1:1" || n.GetAddresses().GetPeer() != "127.0.0.1:3" {
				t.Errorf("node: %v", n)
			}
			begin := time.Now()
			for range 50 {
				if _, err := c.Publish(ctx, &waystationv1.PublishRequest{Packet: &waystationv1.CodePacket{RepoId: "r"}}); err != nil || time.Since(begin) > 0 {
					t.Errorf("publish: %v after %v", err, time.Since(begin))
				}
			}
			if window := streamWindow(t, l); window != 512<<10 { // a thousandth of the memory
				t.Errorf("the window of %d bytes does not belong to a node of 512 MiB", window)
			}
			if !strings.Contains(log.String(), `msg="group is active" group=g`) {
				t.Errorf("log: %s", &log)
			}
			requireNoFiles(t, filepath.Join(dir, "*", "*"))
		})
		if err != nil || !served {
			t.Errorf("served: %v, %v", served, err)
		}
	})
	requireNoFiles(t, filepath.Join(dir, "*"))
	if now := debug.SetMemoryLimit(-1); now != limit {
		t.Errorf("the memory limit changed from %d to %d", limit, now)
	}
}

func TestFailedStartIsReportedAndLeavesNothing(t *testing.T) {
	dir, invalid := t.TempDir(), config.Default().Seed
	invalid.MaxAttempts = -1
	for want, x := range map[string]struct {
		temp string
		seed config.Seed
	}{"--max-attempts": {dir, invalid}, "make a temporary folder": {filepath.Join(dir, "absent"), config.Default().Seed}} {
		setTempDir(t, x.temp)
		ctx, cancel := context.WithCancel(t.Context())
		if err := Run(ctx, NewListener(testAddress), x.seed, slog.New(slog.DiscardHandler), cancel); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		cancel()
		requireNoFiles(t, filepath.Join(dir, "*"))
	}
}
