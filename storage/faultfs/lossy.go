package faultfs

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// LossyFS turns the kill of a process into a power loss. It keeps unsynced changes in the memory of
// the process, so they are lost with it. A write reaches the underlying file system when its file
// is synced. A created, renamed or removed name reaches it when its folder is synced. The seed
// selects some changes that are written through at once, in pieces and out of order, like a
// kernel's write-back. The process itself sees all of its changes.
//
// It differs from a real disk in these ways:
//
//   - A new folder, and a folder's removal by RemoveAll, are durable at once.
//   - A folder cannot be renamed.
//   - A file whose name is not durable yet is stored in a scratch folder, so that memory holds
//     unsynced data only.
//   - SyncTo writes the pages before its offset through.
//
// It is safe for concurrent use.
type LossyFS struct {
	vfs.FS         // the underlying file system
	scratchDir     string
	throughPercent int

	mu  sync.Mutex // guards all names; locked before an inode's mutex
	rng *rand.Rand
	// pendingNames are the unsynced changes of names. A nil inode is a removal.
	pendingNames map[string]*lossyInode
	// durableNames maps names on disk to their inodes, for files that are open or have unsynced
	// changes.
	durableNames  map[string]*lossyInode
	scratchCount  uint64
	unsyncedBytes atomic.Int64
}

const scratchDirName = ".unsynced"

// LossyConfig configures a LossyFS.
type LossyConfig struct {
	FS  vfs.FS // nil: the disk
	Dir string // the data folder; the scratch folder .unsynced is created in it
	// Seed selects the changes that are written through at once.
	Seed                uint64
	WriteThroughPercent int // percentage of pages and name changes written through, 0 to 100
}

// NewLossyFS wraps c.FS. It does not access the disk.
func NewLossyFS(c LossyConfig) (*LossyFS, error) {
	c.FS = cmp.Or(c.FS, vfs.Default)
	if c.Dir == "" || c.WriteThroughPercent < 0 || c.WriteThroughPercent > 100 {
		return nil, fmt.Errorf("lossy disk: dir %q must not be empty, through %d must be from 0 to 100", c.Dir, c.WriteThroughPercent)
	}
	return &LossyFS{
		FS: c.FS, scratchDir: c.FS.PathJoin(c.Dir, scratchDirName), throughPercent: c.WriteThroughPercent,
		rng:          rand.New(rand.NewPCG(c.Seed, 11)),
		pendingNames: map[string]*lossyInode{}, durableNames: map[string]*lossyInode{},
	}, nil
}

// UnsyncedBytes returns the size of the unsynced pages in memory.
func (l *LossyFS) UnsyncedBytes() int64 { return l.unsyncedBytes.Load() }

func (l *LossyFS) drawWriteThrough() bool { return l.rng.IntN(100) < l.throughPercent }

func notExist(op, name string) error {
	return &os.PathError{Op: op, Path: name, Err: os.ErrNotExist}
}

// lookup returns the inode that the process sees under a name. It opens the file if necessary.
func (l *LossyFS) lookup(op, name string) (*lossyInode, error) {
	if n, ok := l.pendingNames[name]; ok {
		if n == nil {
			return nil, notExist(op, name)
		}
		return n, nil
	}
	if n := l.durableNames[name]; n != nil {
		return n, nil
	}
	info, err := l.FS.Stat(name)
	if err != nil {
		return nil, err
	}
	if info.IsDir() {
		return nil, &os.PathError{Op: op, Path: name, Err: errors.New("is a folder")}
	}
	file, err := l.FS.OpenReadWrite(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, err
	}
	n := &lossyInode{
		file: file, diskPath: name, linkCount: 1, durableNames: map[string]bool{name: true},
		size: info.Size(), diskSize: info.Size(), unsyncedBytes: &l.unsyncedBytes,
	}
	n.rng = rand.New(rand.NewPCG(l.rng.Uint64(), 12))
	l.durableNames[name] = n
	return n, nil
}

// newInode creates an empty, unnamed file in the scratch folder.
func (l *LossyFS) newInode() (*lossyInode, error) {
	home, err := l.scratchName()
	if err != nil {
		return nil, err
	}
	file, err := l.FS.OpenReadWrite(home, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, err
	}
	n := &lossyInode{file: file, diskPath: home, durableNames: map[string]bool{}, unsyncedBytes: &l.unsyncedBytes}
	n.rng = rand.New(rand.NewPCG(l.rng.Uint64(), 12))
	return n, nil
}

