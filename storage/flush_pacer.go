package storage

import (
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A flush of the state takes tens of milliseconds of one core, and nobody waits for it: so it goes in
// slices with pauses between them while there are commits, and those are not held up by all of it at
// once. With these, memtables are still written several times as fast as commits can fill them.
const (
	flushSliceBytes = 16 << 10 // bytes of a table
	flushPause      = time.Millisecond
	// flushCategory is what Pebble calls the tables that it makes of memtables.
	flushCategory = "pebble-memtable-flush"
)

// flushPacer knows whether commits go on. All methods may be called at the same time.
type flushPacer struct {
	disabled           bool // there are no pauses
	commits            atomic.Uint64
	commitsAtLastPause atomic.Uint64 // commits at the last pause
}

// newFlushPacer has no pauses on a disk in memory, which tests have in a bubble: a commit that waits for a flush holds a lock
// of Pebble's, the next commit waits for that lock, and so the bubble's clock stands still while the flush waits for time.
func newFlushPacer(fs FS) *flushPacer {
	if fs == nil {
		return &flushPacer{}
	}
	_, memory := vfs.Root(fs).(*vfs.MemFS)
	return &flushPacer{disabled: memory}
}

// countCommit counts a commit.
func (g *flushPacer) countCommit() { g.commits.Add(1) }

// pauseIfBusy blocks for a moment if there was a commit since the last call.
func (g *flushPacer) pauseIfBusy() {
	if n := g.commits.Load(); g.commitsAtLastPause.Swap(n) != n && !g.disabled {
		time.Sleep(flushPause)
	}
}

// pacedFS has what Pebble writes of memtables go in slices.
type pacedFS struct {
	vfs.FS
	pacer *flushPacer
}

// Create implements vfs.FS.
func (f *pacedFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.Create(name, c)
	if err != nil || c != flushCategory {
		return file, err
	}
	return &pacedFile{File: file, pacer: f.pacer}, nil
}

// Unwrap implements vfs.FS.
func (f *pacedFS) Unwrap() vfs.FS { return f.FS }

type pacedFile struct {
	vfs.File
	pacer   *flushPacer
	written int // since the last pause
}

func (f *pacedFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	if f.written += n; f.written >= flushSliceBytes {
		f.written = 0
		f.pacer.pauseIfBusy()
	}
	return n, err
}
