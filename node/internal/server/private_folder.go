package server

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/atomicfile"
)

const gitIgnoreFile = ".gitignore"

// ownEntries are the patterns of the names that a node creates in its data folder. The user may have chosen a folder with other files.
var ownEntries = []string{
	gitIgnoreFile, "LOCK", "OWNER*", "BALLAST*", "endpoints*.json*", "last-backup*", "group-history*",
	"log", "state", "lost", "restore.partial", "restore.complete", "recovering", "before-recovery-*",
}

// makePrivate hides a node's files from other users and from Git. The folder itself becomes private if it has no other files.
func makePrivate(dir string) error {
	entries, err := os.ReadDir(dir)
	errs, shared := []error{err}, false
	for _, e := range entries {
		if isOwnEntry(e.Name()) {
			errs = append(errs, filepath.WalkDir(filepath.Join(dir, e.Name()), func(path string, _ fs.DirEntry, err error) error {
				return errors.Join(err, restrictToOwner(path))
			}))
		} else if e.Name() != "lost+found" {
			shared = true
		}
	}
	if !shared {
		_ = restrictToOwner(dir) // the top of a volume often belongs to root, and its entries are private by now
	}
	ignore := filepath.Join(dir, gitIgnoreFile)
	if _, err := os.Lstat(ignore); err != nil {
		text := "/" + strings.Join(ownEntries, "\n/") + "\n"
		errs = append(errs, atomicfile.Write(ignore, atomicfile.Bytes([]byte(text)), atomicfile.Options{Mode: 0o600}))
	}
	return errors.Join(errs...)
}

func isOwnEntry(name string) bool {
	return slices.ContainsFunc(ownEntries, func(pattern string) bool {
		matches, _ := filepath.Match(pattern, name) // the patterns are valid
		return matches
	})
}

// restrictToOwner removes the permissions of the group and of other users.
func restrictToOwner(path string) error {
	info, err := os.Stat(path)
	if err != nil || info.Mode()&0o077 == 0 {
		return err
	}
	return os.Chmod(path, info.Mode()&^0o077)
}
