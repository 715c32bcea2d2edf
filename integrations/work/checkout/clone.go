package checkout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/waystation/waystation/client"
)

const (
	// Refs under packetRefs protect commits from git gc. Each branch or tag has one such ref, which points to the commit of its last packet.
	packetRefs = "refs/packets/"
	// Refs under standInRefs point to commits that were rebuilt from a diff, and so have another id. Each ref is named after the original id.
	standInRefs = "refs/stand-ins/"
	// idleFile exists if the clone's last user succeeded. The file is missing while the clone is in use, and after any failure, because a
	// git process that was killed leaves its lock files behind.
	idleFile = "idle"
)

// clone is the cached bare repository for one repository. Its methods require the caller to hold the clone's lock.
type clone struct {
	dir    string
	origin string // the URL or folder to fetch from, or "" if fetching is not allowed

	// A clone value serves one packet, and fetches the origin's refs at most once.
	fetched  bool
	fetchErr error

	anyFetchFailed bool // also set by fetches whose error is ignored
}

func (c *clone) git() git { return git{dir: c.dir, env: localEnv()}.with("GIT_DIR=" + c.dir) }

// use locks the clone and calls f. If necessary, it first creates the clone, or repairs it after a failed git command.
func (c *clone) use(ctx context.Context, objectFormat string, f func(context.Context) error) error {
	l, err := lock(ctx, c.dir)
	if err != nil {
		return err
	}
	defer l.release()
	idle := filepath.Join(c.dir, idleFile)
	err = l.during(ctx, func(ctx context.Context) error {
		if os.Remove(idle) != nil {
			if err := c.prepare(ctx, objectFormat); err != nil {
				return err
			}
		}
		return f(ctx)
	})
	if err == nil && !c.anyFetchFailed && ctx.Err() == nil {
		_ = os.WriteFile(idle, nil, 0o600) // if this fails, the next use only runs a needless repair
	}
	return err
}

func (c *clone) prepare(ctx context.Context, objectFormat string) error {
	if err := os.MkdirAll(c.dir, 0o700); err != nil {
		return err
	}
	err := filepath.WalkDir(c.dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && (strings.HasSuffix(path, ".lock") || strings.HasPrefix(e.Name(), "tmp_pack_")) {
			return os.Remove(path)
		}
		return err
	})
	if err != nil {
		return err
	}
	if err := c.renameIfPresent(hiddenShallowFile, shallowFile); err != nil {
		return err
	}
	return c.git().run(ctx, "init", "--quiet", "--bare", "--template=", "--object-format="+objectFormat)
}

// obtain returns the id of the packet's commit, or of a commit with the same files that is built from the diff. It tries cheap sources first.
func (c *clone) obtain(ctx context.Context, p *push) (string, error) {
	if id := c.find(ctx, p.commit); id != "" {
		return id, nil
	}
	id, contentErr := c.unbundle(ctx, p)
	if id == "" && c.origin != "" {
		if err := c.fetchFor(ctx, p); err != nil {
			return "", err
		}
		if id = c.find(ctx, p.commit); id == "" {
			id, contentErr = c.unbundle(ctx, p) // the fetch may have added the bundle's base commit
		}
	}
	if id = cmp.Or(id, c.peel(ctx, standInRefs+p.commit)); id != "" {
		return id, nil
	}
	if kind, _ := c.git().output(ctx, "cat-file", "-t", p.commit+"^{}"); strings.HasPrefix(p.ref, tagRefs) && (kind == "blob" || kind == "tree") {
		return "", errRefHasNoCommit
	}
	base := ""
	if p.base != "" {
		base = cmp.Or(c.find(ctx, p.base), c.peel(ctx, standInRefs+p.base))
	}
	switch {
	case !p.isDiff && p.pack == nil && p.withheld != nil:
		return "", c.missing(fmt.Sprintf("the sender has withheld the content because of %.200q, and the commit %s", p.withheld, p.commit))
	case !p.isDiff && p.pack == nil:
		return "", c.missing("the packet has no diff or bundle, and its commit " + p.commit)
	case p.base != "" && base == "":
		return "", c.missing("the packet's content applies to the commit " + p.base + ", which")
	case p.isDiff:
		return c.applyDiff(ctx, p, base)
	case contentErr != nil:
		return "", fmt.Errorf("read the packet's bundle: %w", contentErr)
	case c.origin == "":
		if id, err := c.cutHistory(ctx, p.commit); id != "" || err != nil {
			return id, err
		}
	}
	return "", c.missing("the packet's bundle needs earlier commits: the history of " + p.commit)
}

// missing returns the error for a commit that was not found. If there is an origin, the error allows a retry, because the commit may be pushed later.
func (c *clone) missing(what string) error {
	if c.origin != "" {
		return fmt.Errorf("%s is neither in the cache nor at --checkout-from: push it there", what)
	}
	return client.Dead(fmt.Errorf("%s is not in the cache: start the worker with --checkout-from URL, or send the history with `waystation git backfill`", what))
}

// resolve returns the id of the named Git object, or "" if the clone does not have the object.
func (c *clone) resolve(ctx context.Context, name string) string {
	id, _ := c.git().output(ctx, "rev-parse", "--quiet", "--verify", name+"^{object}")
	return id
}

