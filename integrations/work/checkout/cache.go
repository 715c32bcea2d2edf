// Package checkout implements `work --checkout`. For each packet, it creates a worktree in which the packet's commit is checked out.
//
// A Cache has one bare clone for each repository. It looks for a packet's commit in the clone, then in the packet's
// bundle, and then at the origin. As a last resort, it builds a stand-in commit from the packet's diff. The files are
// checked out into a new folder, which stays locked until it is removed. Several processes can share a cache. They can
// also clean up after a killed worker, because the operating system releases that worker's locks.
//
// Packets are untrusted. Only validated object ids, tags and repository names are passed to git as arguments. The
// packet's URL is never used.
package checkout

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/client"
)

// The cache's layout is v1/fetched, v1/received and v1/worktrees.
const (
	layoutVersion = "v1"
	fetchedDir    = "fetched"  // clones that have an origin
	receivedDir   = "received" // clones that were built from packets alone, and so cannot be fetched again
	worktreesDir  = "worktrees"
)

// unusedLimit is how long an unused clone is kept. It applies only to clones that can be fetched again from an origin.
const unusedLimit = 30 * 24 * time.Hour

// ErrNoCommit means that a packet has no commit to check out. Callers should not treat it as a failure.
var ErrNoCommit = errors.New("there is nothing to check out")

var errRefHasNoCommit = fmt.Errorf("%w: its ref was deleted, or does not lead to a commit", ErrNoCommit)

// Cache is a folder of clones and worktrees. It is safe for concurrent use, also by several processes.
type Cache struct {
	dir       string
	namespace string
	origin    Origin
}

// Open creates the cache's folder if it is missing, and checks that git can be run.
func Open(ctx context.Context, dir, namespace string, origin Origin) (*Cache, error) {
	version, err := git{env: localEnv()}.output(ctx, "version")
	if err != nil {
		return nil, fmt.Errorf("%w: install Git", err)
	}
	var major, minor int
	if _, err := fmt.Sscanf(version, "git version %d.%d", &major, &minor); err == nil && major*1000+minor < 2032 {
		return nil, fmt.Errorf("%s is too old: install Git 2.32 or later", version) // older versions ignore GIT_CONFIG_GLOBAL
	}
	if dir, err = filepath.Abs(filepath.Join(dir, layoutVersion)); err != nil {
		return nil, err
	}
	for _, sub := range []string{fetchedDir, receivedDir, worktreesDir} {
		if err := os.MkdirAll(filepath.Join(dir, sub), 0o700); err != nil {
			return nil, fmt.Errorf("%w: choose another folder with --checkout-cache", err)
		}
	}
	return &Cache{dir: dir, namespace: namespace, origin: origin}, nil
}

// Checkout returns a new worktree at the packet's commit. The caller must remove the worktree. Checkout blocks while
// any worker fetches the same repository. Permanent errors are marked with [client.Dead]. If the packet is a push
// webhook, Checkout extends the delivery's metadata to match a packet from `git install`.
func (c *Cache) Checkout(ctx context.Context, d *client.Delivery) (*Worktree, error) {
	w, err := c.checkout(ctx, d)
	if err != nil && ctx.Err() != nil {
		return nil, context.Cause(ctx) // git was canceled, so its error is not the packet's fault
	}
	return w, err
}

func (c *Cache) checkout(ctx context.Context, d *client.Delivery) (*Worktree, error) {
	p, err := parsePush(d)
	switch {
	case errors.Is(err, ErrNoCommit):
		return nil, err
	case err != nil:
		return nil, client.Dead(err)
	case p.isWebhook && c.origin == "":
		return nil, client.Dead(errors.New("a webhook names its commit, but has no files: start the worker with --checkout-from URL"))
	}
	origin, err := c.origin.of(d.BaseRepoID())
	if err != nil {
		return nil, client.Dead(err)
	}
	sub := fetchedDir
	if origin == "" {
		sub = receivedDir
	}
	from := &clone{dir: filepath.Join(c.dir, sub, digest(c.namespace, d.BaseRepoID(), origin, p.objectFormat())), origin: origin}
	if isZero(p.commit) || tagsNoCommit(d) {
		if err := from.use(ctx, p.objectFormat(), func(ctx context.Context) error { return from.forget(ctx, p.ref) }); err != nil {
			return nil, err
		}
		return nil, errRefHasNoCommit
	}
	w := &Worktree{Dir: c.newWorktreePath()}
	if w.lock, err = lock(ctx, w.Dir); err != nil {
		return nil, err
	}
	if err = w.fill(ctx, from, p); err == nil && p.isWebhook {
		err = addPushMetadata(ctx, d.Metadata, p, w)
	}
	if err != nil {
		return nil, errors.Join(err, w.Remove())
	}
	return w, nil
}

func (c *Cache) newWorktreePath() string {
	return filepath.Join(c.dir, worktreesDir, strings.ToLower(rand.Text()[:12]))
}

// digest returns a hash of names that a sender has chosen. The hash is safe to use as the name of a file or ref.
func digest(names ...string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", names))
	return fmt.Sprintf("%x", sum[:16])
}

// Sweep removes the worktrees of killed workers. It also removes fetched clones that have been unused for 30 days.
func (c *Cache) Sweep() error {
	err := c.eachUnlocked(fetchedDir, func(path string, l *fileLock) error {
		if info, err := os.Stat(path); err == nil && time.Since(info.ModTime()) < unusedLimit {
			l.release()
			return nil
		}
		defer l.remove()
		// Move the clone to the worktrees folder before deleting it, so that no worker uses a partly deleted clone.
		if err := os.Rename(path, c.newWorktreePath()); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	})
	return errors.Join(err, c.eachUnlocked(worktreesDir, func(path string, l *fileLock) error {
		return (&Worktree{Dir: path, lock: l}).Remove()
	}))
}

// eachUnlocked visits the folders in one subfolder of the cache. It locks each folder and calls f. It skips folders that are already locked.
func (c *Cache) eachUnlocked(sub string, f func(path string, l *fileLock) error) error {
	entries, err := os.ReadDir(filepath.Join(c.dir, sub))
	var paths []string
	for _, e := range entries {
		paths = append(paths, filepath.Join(c.dir, sub, strings.TrimSuffix(e.Name(), lockSuffix)))
	}
	for _, path := range slices.Compact(paths) {
		l, pathErr := tryLock(path)
		if l != nil {
			pathErr = f(path, l)
		}
		err = errors.Join(err, pathErr)
	}
	return err
}
