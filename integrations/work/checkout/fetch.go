package checkout

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// fetchedFile stores the time when the last fetch from the origin began. Packets that were accepted before that time trigger no new fetch.
// The time is stored even if the fetch fails. Otherwise an unresponsive origin would delay every packet of a backlog.
const fetchedFile = "fetched-at"

// refresh fetches from the origin even though the commit is cached, because the commit may have new tags. If the clone lacks the packet's
// tag, the fetch must succeed. In all other cases, refresh ignores errors, and does nothing if a fetch began after the packet arrived.
func (c *clone) refresh(ctx context.Context, p *push, isTag bool) error {
	if c.origin == "" {
		return nil
	}
	if isTag && !c.hasTag(ctx, p) {
		return c.fetchRefs(ctx)
	}
	text, _ := os.ReadFile(filepath.Join(c.dir, fetchedFile))
	if last, err := time.Parse(time.RFC3339Nano, string(text)); err != nil || last.Before(p.accepted) || last.After(time.Now()) {
		_ = c.fetchRefs(ctx) // fetchRefs records its error in c.fetchErr
	}
	return nil
}

// fetchRefs fetches the origin's branches and tags, with all the history that the origin has.
func (c *clone) fetchRefs(ctx context.Context) error {
	if c.fetched {
		return c.fetchErr
	}
	c.fetched = true
	began := time.Now()
	if err := c.fetch(ctx, "+refs/heads/*:refs/heads/*", "+refs/tags/*:refs/tags/*"); err != nil {
		c.fetchErr = fmt.Errorf("%w; check --checkout-from, and that `git ls-remote` can read it as the worker's user without a prompt", err)
	}
	if ctx.Err() == nil {
		_ = os.WriteFile(filepath.Join(c.dir, fetchedFile), []byte(began.Format(time.RFC3339Nano)), 0o600) // after an error, the next packet fetches again
	}
	return c.fetchErr
}

// fetchFor fetches the origin's branches and tags. If the packet's commit is still missing, for example after a force push, it
// fetches the commit by id. If that fails, it fetches the packet's base commit. It returns nil even if the origin has neither commit.
func (c *clone) fetchFor(ctx context.Context, p *push) error {
	if err := c.fetchRefs(ctx); err != nil {
		return err
	}
	for _, id := range []string{p.commit, p.base} {
		if id == "" || c.find(ctx, id) != "" || c.fetch(ctx, id) == nil {
			break
		}
	}
	return nil
}

func (c *clone) fetch(ctx context.Context, refspecs ...string) error {
	depth := "--update-shallow" // without this flag, git skips the refs of a shallow origin
	if _, err := os.Stat(filepath.Join(c.dir, shallowFile)); err == nil {
		depth = "--unshallow"
	}
	args := []string{"fetch", "--quiet", "--prune", depth, "--no-tags", "--no-recurse-submodules", "--no-auto-gc", "--no-write-fetch-head", "--", c.origin}
	err := git{dir: c.dir, env: fetchEnv()}.with("GIT_DIR="+c.dir).run(ctx, append(args, refspecs...)...)
	c.anyFetchFailed = c.anyFetchFailed || err != nil
	return err
}
