package backup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/waystation/waystation/cluster/discovery"
	"github.com/waystation/waystation/internal/atomicfile"
	"github.com/waystation/waystation/storage"
)

const (
	logDir   = "log"
	stateDir = "state"

	// recoveringDir is the subfolder of a data folder in which the new databases are built.
	// completeFile in it marks them as complete, and names the folder for the old databases.
	recoveringDir = "recovering"
	completeFile  = "COMPLETE"
	beforeDir     = "before-recovery-"
)

// IsSetAside reports whether an entry of a data folder has this name because a recovery or SetAside put stores there.
func IsSetAside(name string) bool { return name == recoveringDir || strings.HasPrefix(name, beforeDir) }

// ErrInterrupted means that a recovery stopped while it was replacing the old databases.
var ErrInterrupted = errors.New("a recovery of this data folder was interrupted")

// Interrupted returns ErrInterrupted if a data folder has an unfinished recovery, and
// ErrRestoreInterrupted if it has an unfinished restore. No node may start on such a folder.
func Interrupted(dataDir string) error {
	if discovery.Exists(filepath.Join(dataDir, partialDir)) || discovery.Exists(filepath.Join(dataDir, completeDir)) {
		return fmt.Errorf("%w: run `waystation restore` again, or empty %s", ErrRestoreInterrupted, dataDir)
	}
	if _, err := os.Stat(filepath.Join(dataDir, recoveringDir, completeFile)); err == nil {
		return fmt.Errorf("%w: run `waystation recover --data-dir %s --accept-loss` again", ErrInterrupted, dataDir)
	}
	return nil
}

// finishInterruptedSwap completes an interrupted swap. If the new databases were not complete, it
// deletes them.
func finishInterruptedSwap(dataDir string) error {
	before, err := os.ReadFile(filepath.Join(dataDir, recoveringDir, completeFile))
	if errors.Is(err, os.ErrNotExist) {
		return os.RemoveAll(filepath.Join(dataDir, recoveringDir))
	}
	if err != nil {
		return err
	}
	return swapDatabases(dataDir, strings.TrimSpace(string(before)))
}

// markComplete durably marks the new databases as complete.
func markComplete(dataDir, before string) error {
	dir := filepath.Join(dataDir, recoveringDir)
	if err := errors.Join(storage.SyncDir(dir), storage.SyncDir(dataDir)); err != nil {
		return err
	}
	path := filepath.Join(dir, completeFile)
	return atomicfile.Write(path, atomicfile.Bytes([]byte(before+"\n")), atomicfile.Options{Mode: 0o600, Temp: path + tempSuffix})
}

// swapDatabases moves the old databases into the subfolder before, and the new ones into their
// place. It can resume after an interruption.
func swapDatabases(dataDir, before string) error {
	if before != filepath.Base(before) || !strings.HasPrefix(before, beforeDir) {
		return fmt.Errorf("%w: %s says %q", ErrDamaged, filepath.Join(dataDir, recoveringDir, completeFile), before)
	}
	old, made := filepath.Join(dataDir, before), filepath.Join(dataDir, recoveringDir)
	if err := os.MkdirAll(old, 0o700); err != nil {
		return err
	}
	for _, name := range []string{stateDir, logDir} {
		if !discovery.Exists(filepath.Join(made, name)) {
			continue
		}
		if discovery.Exists(filepath.Join(dataDir, name)) {
			if err := renameDurably(filepath.Join(dataDir, name), filepath.Join(old, name)); err != nil {
				return err
			}
		}
		if err := renameDurably(filepath.Join(made, name), filepath.Join(dataDir, name)); err != nil {
			return err
		}
	}
	return errors.Join(os.Remove(filepath.Join(made, completeFile)), os.Remove(made), storage.SyncDir(dataDir))
}

// renameDurably renames a file or folder, and syncs both parent folders.
func renameDurably(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return errors.Join(storage.SyncDir(filepath.Dir(to)), storage.SyncDir(filepath.Dir(from)))
}

// SetAside moves a data folder's databases into a new subfolder, and returns its path. The data folder must be locked.
func SetAside(dataDir string) (string, error) {
	old, err := os.MkdirTemp(dataDir, beforeDir+time.Now().UTC().Format("20060102-150405-"))
	if err != nil {
		return "", err
	}
	return old, moveDatabases(dataDir, old)
}

// PutBack undoes SetAside. It deletes the databases that were made since.
func PutBack(dataDir, old string) error {
	err := errors.Join(os.RemoveAll(filepath.Join(dataDir, stateDir)), os.RemoveAll(filepath.Join(dataDir, logDir)))
	if err == nil {
		err = moveDatabases(old, dataDir)
	}
	if err != nil {
		return fmt.Errorf("move the old databases back from %s: %w", old, err)
	}
	return os.Remove(old)
}

// moveDatabases moves the log first. After a crash between the two steps, a node then finds a state without its log, and does not start.
func moveDatabases(from, to string) error {
	for _, name := range []string{logDir, stateDir} {
		if err := renameDurably(filepath.Join(from, name), filepath.Join(to, name)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}
