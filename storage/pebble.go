package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
)

// pebbleKV implements KV with Pebble.
type pebbleKV struct {
	name          string // for errors
	db            *pebble.DB
	cache         *pebble.Cache
	faults        *faultLatch
	witness       *SyncWitness
	lastCommitSeq atomic.Uint64 // Pebble's sequence number of the last commit
	closed        atomic.Bool
	freeBatches   FreeList[pebbleBatch] // Pebble's own pool drops buffers over 1 MiB

	releasePending atomic.Bool // true while a call of deleteReleasedTables is scheduled
	releaseMu      sync.Mutex  // prevents closing db while deleteReleasedTables runs

	// Commits are close to a stall above these values.
	busyMemTableBytes uint64
	busySublevels     int32

	dir           string
	readFS        FS
	readerOptions sstable.ReaderOptions

	installMu         sync.Mutex // serializes Install
	stages            pebbleStages
	maxStageFileBytes int
	writerOptions     sstable.WriterOptions
}

func (p *pebbleKV) Get(key []byte) ([]byte, io.Closer, error) {
	return p.get(p.db, key)
}

func (p *pebbleKV) get(r pebble.Reader, key []byte) ([]byte, io.Closer, error) {
	v, closer, err := r.Get(key)
	if err == nil {
		if err = p.faults.Get(); err != nil {
			_ = closer.Close()
			return nil, nil, err
		}
		return v, closer, nil
	}
	return nil, nil, p.readErr(key, err)
}

func (p *pebbleKV) open(dir string, o *pebble.Options) error {
	p.dir, p.readFS, p.readerOptions = dir, o.FS, o.MakeReaderOptions()
	p.busyMemTableBytes = uint64(o.MemTableStopWritesThreshold-1) * o.MemTableSize
	p.busySublevels = int32(o.L0StopWritesThreshold / 2)
	err := p.stages.load(o.FS, dir)
	if err == nil {
		if p.db, err = pebble.Open(dir, o); err != nil && p.faults.watcher != nil {
			p.faults.watcher.compactions.cleanUpFailedOpen()
		}
	}
	if err != nil && (pebble.IsCorruptionError(err) || optionsDamaged(err) || tableLost(err) || manifestLost(err)) {
		err = &CorruptError{Store: p.name, What: "database", Err: err}
	}
	if err != nil {
		return p.faults.FaultOr(err)
	}
	p.maxStageFileBytes, p.writerOptions = stageFileBytes, o.MakeWriterOptions(lowestLevel, p.db.TableFormat())
	if err = p.faults.FaultOr(p.checkWitness(dir, o)); err != nil {
		_ = p.witness.Close()
		_ = p.db.Close() // the first error is more useful
	}
	return err
}

// optionsDamaged recognizes Pebble's error for a name in its OPTIONS file that differs from ours.
// Our names have never changed, so the file is damaged.
func optionsDamaged(err error) bool { return strings.Contains(err.Error(), "name from file") }

// tableLost recognizes Pebble's errors for a table that is missing, or has another size than its manifest says.
// A table enters the manifest only after it was synced, so neither a crash nor a full disk causes that.
func tableLost(err error) bool {
	return strings.Contains(err.Error(), "(type sstable) unknown to the objstorage provider") || strings.Contains(err.Error(), "object size mismatch")
}

// manifestLost recognizes Pebble's error for a missing manifest. Pebble syncs a manifest before it makes it the current one.
func manifestLost(err error) bool {
	return errors.Is(err, fs.ErrNotExist) && strings.Contains(err.Error(), "could not open manifest file")
}

// checkWitness opens the witness, and checks that the database has lost no flushed commit.
func (p *pebbleKV) checkWitness(dir string, o *pebble.Options) error {
	w, err := OpenWitness(o.FS, dir)
	if err != nil {
		return err
	}
	p.witness = w
	next, err := p.nextSeqNum()
	if err != nil {
		return err
	}
	return w.check(p.name, next)
}

