package storage

import (
	"fmt"
	"math"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/storage/space"
)

// compactionCategory is Pebble's write category for the tables of a compaction.
const compactionCategory = "pebble-compaction"

// budgetFS ends a compaction that has used up the room that it had at its start. Pebble (2.1.7) does
// not limit a compaction to the free space. A full disk would stop the node, and the next start would pick the same
// compaction. After this error Pebble deletes the unfinished tables, and the state stays as it was.
//
// budgetFS must wrap failStopFS, so that its error is no fault. It relies on one compaction running at a time.
type budgetFS struct {
	vfs.FS
	dir  string
	left atomic.Int64 // bytes
}

// begin sets the budget of a compaction that starts.
func (f *budgetFS) begin() {
	budget := int64(math.MaxInt64)
	if usage, err := f.GetDiskUsage(f.dir); err == nil {
		budget = space.Room(space.Compact, int64(min(usage.AvailBytes, math.MaxInt64)), 0)
	}
	f.left.Store(budget)
}

// Create implements vfs.FS.
func (f *budgetFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.Create(name, c)
	if err != nil || c != compactionCategory {
		return file, err
	}
	return &budgetFile{File: file, left: &f.left}, nil
}

// Unwrap implements vfs.FS.
func (f *budgetFS) Unwrap() vfs.FS { return f.FS }

type budgetFile struct {
	vfs.File
	left *atomic.Int64
}

func (f *budgetFile) Write(p []byte) (int, error) {
	if f.left.Add(-int64(len(p))) < 0 {
		return 0, fmt.Errorf("%w for a compaction", ErrNoRoom)
	}
	return f.File.Write(p)
}
