package storage

import (
	"errors"
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// The format versions that this program writes, and the only ones that it reads. They rise
// when the layout of keys or values changes in a way that an older program would misread.
const (
	logFormat   = 2
	StateFormat = 6 // also of the entries, and of what exports and backups carry

	// newestStateFormat is what the mark of a state is raised to, see RaiseState. Records of 6 are read as they are.
	newestStateFormat = 9
)

const formatFile = "FORMAT"

// checkFormat makes sure that dir holds a store of this name, of a version from oldest to newest, and marks it with the
// oldest if it is new. The mark is durable before anything else is written there.
func checkFormat(fs FS, dir, name string, oldest, newest int) error {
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
	// The start that wrote the mark may have ended before the folder was synced.
	if err := syncDir(fs, dir); err != nil {
		return fmt.Errorf("mark format: %w", err)
	}
	return nil
}

// RaiseState marks the state in a folder as one whose partitions follow the newest rules of Apply: a program that
// knows only former rules then refuses the folder, where it would apply further entries by those. A nil fs is the
// operating system's.
func RaiseState(fs FS, dir string) error {
	if fs == nil {
		fs = vfs.Default
	}
	text, err := readSmallFile(fs, fs.PathJoin(dir, formatFile))
	if err != nil {
		return fmt.Errorf("raise the state's format: %w", err)
	}
	if text == formatText("state", newestStateFormat) {
		// The mark may have been renamed and not synced, by a call that failed or a process that ended: then a loss of power takes it back.
		if err := syncDir(fs, dir); err != nil {
			return fmt.Errorf("raise the state's format: %w", err)
		}
		return nil
	}
	if err := writeAtomic(fs, dir, formatFile, formatText("state", newestStateFormat)); err != nil {
		return fmt.Errorf("raise the state's format: %w", err)
	}
	return nil
}

func formatText(name string, version int) string {
	return fmt.Sprintf("waystation %s %d\n", name, version)
}

func parseFormat(text, path, name string, oldest, newest int) error {
	var found int
	if _, err := fmt.Sscanf(text, "waystation "+name+" %d\n", &found); err != nil || formatText(name, found) != text {
		return fmt.Errorf("%w: %s says %q, expected %q; this is not a folder of Waystation's %s, or it is damaged",
			ErrFormat, path, text, formatText(name, newest), name)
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

// writeFormat refuses a folder that has something in it already: the mark is always written
// first, so whatever is there came from elsewhere.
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
