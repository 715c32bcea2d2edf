package backup

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/waystation/waystation/internal/atomicfile"
	"github.com/waystation/waystation/storage"
)

// Store holds backups, each in a folder of its own: see [DirStore] and [BucketStore].
type Store interface {
	// Path returns the name of a folder or a file for messages. Empty arguments are left out.
	Path(folder, file string) string

	// folders and files list names. A folder that does not exist has no files.
	folders(ctx context.Context) ([]string, error)
	files(ctx context.Context, folder string) ([]string, error)
	// create starts a new file. put writes a small one, which appears whole or not at all.
	create(ctx context.Context, folder, file string) (fileWriter, error)
	put(ctx context.Context, folder, file string, data []byte) error
	// open fails with fs.ErrNotExist if there is no such file.
	open(ctx context.Context, folder, file string) (io.ReadCloser, error)
	// remove deletes files in the given order, and then the folder if it is empty.
	remove(ctx context.Context, folder string, files []string) error
	// abortWrites deletes what killed processes have written to the matching files, if files does not list it.
	abortWrites(ctx context.Context, match func(folder, file string) bool) error
}

// fileWriter writes a new file. Commit makes the file durable, and Abort discards it.
type fileWriter interface {
	io.Writer
	Commit() error
	Abort() error
}

// location is the folder of one backup in a store.
type location struct {
	store  Store
	folder string
}

// inDir returns the location of a backup whose files are directly in dir.
func inDir(dir string) location { return location{store: DirStore(dir)} }

func (l location) path(file string) string { return l.store.Path(l.folder, file) }

// DirStore is a Store in a folder of the file system. The first backup creates the folder.
type DirStore string

// Path implements Store.
func (d DirStore) Path(folder, file string) string { return filepath.Join(string(d), folder, file) }

func (d DirStore) folders(context.Context) ([]string, error) { return listDir(string(d), true) }

func (d DirStore) files(_ context.Context, folder string) ([]string, error) {
	return listDir(d.Path(folder, ""), false)
}

// listDir lists the folders in dir, or everything else. A link does not count as a folder, so
// nothing is ever deleted through one.
func listDir(dir string, folders bool) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if e.IsDir() == folders {
			names = append(names, e.Name())
		}
	}
	return names, err
}

func (d DirStore) create(_ context.Context, folder, file string) (fileWriter, error) {
	if err := os.MkdirAll(d.Path(folder, ""), 0o750); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(d.Path(folder, file), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	return dirFile{f}, nil
}

type dirFile struct{ *os.File }

func (f dirFile) Commit() error { return errors.Join(f.Sync(), f.Close()) }

func (f dirFile) Abort() error { return errors.Join(f.Close(), os.Remove(f.Name())) }

const tempSuffix = ".tmp"

func (d DirStore) put(_ context.Context, folder, file string, data []byte) error {
	dir, path := d.Path(folder, ""), d.Path(folder, file)
	// Sync the folders first: a manifest must not be durable before the files that it lists.
	if err := cmp.Or(os.MkdirAll(dir, 0o750), storage.SyncDir(dir), storage.SyncDir(string(d))); err != nil {
		return err
	}
	return atomicfile.Write(path, atomicfile.Bytes(data), atomicfile.Options{Mode: 0o600, Temp: path + tempSuffix, Exclusive: true})
}

func (d DirStore) open(_ context.Context, folder, file string) (io.ReadCloser, error) {
	return os.Open(d.Path(folder, file))
}

func (d DirStore) remove(_ context.Context, folder string, files []string) error {
	for _, file := range files {
		if err := os.Remove(d.Path(folder, file)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	dir := d.Path(folder, "")
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 || folder == "" {
		return nil //nolint:nilerr // the folder does not exist, has other files, or is the user's own
	}
	return os.Remove(dir)
}

func (DirStore) abortWrites(context.Context, func(folder, file string) bool) error { return nil }
