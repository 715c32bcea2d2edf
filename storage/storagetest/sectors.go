package storagetest

import (
	"os"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// sector is the unit of loss, in bytes.
const sector = 4 << 10

// BadSectors is a disk with unreadable sectors. Reading one returns EIO until it is overwritten.
type BadSectors struct {
	vfs.FS // the underlying file system

	mu   sync.Mutex
	lost map[string]map[int64]bool
}

// NewBadSectors wraps fs. All sectors are readable until MakeUnreadable is called.
func NewBadSectors(fs vfs.FS) *BadSectors {
	return &BadSectors{FS: fs, lost: map[string]map[int64]bool{}}
}

// MakeUnreadable makes the sectors of a file that hold the bytes in [from, to) unreadable.
func (b *BadSectors) MakeUnreadable(name string, from, to int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.lost[name] == nil {
		b.lost[name] = map[int64]bool{}
	}
	for at := from / sector; at*sector < to; at++ {
		b.lost[name][at] = true
	}
}

// Open implements vfs.FS.
func (b *BadSectors) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := b.FS.Open(name, o...)
	return b.file(name, f, err)
}

// OpenReadWrite implements vfs.FS.
func (b *BadSectors) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := b.FS.OpenReadWrite(name, c, o...)
	return b.file(name, f, err)
}

// Rename implements vfs.FS.
func (b *BadSectors) Rename(from, to string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lost[to] = b.lost[from]
	delete(b.lost, from)
	return b.FS.Rename(from, to)
}

// Unwrap implements vfs.FS.
func (b *BadSectors) Unwrap() vfs.FS { return b.FS }

func (b *BadSectors) file(name string, f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &badFile{File: f, disk: b, name: name}, nil
}

type badFile struct {
	vfs.File
	disk *BadSectors
	name string
	pos  int64 // of Read
}

func (f *badFile) Read(p []byte) (int, error) {
	n, err := f.ReadAt(p, f.pos)
	f.pos += int64(n)
	if n > 0 {
		err = nil
	}
	return n, err
}

func (f *badFile) ReadAt(p []byte, off int64) (int, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	for at := range f.disk.lost[f.name] {
		if at*sector < off+int64(len(p)) && off < (at+1)*sector {
			return 0, &os.PathError{Op: "read", Path: f.name, Err: syscall.EIO}
		}
	}
	return f.File.ReadAt(p, off)
}

func (f *badFile) WriteAt(p []byte, off int64) (int, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	for at := range f.disk.lost[f.name] {
		if off <= at*sector && (at+1)*sector <= off+int64(len(p)) {
			delete(f.disk.lost[f.name], at)
		}
	}
	return f.File.WriteAt(p, off)
}
