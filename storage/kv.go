package storage

import "io"

// KV is the ordered map with atomic batches that State is built on. Keys are ordered bytewise. All
// methods except Close are safe for concurrent use. Package storagetest tests implementations
// through Log and State.
type KV interface {
	LogKV
	KVStager
	// Snapshot returns a view of the current content. The caller must close it.
	Snapshot() KVSnapshot
	// SnapshotRange is like Snapshot, for the keys in [lower, upper) only. It never delays flushes
	// or compactions, and Install does not change it, even in its own range. A read outside the
	// range returns ErrRange.
	SnapshotRange(lower, upper []byte) KVSnapshot
	// Durable returns a view of the data that is certain to survive a crash now. The caller must
	// close it. In a store with a synced log, the view may lack some data that was committed with
	// sync.
	Durable() (KVSnapshot, error)
	// Flush blocks until everything committed before the call is durable.
	Flush() error
}

// LogKV is the subset of KV that a Log needs. An implementation may rely on how the Log uses it: an
// entry's chunks are written once and in order, a group's entries have no gaps, and only a prefix
// or a suffix of them is deleted. An iterator may therefore look up each entry when it reaches it.
type LogKV interface {
	KVReader
	// NewBatch returns an empty batch with capacity for size bytes.
	NewBatch(size int) KVBatch
	// DiskBytes returns the store's size on disk.
	DiskBytes() int64
	// Fault returns the first failed write or sync, or fatal damage found in the background, or
	// nil. A fault is permanent: all later commits and flushes fail.
	Fault() error
	// Close releases the store. It does not sync.
	Close() error
}

// KVStager atomically replaces a key range with a stage: records collected outside the map. A group
// has at most one stage. Calls for one group must not be concurrent; calls for different groups may
// be.
type KVStager interface {
	// NewStage drops the group's current stage and returns an empty one.
	NewStage(g RaftGroupID) (KVStage, error)
	// Staged reports whether the group has a sealed stage.
	Staged(g RaftGroupID) bool
	// DropStage durably deletes the group's stage, sealed or not.
	DropStage(g RaftGroupID) error
	// Install atomically replaces the keys in [lower, upper) with the group's sealed stage, and
	// drops the stage. All staged keys must be in the range, and the range must not be written
	// during the call. Install returns when the change is durable. An earlier crash leaves the old
	// or the new content, and the stage may be gone. Without a sealed stage, Install returns
	// ErrNotFound.
	Install(g RaftGroupID, lower, upper []byte) error
}

// KVStage collects records, which the caller must add in ascending order. They are not visible in
// the map, and a crash loses them until the stage is sealed. A stage that was replaced or dropped
// returns ErrClosed.
type KVStage interface {
	// Add copies key and value.
	Add(key, value []byte) error
	// Seal makes the stage durable. No records can be added afterwards.
	Seal() error
	// Discard drops the stage.
	Discard() error
}

// KVReader reads the map. A read of damaged data returns a *CorruptError.
type KVReader interface {
	// Get returns the value without copying it. The value is valid until the closer is closed, and
	// must not be modified. For a missing key, Get returns ErrNotFound and no closer.
	Get(key []byte) ([]byte, io.Closer, error)
	// Iter returns an iterator over [lower, upper); a nil bound is unbounded. The iterator sees the
	// map as of the call, and must be closed.
	Iter(lower, upper []byte) (KVIter, error)
}

// KVIter is an iterator, not safe for concurrent use. Key and value are valid until it moves. A
// move returns false at the end or on failure; check Error.
type KVIter interface {
	First() bool
	Last() bool
	Next() bool
	SeekGE(key []byte) bool
	Key() []byte
	ValueAndErr() ([]byte, error)
	Error() error
	Close() error
}

// KVSnapshot is a KVReader whose content does not change.
type KVSnapshot interface {
	KVReader
	Close() error
}

// KVBatch collects writes; a later write overrides an earlier one. It is not safe for concurrent
// use.
type KVBatch interface {
	// Set reserves space for one record. The caller must fill in key and value before its next call
	// on the batch. This avoids a copy.
	Set(keyLen, valueLen int) (key, value []byte)
	Delete(key []byte)
	// DeleteRange deletes the keys in [lower, upper).
	DeleteRange(lower, upper []byte)
	// Len returns the size of the batch in bytes.
	Len() int
	// Commit applies the batch atomically and releases it. With sync, it blocks until this batch
	// and all earlier commits are durable. An empty batch does nothing, not even a sync. A failure
	// is ErrSync, and permanent.
	Commit(sync bool) error
	// Discard releases the batch without committing it.
	Discard()
}
