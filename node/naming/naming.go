// Package naming lets a repository be called by any spelling of its name. It stands between node/api and node/route, so
// that the rule of package reponame holds on every way in.
//
// Nothing is done for ordinary names, which are those that a new repository may have. For any other one the question is
// whether a repository has it, made before the rule: then the name stands for that one. If none has it, and none ever
// will, the name stands for its composed form, or is refused. The partition of the name knows, and both answers are
// final, so that they are remembered.
//
// A packet that is sent on under the composed name says in sent_as how it was spelled: its producer may number packets
// for each spelling apart.
package naming

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/messages/reponame"
)

const (
	// maxCachedNames bounds the names that are remembered: some MiB.
	maxCachedNames = 16_384
	// cacheTTL is how long they are remembered. Only `recover --accept-loss` can make an answer wrong.
	cacheTTL = time.Minute
)

// LookupFunc says what a name's partition knows of it.
type LookupFunc func(ctx context.Context, repo string) (repository.Spelling, error)

// Names resolves the names of repositories.
type Names struct {
	lookup       LookupFunc
	maxNameBytes int // bytes of a name

	mu           sync.Mutex
	cache        map[string]resolution
	cacheCreated time.Time
}

// resolution is what a name stands for, or why it stands for nothing.
type resolution struct {
	name    string
	refusal *refuse.Refusal
}

// New returns a resolver that asks look, of names that have so many bytes at most.
func New(lookup LookupFunc, maxNameBytes int) *Names {
	return &Names{lookup: lookup, maxNameBytes: maxNameBytes}
}

// Resolve returns the name of the repository that a sender calls repo. The error is a *refuse.Refusal: the name is not
// allowed, or nobody can say at the moment.
func (n *Names) Resolve(ctx context.Context, repo string) (string, error) {
	if reponame.Ordinary(repo) || len(repo) > n.maxNameBytes { // the latter is refused for its length
		return repo, nil
	}
	x, ok := n.cached(repo)
	if !ok {
		spelling, err := n.lookup(ctx, repo)
		if err != nil {
			return "", refusalOf(err)
		}
		x = resolve(repo, spelling)
		if spelling != repository.SpellingOpen {
			n.addToCache(repo, x)
		}
	}
	if x.refusal != nil {
		return "", x.refusal
	}
	return x.name, nil
}

func resolve(repo string, spelling repository.Spelling) resolution {
	if spelling != repository.SpellingClosed {
		return resolution{name: repo}
	}
	name, err := reponame.Canonical(repo)
	if err != nil {
		return resolution{refusal: &refuse.Refusal{Code: refuse.CodeInvalidArgument, Field: "repo_id", Message: err.Error()}}
	}
	return resolution{name: name}
}

func (n *Names) cached(repo string) (x resolution, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if time.Since(n.cacheCreated) > cacheTTL {
		n.cache = nil
	}
	x, ok = n.cache[repo]
	return x, ok
}

func (n *Names) addToCache(repo string, x resolution) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cache == nil || len(n.cache) >= maxCachedNames {
		n.cache, n.cacheCreated = map[string]resolution{}, time.Now()
	}
	n.cache[repo] = x
}

var refusedLookupTimeout = &refuse.Refusal{
	Code: refuse.CodeUnavailable, Field: "repo_id", RetryAfter: 100 * time.Millisecond,
	Message: "the partition that knows whether this repository exists did not answer in time; send again",
}

// refusalOf is why a name could not be looked up. Nothing was done under it, so that it can be tried again.
func refusalOf(err error) *refuse.Refusal {
	var r *refuse.Refusal
	if errors.As(err, &r) {
		return r
	}
	return refusedLookupTimeout
}
