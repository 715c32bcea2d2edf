package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/local"
)

// Any settings file is either read, or each error names the file.
func FuzzFile(f *testing.F) {
	f.Add([]byte("http: 127.0.0.1:1\nmemory-limit: 256MiB\n"))
	f.Add([]byte("# nothing\n"))
	f.Add([]byte("limits:\n  actors: [1, 2]\n---\nx: &a *a\n"))
	f.Add([]byte("- http\n"))
	file := filepath.Join(f.TempDir(), "settings.yaml")
	f.Fuzz(func(t *testing.T, data []byte) {
		if err := os.WriteFile(file, data, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Load([]string{"--config", file}, env()); err != nil && !strings.Contains(err.Error(), file) {
			t.Fatalf("%q: %v", data, err)
		}
	})
}

// Any endpoints file is either read, or the error names the file. What was read survives writing
// and reading again.
func FuzzEndpoints(f *testing.F) {
	dir := f.TempDir()
	file := filepath.Join(dir, local.EndpointsFile)
	if err := local.WriteEndpoints(&local.Endpoints{
		PID: 7, Name: "n", Cluster: "c", NodeID: "0a", Version: "v1", DataDir: dir, StartedAt: time.Unix(1e9, 5).UTC(),
		Addresses: local.Addresses{GRPC: "127.0.0.1:1", HTTP: "[::1]:2", Gossip: "h:3", Peer: ":4"},
	}); err != nil {
		f.Fatal(err)
	}
	seed, err := os.ReadFile(file)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	f.Add(seed[:len(seed)/2])
	f.Add([]byte(`{"pid":-1,"addresses":null,"started_at":"2026-01-02T03:04:05+23:59"}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		if err := os.WriteFile(file, data, 0o600); err != nil {
			t.Fatal(err)
		}
		e, err := local.ReadEndpoints(dir)
		if err != nil {
			if !strings.Contains(err.Error(), file) {
				t.Fatalf("%q: %v", data, err)
			}
			return
		}
		e.DataDir = dir // it says where the file is written
		if err := local.WriteEndpoints(e); err != nil {
			t.Fatal(err)
		}
		again, err := local.ReadEndpoints(dir)
		if err != nil || !again.StartedAt.Equal(e.StartedAt) {
			t.Fatalf("%+v came back as %+v: %v", e, again, err)
		}
		again.StartedAt = e.StartedAt // the zone may have another name
		if *again != *e {
			t.Fatalf("%+v came back as %+v", e, again)
		}
	})
}
