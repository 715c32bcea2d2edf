package embedded

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/waystation/waystation/internal/bubble"
	"github.com/waystation/waystation/internal/leak"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
)

func TestMain(m *testing.M) { leak.Main(m) }

var testAddress = netip.MustParseAddrPort("127.0.0.1:9")

func setTempDir(t *testing.T, dir string) {
	for _, name := range []string{"TMPDIR", "TMP", "TEMP"} {
		t.Setenv(name, dir)
	}
}

func requireNoFiles(t *testing.T, pattern string) {
	t.Helper()
	if files, err := filepath.Glob(pattern); err != nil || len(files) > 0 {
		t.Errorf("files on disk: %v, %v", files, err)
	}
}

func TestNodeServesFromMemoryAndLeavesTheProgramAlone(t *testing.T) {
	dir, limit := t.TempDir(), debug.SetMemoryLimit(-1)
	setTempDir(t, dir)
	bubble.Test(t, func(t *testing.T) {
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
		err = Run(ctx, l, seed, slog.New(slog.DiscardHandler), func() {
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
