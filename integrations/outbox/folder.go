package outbox

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/waystation/waystation/internal/atomicfile"
)

// The names of the files and subfolders in an outbox.
const (
	settingsFile = "outbox.json"
	ledgerFile   = "ledger"
	lockFile     = "sender.lock"
	reportFile   = "sender.json"
	failureFile  = "last-failure"
	clusterFile  = "cluster"
	warningFile  = "last-warning"
	ignoreFile   = ".gitignore"
	incomingDir  = "incoming"
	waitingDir   = "waiting"
	asideDir     = "set-aside"
	gitDirsDir   = "git-folders"
)

// ErrNoOutbox means that a folder does not exist or is not an outbox.
var ErrNoOutbox = errors.New("there is no outbox")

// Outbox is a folder of packets that wait to be sent. It keeps no file open, and is safe for concurrent use.
type Outbox struct {
	// Dir is the folder's absolute path.
	Dir string
	// Settings are the outbox's settings at the time when it was opened.
	Settings Settings

	mode fs.FileMode // the folder's mode
}

// Open opens an existing outbox, or returns ErrNoOutbox.
func Open(dir string) (*Outbox, error) {
	o, err := locate(dir)
	if err != nil {
		return nil, err
	}
	if o.Settings, err = o.readSettings(); err != nil {
		return nil, err
	}
	return o, o.complete() // a copied outbox may lack its empty subfolders
}

// Configure edits the settings with the given function, and writes them durably. If there is no outbox yet, Configure
// creates it, and calls the function with the defaults and created = true. A running sender notices the new settings.
func Configure(dir string, change func(s *Settings, created bool) error) (*Outbox, error) {
	if err := makeFolder(dir); err != nil {
		return nil, fmt.Errorf("create outbox: %w", err)
	}
	o, err := locate(dir)
	if err != nil {
		return nil, err
	}
	if err := o.checkUnused(); err != nil {
		return nil, err
	}
	if err := o.complete(); err != nil {
		return nil, err
	}
	_, err = o.update(func(*ledger) error { return o.changeSettings(change) })
	return o, err
}

func locate(dir string) (*Outbox, error) {
	abs, err := filepath.Abs(dir)
	if err != nil {
		return nil, fmt.Errorf("open outbox: %w", err)
	}
	info, err := os.Stat(abs)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%w in %s", ErrNoOutbox, abs)
	case err != nil:
		return nil, fmt.Errorf("open outbox: %w", err)
	case !info.IsDir():
		return nil, fmt.Errorf("%s is a file: an outbox needs a folder of its own", abs)
	}
	return &Outbox{Dir: abs, mode: info.Mode()}, nil
}

// makeFolder creates a private folder and its missing parents, durably.
func makeFolder(dir string) error {
	dir = filepath.Clean(dir)
	err := os.Mkdir(dir, 0o700)
	if parent := filepath.Dir(dir); errors.Is(err, fs.ErrNotExist) && parent != dir {
		if err = makeFolder(parent); err == nil {
			err = os.Mkdir(dir, 0o700)
		}
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	_ = atomicfile.SyncDir(filepath.Dir(dir)) // ignore errors, because the parent folder may not be readable
	return nil
}

// checkUnused fails if the folder is not yet an outbox and contains unrelated files. This catches mistakes such as `--outbox .`.
func (o *Outbox) checkUnused() error {
	if _, err := o.readSettings(); !errors.Is(err, ErrNoOutbox) {
		return err
	}
	entries, err := os.ReadDir(o.Dir)
	if err != nil {
		return fmt.Errorf("create outbox: %w", err)
	}
	allowed := []string{settingsFile, ledgerFile, lockFile, reportFile, failureFile, clusterFile, warningFile, ignoreFile, incomingDir, waitingDir, asideDir, gitDirsDir, "lost+found", ".DS_Store"}
	for _, e := range entries {
		if !slices.Contains(allowed, e.Name()) {
			return fmt.Errorf("%s is not an outbox, and has other files, such as %q: name a new or empty folder", o.Dir, e.Name())
		}
	}
	return nil
}

// complete creates the missing folders and files. No other function creates them, so a sender never recreates a deleted outbox.
func (o *Outbox) complete() error {
	for _, name := range []string{incomingDir, waitingDir, asideDir} {
		if err := o.mkdir(name); err != nil {
			return fmt.Errorf("prepare outbox: %w", err)
		}
	}
	for name, content := range map[string]string{ledgerFile: "", lockFile: "", ignoreFile: "*\n"} {
		f, err := os.OpenFile(o.path(name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err == nil {
			_ = f.Chmod(o.permissions(0o6)) // as above
			_, err = f.WriteString(content)
			err = errors.Join(err, f.Close())
		}
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("prepare outbox: %w", err)
		}
	}
	return nil
}

func (o *Outbox) mkdir(name string) error {
	if err := os.Mkdir(o.path(name), 0o700); errors.Is(err, fs.ErrExist) {
		return nil
	} else if err != nil {
		return err
	}
	_ = os.Chmod(o.path(name), o.permissions(0o7)|o.mode&fs.ModeSetgid) // ignore errors, because some file systems do not support modes
	return atomicfile.SyncDir(o.Dir)
}

func (o *Outbox) path(names ...string) string {
	return filepath.Join(o.Dir, filepath.Join(names...))
}

// permissions returns a file mode that grants the given rights to the owner. The group and other users get the same rights if
// they may write to the folder. The umask is ignored, because one user's process sends and removes the packets of all users.
func (o *Outbox) permissions(rights fs.FileMode) fs.FileMode {
	mode := rights << 6
	if o.mode&0o020 != 0 {
		mode |= rights << 3
	}
	if o.mode&0o002 != 0 {
		mode |= rights
	}
	return mode
}

// shared reports whether the folder is meant for several users. Group write permission alone does not prove this,
// because it is the default on systems that give each user a private group.
func (o *Outbox) shared() bool {
	return o.mode&fs.ModeSetgid != 0 && o.mode&0o020 != 0
}

// staging returns options for an atomic write whose temporary file is inside the outbox.
func (o *Outbox) staging(mode fs.FileMode, durable bool) atomicfile.Options {
	return atomicfile.Options{Mode: mode, IgnoreUmask: true, Temp: o.path(incomingDir, rand.Text()), Exclusive: true, NoSync: !durable}
}

// replace overwrites a file atomically.
func (o *Outbox) replace(path string, data []byte, mode fs.FileMode, durable bool) error {
	return atomicfile.Write(path, atomicfile.Bytes(data), o.staging(mode, durable))
}

func syncFile(path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
