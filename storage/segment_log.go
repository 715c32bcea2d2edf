package storage

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// segmentLog is what a Log stands on: a LogKV of segment files. What a commit brings is written once,
// at the end of the newest file, and read from there. In memory is where each entry lies, and the
// small records.
//
// A commit is one write and, if asked for, one sync. Segments go from the oldest on, so that what is
// on disk is always the end of one history, and replaying it needs no more than that. A segment goes
// once no entry in it is alive; its small records are written again before. Where a few entries that
// live long hold many segments back, these are written again too (segment_carry.go).
type segmentLog struct {
	fs           FS
	dir          string
	segmentBytes int64 // a segment that is longer is followed by the next one
	log          *slog.Logger
	faults       *faultLatch
	observeSync  func(time.Duration)
	// onDamage is told of groups whose entries turn out to be onDamage when they are carried.
	onDamage func(Damage)
	newNonce func() uint64

	// writeMu is held by the one who writes, also while the disk works: it is the queue for the
	// file's end. What it guards no reader needs.
	writeMu      sync.Mutex
	lastSeq      uint64 // of the last frame
	durableSeq   uint64 // the last frame that was synced
	syncDelayer  syncDelayer
	witness      *syncWitness
	recycled     []recycledFile
	retiring     []retiringSegment
	closed       bool
	blocks       *blockWriter
	sectorFrames sectorFrames
	gap          frameGap // while frames are replayed
	freeBatches  freeList[segmentBatch]

	mu           sync.RWMutex // of what readers look at; never held while the disk works
	index        *segmentIndex
	segments     []*segment // from the oldest that is needed to the one that is written
	retiredBytes int64      // bytes of spares and of what leaves

	chunkCache chunkCache
}

// segmentConfig is what a segmentLog needs of a LogConfig.
type segmentConfig struct {
	fs           FS
	dir          string
	segmentBytes int64
	log          *slog.Logger
	faults       *faultLatch
	observeSync  func(time.Duration)
	onDamage     func(Damage)
	nonce        func() uint64 // nil: random
}

func newSegmentLog(c segmentConfig) *segmentLog {
	l := &segmentLog{
		fs: c.fs, dir: c.dir, segmentBytes: c.segmentBytes, log: c.log, faults: c.faults,
		observeSync: c.observeSync, onDamage: c.onDamage, newNonce: c.nonce, index: newSegmentIndex(),
		blocks: newBlockWriter(c.segmentBytes / 16),
	}
	if l.fs == nil {
		l.fs = vfs.Default
	}
	l.syncDelayer = findSyncDelayer(l.fs)
	l.fs = &retryFS{FS: l.fs, dir: l.dir, store: "log", log: l.log}
	if l.newNonce == nil {
		l.newNonce = randomNonce
	}
	if l.observeSync == nil {
		l.observeSync = func(time.Duration) {}
	}
	return l
}

func randomNonce() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return binary.BigEndian.Uint64(b[:])
}

func (l *segmentLog) active() *segment { return l.segments[len(l.segments)-1] }

// commit writes a batch as one frame. Whoever waits for a sync waits for all frames before.
func (l *segmentLog) commit(b *segmentBatch, sync bool) error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if err := l.checkWritable(); err != nil {
		return err
	}
	if len(b.ops) == 0 {
		return nil
	}
	if err := b.finishOps(); err != nil {
		return err
	}
	err := l.relocate(int64(b.Len()))
	if err == nil {
		err = l.writeFrame(b, sync)
	}
	if err == nil && sync {
		err = l.sync(l.observeSync)
	}
	if err == nil && sync {
		err = l.retireSegments()
	}
	if err != nil {
		return l.faults.set(fmt.Errorf("commit: %w", err))
	}
	return nil
}

func (l *segmentLog) checkWritable() error {
	if err := l.faults.get(); err != nil {
		return err
	}
	if l.closed {
		return ErrClosed
	}
	return nil
}

// writeFrame appends a frame to the newest segment, or to a new one, and makes it seen. With sync it is
// durable at once, if that can be.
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
	if err := b.seal(&f, s.header.nonce); err != nil {
		return err
	}
	s.allocate(f.end(), l.segmentBytes)
	if err := s.zeroFill(int64(f.off), f.end()); err != nil {
		return &fileError{"write", s.path, err}
	}
	through := writeThrough{segment: s, delayer: l.syncDelayer, enabled: sync && l.durableSeq == l.lastSeq && l.blocks.fitsOneWrite(len(b.frameBytes()))}
	if err := l.blocks.write(&through, b.frameBytes(), int64(f.off)); err != nil {
		return &fileError{"write", s.path, err}
	}
	l.lastSeq = f.seq
	l.sectorFrames.add(&f)
	if through.durable {
		l.durableSeq = l.lastSeq
		l.observeSync(through.took)
	}
	s.end.Store(f.end())
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.index.apply(s.header.number, f.bodyOffset(), &f)
}

// oldestNeeded is the oldestNeeded segment that is needed, which each frame says: what is older may then go.
func (l *segmentLog) oldestNeeded() uint32 { return l.segments[0].header.number }

// sync makes all frames durable that were written.
func (l *segmentLog) sync(observe func(time.Duration)) error {
	if l.durableSeq != l.lastSeq {
		s := l.active()
		begin := time.Now()
		if err := retryOnEINTR(s.file.SyncData); err != nil {
			return &fileError{"sync", s.path, err}
		}
		observe(time.Since(begin))
		l.durableSeq = l.lastSeq
	}
	return l.witness.record(l.lastSeq)
}

// rotate begins the next segment. What the one before has is durable first: its end is written down
// in the next one's header, and up to there nothing of it may be missing from then on.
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

// DiskBytes is what all files hold.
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
func (l *segmentLog) Fault() error { return l.faults.get() }

// Close makes nothing durable that was not.
func (l *segmentLog) Close() error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if l.closed {
		return ErrClosed
	}
	l.closed = true
	return l.faults.faultOr(l.closeFiles())
}

// closeFiles closes what is open. A file that cannot be closed may not hold what was written to it.
func (l *segmentLog) closeFiles() error {
	l.mu.Lock()
	all := l.segments
	l.segments = nil
	l.mu.Unlock()
	var errs []error
	for _, s := range all {
		errs = append(errs, s.release())
	}
	for _, x := range l.retiring {
		errs = append(errs, x.segment.release())
	}
	errs = append(errs, l.witness.close())
	if err := errors.Join(errs...); err != nil {
		return l.faults.set(fmt.Errorf("close: %w", err))
	}
	return nil
}