func (l *LossyFS) scratchName() (string, error) {
	if l.scratchCount == 0 {
		if err := l.MkdirAll(l.scratchDir, 0o755); err != nil {
			return "", err
		}
	}
	for {
		l.scratchCount++
		name := l.PathJoin(l.scratchDir, fmt.Sprintf("%d-%d", os.Getpid(), l.scratchCount))
		if _, err := l.FS.Stat(name); errors.Is(err, os.ErrNotExist) { // an earlier process may have had our pid
			return name, nil
		} else if err != nil {
			return "", err
		}
	}
}

// releaseIfUnused closes and forgets an inode without handles, if it has no name left or no
// unsynced change.
func (l *LossyFS) releaseIfUnused(n *lossyInode) error {
	if n.handles > 0 {
		return nil
	}
	if n.linkCount == 0 {
		n.dropUnsynced()
	}
	if n.linkCount == 0 && len(n.durableNames) == 0 {
		err := n.file.Close()
		if n.inScratch(l) {
			err = errors.Join(err, l.FS.Remove(n.diskPath))
		}
		return err
	}
	if n.dirty() || n.linkCount != len(n.durableNames) {
		return nil
	}
	for name := range n.durableNames {
		if _, changed := l.pendingNames[name]; changed {
			return nil
		}
	}
	for name := range n.durableNames {
		delete(l.durableNames, name)
	}
	return n.file.Close()
}

func (n *lossyInode) inScratch(l *LossyFS) bool { return l.PathDir(n.diskPath) == l.scratchDir }

// commitName applies the pending change of a name to the disk.
func (l *LossyFS) commitName(name string) error {
	n, ok := l.pendingNames[name]
	if !ok {
		return nil
	}
	if n != nil && n.durableNames[name] {
		delete(l.pendingNames, name)
		return l.releaseIfUnused(n)
	}
	if err := l.unlinkOnDisk(name, n != nil); err != nil {
		return err
	}
	delete(l.pendingNames, name)
	if n == nil {
		return nil
	}
	if err := l.linkOnDisk(n, name); err != nil {
		return err
	}
	n.durableNames[name] = true
	l.durableNames[name] = n
	return l.releaseIfUnused(n)
}

// linkOnDisk atomically gives a file its first or an additional name on disk. It replaces any file
// of that name.
func (l *LossyFS) linkOnDisk(n *lossyInode, name string) error {
	if n.inScratch(l) {
		from := n.diskPath
		n.diskPath = name
		return l.FS.Rename(from, name)
	}
	temp, err := l.scratchName()
	if err != nil {
		return err
	}
	if err := l.FS.Link(n.diskPath, temp); err != nil {
		return err
	}
	return l.FS.Rename(temp, name)
}

// unlinkOnDisk removes a name from the disk; taken means that another file is about to replace it,
// so no removal is needed. If the process still sees the file under another name, the file is kept.
func (l *LossyFS) unlinkOnDisk(name string, taken bool) error {
	n := l.durableNames[name]
	if n == nil {
		if _, err := l.FS.Stat(name); taken || errors.Is(err, os.ErrNotExist) {
			return nil
		}
		return l.FS.Remove(name)
	}
	delete(l.durableNames, name)
	delete(n.durableNames, name)
	if n.diskPath == name {
		for other := range n.durableNames {
			n.diskPath = other
		}
	}
	if n.diskPath == name && n.linkCount > 0 {
		home, err := l.scratchName()
		if err == nil {
			err = l.FS.Rename(name, home)
		}
		n.diskPath = home
		return err
	}
	var err error
	if !taken {
		err = l.FS.Remove(name)
	}
	return errors.Join(err, l.releaseIfUnused(n))
}

// unlink removes a name from the process's view.
func (l *LossyFS) unlink(name string, n *lossyInode) error {
	n.linkCount--
	if n.durableNames[name] {
		l.pendingNames[name] = nil
	} else {
		delete(l.pendingNames, name)
		if l.durableNames[name] != nil {
			l.pendingNames[name] = nil // hides the older file of this name on disk
		}
	}
	return l.releaseIfUnused(n)
}

// link adds a name to the process's view.
func (l *LossyFS) link(name string, n *lossyInode) error {
	if old, err := l.lookup("create", name); err == nil {
		if err := l.unlink(name, old); err != nil {
			return err
		}
	} else if !errors.Is(err, os.ErrNotExist) {
		return err
	}
	n.linkCount++
	l.pendingNames[name] = n
	return nil
}

// syncDir commits the pending names of a folder. Additions precede removals, so that a renamed file
// is never lost.
func (l *LossyFS) syncDir(dir string) error {
	var there, gone []string
	for name, n := range l.pendingNames {
		switch {
		case l.dirOf(name) != dir:
		case n != nil:
			there = append(there, name)
		default:
			gone = append(gone, name)
		}
	}
	slices.Sort(there)
	slices.Sort(gone)
	for _, name := range append(there, gone...) {
		if err := l.commitName(name); err != nil {
			return err
		}
	}
	return nil
}
