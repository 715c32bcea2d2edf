package storage

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const tempSuffix = ".tmp"

// RealDisk returns the machine's file system.
func RealDisk() FS { return vfs.Default }

func writeAtomic(fs FS, dir, name, text string) error {
	return ReplaceFile(fs, dir, name, func(w io.Writer) error { _, err := io.WriteString(w, text); return err })
}

// ReplaceFile durably replaces a file with the output of the write function. A crash leaves either the old or the new content.
func ReplaceFile(fs FS, dir, name string, write func(io.Writer) error) error {
	temp := fs.PathJoin(dir, name+tempSuffix)
	f, err := fs.Create(temp, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if err = write(f); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := fs.Rename(temp, fs.PathJoin(dir, name)); err != nil {
		return err
	}
	return SyncDirOn(fs, dir)
}

func readSmallFile(fs FS, path string) (string, error) { return readLimited(fs, path, 4<<10) }

func readLimited(fs FS, path string, limit int64) (string, error) {
	f, err := fs.Open(path)
	if err != nil {
		return "", err
	}
	b, err := io.ReadAll(io.LimitReader(f, limit))
	return string(b), errors.Join(err, f.Close())
}

// SyncDir makes the names in a folder of the real disk durable. On Windows, which cannot sync a
// folder, it only opens the folder.
func SyncDir(dir string) error { return SyncDirOn(vfs.Default, dir) }

// SyncDirOn fsyncs a folder on the given file system, so that the creation, renaming and deletion of its files are durable.
func SyncDirOn(fs FS, dir string) error {
	d, err := fs.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// mkdirDurable creates dir and its missing parents, and syncs the parent of each new folder.
func mkdirDurable(fs FS, dir string) error {
	var missing []string
	for d := dir; ; d = fs.PathDir(d) {
		if _, err := fs.Stat(d); err == nil {
			break
		} else if !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("create folder: %w", err)
		}
		missing = append(missing, d)
		if parent := fs.PathDir(d); parent == d || strings.TrimSpace(parent) == "" {
			break
		}
	}
	if err := fs.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create folder: %w", err)
	}
	for _, d := range missing {
		if err := SyncDirOn(fs, fs.PathDir(d)); err != nil {
			return fmt.Errorf("create folder: %w", err)
		}
	}
	return nil
}

// FileError adds the operation and the file name to an IO error.
type FileError struct {
	Op, Name string
	Err      error
}

func (e *FileError) Error() string { return e.Op + " " + e.Name + ": " + e.Err.Error() }

func (e *FileError) Unwrap() error { return e.Err }

// MaxRemovalStep is the maximum number of bytes to free at a time. A file system delays all writes while it discards freed blocks.
// On ext4, freeing this many bytes causes a delay of 10 ms.
const MaxRemovalStep = 16 << 20

// ShrinkFile shortens a file by the given number of bytes, and returns the new size. If it returns 0, the caller should
// remove the file instead. ShrinkFile keeps the first block, because a segment that has no header counts as damaged.
func ShrinkFile(path string, step int64) int64 {
	info, err := os.Stat(path)
	if err != nil || info.Size()-step <= BlockSize || os.Truncate(path, info.Size()-step) != nil {
		return 0
	}
	return info.Size() - step
}
