package option

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/waystation/waystation/internal/lazy"
	"github.com/waystation/waystation/internal/plaintext"
)

// shellVariable matches a variable that a shell would have expanded.
var shellVariable = lazy.Regexp(`\$[A-Za-z_{]|%[A-Za-z_]+%`)

// ExpandPath expands a leading ~ to the user's home folder. Shells do that only at the start of a
// word: not in a settings file, in a variable, or after --data-dir=. Other shell syntax is refused,
// because it would become the name of a new folder, unless the path already exists as written.
func ExpandPath(path string) (string, error) {
	rest, home := strings.CutPrefix(path, "~")
	if home && (rest == "" || os.IsPathSeparator(rest[0])) {
		dir, err := os.UserHomeDir()
		if err != nil {
			return "", fmt.Errorf("~ is not known here: %w: write the whole path", err)
		}
		full := filepath.Join(dir, rest)
		if exists(path) && !exists(full) { // an earlier build treated ~ as a folder's name
			return "", fmt.Errorf("there is ./%s, and ~ now stands for %s: move it to %s, or write ./%s", path, dir, full, path)
		}
		path, home = full, false
	}
	switch {
	case exists(path):
		return path, nil
	case home:
		return "", fmt.Errorf("~ stands for your own home folder only: write the whole path, or ./%s", path)
	case shellVariable().MatchString(path):
		return "", errors.New("variables in a path are not replaced: write the whole path")
	case plaintext.Quoted(path):
		return "", errors.New("the quotes would be part of the path: remove them")
	case path != strings.TrimSpace(path):
		return "", fmt.Errorf("%q begins or ends with a space or a line break, which would be part of the path: remove it", path)
	}
	return path, nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// WithoutPath rewrites an *os.PathError as a message about a setting, without the file's path. It returns other errors unchanged.
func WithoutPath(err error) error {
	if cause, ok := errors.AsType[*os.PathError](err); ok {
		return fmt.Errorf("cannot be read: %w: name a file that this user may read", cause.Err)
	}
	return err
}
