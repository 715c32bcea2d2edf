package storagetest

import (
	"os"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// PageCache simulates a failed fsync on Linux with ext4 or XFS. The unwritten pages stay in memory
// and are marked clean. Reads return them, the next sync succeeds, and only a power loss shows that
// they never reached the disk. Names are durable at once.
type PageCache struct {
	*vfs.MemFS // what processes see
	// Disk is the content that survives a power loss.
	Disk *vfs.MemFS

	mu          sync.Mutex
	dirty       map[string]map[int64]bool // pages
	syncs       int
	failingSync int
}

// NewPageCache returns an empty disk. Its fail-th sync of a file fails, once.
func NewPageCache(fail int) *PageCache {
	return &PageCache{MemFS: vfs.NewMem(), Disk: vfs.NewMem(), dirty: map[string]map[int64]bool{}, failingSync: fail}
}

// Failed reports whether the failing sync has happened.
func (c *PageCache) Failed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.syncs >= c.failingSync
}

// Create implements vfs.FS.
func (c *PageCache) Create(name string, k vfs.DiskWriteCategory) (vfs.File, error) {
	return c.open(name, func(fs vfs.FS) (vfs.File, error) { return fs.Create(name, k) })
}

// OpenReadWrite implements vfs.FS.
func (c *PageCache) OpenReadWrite(name string, k vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	return c.open(name, func(fs vfs.FS) (vfs.File, error) { return fs.OpenReadWrite(name, k, o...) })
}

// open ensures that the file exists on the disk, and returns its in-memory copy.
func (c *PageCache) open(name string, open func(vfs.FS) (vfs.File, error)) (vfs.File, error) {
	below, err := open(c.Disk)
	if err == nil {
		err = below.Close()
	}
	if err != nil {
		return nil, err
	}
	f, err := open(c.MemFS)
	if err != nil {
		return nil, err
	}
	return &cachedFile{File: f, cache: c, name: name}, nil
}

// MkdirAll implements vfs.FS.
func (c *PageCache) MkdirAll(dir string, perm os.FileMode) error {
	if err := c.Disk.MkdirAll(dir, perm); err != nil {
		return err
	}
	return c.MemFS.MkdirAll(dir, perm)
}

// Rename implements vfs.FS.
func (c *PageCache) Rename(from, to string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dirty[to] = c.dirty[from]
	delete(c.dirty, from)
	if err := c.Disk.Rename(from, to); err != nil {
		return err
	}
	return c.MemFS.Rename(from, to)
}

// Remove implements vfs.FS.
func (c *PageCache) Remove(name string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.dirty, name)
	if err := c.Disk.Remove(name); err != nil {
		return err
	}
	return c.MemFS.Remove(name)
}

func (c *PageCache) wrote(name string, off, n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.dirty[name] == nil {
		c.dirty[name] = map[int64]bool{}
	}
	for page := off / sector; page*sector < off+n; page++ {
		c.dirty[name][page] = true
	}
}

func (c *PageCache) sync(name string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	pages := c.dirty[name]
	delete(c.dirty, name)
	if c.syncs++; c.syncs == c.failingSync {
		return &os.PathError{Op: "sync", Path: name, Err: syscall.EIO}
	}
	data, err := c.UnsafeGetFileDataBuffer(name)
	if err != nil {
		return err
	}
	below, err := c.Disk.OpenReadWrite(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	for page := range pages {
		at := min(page*sector, int64(len(data)))
		if _, err := below.WriteAt(data[at:min(at+sector, int64(len(data)))], at); err != nil {
			return err
		}
	}
	return below.Close()
}

type cachedFile struct {
	vfs.File
	cache *PageCache
	name  string
	pos   int64 // of Write
}

func (f *cachedFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	f.cache.wrote(f.name, f.pos, int64(n))
	f.pos += int64(n)
	return n, err
}

func (f *cachedFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(p, off)
	f.cache.wrote(f.name, off, int64(n))
	return n, err
}

func (f *cachedFile) Sync() error     { return f.cache.sync(f.name) }
func (f *cachedFile) SyncData() error { return f.Sync() }

func (f *cachedFile) SyncTo(int64) (bool, error) { return true, f.Sync() }
