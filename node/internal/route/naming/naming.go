// Package naming lets clients use any spelling of a repository's name. It is the layer between node/internal/api and
// node/internal/route, so the naming rule in package reponame applies to every request. Start with naming.go.
//
// A canonical name is one that the rule allows for new repositories. Such a name is passed on unchanged. For any other name there
// are two cases. If a repository was created under that name before the rule existed, the name means that repository. If no
// repository has the name, and none can ever get it, the name is converted to its composed Unicode form or is refused. The name's
// partition knows which case applies. Its answer never changes, and is therefore cached.
//
// If a packet's repository name is converted, the field sent_as keeps the original spelling. This is needed because a producer may
// number the packets of each spelling separately.
package naming

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/reponame"
)

const (
	// maxCachedNames limits the cache to a few MiB.
	maxCachedNames = 16_384
	// cacheTTL is how long the cache lives. Only `recover --accept-loss` can make an answer wrong.
	cacheTTL = time.Minute
)

// LookupFunc returns what a name's partition knows about the name.
type LookupFunc func(ctx context.Context, repo string) (repository.Spelling, error)

// Names resolves the names of repositories.
type Names struct {
	lookup       LookupFunc
	maxNameBytes int

	mu           sync.Mutex
	cache        map[string]resolution
	cacheCreated time.Time
}

// resolution is the name that a spelling resolves to, or the refusal of that spelling.
type resolution struct {
	name    string
	refusal *refuse.Refusal
}

// New returns a resolver that uses lookup for names of up to maxNameBytes.
func New(lookup LookupFunc, maxNameBytes int) *Names {
	return &Names{lookup: lookup, maxNameBytes: maxNameBytes}
}

// Resolve returns the name of the repository that a sender calls repo. The error is a
// *refuse.Refusal: the name is not allowed, or cannot be looked up right now.
func (n *Names) Resolve(ctx context.Context, repo string) (string, error) {
	if reponame.IsCanonical(repo) || len(repo) > n.maxNameBytes { // a name that is too long is refused later
		return repo, nil
	}
	if namespace.IsQualified(repo) { // a lookup would reach into another namespace
		return "", refuse.Invalid("repo_id", "is not valid UTF-8")
	}
	x, ok := n.known(ctx, repo)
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

// known returns the resolution of a name, if that needs no lookup. Only the default namespace is older
// than the rule.
func (n *Names) known(ctx context.Context, repo string) (x resolution, ok bool) {
	if namespace.FromContext(ctx).ID != namespace.Default {
		return resolve(repo, repository.SpellingClosed), true
	}
	return n.cached(repo)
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
	Message: "the lookup of this repository's name timed out; send again",
}

// refusalOf converts the error of a lookup. Nothing was done under the name, so a retry is safe.
func refusalOf(err error) *refuse.Refusal {
	if r, ok := errors.AsType[*refuse.Refusal](err); ok {
		return r
	}
	return refusedLookupTimeout
}
