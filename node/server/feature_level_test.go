package server_test

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/node/server"
)

// The first start of this build on an older data folder serves all groups even if the disk refuses
// the mark for the corrected rules, and sets the mark once the disk accepts it.
func TestUpdateWhileTheStateCannotBeMarked(t *testing.T) {
	t.Parallel()
	dir := dataDir(t)
	mark := filepath.Join(dir, "state", "FORMAT")
	format := func() string {
		text, err := os.ReadFile(mark)
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(string(text))
	}
	n := startWith(t, dir, server.Hooks{FeatureLevel: meta.FeatureFirst})
	if _, err := n.startAt("g", "earliest"); err != nil {
		t.Fatal(err)
	}
	n.stop()
	before := format()
	var refused atomic.Int64
	var healed atomic.Bool
	disk := errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind != errorfs.OpCreate || !strings.HasPrefix(op.Path, mark) || healed.Load() {
			return nil
		}
		refused.Add(1)
		return &os.PathError{Op: "create", Path: op.Path, Err: syscall.ENOSPC}
	})
	n = startWith(t, dir, server.Hooks{Disk: errorfs.Wrap(vfs.Default, disk)})
	n.publish("acme/api", "x")
	if got := n.pullNow("g"); len(got) != 1 {
		t.Errorf("pulled %v", got)
	}
	await(t, "the mark to be refused", func() bool { return refused.Load() > 0 })
	if now := format(); now != before {
		t.Errorf("the mark is %q", now)
	}
	healed.Store(true)
	await(t, "the mark", func() bool { return format() != before })
}
