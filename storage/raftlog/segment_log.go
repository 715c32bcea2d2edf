package raftlog

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/waystation/waystation/internal/cpulabel"
	"github.com/waystation/waystation/storage"
)

// segmentLog implements LogKV with append-only segment files. Memory holds the location of each
// entry, and the small records (segment_index.go).
//
// A commit appends one frame to the newest segment, with at most one sync
// (segment_format.go). Entries are read from where they were written (segment_read.go).
//
// Segments are removed oldest first, so the files on disk are always a suffix of the history, and
// replaying them restores the index (segment_open.go). A segment is removed once it has no live
// entry; its small records are rewritten first. If a few long-lived entries keep many segments,
// those entries are rewritten too (segment_relocate.go). Removing files and copying entries can
// wait, so they run beside the commits (segment_cleanup.go, segment_retired.go).
type segmentLog struct {
	fs           storage.FS
	dir          string
	segmentBytes int64 // a frame that would exceed this size starts a new segment
	log          *slog.Logger
	faults       storage.FaultRecorder
	observeSync  func(time.Duration)
	// onDamage is called for each damaged entry that relocation finds.
	onDamage      func(storage.Damage)
	newNonce      func() uint64
	onRealDisk    bool
	cleanupWanted chan struct{}
	formatRaised  bool // the folder has storage.DetachedLogFormat; used by open and Log.Detach only

	// writeMu serializes writers, and is held during IO. Readers need none of the fields that it
	// guards.
	writeMu      sync.Mutex
	lastSeq      uint64 // the last frame that was written
	durableSeq   uint64 // the last frame that was synced
	syncDelayer  syncDelayer
	witness      *storage.SyncWitness
	retiring     []retiringSegment
	closed       bool
	blocks       *blockWriter
	encoder      frameEncoder
	sectorFrames sectorFrames
	gap          frameGap // used during replay only
	freeBatches  storage.FreeList[segmentBatch]
	// relocationDebt is how many bytes the relocation is behind the commits, while the log is too
	// sparse.
	relocationDebt int64

	removeMu sync.Mutex // serializes the removal of files, and is held during IO; commits never take it

	mu             sync.RWMutex // guards the fields that readers use; never held during IO
	index          *segmentIndex
	segments       []*segment    // from the oldest needed segment to the active one
	recycled       []retiredFile // oldest first
	unusedRecycled int           // how many of the recycled files were already there after the last cleanup
	removing       []retiredFile
	detached       map[uint32]*detachedFile // by segment number (segment_detached.go)
	openDetached   []*detachedFile          // in the order in which they were opened
	retiredBytes   int64                    // size of the retiring, detached, recycled and removing files
	scrubBelow     uint32                   // segments below this number must be removed (segment_scrub.go)

	chunkCache chunkCache
	readAhead  storage.ReadAhead
}

// newSegmentLog returns a log that is not open yet. The caller must set observeSync and onDamage.
func newSegmentLog(c *LogConfig, faults storage.FaultRecorder) *segmentLog {
	l := &segmentLog{
		fs: &storage.RetryFS{FS: cmp.Or(c.FS, storage.RealDisk()), Dir: c.Dir, Store: "log", Log: c.Logger}, syncDelayer: findSyncDelayer(c.FS),
		dir: c.Dir, segmentBytes: c.SegmentBytes, log: c.Logger, faults: faults, newNonce: c.Nonce, index: newSegmentIndex(),
		blocks: newBlockWriter(c.SegmentBytes / 16), cleanupWanted: make(chan struct{}, 1), detached: map[uint32]*detachedFile{},
		encoder: frameEncoder{encoders: make([]cpulabel.Label, max(c.Encoders, 0))},
	}
	if l.newNonce == nil {
		l.newNonce = randomNonce
	}
	return l
}

func randomNonce() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return binary.BigEndian.Uint64(b[:])
}

func (l *segmentLog) active() *segment { return l.segments[len(l.segments)-1] }

// commit writes a batch as one frame. A sync also covers all earlier frames.
func (l *segmentLog) commit(b *segmentBatch, sync bool) error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if err := l.checkWritable(); err != nil {
		return err
	}
	if len(b.ops) == 0 {
		return nil
	}
	err := l.relocateIfBehind(int64(b.Len()))
	if err == nil {
		err = l.relocateSmallRecords()
	}
	if err == nil {
		err = l.writeFrame(b, sync)
	}
	if err == nil && sync {
		err = l.syncAndRetire()
	}
	if err != nil {
		return l.faults.Set(fmt.Errorf("commit: %w", err))
	}
	l.requestCleanupIfUseful()
	return nil
}

