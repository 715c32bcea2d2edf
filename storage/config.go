package storage

import (
	"cmp"
	"errors"
	"log/slog"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/internal/check"
)

// FS is the file system of a store. Tests pass a vfs.MemFS; nil means the real disk.
type FS = vfs.FS

func orDisk(fs FS) FS { return cmp.Or(fs, vfs.Default) }

// StateConfig configures the state.
type StateConfig struct {
	FS     FS     // nil: the disk
	Dir    string // used by the state only; created if absent
	Logger *slog.Logger
	// Fatal is called once, from any goroutine, with the first failure that must end the process.
	// It must not block forever, and must not call the store.
	Fatal func(error)
	// Groups returns the key range of each raft group; it is called from any goroutine. Damaged is
	// called once for each group with damaged records, and not again until State.Install has
	// replaced them. It must return quickly, and must not call the store.
	//
	// Set both or neither. Without them, any damage that a compaction finds is fatal. With them,
	// only damage that cannot be attributed to groups is fatal.
	Groups  func() []RaftGroupRange
	Damaged func(Damage)

	// NextBoundary, if set, returns the first key above key at which a range of payloads begins or
	// ends, or nil if there is none. A large state keeps such ranges in tables of their own. It is
	// called from any goroutine, and must not keep key.
	NextBoundary func(key []byte) []byte

	CacheBytes    int64  // block cache; memory that the memtables do not use adds to it
	MemTableBytes uint64 // size of one memtable
	MemTables     int    // commits wait for a flush when this many are unflushed
}

// DefaultStateConfig returns the settings for a node with 1 GiB of memory or more.
func DefaultStateConfig(dir string) StateConfig {
	return StateConfig{Dir: dir, Logger: slog.Default(), CacheBytes: 128 << 20, MemTableBytes: 64 << 20, MemTables: 4}
}

// Validate returns all invalid settings in one error.
func (c StateConfig) Validate() error {
	errs := ValidateStore(c.Dir, c.Logger)
	errs.AddIf(c.CacheBytes < 1<<20, "cache bytes: must be at least 1 MiB")
	errs.AddIf(c.MemTableBytes < 64<<10 || c.MemTableBytes > 1<<30, "memtable bytes: must be from 64 KiB to 1 GiB")
	errs.AddIf(c.MemTables < 2, "memtables: must be at least 2")
	errs.AddIf((c.Groups == nil) != (c.Damaged == nil), "groups and damaged: set both or neither")
	return errors.Join(errs...)
}

// ValidateStore checks the settings that the log and the state have in common.
func ValidateStore(dir string, logger *slog.Logger) (errs check.Faults) {
	errs.AddIf(dir == "", "dir: must not be empty")
	errs.AddIf(logger == nil, "logger: must not be nil")
	return errs
}
