package storage

import (
	"errors"
	"fmt"
	"os"

	"github.com/waystation/waystation/internal/protocol/feature"
)

// The format versions that this program reads and writes. Raise one when an older program would
// misread the new layout of keys or values.
const (
	LogFormat   = 2
	StateFormat = 6 // this version also applies to entries, and to exports without packed payloads

	// DetachedLogFormat is the format of a log whose retired files may hold detached entries, and so must not be deleted at a start.
	DetachedLogFormat = 3

	// newestStateFormat is the highest version that RaiseStateFormat may write. Records of version 6 are read
	// unchanged.
	newestStateFormat = StateFormat + 1 + feature.Newest - feature.StoredLevel
)

// StateFormatOf returns the format of a state that may hold the records of a feature level. Each level from feature.StoredLevel on has its own.
func StateFormatOf(level uint32) int { return StateFormat + max(1+int(level)-feature.StoredLevel, 0) }

// ExportFormatOf is like StateFormatOf, for an export or a backup. Below feature.Packed, these all have the same format.
func ExportFormatOf(level uint32) uint32 {
	if level < feature.Packed {
		return StateFormat
	}
	return uint32(StateFormatOf(level))
}

const formatFile = "FORMAT"

// CheckFormat checks that dir holds the named store, and that the store's format version is in [oldest, newest]. If the
// folder is new, CheckFormat durably records the oldest version in the FORMAT file, before any other file exists.
func CheckFormat(fs FS, dir, name string, oldest, newest int) error {
	if err := mkdirDurable(fs, dir); err != nil {
		return err
	}
	text, err := readSmallFile(fs, fs.PathJoin(dir, formatFile))
	if errors.Is(err, os.ErrNotExist) {
		return writeFormat(fs, dir, name, oldest)
	}
	if err != nil {
		return fmt.Errorf("read format: %w", err)
	}
	if err := parseFormat(text, fs.PathJoin(dir, formatFile), name, oldest, newest); err != nil {
		return err
	}
	// The process that wrote the file may have ended before it synced the folder.
	if err := SyncDirOn(fs, dir); err != nil {
		return fmt.Errorf("mark format: %w", err)
	}
	return nil
}

// RaiseStateFormat records in the FORMAT file that the state follows the rules of Apply of at least
// this version. An older program then refuses the folder, instead of applying further entries by its
// older rules. It never lowers the version. A nil fs means the real disk.
func RaiseStateFormat(fs FS, dir string, version int) error {
	fs = orDisk(fs)
	text, err := readSmallFile(fs, fs.PathJoin(dir, formatFile))
	if err != nil {
		return fmt.Errorf("raise the state's format: %w", err)
	}
	if parseFormat(text, dir, "state", version, newestStateFormat) == nil {
		// An earlier call may have renamed the file without syncing the folder. A power loss would
		// undo that rename.
		err = SyncDirOn(fs, dir)
	} else {
		err = writeAtomic(fs, dir, formatFile, formatText("state", version))
	}
	if err != nil {
		return fmt.Errorf("raise the state's format: %w", err)
	}
	return nil
}

// detachedFile repeats that a log has DetachedLogFormat. FORMAT has no checksum, and one flipped bit in it must not make
// a start delete a backlog.
const detachedFile = "DETACHED"

// RaiseLogFormat durably records that a log has DetachedLogFormat.
func RaiseLogFormat(fs FS, dir string) error {
	err := writeAtomic(fs, dir, detachedFile, "The old .seg files in this folder may hold waiting packets. Never delete them.\n")
	if err == nil {
		err = writeAtomic(fs, dir, formatFile, formatText("log", DetachedLogFormat))
	}
	if err != nil {
		return fmt.Errorf("raise the log's format: %w", err)
	}
	return nil
}

// IsLogFormatRaised reports whether RaiseLogFormat was ever called for a log that has passed CheckFormat. If only one of
// the two files says so, it writes both again.
func IsLogFormatRaised(fs FS, dir string) (bool, error) {
	text, err := readSmallFile(fs, fs.PathJoin(dir, formatFile))
	if err != nil {
		return false, fmt.Errorf("read format: %w", err)
	}
	_, err = fs.Stat(fs.PathJoin(dir, detachedFile))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return false, fmt.Errorf("read format: %w", err)
	}
	if raised := text != formatText("log", LogFormat); raised == (err == nil) {
		return raised, nil
	}
	return true, RaiseLogFormat(fs, dir)
}

func formatText(name string, version int) string {
	return fmt.Sprintf("waystation %s %d\n", name, version)
}

func parseFormat(text, path, name string, oldest, newest int) error {
	var found int
	if _, err := fmt.Sscanf(text, "waystation "+name+" %d\n", &found); err != nil || formatText(name, found) != text {
		return fmt.Errorf("%w, %w: %s says %.40q, expected %q; this is not a folder of Waystation's %s, or it is damaged",
			ErrFormat, ErrCorrupt, path, text, formatText(name, newest), name)
	}
	switch {
	case found > newest:
		return fmt.Errorf("%w: the folder has %s format %d, this program knows up to %d; run the version of waystation that wrote it, or a newer one",
			ErrFormat, name, found, newest)
	case found < oldest:
		return fmt.Errorf("%w: the folder has %s format %d, this program needs %d; run the version of waystation that wrote it",
			ErrFormat, name, found, oldest)
	}
	return nil
}

// writeFormat creates the FORMAT file. It refuses a folder that is not empty: FORMAT is always
// written first, so other files are not ours.
func writeFormat(fs FS, dir, name string, version int) error {
	files, err := fs.List(dir)
	if err != nil {
		return fmt.Errorf("list folder: %w", err)
	}
	for _, f := range files {
		if f != formatFile+tempSuffix {
			return fmt.Errorf("%w: the folder has no %s file but holds %q; choose an empty folder, or restore the file",
				ErrFormat, formatFile, f)
		}
	}
	if err := writeAtomic(fs, dir, formatFile, formatText(name, version)); err != nil {
		return fmt.Errorf("mark format: %w", err)
	}
	return nil
}
