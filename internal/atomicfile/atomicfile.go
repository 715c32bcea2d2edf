// Package atomicfile replaces files atomically: a reader finds either the old or the new content, even after a crash. It
// uses the real disk. Use storage.ReplaceFile instead where tests must inject disk faults.
package atomicfile

import (
	"cmp"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
)

// Options say how a file is written.
type Options struct {
	Mode        os.FileMode
	IgnoreUmask bool
	// Temp is the temporary file's path; the default is a new name in the target's folder. If there is only one writer, set a fixed
	// name. When a crash leaves the temporary file behind, the next write then replaces that file.
	Temp      string
	Exclusive bool // makes the write fail if the temporary file already exists
	// NoSync skips all syncs, so the file may not survive a power loss. NoDirSync skips only the folder's sync.
	NoSync, NoDirSync bool
}

// Content is a function that writes the content of a new file.
type Content func(*os.File) error

// Bytes returns a Content function that writes the given bytes.
func Bytes(data []byte) Content {
	return func(f *os.File) error { _, err := f.Write(data); return err }
}

// Write creates or replaces a file. If path is a link, the link is replaced.
func Write(path string, content Content, o Options) error {
	o.Temp = cmp.Or(o.Temp, filepath.Join(filepath.Dir(path), ".new-"+rand.Text()))
	if err := Stage(content, o); err != nil {
		return err
	}
	if err := os.Rename(o.Temp, path); err != nil {
		return errors.Join(err, os.Remove(o.Temp))
	}
	if o.NoSync || o.NoDirSync {
		return nil
	}
	return SyncDir(filepath.Dir(path))
}

// Stage writes the temporary file (Options.Temp), but does not rename it. If writing fails, Stage removes the file.
func Stage(content Content, o Options) error {
	flag := os.O_WRONLY | os.O_CREATE | os.O_TRUNC
	if o.Exclusive {
		flag |= os.O_EXCL
	}
	f, err := os.OpenFile(o.Temp, flag, o.Mode)
	if err != nil {
		return err
	}
	if o.IgnoreUmask {
		_ = f.Chmod(o.Mode) // ignore the error, because some file systems have no permissions
	}
	if err = content(f); err == nil && !o.NoSync {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(o.Temp))
	}
	return nil
}

// Replace creates or replaces a file atomically, with exactly the given mode. It succeeds even if the file system cannot sync a folder.
func Replace(path string, content io.Reader, mode os.FileMode) error {
	err := Write(path, func(f *os.File) error { _, err := io.Copy(f, content); return err }, Options{Mode: mode, IgnoreUmask: true, NoDirSync: true})
	_ = SyncDir(filepath.Dir(path)) // some file systems cannot sync a folder
	return err
}

// SyncDir syncs a folder, so that its list of files survives a power loss. It does nothing on Windows, which cannot sync a folder.
func SyncDir(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
