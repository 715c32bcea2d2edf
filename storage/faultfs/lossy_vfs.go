package faultfs

import (
	"cmp"
	"errors"
	"io"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// clean returns the canonical form of a path.
func (l *LossyFS) clean(name string) string {
	if name = l.PathJoin(name); name == "" {
		return "."
	}
	return name
}

func (l *LossyFS) dirOf(name string) string { return l.clean(l.PathDir(name)) }

// maybeCommitNames commits a change of names at once, with the probability
// LossyConfig.WriteThroughPercent.
func (l *LossyFS) maybeCommitNames(names ...string) error {
	if !l.drawWriteThrough() {
		return nil
	}
	for _, name := range names {
		if err := l.commitName(name); err != nil {
			return err
		}
	}
	return nil
}

// open returns a handle of a file.
func (l *LossyFS) open(n *lossyInode, name string, o []vfs.OpenOption) vfs.File {
	n.handles++
	f := &lossyFile{fs: l, inode: n, name: name}
	for _, option := range o {
		option.Apply(f)
	}
	return f
}

// Create implements vfs.FS.
func (l *LossyFS) Create(name string, _ vfs.DiskWriteCategory) (vfs.File, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.create(l.clean(name), nil)
}

func (l *LossyFS) create(name string, o []vfs.OpenOption) (vfs.File, error) {
	if _, err := l.FS.Stat(l.dirOf(name)); err != nil {
		return nil, err
	}
	n, err := l.newInode()
	if err != nil {
		return nil, err
	}
	f := l.open(n, name, o)
	if err = l.link(name, n); err == nil {
		err = l.maybeCommitNames(name)
	}
	return f, err
}

// Link implements vfs.FS.
func (l *LossyFS) Link(oldname, newname string) error {
	oldname, newname = l.clean(oldname), l.clean(newname)
	l.mu.Lock()
	defer l.mu.Unlock()
	n, err := l.lookup("link", oldname)
	if err != nil {
		return err
	}
	if _, err := l.lookup("link", newname); err == nil {
		return &os.LinkError{Op: "link", Old: oldname, New: newname, Err: os.ErrExist}
	}
	if err := l.link(newname, n); err != nil {
		return err
	}
	return l.maybeCommitNames(newname)
}

// Open implements vfs.FS.
func (l *LossyFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.openExisting(l.clean(name), o)
}

func (l *LossyFS) openExisting(name string, o []vfs.OpenOption) (vfs.File, error) {
	n, err := l.lookup("open", name)
	if err != nil {
		return nil, err
	}
	return l.open(n, name, o), nil
}

// OpenReadWrite implements vfs.FS.
func (l *LossyFS) OpenReadWrite(name string, _ vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	name = l.clean(name)
	l.mu.Lock()
	defer l.mu.Unlock()
	f, err := l.openExisting(name, o)
	if errors.Is(err, os.ErrNotExist) {
		return l.create(name, o)
	}
	return f, err
}

// Rename implements vfs.FS, for files.
func (l *LossyFS) Rename(oldname, newname string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.rename(l.clean(oldname), l.clean(newname))
}

func (l *LossyFS) rename(oldname, newname string) error {
	n, err := l.lookup("rename", oldname)
	if err != nil || oldname == newname {
		return err
	}
	if err := l.link(newname, n); err != nil {
		return err
	}
	if err := l.unlink(oldname, n); err != nil {
		return err
	}
	return l.maybeCommitNames(newname, oldname)
}

// ReuseForWrite implements vfs.FS.
func (l *LossyFS) ReuseForWrite(oldname, newname string, _ vfs.DiskWriteCategory) (vfs.File, error) {
	oldname, newname = l.clean(oldname), l.clean(newname)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.rename(oldname, newname); err != nil {
		return nil, err
	}
	return l.openExisting(newname, nil)
}

// Remove implements vfs.FS.
func (l *LossyFS) Remove(name string) error {
	name = l.clean(name)
	l.mu.Lock()
	defer l.mu.Unlock()
	if info, err := l.FS.Stat(name); err == nil && info.IsDir() {
		if names, err := l.list(name); err != nil || len(names) > 0 {
			return errors.Join(&os.PathError{Op: "remove", Path: name, Err: errors.New("folder not empty")}, err)
		}
		if err := l.syncDir(name); err != nil {
			return err
		}
		return l.FS.Remove(name)
	}
	return l.remove(name)
}

func (l *LossyFS) remove(name string) error {
	n, err := l.lookup("remove", name)
	if err != nil {
		return err
	}
	if err := l.unlink(name, n); err != nil {
		return err
	}
	return l.maybeCommitNames(name)
}

// RemoveAll implements vfs.FS.
func (l *LossyFS) RemoveAll(name string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.removeAll(l.clean(name))
}

func (l *LossyFS) removeAll(name string) error {
	info, err := l.FS.Stat(name)
	if err != nil || !info.IsDir() {
		if err = l.remove(name); errors.Is(err, os.ErrNotExist) {
			return nil
		}
		return err
	}
	names, err := l.list(name)
	for _, child := range names {
		err = errors.Join(err, l.removeAll(l.PathJoin(name, child)))
	}
	if err = errors.Join(err, l.syncDir(name)); err != nil {
		return err
	}
	return l.FS.RemoveAll(name)
}

// List implements vfs.FS.
func (l *LossyFS) List(dir string) ([]string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.list(l.clean(dir))
}

func (l *LossyFS) list(dir string) ([]string, error) {
	below, err := l.FS.List(dir)
	if err != nil {
		return nil, err
	}
	names := slices.DeleteFunc(below, func(base string) bool {
		name := l.PathJoin(dir, base)
		_, changed := l.pendingNames[name]
		return changed || name == l.scratchDir
	})
	for name, n := range l.pendingNames {
		if n != nil && l.dirOf(name) == dir {
			names = append(names, l.PathBase(name))
		}
	}
	return names, nil
}

// Stat implements vfs.FS.
func (l *LossyFS) Stat(name string) (vfs.FileInfo, error) {
	name = l.clean(name)
	l.mu.Lock()
	defer l.mu.Unlock()
	n, changed := l.pendingNames[name]
	n = cmp.Or(n, l.durableNames[name])
	switch {
	case changed && l.pendingNames[name] == nil:
		return nil, notExist("stat", name)
	case n == nil:
		return l.FS.Stat(name)
	}
	return n.stat(l.PathBase(name))
}

// OpenDir implements vfs.FS.
func (l *LossyFS) OpenDir(name string) (vfs.File, error) {
	d, err := l.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return &lossyDir{File: d, fs: l, name: l.clean(name)}, nil
}

// Unwrap implements vfs.FS.
func (l *LossyFS) Unwrap() vfs.FS { return l.FS }

type lossyDir struct {
	vfs.File
	fs   *LossyFS
	name string
}

func (d *lossyDir) Sync() error {
	d.fs.mu.Lock()
	err := d.fs.syncDir(d.name)
	d.fs.mu.Unlock()
	if err != nil {
		return err
	}
	return d.File.Sync()
}

func (d *lossyDir) SyncData() error { return d.Sync() }

// Lock locks a file of the underlying file system. Locking the data folder also removes what an
// earlier process left in the scratch folder.
func (l *LossyFS) Lock(name string) (io.Closer, error) {
	lock, err := l.FS.Lock(name)
	if err != nil || l.dirOf(l.clean(name)) != l.dirOf(l.scratchDir) {
		return lock, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.scratchCount == 0 { // this process has no files there yet
		err = l.FS.RemoveAll(l.scratchDir)
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}
