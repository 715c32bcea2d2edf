package api

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/waystation/waystation/messages/reponame"
)

// repoOf reads a repository's name from the segments of an escaped path. Any name can be given with its slashes written
// %2F. They may stand as they are where no client and no proxy would change them on the way: a path in which these merge
// slashes or resolve dots would silently name another repository, so it is refused.
func repoOf(segments []string) (string, error) {
	repo, err := url.PathUnescape(strings.Join(segments, "/"))
	switch {
	case err != nil:
		return "", invalid("repo_id", "is not a valid path: "+err.Error())
	case repo == "":
		return "", invalid("repo_id", "is missing: write it as in /v1/repos/acme/api")
	case len(segments) == 1: // "%2E%2E" is a name, too
		if segments[0] != "." && segments[0] != ".." {
			return repo, nil
		}
	case !mayBeRewritten(segments):
		return repo, nil
	}
	return "", invalid("repo_id", fmt.Sprintf(
		"%q: HTTP clients and proxies may rewrite this path: remove the extra slash or dots, or write the name as /v1/repos/%s", repo, repoPathSegment(repo)))
}

// urlSchemes are those of URLs that are often a repository's name.
var urlSchemes = []string{"https:", "http:", "ssh:", "git:"}

// mayBeRewritten says whether a path may not arrive as it was sent: it has an empty segment, or one of dots. The two slashes
// behind a URL's scheme are fine, since one alone is not: so it shows if they were merged.
func mayBeRewritten(segments []string) bool {
	if slices.Contains(urlSchemes, strings.ToLower(segments[0])) {
		if segments[1] != "" || len(segments) == 2 {
			return true
		}
		segments = segments[2:]
	}
	return slices.ContainsFunc(segments, func(s string) bool {
		s, _ = url.PathUnescape(s) // it was valid as a part of the whole
		return s == "" || s == "." || s == ".."
	})
}

// repoPathSegment is a repository's name as one segment of a path.
func repoPathSegment(repo string) string {
	if repo == "." || repo == ".." {
		return strings.ReplaceAll(repo, ".", "%2E")
	}
	return url.PathEscape(repo)
}

// sameRepo says whether two spellings are of one name.
func sameRepo(a, b string) bool {
	if a == b {
		return true
	}
	x, errA := reponame.Canonical(a)
	y, err := reponame.Canonical(b)
	return errA == nil && err == nil && x == y
}
