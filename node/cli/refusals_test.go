package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/node/config"
)

// The notice is printed once for each lasting period of refusals.
func TestRefusalsAreSaid(t *testing.T) {
	var notes strings.Builder
	r := &refusalNotifier{stderr: &notes, command: "send"}
	begin := time.Now()
	for _, x := range []struct {
		after, delay time.Duration
		said         int
	}{
		{0, 10 * time.Millisecond, 0},
		{time.Second, 10 * time.Millisecond, 0}, // a change of leaders
		{10 * time.Second, 30 * time.Second, 1}, // a full backlog
		{40 * time.Second, 30 * time.Second, 1}, // the same period
		{10 * time.Minute, time.Millisecond, 1}, // a new period
		{10*time.Minute + 3*time.Second, 0, 2},  // which lasts
		{10*time.Minute + 3500*time.Millisecond, 0, 2},
	} {
		r.onRefused("acme/api", &client.Error{Message: "acme/api: the backlog is full", RetryAfter: x.delay}, begin.Add(x.after))
		if got := strings.Count(notes.String(), "acme/api refuses packets for now, retrying: the backlog is full\n"); got != x.said {
			t.Fatalf("after %v said %d times, want %d: %s", x.after, got, x.said, notes.String())
		}
	}
}

func TestCallNamesAFullBacklog(t *testing.T) {
	isolate(t)
	t.Chdir(t.TempDir())
	cfg := config.Default()
	cfg.Listen, cfg.HTTP, cfg.Gossip, cfg.Peer = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	cfg.Name, cfg.Join, cfg.Partitions, cfg.Limits.DiskReserve, cfg.Seed.BacklogPackets = "test", "none", 1, 0, 1
	e, _ := serve(t, cfg)
	addr := "--addr=" + e.Addresses.GRPC
	cli(t, "", "group", "create", "g", addr).says(t, exitOK)
	cli(t, "x", "send", "--repo", "r", addr).says(t, exitOK)
	cli(t, "x", "call", "--repo", "r", "--group", "g", "--wait", "100ms", addr).says(t, exitFailure, "backlog is full")
}
