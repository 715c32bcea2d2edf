package clientenv

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// step is a list of commands that runs again only if one of its inputs has changed. Paths are relative to
// the client's folder.
type step struct {
	commands [][]string
	inputs   []string // patterns of files and folders
	version  string   // the interpreter's version
	output   string   // an optional path; the step also runs if this path does not exist
	stamp    string   // the file that stores the digest of the inputs after a successful run
}

func (s step) run(ctx context.Context, dir string) error {
	digest, err := s.digest(dir)
	if err != nil {
		return err
	}
	stamp := filepath.Join(dir, s.stamp)
	last, _ := os.ReadFile(stamp) // the file does not exist before the first run
	if _, err := os.Stat(filepath.Join(dir, s.output)); err == nil && bytes.Equal(last, digest) {
		return nil
	}
	if err := os.RemoveAll(stamp); err != nil { // remove the stamp first, so that a failed step is run again next time
		return err
	}
	for _, args := range s.commands {
		cmd := exec.CommandContext(ctx, args[0], args[1:]...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w\n%s", strings.Join(args, " "), err, out)
		}
	}
	return os.WriteFile(stamp, digest, 0o600)
}

// digest hashes the step's inputs. The hash includes the folder's path, because a virtual environment breaks when it is moved.
func (s step) digest(dir string) ([]byte, error) {
	hash, files := sha256.New(), os.DirFS(dir)
	fmt.Fprintln(hash, dir, s.version)
	add := func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := fs.ReadFile(files, name)
		fmt.Fprintf(hash, "%s %d %s", name, len(content), content)
		return err
	}
	for _, pattern := range s.inputs {
		names, _ := fs.Glob(files, pattern) // fails only for a bad pattern
		for _, name := range names {
			if err := fs.WalkDir(files, name, add); err != nil {
				return nil, err
			}
		}
	}
	return fmt.Appendf(nil, "%x\n", hash.Sum(nil)), nil
}
