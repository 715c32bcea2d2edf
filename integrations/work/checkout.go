package work

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/integrations/work/checkout"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/command"
)

// sweepInterval is how often a worker removes the leftovers of killed workers from its cache.
const sweepInterval = 10 * time.Minute

// checkoutOptions are the flags of work --checkout, which runs the command in a worktree.
type checkoutOptions struct {
	enabled        bool
	from, cacheDir string
}

func (o *checkoutOptions) flags(fs *pflag.FlagSet) {
	fs.BoolVar(&o.enabled, "checkout", false, "run the command in a new Git worktree at the packet's commit")
	fs.StringVar(&o.from, "checkout-from", "", "fetch commits from `URL`, or from a folder, where {repo} stands for the repository's name (default: use only the packets' diffs and bundles)")
	fs.StringVar(&o.cacheDir, "checkout-cache", "", "keep clones and worktrees in `DIR`, which workers may share (default: waystation/checkout in the user's cache folder)")
}

func (o *checkoutOptions) check(forwards bool) error {
	switch {
	case o.enabled && forwards:
		return command.Usagef("work: --checkout requires a command: the service of --forward cannot see this worker's folders")
	case !o.enabled && o.from != "":
		return command.Usagef("work: --checkout-from requires --checkout")
	case !o.enabled && o.cacheDir != "":
		return command.Usagef("work: --checkout-cache requires --checkout")
	}
	return nil
}

// open returns the cache, or nil without --checkout.
func (o *checkoutOptions) open(ctx context.Context) (_ *checkout.Cache, err error) {
	if !o.enabled {
		return nil, nil
	}
	for _, path := range []*string{&o.from, &o.cacheDir} {
		if strings.HasPrefix(*path, "~") { // shells do not expand ~ inside quotes or after =
			if err := command.ExpandPaths("work", path); err != nil {
				return nil, err
			}
		}
	}
	var origin checkout.Origin
	if o.from != "" {
		if origin, err = checkout.ParseOrigin(o.from); err != nil {
			return nil, command.Usagef("work: --checkout-from: %v", err)
		}
	}
	dir := o.cacheDir
	if dir == "" {
		if dir, err = os.UserCacheDir(); err != nil {
			return nil, command.Usagef("work: --checkout: %v: name a folder with --checkout-cache", err)
		}
		dir = filepath.Join(dir, "waystation", "checkout")
	}
	cache, err := checkout.Open(ctx, dir, command.NamespaceOf(ctx), origin)
	if err != nil {
		return nil, fmt.Errorf("work: --checkout: %w", err)
	}
	return cache, nil
}

// program checks that the command exists, and returns the path to execute. With --checkout, a relative path is made
// absolute, so that a file in the sender's commit cannot replace the operator's script.
func (o *checkoutOptions) program(name string) (string, error) {
	err := checkCommand(name)
	switch {
	case !o.enabled || filepath.IsAbs(name) || filepath.Base(name) == name:
		return name, err
	case errors.Is(err, os.ErrNotExist):
		return "", fmt.Errorf("%s is not in the current folder; to run the file that each commit has, use: -- sh -c %s", command.Printable(name), command.Printable(command.ShellWord(name)))
	case err != nil:
		return "", err
	}
	return filepath.Abs(name)
}

// sweepCache cleans up the cache immediately, and then periodically until stop is called.
func sweepCache(ctx context.Context, cache *checkout.Cache, stderr io.Writer) (stop func()) {
	return command.InBackground(ctx, func(ctx context.Context) {
		cadence.Repeat(ctx, sweepInterval, nil, func() {
			if err := cache.Sweep(); err != nil {
				fmt.Fprintf(stderr, "waystation: work: clean up the cache of --checkout: %s\n", command.ErrorLine(err.Error(), 400))
			}
		})
	})
}

// handleInWorktree returns a handler that runs the command in a checkout of the packet's commit. The client keeps renewing the lease during a fetch.
func (r *commandRunner) handleInWorktree(cache *checkout.Cache) client.Handler {
	return func(lease context.Context, d *client.Delivery) error {
		ctx, cancel := context.WithCancel(lease)
		defer cancel()
		defer context.AfterFunc(r.kill, cancel)()
		w, err := cache.Checkout(ctx, d)
		if err != nil {
			d.SetCost(0) // charge nothing, because the command will not run
		}
		switch {
		case errors.Is(err, checkout.ErrNoCommit):
			fmt.Fprintf(r.streams.Err, "waystation: %s is done without the command: %v\n", command.PacketLabel(d.RepoID, d.PacketID, d.Sequence), err)
			return nil
		case errors.Is(err, client.ErrLeaseRevoked):
			return err
		case client.IsDead(err):
			return fmt.Errorf("check out: %w", err)
		case err != nil: // do not wrap the error, so that git's exit code is not mistaken for the command's
			return r.failure(lease, d, fmt.Errorf("check out: %v", err), 0) //nolint:errorlint // see above
		}
		if w.FetchErr != nil {
			fmt.Fprintf(r.streams.Err, "waystation: %s may have outdated tags: %s\n", command.PacketLabel(d.RepoID, d.PacketID, d.Sequence), command.ErrorLine(w.FetchErr.Error(), 400))
		}
		defer func() {
			if err := w.Remove(); err != nil {
				fmt.Fprintf(r.streams.Err, "waystation: %s: remove the worktree: %s\n", command.PacketLabel(d.RepoID, d.PacketID, d.Sequence), command.ErrorLine(err.Error(), 400))
			}
		}()
		inWorktree := *r
		inWorktree.worktree = w
		return inWorktree.handle(lease, d)
	}
}
