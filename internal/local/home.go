// Package local finds the nodes that run on this machine, through the files that they write.
package local

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
)

// DefaultAddr is the default address of a node's gRPC port.
const DefaultAddr = "127.0.0.1:7400"

// ErrNoHome means that the Home folder cannot be created.
var ErrNoHome = errors.New("the folder cannot be created")

// Home is the shared folder through which the nodes of one user on one machine find each other.
type Home struct {
	Dir  string
	Host string // this machine's name
}

// OpenHome opens the folder dir, and creates it if necessary. An empty dir selects the default: a
// folder in the user's cache folder or, without one, in the system's temporary folder. OpenHome
// refuses a folder that other users can write to, and returns ErrNoHome if it cannot create the
// folder.
//
// The cache folder is the same in all of a user's login sessions. XDG_RUNTIME_DIR is not set in all
// of them, and is cleared at the last logout even if a node still runs. The cache folder may be on
// a network drive, so each machine has its own subfolder.
func OpenHome(dir string) (*Home, error) {
	host, err := os.Hostname()
	if err != nil {
		return nil, fmt.Errorf("open the local discovery folder: %w", err)
	}
	if dir == "" {
		dir = filepath.Join(defaultHomeDir(), hostDirName(host))
	}
	h := &Home{Dir: dir, Host: host}
	if err := EnsurePrivateDir(dir); err != nil {
		return nil, fmt.Errorf("open the local discovery folder: %w", err)
	}
	return h, nil
}

func defaultHomeDir() string {
	if cache, err := os.UserCacheDir(); err == nil && os.MkdirAll(filepath.Join(cache, "waystation"), 0o700) == nil {
		return filepath.Join(cache, "waystation")
	}
	return filepath.Join(os.TempDir(), "waystation-"+strconv.Itoa(os.Getuid()))
}

// hostDirName turns a host name into a single path element.
func hostDirName(host string) string {
	return strings.Map(func(r rune) rune {
		if r == '/' || r == '\\' || r == ':' || r < ' ' {
			return '-'
		}
		return r
	}, "on-"+host)
}

// EnsurePrivateDir creates dir if necessary, and returns an error if other users can write to it.
func EnsurePrivateDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("%w: %w", ErrNoHome, err)
	}
	info, err := os.Lstat(dir)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		return fmt.Errorf("%s is not a folder", dir)
	}
	if runtime.GOOS != "windows" && info.Mode().Perm()&0o022 != 0 {
		return fmt.Errorf("%s may be written by others (mode %o): remove it, or chmod 700", dir, info.Mode().Perm())
	}
	return nil
}

// Glob returns the paths below dir that match pattern. filepath.Glob would also treat characters of
// dir, such as brackets, as a pattern.
func Glob(dir, pattern string) []string {
	paths, _ := fs.Glob(os.DirFS(dir), pattern) // fails only for an invalid pattern
	for i, name := range paths {
		paths[i] = filepath.Join(dir, name)
	}
	return paths
}
