package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/waystation/waystation/cluster/discovery"
	"github.com/waystation/waystation/storage"
)

// A data folder often cannot be replaced by a rename: it is the root of a volume, a link, or in a
// folder that belongs to root. A restore therefore builds the databases in partialDir, renames that to
// completeDir, and moves them up. Resume deletes a partialDir, and finishes moving a completeDir.
const (
	partialDir  = "restore.partial"
	completeDir = "restore.complete"
)

// ErrRestoreInterrupted means that a data folder has the remains of a restore.
var ErrRestoreInterrupted = errors.New("a restore into this data folder was interrupted")

// HoldsNode reports whether a data folder has a node's databases, and no unfinished restore.
func HoldsNode(dataDir string) bool {
	return (discovery.Exists(filepath.Join(dataDir, logDir)) || discovery.Exists(filepath.Join(dataDir, stateDir))) && !discovery.Exists(filepath.Join(dataDir, completeDir)) ||
		discovery.Exists(filepath.Join(dataDir, recoveringDir))
}

// Resume repairs a data folder after an interrupted restore. It reports whether that restore had
// got far enough to be completed; otherwise its remains are deleted.
func Resume(dataDir string) (completed bool, err error) {
	if !discovery.Exists(filepath.Join(dataDir, partialDir)) && !discovery.Exists(filepath.Join(dataDir, completeDir)) {
		return false, nil
	}
	lock, err := storage.LockDir(nil, dataDir)
	if err != nil {
		return false, fmt.Errorf("restore: %w", err)
	}
	if completed = discovery.Exists(filepath.Join(dataDir, completeDir)); completed {
		err = moveUp(dataDir)
	}
	if err = errors.Join(err, os.RemoveAll(filepath.Join(dataDir, partialDir)), lock.Close()); err != nil {
		return false, fmt.Errorf("restore: %w", err)
	}
	return completed, nil
}

// RestoreFrom is Restore for a backup in a store. It reads each file once, and writes only inside
// the data folder. After an interruption, no node starts on the folder until Resume has run.
func RestoreFrom(ctx context.Context, s Store, name string, o RestoreOptions) (Restored, error) {
	from := location{s, name}
	m, err := from.readManifest(ctx)
	if err != nil {
		return Restored{}, fmt.Errorf("restore: %w", err)
	}
	return restoreInPlace(ctx, from, m, o)
}

func restoreInPlace(ctx context.Context, from location, m *Manifest, o RestoreOptions) (c Restored, err error) {
	lock, err := lockUnused(o.DataDir)
	if err != nil {
		return c, fmt.Errorf("restore: --data-dir: %w", err)
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	temp := filepath.Join(o.DataDir, partialDir)
	c, err = restore(ctx, from, m, temp, o)
	if err == nil {
		err = renameDurably(temp, filepath.Join(o.DataDir, completeDir))
	}
	if err == nil {
		err = moveUp(o.DataDir)
	}
	if err != nil {
		return c, errors.Join(fmt.Errorf("restore: %w", err), os.RemoveAll(temp))
	}
	return c, nil
}

// lockUnused locks a data folder that is unused. It checks first so that no lock file appears in
// somebody else's folder, and again in case another process was faster.
func lockUnused(dataDir string) (*storage.DirLock, error) {
	if err := checkUnused(dataDir); err != nil {
		return nil, err
	}
	lock, err := storage.LockDir(nil, dataDir)
	if err != nil {
		return nil, err
	}
	if err := checkUnused(dataDir); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// checkUnused returns ErrNotEmpty if a folder has more than a new volume has, or a lock or `rm -r *` leaves behind.
func checkUnused(dataDir string) error {
	entries, err := os.ReadDir(dataDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if !slices.Contains([]string{"lost+found", ".snapshot", ".gitignore"}, e.Name()) && !storage.IsLockFile(e.Name()) {
			return fmt.Errorf("%w: %s has %s in it: name a new folder", ErrNotEmpty, dataDir, e.Name())
		}
	}
	return err
}

// moveUp moves the databases from completeDir into the data folder. It can be repeated.
func moveUp(dataDir string) error {
	from := filepath.Join(dataDir, completeDir)
	for _, name := range []string{stateDir, logDir} {
		if !discovery.Exists(filepath.Join(from, name)) {
			continue
		}
		if err := renameDurably(filepath.Join(from, name), filepath.Join(dataDir, name)); err != nil {
			return err
		}
	}
	return errors.Join(os.Remove(from), storage.SyncDir(dataDir))
}
