package server

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/node/config"
)

// A container with a read-only file system has no folder for discovery. The node starts anyway,
// unless --join auto was given explicitly.
func TestNoPlaceToMeet(t *testing.T) {
	plain := filepath.Join(t.TempDir(), "plain")
	if err := os.WriteFile(plain, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"HOME", "XDG_CACHE_HOME", "TMPDIR", "LocalAppData", "TMP", "TEMP"} {
		t.Setenv(name, filepath.Join(plain, "none"))
	}
	none := func(string) (string, bool) { return "", false }
	cfg, err := config.Load(nil, none)
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	if f, err := newBootstrapper(&cfg, textLog(&log)); err != nil || f.home != nil {
		t.Errorf("got %+v, %v", f, err)
	}
	wantLines(t, &log, "does not look for others on this machine", 1)
	if cfg, err = config.Load([]string{"--join", "auto"}, none); err != nil {
		t.Fatal(err)
	}
	if _, err := newBootstrapper(&cfg, slog.New(slog.DiscardHandler)); !errors.Is(err, local.ErrNoHome) {
		t.Errorf("--join auto: %v", err)
	}
}

// A container that does not run as root often gets a new volume that root owns.
func TestFolderOfAnotherUser(t *testing.T) {
	text := dataDirError(&os.PathError{Op: "mkdir", Path: "/data", Err: os.ErrPermission}).Error()
	if !strings.Contains(text, "mount its disk; for a new node: name a folder that this user can write to") || strings.Contains(text, "chown -R") != (os.Getuid() > 0) {
		t.Error(text)
	}
}
