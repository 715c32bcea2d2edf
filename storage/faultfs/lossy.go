package faultfs

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// LossyFS makes the sudden death of a process a loss of power, for load tests: what was not
// synced is in this process's memory alone, and dies with it. A write reaches the file below with
// the next sync of that file, a new, renamed or removed name the folder below with the next sync
// of that folder; but some of both, as the seed says, are let through at once, in pieces and out
// of order, as a kernel may write back whatever it likes. The process itself sees all that it did.
//
// Two things are more durable than a disk promises: a new folder is there at once, and so are the
// removals of RemoveAll. A folder cannot be renamed. A file that is synced before its folder lies in the scratch folder until
// then, so that memory holds nothing but what was not synced. A file's blocks up to a SyncTo are
// let through, as a kernel that is asked to does.
//
// All methods may be called at the same time.
type LossyFS struct {
	vfs.FS         // below
	scratchDir     string
	throughPercent int

	mu  sync.Mutex // over all names; before a node's own
	rng *rand.Rand
	// pendingNames are the names that the process sees otherwise than the disk; nil: it is gone.
	pendingNames map[string]*lossyInode
	// durableNames are the files below that are open or not synced, by each of their names below.
	durableNames  map[string]*lossyInode
	scratchCount  uint64
	unsyncedBytes atomic.Int64
}

const scratchDirName = ".unsynced"

// LossyConfig says what is lost.
type LossyConfig struct {
	FS  vfs.FS // nil: the disk
	Dir string // the data folder: its own folder .unsynced takes files whose name is not durable
	// Seed decides what is let through at once: Through percent of the writes (pieces of them) and
	// of the changes of names.
	Seed    uint64
	Through int // 0 to 100
}

// NewLossyFS returns a file system over another one. It touches no disk until it is used.
func NewLossyFS(c LossyConfig) (*LossyFS, error) {
	if c.FS == nil {
		c.FS = vfs.Default
	}
	if c.Dir == "" || c.Through < 0 || c.Through > 100 {
		return nil, fmt.Errorf("lossy disk: dir %q must not be empty, through %d must be from 0 to 100", c.Dir, c.Through)
	}
	return &LossyFS{
		FS: c.FS, scratchDir: c.FS.PathJoin(c.Dir, scratchDirName), throughPercent: c.Through,
		rng:          rand.New(rand.NewPCG(c.Seed, 11)),
		pendingNames: map[string]*lossyInode{}, durableNames: map[string]*lossyInode{},
	}, nil
}

// UnsyncedBytes is how many bytes of unsynced blocks are in memory.
func (l *LossyFS) UnsyncedBytes() int64 { return l.unsyncedBytes.Load() }

func (l *LossyFS) drawWriteThrough() bool { return l.rng.IntN(100) < l.throughPercent }

func notExist(op, name string) error {
	return &os.PathError{Op: op, Path: name, Err: os.ErrNotExist}
}

// lookup returns the file that the process sees under a name, and keeps it known.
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

// newInode makes an empty file without a name, in the scratch folder.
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
		if _, err := l.FS.Stat(name); errors.Is(err, os.ErrNotExist) { // else an earlier process had our id
			return name, nil
		} else if err != nil {
			return "", err
		}
	}
}

// releaseIfUnused forgets a file that nobody sees or holds any more, or that is on disk as the process
// sees it.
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

// commitName makes what the process sees under a name durable.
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

// linkOnDisk gives a file a name below in one step, whatever has the name: its first, or one more.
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

// unlinkOnDisk takes a durable name away from the file that has it, for good, unless another file is
// about to take the name over anyway. A file that the process sees elsewhere is kept.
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

// unlink takes a name away in what the process sees.
func (l *LossyFS) unlink(name string, n *lossyInode) error {
	n.linkCount--
	if n.durableNames[name] {
		l.pendingNames[name] = nil
	} else {
		delete(l.pendingNames, name)
		if l.durableNames[name] != nil {
			l.pendingNames[name] = nil // the name has an older file on disk
		}
	}
	return l.releaseIfUnused(n)
}

// link puts a file under a name in what the process sees.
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

// syncDir makes the names of a folder durable: first those that are there, then those that are
// not, so that what was moved is never lost.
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
