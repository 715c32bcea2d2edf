package checkout

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
)

// Worktree is a Git repository in which one packet's commit is checked out. Its HEAD is detached.
type Worktree struct {
	Dir string // absolute
	// FetchErr is set if fetching from the origin failed. The worktree's tags may then be out of date.
	FetchErr error
	lock     *fileLock
}

func (w *Worktree) fill(ctx context.Context, from *clone, p *push) error {
	var id string
	err := from.use(ctx, p.objectFormat(), func(ctx context.Context) (err error) {
		isTag := from.isTag(ctx, p.ref)
		if err := from.refresh(ctx, p, isTag); err != nil {
			return err
		}
		w.FetchErr = from.fetchErr
		if id, err = from.obtain(ctx, p); err != nil {
			return err
		}
		if err := from.keep(ctx, p.ref, id); err != nil {
			return err
		}
		if err := from.share(ctx, w.Dir); err != nil || !isTag {
			return err
		}
		return from.setTag(ctx, p, id, w.Dir)
	})
	if err != nil {
		return err
	}
	return gitIn(w.Dir).run(ctx, "checkout", "--quiet", "--force", "--detach", id, "--")
}

// Environ returns a copy of env that is adjusted for running a command in the worktree.
func (w *Worktree) Environ(env []string) []string {
	return append(withoutRepository(env), "PWD="+w.Dir)
}

// Remove deletes the worktree, including files that the command created. After an error, [Cache.Sweep] tries again.
func (w *Worktree) Remove() error {
	defer w.lock.remove()
	if os.RemoveAll(w.Dir) == nil {
		return nil
	}
	// Some tools leave read-only folders, as Go does in its module cache.
	_ = filepath.WalkDir(w.Dir, func(path string, e fs.DirEntry, _ error) error {
		if e != nil && e.IsDir() {
			_ = os.Chmod(path, 0o700) // RemoveAll reports any file that it still cannot delete
		}
		return nil
	})
	return os.RemoveAll(w.Dir)
}
