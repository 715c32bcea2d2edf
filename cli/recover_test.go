package cli

import (
	"context"
	"encoding/json"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/waystation/waystation/integrations"
	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/node/backup"
	"github.com/waystation/waystation/node/nodetest"
)

// stoppedDataDir returns the data folder of a node that has run once.
func stoppedDataDir(t *testing.T) (dir string) {
	t.Helper()
	cfg := testConfig(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	serves := writerFunc(func(p []byte) (int, error) { cancel(); return len(p), nil }) // the banner
	if err := nodetest.Run(ctx, cfg, serves, slog.New(slog.DiscardHandler), nodetest.Hooks{Integrations: integrations.Served(), HeapLimit: heapLimit}); err != nil {
		t.Fatal(err)
	}
	return cfg.DataDir
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// Without --accept-loss, recover changes nothing and fails. It prints the plan and the result, also
// as JSON.
func TestRecover(t *testing.T) {
	dir := stoppedDataDir(t)
	for _, args := range [][]string{{"recover"}, {"recover", dir}, {"recover", "--data-dir", dir, "--nonsense"}} {
		if r := cli(t, "", args...); r.code != exitUsage {
			t.Errorf("%v: exit code %d", args, r.code)
		}
	}
	if r := cli(t, "", "recover", "--data-dir", t.TempDir(), "--accept-loss"); r.code != exitFailure || !strings.Contains(r.err, "not a data folder") {
		t.Errorf("an empty folder: %+v", r)
	}
	r := cli(t, "", "recover", "--data-dir", dir)
	if r.code != exitFailure || !strings.Contains(r.err, "--accept-loss") || !strings.Contains(r.out, "nobody") || !strings.Contains(r.out, "MAY BE LOST") {
		t.Errorf("without --accept-loss: %+v", r)
	}
	for _, want := range []struct {
		code int
		args []string
	}{{exitFailure, nil}, {exitOK, []string{"--accept-loss"}}} {
		r := cli(t, "", append([]string{"recover", "--data-dir", dir, "--output", "json"}, want.args...)...)
		var p backup.Plan
		if err := json.Unmarshal([]byte(r.out), &p); err != nil || r.code != want.code || p.Done != (want.code == exitOK) || len(p.Groups) != 3 {
			t.Errorf("%v: %+v, %v", want.args, r, err)
		}
	}
	if r := cli(t, "", "recover", "--data-dir", dir, "--accept-loss"); r.code != exitOK || !strings.Contains(r.out, "start it with --data-dir") {
		t.Errorf("again: %+v", r)
	}
}

// recover --retention sets the cluster's retention. The test observes it through the longest
// allowed delivery delay.
func TestRecoverForLonger(t *testing.T) {
	t.Parallel()
	dir := stoppedDataDir(t)
	cli(t, "", "recover", "--data-dir", dir, "--accept-loss", "--retention", "1s").says(t, exitUsage, "want 1m to 3650d")
	if r := cli(t, "", "recover", "--data-dir", dir, "--accept-loss", "--retention", "30d"); r.code != exitOK || strings.Contains(r.err, "WARNING") {
		t.Fatalf("recover: %+v", r)
	}
	e := serveFolder(t, dir, "test")
	cli(t, "x", "send", "--repo", "acme/api", "--deliver-after", "10d", "--addr", e.Addresses.GRPC).says(t, exitOK)
}

func TestRecoverListsTheKeys(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	t.Run("a node stores its first key and stops", func(t *testing.T) {
		key, cfg := cli(t, "", "key", "generate").out, testConfig(t)
		cfg.DataDir = dir
		cfg.Security.AdminKeyFile = file(t, "admin.key", key)
		e, _ := serve(t, cfg)
		root := &tlsNode{e.Addresses, t, map[string]string{option.AddrVariable: e.Addresses.GRPC, option.KeyVariable: key}}
		until(t, "the first key", func() bool { return strings.Contains(root.run("", "key", "list", "--cluster").out, "admin-key-file") })
	})
	cli(t, "", "recover", "--data-dir", dir, "--accept-loss").says(t, exitOK, "The keys below are valid", "admin-key-file")
	cli(t, "", "recover", "--data-dir", dir, "--accept-loss", "--output", "json").says(t, exitOK, `"given_up"`, `"admin-key-file"`)
}
