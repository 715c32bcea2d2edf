package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// WitnessFile is the name of the file that records how far a store's data is known to be durable.
const WitnessFile = "SYNCED"

// SyncWitness stores a sequence number in a separate file. For the log, it is the number of the last synced frame. For
// the state, it is the number of the last flushed batch.
//
// A store's file may end in a wrong checksum for two reasons: a power loss tore the last write, or complete data was damaged later.
// The store's own files cannot show which happened. In Pebble's manifest, for example, a damaged record looks like a torn end, and
// the tables that it lists would silently disappear. The witness's number reveals such a loss of durable data.
//
// The log updates the witness file after each sync. It does not sync the witness file, because that would double the cost. If the
// process is killed, the number is exact. After a power loss, the number is from the kernel's last write-back, and is still a valid
// lower bound. The state syncs the file, because flushes are rare.
type SyncWitness struct {
	mu   sync.Mutex
	File vfs.File
	Seq  uint64

	syncedSeq uint64 // the value that survives a power loss
}

const witnessSize = 8 + 4

// OpenWitness opens or creates a folder's witness file. The recorded sequence number is zero if the file is new or torn.
func OpenWitness(fs FS, dir string) (*SyncWitness, error) {
	f, err := fs.OpenReadWrite(fs.PathJoin(dir, WitnessFile), vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, fmt.Errorf("open witness: %w", err)
	}
	w := &SyncWitness{File: f}
	var b [witnessSize]byte
	n, err := f.ReadAt(b[:], 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, errors.Join(fmt.Errorf("read witness: %w", err), f.Close())
	}
	if n == witnessSize && binary.BigEndian.Uint32(b[8:]) == crc32.Checksum(b[:8], castagnoli) {
		w.Seq = binary.BigEndian.Uint64(b[:])
	}
	return w, nil
}

// Record raises the recorded sequence number to seq. Calls may arrive out of order.
func (w *SyncWitness) Record(seq uint64) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if seq <= w.Seq {
		return nil
	}
	w.Seq = seq
	var b [witnessSize]byte
	binary.BigEndian.PutUint64(b[:], seq)
	binary.BigEndian.PutUint32(b[8:], crc32.Checksum(b[:8], castagnoli))
	if _, err := w.File.WriteAt(b[:], 0); err != nil {
		return &FileError{Op: "write", Name: WitnessFile, Err: err}
	}
	return nil
}

// recordAndSync records the number of a flush, and syncs the file.
func (w *SyncWitness) recordAndSync(seq uint64) {
	_ = w.Record(seq) // failStopFS records a failure as the fault
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.syncedSeq != w.Seq {
		_ = w.File.Sync() // as above
		w.syncedSeq = w.Seq
	}
}

// check returns a CorruptError if next, the database's next sequence number, shows that durable
// batches are missing.
func (w *SyncWitness) check(store string, next uint64) error {
	if next > w.Seq {
		return nil
	}
	return &CorruptError{
		Store: store, What: "database",
		Err: fmt.Errorf("the database ends before sequence number %d, but number %d was synced", next, w.Seq),
	}
}

// Close closes the file. It does nothing if w is nil.
func (w *SyncWitness) Close() error {
	if w == nil {
		return nil
	}
	return w.File.Close()
}
