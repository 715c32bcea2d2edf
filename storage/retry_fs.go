package storage

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// retryFS stands between a store and the disk, and tells a read that fails for a while from a sector that
// is lost.
//
// A read that fails is repeated. If it goes on failing while the disk still writes and reads elsewhere, the
// bytes are lost: a sector that the disk cannot read, a block whose checksum btrfs or ZFS refuses. Zeros are
// returned in their place, block by block, so that the checksums of the stores name the record, and with it
// the group, that is damaged. Without that each start would end at the same place, and all other groups with
// it. While the whole disk fails, nothing is known to be lost: the caller gets the error.
type retryFS struct {
	vfs.FS
	dir     string // of the store; the disk is tried there
	store   string
	log     *slog.Logger
	probeMu sync.Mutex
}

const (
	firstReadRetryDelay = 5 * time.Millisecond // before the first repetition; four times as long before each next one
	readRetries         = 3
	firstOpenRetryDelay = 10 * time.Millisecond
	openRetryTimeout    = 5 * time.Second
	// diskProbeFile is written, synced, read and removed to see whether a disk works.
	diskProbeFile = "TRIAL"
)

// Open implements vfs.FS.
func (p *retryFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	return p.open(name, func() (vfs.File, error) { return p.FS.Open(name, o...) })
}

// OpenReadWrite implements vfs.FS.
func (p *retryFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	return p.open(name, func() (vfs.File, error) { return p.FS.OpenReadWrite(name, c, o...) })
}

// Create implements vfs.FS.
func (p *retryFS) Create(name string, c vfs.DiskWriteCategory) (f vfs.File, err error) {
	err = retryOpen(func() error { f, err = p.FS.Create(name, c); return err })
	return f, err
}

// OpenDir implements vfs.FS.
func (p *retryFS) OpenDir(name string) (f vfs.File, err error) {
	err = retryOpen(func() error { f, err = p.FS.OpenDir(name); return err })
	return f, err
}

// Unwrap implements vfs.FS.
func (p *retryFS) Unwrap() vfs.FS { return p.FS }

func (p *retryFS) open(name string, open func() (vfs.File, error)) (vfs.File, error) {
	var file vfs.File
	err := retryOpen(func() (err error) { file, err = open(); return err })
	if err != nil {
		return nil, err
	}
	return &retryFile{File: file, fs: p, name: name}, nil
}

// retryOpen repeats what fails because the process, or the machine, has too many files open at the moment.
func retryOpen(open func() error) error {
	end := time.Now().Add(openRetryTimeout)
	for pause := firstOpenRetryDelay; ; pause = min(2*pause, time.Second) {
		err := open()
		retriable := errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.EINTR)
		if !retriable || time.Now().Add(pause).After(end) {
			return err
		}
		time.Sleep(pause)
	}
}

// retryOnEINTR repeats a call that a signal interrupted: the Go runtime sends itself many.
func retryOnEINTR(call func() error) error {
	for {
		if err := call(); !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}

// diskWorks tells whether the disk writes and reads. A full one does, too.
func (p *retryFS) diskWorks() bool {
	p.probeMu.Lock()
	defer p.probeMu.Unlock()
	path := p.PathJoin(p.dir, diskProbeFile)
	f, err := p.FS.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return NoSpace(err)
	}
	_, err = f.Write([]byte(diskProbeFile))
	if err == nil {
		err = f.Sync()
	}
	err = errors.Join(err, f.Close())
	if err == nil {
		var text string
		if text, err = readSmallFile(p.FS, path); err == nil && text != diskProbeFile {
			err = errChecksum
		}
	}
	_ = p.Remove(path) // the next trial writes over it
	return err == nil || NoSpace(err)
}

// retryFile is a file that is read through a patientFS.
type retryFile struct {
	vfs.File
	fs         *retryFS
	name       string
	readOffset int64 // of Read

	mu         sync.Mutex
	lostBlocks map[int64]bool // blocks that were found lost, by their offsets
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
		f.fs.log.Error("a part of a file cannot be read, though the disk works: what it held is lost",
			"store", f.fs.store, "file", f.name, "at", bad[0], "blocks", len(bad), "error", err)
	}
	if base := f.fs.PathBase(f.name); len(bad) > 0 && !hasRecordChecksums(base) {
		return 0, &CorruptError{Store: f.fs.store, What: base, Err: fmt.Errorf("it cannot be read: %w", err)}
	}
	f.markLost(bad)
	return n, end
}

// hasRecordChecksums tells whether a store finds out by itself, record by record, that a file has zeros where something
// else was. Pebble takes them for the end of its manifest.
func hasRecordChecksums(name string) bool {
	return strings.HasSuffix(name, segmentSuffix) || strings.HasSuffix(name, ".sst") || name == witnessFile
}

// readByBlock reads what can be read, and returns the offsets of the blocks that cannot.
func (f *retryFile) readByBlock(p []byte, off int64) (n int, bad []int64, end error) {
	for n < len(p) {
		at := off + int64(n)
		block := at &^ (blockSize - 1)
		part := p[n:min(len(p), int(block+blockSize-off))]
		got, err := f.File.ReadAt(part, at)
		switch {
		case errors.Is(err, io.EOF):
			return n + got, bad, io.EOF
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
	for _, b := range blocks {
		if !f.lostBlocks[b] {
			return false
		}
	}
	return true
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

// hasLostBlock tells whether a block was found lost that has any of the n bytes at off.
func (f *retryFile) hasLostBlock(off, n int64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for b := range f.lostBlocks {
		if b < off+n && off < b+blockSize {
			return true
		}
	}
	return false
}

// fileHasLostBlock is lostWithin of a file that may be patient.
func fileHasLostBlock(f vfs.File, off, n int64) bool {
	p, ok := f.(*retryFile)
	return ok && p.hasLostBlock(off, n)
}
