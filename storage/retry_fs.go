package storage

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/internal/cadence"
)

// RetryFS wraps the disk, retries failed attempts to read or open a file, and distinguishes a transient error from a lost sector.
//
// A read may keep failing although the disk can still write and read another file. The requested bytes then count as lost. The
// cause is a bad sector, or a checksum failure in btrfs or ZFS. RetryFS returns zeros for each lost block, so that the store's own
// checksums identify the damaged record and its group. Without the zeros, every start of the node would fail at the same offset,
// and the undamaged groups could not run either. If the whole disk fails, nothing counts as lost, and the caller gets the error.
type RetryFS struct {
	vfs.FS
	Dir     string // the store's folder, where the probe file is written
	Store   string
	Log     *slog.Logger
	probeMu sync.Mutex
}

const (
	firstReadRetryDelay = 5 * time.Millisecond // multiplied by four for each further retry
	readRetries         = 3
	firstOpenRetryDelay = 10 * time.Millisecond
	openRetryTimeout    = 5 * time.Second
	// diskProbeFile is written, synced, read and removed to check that the disk works.
	diskProbeFile = "TRIAL"
)

// Open implements vfs.FS.
func (p *RetryFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	return p.open(name, func() (vfs.File, error) { return p.FS.Open(name, o...) })
}

// OpenReadWrite implements vfs.FS.
func (p *RetryFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	return p.open(name, func() (vfs.File, error) { return p.FS.OpenReadWrite(name, c, o...) })
}

// Create implements vfs.FS.
func (p *RetryFS) Create(name string, c vfs.DiskWriteCategory) (f vfs.File, err error) {
	err = retryOpen(func() error { f, err = p.FS.Create(name, c); return err })
	return f, err
}

// OpenDir implements vfs.FS.
func (p *RetryFS) OpenDir(name string) (f vfs.File, err error) {
	err = retryOpen(func() error { f, err = p.FS.OpenDir(name); return err })
	return f, err
}

// Unwrap implements vfs.FS.
func (p *RetryFS) Unwrap() vfs.FS { return p.FS }

func (p *RetryFS) open(name string, open func() (vfs.File, error)) (vfs.File, error) {
	var file vfs.File
	err := retryOpen(func() (err error) { file, err = open(); return err })
	if err != nil {
		return nil, err
	}
	return &retryFile{File: file, fs: p, name: name}, nil
}

// retryOpen retries an open that is interrupted, or that fails because the process or the machine
// has too many open files.
func retryOpen(open func() error) error {
	end := time.Now().Add(openRetryTimeout)
	for backoff := (cadence.Backoff{Min: firstOpenRetryDelay, Max: time.Second}); ; {
		err, pause := open(), backoff.Next()
		retriable := errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.EINTR)
		if !retriable || time.Now().Add(pause).After(end) {
			return err
		}
		time.Sleep(pause)
	}
}

// RetryOnEINTR retries a call that a signal interrupted. The Go runtime sends itself many signals.
func RetryOnEINTR(call func() error) error {
	for {
		if err := call(); !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}

// diskWorks reports whether the disk can write and read a file. A full disk counts as working.
func (p *RetryFS) diskWorks() bool {
	p.probeMu.Lock()
	defer p.probeMu.Unlock()
	path := p.PathJoin(p.Dir, diskProbeFile)
	f, err := p.FS.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return IsNoSpace(err)
	}
	_, err = f.Write([]byte(diskProbeFile))
	if err == nil {
		err = f.Sync()
	}
	err = errors.Join(err, f.Close())
	if err == nil {
		var text string
		if text, err = readSmallFile(p.FS, path); err == nil && text != diskProbeFile {
			err = ErrChecksum
		}
	}
	_ = p.Remove(path) // if this fails, the next probe overwrites the file
	return err == nil || IsNoSpace(err)
}

type retryFile struct {
	vfs.File
	fs         *RetryFS
	name       string
	readOffset int64

	mu         sync.Mutex
	lostBlocks map[int64]bool // offsets of the blocks known to be lost
}

// Read implements io.Reader.
func (f *retryFile) Read(p []byte) (int, error) {
	n, err := f.ReadAt(p, f.readOffset)
	f.readOffset += int64(n)
	if n > 0 && errors.Is(err, io.EOF) {
		err = nil
	}
	return n, err
}

// ReadAt implements io.ReaderAt. Lost blocks read as zeros.
func (f *retryFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	if err == nil || errors.Is(err, io.EOF) {
		return n, err
	}
	if f.hasLostBlock(off, int64(len(p))) {
		if n, bad, end := f.readByBlock(p, off); f.allKnownLost(bad) {
			return n, end
		}
	}
	for i := range readRetries {
		time.Sleep(firstReadRetryDelay << (2 * i))
		if n, err = f.File.ReadAt(p, off); err == nil || errors.Is(err, io.EOF) {
			return n, err
		}
	}
	if !isSectorError(err) || !f.fs.diskWorks() {
		return 0, err
	}
	n, bad, end := f.readByBlock(p, off)
	if len(bad) > 0 {
		f.fs.Log.Error("a part of a file cannot be read, though the disk works: what it held is lost",
			"store", f.fs.Store, "file", f.name, "at", bad[0], "blocks", len(bad), "error", err)
	}
	if base := f.fs.PathBase(f.name); len(bad) > 0 && !hasRecordChecksums(base) {
		return 0, &CorruptError{Store: f.fs.Store, What: base, Err: fmt.Errorf("it cannot be read: %w", err)}
	}
	f.markLost(bad)
	return n, end
}

// hasRecordChecksums reports whether the store detects zeroed blocks in this file by itself. In its
// manifest, Pebble would mistake zeros for the end.
func hasRecordChecksums(name string) bool {
	return strings.HasSuffix(name, SegmentSuffix) || strings.HasSuffix(name, ".sst") || name == WitnessFile
}

// readByBlock reads p one block at a time. It zeroes the unreadable blocks and returns their
// offsets.
func (f *retryFile) readByBlock(p []byte, off int64) (n int, bad []int64, end error) {
	for n < len(p) {
		at := off + int64(n)
		block := at &^ (BlockSize - 1)
		part := p[n:min(len(p), int(block+BlockSize-off))]
		got, err := f.File.ReadAt(part, at)
		switch {
		case errors.Is(err, io.EOF):
			return n + got, bad, io.EOF
		case isPassingError(err):
			return 0, nil, err
		case err != nil:
			clear(part)
			bad = append(bad, block)
		}
		n += len(part)
	}
	return n, bad, nil
}

func (f *retryFile) allKnownLost(blocks []int64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return !slices.ContainsFunc(blocks, func(b int64) bool { return !f.lostBlocks[b] })
}

func (f *retryFile) markLost(blocks []int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.lostBlocks == nil {
		f.lostBlocks = map[int64]bool{}
	}
	for _, b := range blocks {
		f.lostBlocks[b] = true
	}
}

// hasLostBlock reports whether a block known to be lost overlaps the n bytes at off.
func (f *retryFile) hasLostBlock(off, n int64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for b := range f.lostBlocks {
		if b < off+n && off < b+BlockSize {
			return true
		}
	}
	return false
}

// FileHasLostBlock reports whether a block in this range of the file was unreadable, so that a RetryFS has returned zeros for it.
func FileHasLostBlock(f vfs.File, off, n int64) bool {
	p, ok := f.(*retryFile)
	return ok && p.hasLostBlock(off, n)
}

// SegmentSuffix is the file name extension of the log's segment files.
const SegmentSuffix = ".seg"

// BlockSize is the unit and alignment of writes. Every disk accepts it for direct IO.
const BlockSize = 4096