// nextSeqNum finds Pebble's next sequence number by committing the deletion of an unused key.
func (p *pebbleKV) nextSeqNum() (uint64, error) {
	b := p.db.NewBatch()
	defer func() { _ = b.Close() }()
	if err := b.Delete([]byte{0}, nil); err != nil { // shorter than any real key; Pebble cannot flush an empty key
		return 0, err
	}
	if err := p.db.Apply(b, pebble.NoSync); err != nil {
		return 0, err
	}
	return uint64(b.SeqNum()), nil
}

// readErr converts a Pebble error to one of this package. A CorruptError gets the key that was
// read.
func (p *pebbleKV) readErr(key []byte, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, pebble.ErrNotFound):
		return ErrNotFound
	case pebble.IsCorruptionError(err), errors.Is(err, ErrCorrupt):
		return &CorruptError{Store: p.name, Key: append([]byte(nil), key...), Err: err}
	}
	return err
}

func (p *pebbleKV) Iter(lower, upper []byte) (KVIter, error) {
	return p.iter(p.db, &pebble.IterOptions{LowerBound: lower, UpperBound: upper})
}

func (p *pebbleKV) iter(r pebble.Reader, o *pebble.IterOptions) (KVIter, error) {
	it, err := r.NewIter(o)
	if err != nil {
		return nil, p.readErr(o.LowerBound, err)
	}
	return &pebbleIter{Iterator: it, kv: p, errorKey: o.LowerBound}, nil
}

// pebbleIter wraps a Pebble iterator, and adds its position to errors.
type pebbleIter struct {
	*pebble.Iterator
	kv       *pebbleKV
	errorKey []byte // the last key that was read or sought
	buf      []byte
}

func (i *pebbleIter) Next() bool {
	i.buf = append(i.buf[:0], i.Key()...)
	i.errorKey = i.buf
	return i.Iterator.Next()
}

func (i *pebbleIter) SeekGE(key []byte) bool {
	i.errorKey = key
	return i.Iterator.SeekGE(key)
}

func (i *pebbleIter) ValueAndErr() ([]byte, error) {
	v, err := i.Iterator.ValueAndErr()
	if err == nil {
		err = i.kv.faults.Get()
	}
	return v, i.kv.readErr(i.Key(), err)
}

func (i *pebbleIter) Error() error { return i.kv.readErr(i.errorKey, i.Iterator.Error()) }

func (i *pebbleIter) Close() error { return i.kv.readErr(i.errorKey, i.Iterator.Close()) }

func (p *pebbleKV) Flush() error {
	if err := p.faults.Get(); err != nil {
		return err
	}
	last := p.lastCommitSeq.Load()
	if err := p.db.Flush(); err != nil {
		return p.faults.Set(fmt.Errorf("flush: %w", err))
	}
	p.witness.recordAndSync(last)
	return p.faults.Get()
}

// recordCommit raises lastCommitSeq, which the next flush writes to the witness.
func (p *pebbleKV) recordCommit(seq uint64) {
	for {
		old := p.lastCommitSeq.Load()
		if seq <= old || p.lastCommitSeq.CompareAndSwap(old, seq) {
			return
		}
	}
}

// DiskBytes returns zero after Close, because a metrics scrape may still arrive.
func (p *pebbleKV) DiskBytes() int64 {
	if p.closed.Load() {
		return 0
	}
	return int64(p.db.Metrics().DiskSpaceUsage())
}

func (p *pebbleKV) Fault() error { return p.faults.Get() }

// Close closes the database, even after a fault, which it then returns.
func (p *pebbleKV) Close() error {
	if p.closed.Swap(true) {
		return ErrClosed
	}
	p.faults.watcher.close()
	p.stages.stop()
	p.freeBatches.close()
	defer p.cache.Unref()
	p.releaseMu.Lock()
	defer p.releaseMu.Unlock()
	return p.faults.FaultOr(errors.Join(p.db.Close(), p.witness.Close()))
}
