package client

import (
	"context"
	"fmt"
	"sync"

	"github.com/waystation/waystation/internal/protocol/reponame"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// repoNameCache maps unusual spellings of repository names, mostly those not in Unicode NFC, to the
// names that the cluster uses. Positions are counted per repository, so all spellings must resolve to
// one name before the first packet is sent. A mapping never changes during the client's life,
// because a change would let packets overtake each other.
type repoNameCache struct {
	mu       sync.Mutex
	resolved map[string]string
}

// maxCachedNames limits the cache. Further names are resolved on each use.
const maxCachedNames = 1 << 16

// resolveName returns p under its resolved repository name, and a callback that restores the
// caller's spelling in the receipt. The first use of an unusual name blocks for a call to the
// cluster.
func (c *Client) resolveName(ctx context.Context, p *Packet, done func(Receipt, error)) (*Packet, func(Receipt, error), error) {
	if reponame.IsCanonical(p.RepoID) {
		return p, done, nil
	}
	name, err := c.ResolveRepository(ctx, p.RepoID)
	if err != nil || name == p.RepoID {
		return p, done, err
	}
	out, as := *p, p.RepoID
	out.RepoID = name
	if done == nil || p.Unordered { // an unordered packet's receipt keeps the resolved name, because its suffix is valid only with that name
		return &out, done, nil
	}
	return &out, func(r Receipt, err error) {
		if err == nil {
			r.RepoID = as
		}
		done(r, err)
	}, nil
}

// ResolveRepository returns the name under which the cluster stores the repository repo. That is repo
// itself, unless the repository is new and its name is not in composed form (Unicode NFC). The
// error has the code [CodeInvalidArgument] if no repository can have the name.
//
// Most names resolve without a call. For the others, the first use blocks until the cluster answers
// or ctx ends.
func (c *Client) ResolveRepository(ctx context.Context, repo string) (string, error) {
	if reponame.IsCanonical(repo) {
		return repo, nil
	}
	c.repoNames.mu.Lock()
	name, ok := c.repoNames.resolved[repo]
	c.repoNames.mu.Unlock()
	if ok {
		return name, nil
	}
	name = repo
	err := c.invokeUntil(ctx, func(ctx context.Context, s waystationv1.WaystationClient) error {
		resp, err := s.ResolveRepository(ctx, &waystationv1.ResolveRepositoryRequest{RepoId: repo})
		if err == nil {
			name = resp.GetRepoId()
		}
		return err
	}, func() bool { return true })
	if err != nil {
		return "", err
	}
	c.repoNames.mu.Lock()
	defer c.repoNames.mu.Unlock()
	if first, ok := c.repoNames.resolved[repo]; ok {
		return first, nil
	}
	if c.repoNames.resolved == nil {
		c.repoNames.resolved = map[string]string{}
	}
	if len(c.repoNames.resolved) < maxCachedNames {
		c.repoNames.resolved[repo] = name
	}
	return name, nil
}

// checkSameRepository returns an error unless a and b resolve to the same repository.
func (c *Client) checkSameRepository(ctx context.Context, a, b string) error {
	if a == b {
		return nil
	}
	x, err := c.ResolveRepository(ctx, a)
	if err != nil {
		return err
	}
	y, err := c.ResolveRepository(ctx, b)
	if err == nil && x != y {
		err = &Error{Code: CodeInvalidArgument, Field: "repo_id", Message: fmt.Sprintf("%q differs from the repository of the batch's first packet: send one batch per repository", a)}
	}
	return err
}