func (l *segmentLog) checkWritable() error {
	if err := l.faults.Get(); err != nil {
		return err
	}
	if l.closed {
		return storage.ErrClosed
	}
	return nil
}

// writeFrame appends a frame, rotating the segment if it is full, and updates the index. With sync
// it tries to make the frame durable in the same system call.
func (l *segmentLog) writeFrame(b *segmentBatch, sync bool) error {
	s := l.active()
	if s.end.Load() > firstFrameOffset && s.end.Load()+int64(b.Len()) > l.segmentBytes {
		next, err := l.rotate()
		if err != nil {
			return err
		}
		s = next
	}
	f := segmentFrame{seq: l.lastSeq + 1, syncedSeq: l.durableSeq, off: uint32(s.end.Load()), oldestNeeded: l.oldestNeeded()}
	if o, ok := l.sectorFrames.groupsOp(f.seq); ok {
		b.ops = append(b.ops, o)
	}
	if err := b.describe(&f, s.header.nonce); err != nil {
		return err
	}
	s.allocate(f.end(), l.segmentBytes)
	if err := s.zeroFill(int64(f.off), f.end()); err != nil {
		return &storage.FileError{Op: "write", Name: s.path, Err: err}
	}
	through := writeThrough{segment: s, delayer: l.syncDelayer, enabled: sync && l.durableSeq == l.lastSeq && l.blocks.fitsOneWrite(int(f.end()-int64(f.off)))}
	l.blocks.begin(&through, s.parallelWriter(), int64(f.off))
	l.encoder.encode(l.blocks, b, &f, s.header.nonce)
	if err := l.blocks.finish(); err != nil {
		return &storage.FileError{Op: "write", Name: s.path, Err: err}
	}
	l.lastSeq = f.seq
	l.sectorFrames.add(&f)
	if through.durable {
		l.durableSeq = l.lastSeq
		l.observeSync(through.syncDuration)
	}
	s.end.Store(f.end())
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.index.apply(s.header.number, f.bodyOffset(), &f)
}

// oldestNeeded returns the oldest needed segment. Each frame records it, which allows older
// segments to be removed.
func (l *segmentLog) oldestNeeded() uint32 { return l.segments[0].header.number }

// sync makes all written frames durable.
func (l *segmentLog) sync(observe func(time.Duration)) error {
	if l.durableSeq != l.lastSeq {
		s := l.active()
		begin := time.Now()
		if err := storage.RetryOnEINTR(s.file.SyncData); err != nil {
			return &storage.FileError{Op: "sync", Name: s.path, Err: err}
		}
		observe(time.Since(begin))
		l.durableSeq = l.lastSeq
	}
	return l.witness.Record(l.lastSeq)
}

// rotate starts the next segment. It syncs the current one first, because the new header records
// where that segment ends, and replay treats anything missing before that end as damage.
func (l *segmentLog) rotate() (*segment, error) {
	if err := l.sync(func(time.Duration) {}); err != nil {
		return nil, err
	}
	last := l.active()
	s, err := l.createSegment(segmentHeader{
		number: last.header.number + 1, oldestNeeded: l.oldestNeeded(), prevEnd: uint32(last.end.Load()),
		nonce: l.newNonce(), firstSeq: l.lastSeq + 1,
	})
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.segments = append(l.segments, s)
	return s, nil
}

// DiskBytes implements LogKV.
func (l *segmentLog) DiskBytes() int64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	total := l.retiredBytes
	for _, s := range l.segments {
		total += s.end.Load()
	}
	return total
}

// Fault implements LogKV.
func (l *segmentLog) Fault() error { return l.faults.Get() }

// Close implements LogKV. It does not sync.
func (l *segmentLog) Close() error {
	l.removeMu.Lock()
	defer l.removeMu.Unlock()
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if l.closed {
		return storage.ErrClosed
	}
	l.closed = true
	return l.faults.FaultOr(l.closeFiles())
}

// closeFiles closes all files. An error is a fault, because written data may have been lost.
func (l *segmentLog) closeFiles() error {
	l.mu.Lock()
	all := l.segments
	for _, f := range l.openDetached {
		all = append(all, f.open)
	}
	l.segments, l.detached, l.openDetached = nil, nil, nil
	l.mu.Unlock()
	var errs []error
	for _, s := range all {
		errs = append(errs, s.release())
	}
	for _, x := range l.retiring {
		errs = append(errs, x.segment.release())
	}
	errs = append(errs, l.witness.Close())
	if err := errors.Join(errs...); err != nil {
		return l.faults.Set(fmt.Errorf("close: %w", err))
	}
	return nil
}
