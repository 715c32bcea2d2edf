package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/node/backup"
	"github.com/waystation/waystation/node/config"
)

// A node restored without --name gets the host name, and serves the backup's content.
func TestRestoredNodeHasAName(t *testing.T) {
	startNode(t)
	if r := cli(t, "kept", "send", "--repo", "acme/api"); r.code != 0 {
		t.Fatalf("send: %+v", r)
	}
	cli(t, "", "backup", "saved").says(t, 0, "4 partitions")
	cli(t, "", "backup", "saved").says(t, 1, "saved")
	cli(t, "", "restore", "saved", "--data-dir", "again").says(t, 0, "node "+config.HostName()+",")
	cli(t, "", "restore", "saved", "--data-dir", "again").says(t, 1, "again")
	cfg := config.Default()
	cfg.Listen, cfg.HTTP, cfg.Gossip, cfg.Peer = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	cfg.Join, cfg.DataDir, cfg.Name, cfg.Limits.DiskReserve = "none", "again", config.HostName(), 0
	e, _ := serve(t, cfg)
	r := cli(t, "", "tail", "acme/api", "--addr", e.Addresses.GRPC)
	if r.says(t, 0, "kept"); len(r.lines()) != 1 {
		t.Errorf("%+v", r)
	}
	damaged := filepath.Join("saved", "manifest.json")
	if err := os.Remove(damaged); err != nil {
		t.Fatal(err)
	}
	if r := cli(t, "", "restore", "saved", "--data-dir", "third"); r.code != 1 || !strings.Contains(r.err, "not a complete backup") {
		t.Errorf("%+v", r)
	}
}

// restore --retention sets the new cluster's retention. The test observes it through the longest
// allowed delivery delay.
func TestRestoreForLonger(t *testing.T) {
	startNode(t)
	late := []string{"send", "--repo", "acme/api", "--deliver-after", "10d"}
	cli(t, "x", late...).says(t, exitFailure, "packets are retained for")
	cli(t, "", "backup", "saved").says(t, exitOK)
	cli(t, "", "restore", "saved", "--data-dir", "again", "--retention", "5s").says(t, exitUsage, "want 1m to 3650d")
	if r := cli(t, "", "restore", "saved", "--data-dir", "again", "--retention", "30d"); r.code != exitOK || r.err != "" {
		t.Fatalf("restore: %+v", r)
	}
	cfg := config.Default()
	cfg.Listen, cfg.HTTP, cfg.Gossip, cfg.Peer = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	cfg.Join, cfg.DataDir, cfg.Name, cfg.Limits.DiskReserve = "none", "again", config.HostName(), 0
	e, _ := serve(t, cfg)
	cli(t, "x", append(late, "--addr", e.Addresses.GRPC)...).says(t, exitOK)
}

func TestOverdueIsSaid(t *testing.T) {
	var notes strings.Builder
	if warnOverdue(&notes, "restore", "again into another folder", &backup.Overdue{Retention: time.Hour}); notes.String() != "" {
		t.Errorf("nothing is too old: %q", notes.String())
	}
	warnOverdue(&notes, "restore", "again into another folder", &backup.Overdue{Retention: time.Hour, Packets: 24, Dead: 3})
	for _, want := range []string{"24 packets", "retention of 1h0m0s", "3 dead letters", "restore again into another folder, with a --retention"} {
		if !strings.Contains(notes.String(), want) {
			t.Errorf("%q is missing in %q", want, notes.String())
		}
	}
}
