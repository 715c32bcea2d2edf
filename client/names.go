package client

import (
	"context"
	"fmt"
	"sync"

	"github.com/waystation/waystation/messages/reponame"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// repoNameCache remembers which repository is meant by a name that a new one could not have: mostly one that is not in composed
// form. Packets are numbered by repository, so that all spellings of one must be known to be the same before the first
// of them is sent. An answer holds for the client's life: another one later would let packets overtake each other.
type repoNameCache struct {
	mu       sync.Mutex
	resolved map[string]string
}

// maxCachedNames bounds what is remembered. Names beyond it are asked for each time.
const maxCachedNames = 1 << 16

// resolveName returns p with the name of its repository, and done so that its receipt has the name that p had. It blocks for
// a call to the relay when a name that is not ordinary comes for the first time, until ctx ends.
func (c *Client) resolveName(ctx context.Context, p *Packet, done func(Receipt, error)) (*Packet, func(Receipt, error), error) {
	if reponame.Ordinary(p.RepoID) {
		return p, done, nil
	}
	name, err := c.ResolveRepository(ctx, p.RepoID)
	if err != nil || name == p.RepoID {
		return p, done, err
	}
	out, as := *p, p.RepoID
	out.RepoID = name
	if done == nil {
		return &out, nil, nil
	}
	return &out, func(r Receipt, err error) {
		if err == nil {
			r.RepoID = as
		}
		done(r, err)
	}, nil
}

// ResolveRepository returns the name under which the relay keeps the repository that is called repo: the same one, but
// for a new repository whose name is not in composed form (Unicode NFC). The error has the code INVALID_ARGUMENT if no
// repository can have the name. It blocks for a call at the first time, until ctx ends, and not at all for most names.
func (c *Client) ResolveRepository(ctx context.Context, repo string) (string, error) {
	if reponame.Ordinary(repo) {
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
	if err != nil && ErrorCode(err) != CodeUnimplemented { // an older relay keeps each spelling apart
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

// checkSameRepository returns an error unless two names stand for one repository.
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
		err = &Error{Code: CodeInvalidArgument, Field: "repo_id", Message: fmt.Sprintf("%q in a batch of another repository", a)}
	}
	return err
}
