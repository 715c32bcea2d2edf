package agenthook

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/secretfilter"
)

// gitTimeout limits how long git may run. It is shorter than the agent's timeout for hooks, so that the packet can still be stored.
const gitTimeout = 8 * time.Second

// allows reports whether the user has exempted the file from the built-in rules. For a link, only the target's path is matched.
func (o Options) allows(at location) bool {
	return slices.Contains(o.Allowed, "*") || at.path != "" && secretfilter.Matches(o.Allowed, at.pathsOf(at.target)...)
}

// withholds returns the reason why the file's content must not be sent, or "". It looks only at the file's path.
func (o Options) withholds(at location) string {
	paths := slices.Concat(at.pathsOf(at.target), at.pathsOf(at.alias), []string{filepath.Base(at.alias)})
	switch {
	case secretfilter.Matches(o.Private, paths...):
		return omittedPrivate
	case o.allows(at):
		return ""
	case secretfilter.HasPrivateName(paths...), secretfilter.InPrivateFolder(filepath.ToSlash(at.target), filepath.ToSlash(at.alias)):
		return omittedPrivate
	case o.AllowIgnored:
		return ""
	}
	for _, file := range slices.Compact([]string{at.target, firstLink(at.project, at.alias)}) {
		ignored, err := gitIgnores(file)
		if err != nil {
			o.warn(fmt.Errorf("the content of %s was withheld: %w: make Git work in that folder, or install with --allow-ignored", at.path, err))
			return omittedUnchecked
		}
		if ignored {
			return omittedIgnored
		}
	}
	return ""
}

// pathsOf returns the file's path relative to the project, and relative to each Git repository that contains the file.
func (at location) pathsOf(file string) (paths []string) {
	for dir := file; dir != filepath.Dir(dir); {
		if dir = filepath.Dir(dir); slices.Contains(at.projects, dir) || gitDirIn(dir) != "" {
			paths = append(paths, pathIn(dir, file))
		}
	}
	return paths
}

// firstLink truncates a path after its first symbolic link below dir, because Git rejects paths that pass through a link.
func firstLink(dir, file string) string {
	if pathIn(dir, file) == "" {
		return realPath(file)
	}
	for name := file; len(name) > len(dir); name = filepath.Dir(name) {
		if info, err := os.Lstat(name); err == nil && info.Mode()&fs.ModeSymlink != 0 {
			file = name
		}
	}
	return file
}

// gitIgnores reports whether the innermost Git repository that contains the file ignores it.
func gitIgnores(file string) (bool, error) {
	top := topAbove(filepath.Dir(file))
	if top == "" {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), gitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "git", "-C", top, "-c", "core.fsmonitor=", "check-ignore", "--quiet", "./"+pathIn(top, file))
	// Remove variables such as GIT_DIR, because they may point to another repository if a Git hook started the agent.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "GIT_") && !strings.HasPrefix(v, "GIT_CONFIG") })
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if err == nil || cmd.ProcessState.ExitCode() == 1 && len(out) == 0 { // treat a warning as an error, because Git only warns about unreadable ignore rules
		return err == nil, nil
	}
	return false, fmt.Errorf("git check-ignore: %w %.300q", err, strings.TrimSpace(string(out)))
}
