package storage

import (
	"math"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// ReadAheadBytes is the size of the pieces in which a file is read ahead. A piece is small for two reasons: Linux truncates
	// requests above the device's largest transfer size, and a queued write must wait for the whole piece.
	ReadAheadBytes = 256 << 10
	// readsBeforeReadAhead is how many reads of one piece trigger read-ahead. After that many, the whole piece is likely to be needed.
	readsBeforeReadAhead = 3
	// At most readAheadFactor bytes are read ahead for each byte that a caller reads. One repository's packets are spread over the whole
	// file. So without this limit, reading a few repositories would request all pieces at once, and fill the disk's queue.
	readAheadFactor = 4
	// maxSmallRead is the size of the largest read that can trigger read-ahead. Larger reads are efficient without it.
	maxSmallRead = ReadAheadBytes / 4
	// After the time readAheadMemory without a read, a file's pieces may be read ahead again, for example for another consumer group.
	readAheadMemory = time.Minute
)

// ReadAhead asks the kernel to load a piece of a file into the page cache after several small reads of that piece.
// The kernel's own read-ahead does not help with a backlog: the whole file is read, but lane by lane instead of
// sequentially.
//
// Each piece is requested only once. So even if the page cache drops the pieces before they are used, the waste is at most one
// extra read of the file. The request is only a hint, so a read succeeds even if another part of its piece is damaged. A store has
// one ReadAhead, which is safe for concurrent use.
type ReadAhead struct {
	mu     sync.Mutex
	credit int64 // the number of bytes that may be read ahead now
}

// FilePieces counts how often each piece of one file has been read. ReadAhead.mu guards it.
type FilePieces struct {
	reads    map[int64]int // the read count per piece offset; negative once the piece has been read ahead
	lastRead time.Time
}

// Observe counts a read of n bytes at the given offset. Any read-ahead stays within the range [from, to) of the file.
func (r *ReadAhead) Observe(file vfs.File, pieces *FilePieces, off int64, n int, from, to int64) {
	piece := off - (off-from)%ReadAheadBytes
	if size := min(ReadAheadBytes, to-piece); n <= maxSmallRead && size > 0 && r.isDue(pieces, piece, size, n) {
		_ = file.Prefetch(piece, size) // ignore the error, because the actual reads report any disk error
	}
}

func (r *ReadAhead) isDue(f *FilePieces, piece, size int64, n int) bool {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(f.lastRead) > readAheadMemory {
		f.reads = map[int64]int{}
	}
	f.lastRead, r.credit = now, min(r.credit+readAheadFactor*int64(n), 2*ReadAheadBytes)
	if f.reads[piece]++; f.reads[piece] < readsBeforeReadAhead || r.credit < size {
		return false
	}
	f.reads[piece], r.credit = math.MinInt, r.credit-size
	return true
}

// readAheadFS adds read-ahead to Pebble's table files. They hold payloads from the log, and adjacent payloads are often read together.
type readAheadFS struct {
	vfs.FS
	ahead ReadAhead
}

// Open implements vfs.FS.
func (fs *readAheadFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	file, err := fs.FS.Open(name, o...)
	if err != nil || !strings.HasSuffix(name, ".sst") {
		return file, err
	}
	return &readAheadFile{File: file, ahead: &fs.ahead}, nil
}

// Unwrap implements vfs.FS.
func (fs *readAheadFS) Unwrap() vfs.FS { return fs.FS }

type readAheadFile struct {
	vfs.File
	ahead  *ReadAhead
	pieces FilePieces
}

// ReadAt implements io.ReaderAt.
func (f *readAheadFile) ReadAt(p []byte, off int64) (int, error) {
	f.ahead.Observe(f.File, &f.pieces, off, len(p), 0, math.MaxInt64)
	return f.File.ReadAt(p, off)
}
