package faultfs

import (
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	pageSize      = 4 << 10
	sectorSize    = 512 // the unit of atomic writes
	maxFlushBytes = 1 << 20
)

// lossyInode is a file on the underlying disk, together with its unsynced pages.
type lossyInode struct {
	file          vfs.File
	unsyncedBytes *atomic.Int64

	// Guarded by LossyFS.mu.
	diskPath     string          // a durable name, or a path in the scratch folder
	durableNames map[string]bool // its names on disk
	linkCount    int             // number of its names in the process's view
	handles      int

	mu       sync.RWMutex
	rng      *rand.Rand
	pages    map[int64]*[pageSize]byte
	size     int64
	diskSize int64
}

func (n *lossyInode) dirty() bool {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return len(n.pages) > 0 || n.size != n.diskSize
}

func (n *lossyInode) dropUnsynced() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.unsyncedBytes.Add(-int64(len(n.pages)) * pageSize)
	n.pages, n.size = nil, n.diskSize
}

func (n *lossyInode) read(p []byte, off int64) (int, error) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	if off >= n.size {
		return 0, io.EOF
	}
	short := off+int64(len(p)) > n.size
	if short {
		p = p[:n.size-off]
	}
	if err := n.readDisk(p, off); err != nil {
		return 0, err
	}
	if len(n.pages) > 0 {
		for at := off - off%pageSize; at < off+int64(len(p)); at += pageSize {
			if page := n.pages[at]; page != nil {
				from := max(at, off)
				copy(p[from-off:], page[from-at:])
			}
		}
	}
	if short {
		return len(p), io.EOF
	}
	return len(p), nil
}

// readDisk fills p from the disk, and with zeros beyond the end of the file.
func (n *lossyInode) readDisk(p []byte, off int64) error {
	there := max(0, min(int64(len(p)), n.diskSize-off))
	clear(p[there:])
	if there == 0 {
		return nil
	}
	got, err := n.file.ReadAt(p[:there], off)
	if int64(got) == there {
		return nil
	}
	return err
}

func (n *lossyInode) write(p []byte, off int64, through int) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.pages == nil {
		n.pages = map[int64]*[pageSize]byte{}
	}
	end := off + int64(len(p))
	for at := off - off%pageSize; at < end; at += pageSize {
		page := n.pages[at]
		if page == nil {
			page = new([pageSize]byte)
			if at < off || at+pageSize > end {
				if err := n.readDisk(page[:], at); err != nil {
					return err
				}
			}
			n.pages[at] = page
			n.unsyncedBytes.Add(pageSize)
		}
		from := max(at, off)
		copy(page[from-at:], p[from-off:])
	}
	n.size = max(n.size, end)
	return n.writeRandomSectors(off, end, through)
}

// writeRandomSectors picks random pages in [off, end), and writes some sectors of each to the disk.
// through is the percentage of pages to pick.
func (n *lossyInode) writeRandomSectors(off, end int64, through int) error {
	for at := off - off%pageSize; at < end; at += pageSize {
		if n.rng.IntN(100) >= through {
			continue
		}
		sectors := pageSize / sectorSize
		first := n.rng.IntN(sectors)
		last := first + 1 + n.rng.IntN(sectors-first)
		from := at + int64(first*sectorSize)
		to := min(at+int64(last*sectorSize), n.size)
		if from >= to {
			continue
		}
		if err := n.writeDisk(n.pages[at][from-at:to-at], from); err != nil {
			return err
		}
	}
	return nil
}

func (n *lossyInode) writeDisk(p []byte, off int64) error {
	if _, err := n.file.WriteAt(p, off); err != nil {
		return err
	}
	n.diskSize = max(n.diskSize, off+int64(len(p)))
	return nil
}

// flush writes the pages before limit to the disk. Adjacent pages share a write.
func (n *lossyInode) flush(limit int64) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	var run []byte
	var begin int64
	var ats []int64
	write := func() error {
		if len(run) == 0 {
			return nil
		}
		if over := begin + int64(len(run)) - n.size; over > 0 {
			run = run[:int64(len(run))-over]
		}
		if err := n.writeDisk(run, begin); err != nil {
			return err
		}
		for _, at := range ats {
			delete(n.pages, at)
		}
		n.unsyncedBytes.Add(-int64(len(ats)) * pageSize)
		run, ats = run[:0], ats[:0]
		return nil
	}
	for _, at := range slices.Sorted(maps.Keys(n.pages)) {
		if at >= limit {
			break
		}
		if begin+int64(len(run)) != at || len(run) >= maxFlushBytes {
			if err := write(); err != nil {
				return err
			}
			begin = at
		}
		run, ats = append(run, n.pages[at][:]...), append(ats, at)
	}
	return write()
}

func (n *lossyInode) stat(base string) (vfs.FileInfo, error) {
	info, err := n.file.Stat()
	if err != nil {
		return nil, err
	}
	n.mu.RLock()
	defer n.mu.RUnlock()
	return lossyInfo{info, base, n.size}, nil
}

type lossyInfo struct {
	vfs.FileInfo
	name string
	size int64
}

func (i lossyInfo) Name() string { return i.name }
func (i lossyInfo) Size() int64  { return i.size }

// lossyFile is an open handle of an inode.
type lossyFile struct {
	fs       *LossyFS
	inode    *lossyInode
	name     string
	readPos  int64
	writePos int64
}

func (f *lossyFile) Read(p []byte) (int, error) {
	n, err := f.inode.read(p, f.readPos)
	f.readPos += int64(n)
	if n > 0 {
		err = nil
	}
	return n, err
}

func (f *lossyFile) ReadAt(p []byte, off int64) (int, error) { return f.inode.read(p, off) }

func (f *lossyFile) Write(p []byte) (int, error) {
	n, err := f.WriteAt(p, f.writePos)
	f.writePos += int64(n)
	return n, err
}

func (f *lossyFile) WriteAt(p []byte, off int64) (int, error) {
	if err := f.inode.write(p, off, f.fs.throughPercent); err != nil {
		return 0, err
	}
	return len(p), nil
}

func (f *lossyFile) Sync() error {
	if err := f.inode.flush(1 << 62); err != nil {
		return err
	}
	return f.inode.file.Sync()
}

func (f *lossyFile) SyncData() error {
	if err := f.inode.flush(1 << 62); err != nil {
		return err
	}
	return f.inode.file.SyncData()
}

// SyncTo writes the pages before length through, but does not sync them.
func (f *lossyFile) SyncTo(length int64) (bool, error) {
	return false, f.inode.flush(length - length%pageSize)
}

func (f *lossyFile) Stat() (vfs.FileInfo, error) { return f.inode.stat(f.fs.PathBase(f.name)) }

func (f *lossyFile) Preallocate(int64, int64) error { return nil }
func (f *lossyFile) Prefetch(int64, int64) error    { return nil }
func (f *lossyFile) Fd() uintptr                    { return vfs.InvalidFd }

func (f *lossyFile) Close() error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	f.inode.handles--
	return f.fs.releaseIfUnused(f.inode)
}