// peel resolves an object id or a ref to a commit id. It returns "" if the clone has no such commit.
func (c *clone) peel(ctx context.Context, name string) string {
	return c.resolve(ctx, name+"^{commit}")
}

// find returns the id of the named commit if the clone has the commit with all its files and ancestors. Otherwise it returns "". Files or
// ancestors may be missing if a fetch was interrupted, or if a bundle arrived without its base commit.
func (c *clone) find(ctx context.Context, name string) string {
	id := c.peel(ctx, name)
	if id == "" || !isComplete(ctx, c.git(), id) {
		return ""
	}
	return id
}

func isComplete(ctx context.Context, g git, id string) bool {
	return g.run(ctx, "rev-list", "--quiet", "--objects", id, "--not", "--branches", "--tags", "--glob="+packetRefs+"*") == nil
}

// unbundle stores the objects of the packet's bundle, if any. It returns the commit's id if the clone now has all of the commit's
// objects. It avoids `git bundle unbundle`, because that adds one pack per packet, and git repacks the whole clone after fifty packs.
func (c *clone) unbundle(ctx context.Context, p *push) (string, error) {
	if p.pack == nil {
		return "", nil
	}
	if err := c.git().reading(p.pack).run(ctx, "unpack-objects", "-q"); err != nil {
		return "", err
	}
	return c.find(ctx, p.commit), nil
}

// applyDiff creates a stand-in, which is a commit that has the same files as the packet's commit. A diff cannot reproduce the original commit id.
func (c *clone) applyDiff(ctx context.Context, p *push, base string) (string, error) {
	// The index is private, because a worker that was frozen may run one more command after it has lost the lock.
	scratch, err := os.MkdirTemp(c.dir, "index-")
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(scratch) }()
	g := c.git().with("GIT_INDEX_FILE=" + filepath.Join(scratch, "index"))
	if err := g.run(ctx, "read-tree", cmp.Or(base, "--empty")); err != nil {
		return "", err
	}
	var removals []byte
	for _, path := range p.withheld {
		removals = fmt.Appendf(removals, "0 %s\t%s\x00", strings.Repeat("0", len(p.commit)), path)
	}
	if removals != nil {
		if err := g.reading(removals).run(ctx, "update-index", "-z", "--index-info"); err != nil {
			return "", err
		}
	}
	if len(p.diff) > 0 {
		if err := g.reading(quoteAmbiguousNames(p.diff)).run(ctx, "apply", "--cached", "--whitespace=nowarn"); err != nil {
			return "", fmt.Errorf("%w; the content must be the output of `git diff --binary BASE NEW`, with the metadata base=BASE", err)
		}
	}
	tree, err := g.output(ctx, "write-tree")
	if err != nil {
		return "", err
	}
	if p.tree != "" && tree != p.tree {
		return "", client.Dead(errors.New("the packet's diff does not lead to the tree that its metadata names: send the whole diff, with its base; " +
			"if the tree has an empty folder or a zero-padded mode, leave out the metadata tree"))
	}
	args := []string{"commit-tree", tree, "-m", "Stand-in for " + p.commit}
	if base != "" {
		args = append(args, "-p", base)
	}
	id, err := g.output(ctx, args...)
	if err != nil {
		return "", err
	}
	return id, g.run(ctx, "update-ref", standInRefs+p.commit, id)
}

// keep protects a commit from garbage collection, and then runs git gc --auto. The protection lasts until the next
// packet for the same ref. The reflog of HEAD also protects the commit for at least 30 days.
func (c *clone) keep(ctx context.Context, ref, id string) error {
	updates := fmt.Appendf(nil, "update %s %s\nupdate HEAD %[2]s\n", packetRefs+digest(ref), id)
	if err := c.git().reading(updates).run(ctx, "update-ref", "--no-deref", "--create-reflog", "--stdin"); err != nil {
		return err
	}
	return c.git().run(ctx, "gc", "--auto", "--quiet")
}

// forget handles a deleted branch or tag. It lets git gc collect the ref's commit, and removes the tag if a packet had created it.
func (c *clone) forget(ctx context.Context, ref string) error {
	if c.origin == "" && c.isTag(ctx, ref) && c.resolve(ctx, ref) != "" {
		if err := c.git().run(ctx, "update-ref", "-d", ref); err != nil {
			return err
		}
	}
	return c.git().run(ctx, "update-ref", "-d", packetRefs+digest(ref))
}

// share creates a repository in dir that uses the clone's objects. It avoids `git worktree add`, because the commands
// of different packets would then share branches, stashes, hooks and settings.
func (c *clone) share(ctx context.Context, dir string) error {
	if err := c.renameIfPresent(shallowFile, hiddenShallowFile); err != nil {
		return err
	}
	err := git{env: localEnv()}.run(ctx, "clone", "--quiet", "--shared", "--no-checkout", "--template=", "--", c.dir, dir)
	if err := errors.Join(err, c.renameIfPresent(hiddenShallowFile, shallowFile)); err != nil {
		return err
	}
	if err := c.copyShallow(filepath.Join(dir, ".git", shallowFile), nil); err != nil {
		return err
	}
	g := gitIn(dir)
	if c.origin == "" {
		return g.run(ctx, "config", "--remove-section", "remote.origin")
	}
	return g.run(ctx, "remote", "set-url", "--", "origin", c.origin)
}
