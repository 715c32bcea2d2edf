package trust

import (
	"maps"
	"slices"
	"strings"

	"github.com/waystation/waystation/actors/refuse"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Normal validates which tokens a rule accepts, and returns the stored form. issuer is the issuer's URL. The error is a *refuse.Refusal.
func Normal(t *waystationv1.Trust, issuer string) (*waystationv1.Trust, error) {
	out := &waystationv1.Trust{Issuer: issuer, Audiences: sortedSet(t.GetAudiences())}
	if len(out.Audiences) == 0 || slices.ContainsFunc(out.Audiences, func(a string) bool { return strings.TrimSpace(a) == "" || strings.Contains(a, "*") }) {
		return nil, refuse.Invalid("audiences", "is missing, or has a *: name the exact claim aud of the tokens that are meant for this cluster. "+
			"Otherwise any other service that gets a token could use it here")
	}
	claims := map[string][]string{}
	for _, c := range t.GetClaims() {
		if c.GetName() == "" || len(c.GetValues()) == 0 || slices.ContainsFunc(c.GetValues(), isBadValue) {
			return nil, refuse.Invalid("claims", "each needs a name, and values that are exact texts or prefixes that end in one *")
		}
		claims[c.GetName()] = append(claims[c.GetName()], c.GetValues()...)
	}
	for _, name := range slices.Sorted(maps.Keys(claims)) {
		out.Claims = append(out.Claims, &waystationv1.ClaimMatch{Name: name, Values: sortedSet(claims[name])})
	}
	return out, checkNarrow(out)
}

func sortedSet(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }

func isBadValue(v string) bool { return v == "" || strings.Contains(v[:len(v)-1], "*") }

// publicIssuer gives tokens to anybody, with any audience.
type publicIssuer struct {
	// owners are the claims that name an account or its project. A stranger can choose the other claims, such as a branch,
	// and a claim that is new may be one of those. So only these count.
	owners  []string
	example string
}

// publicIssuers is keyed as by hostOf. GitHub's job_workflow_ref names no owner, because anybody can call a public workflow.
// Neither does its actor, because a comment starts a workflow of a stranger. Its repo occurs only in sub.
func publicIssuers() map[string]publicIssuer {
	return map[string]publicIssuer{
		"token.actions.githubusercontent.com": {[]string{
			"repository_owner_id", "repository_owner", "repository_id", "repository", "repo", "workflow_ref", "enterprise_id", "enterprise",
		}, "repository_owner_id=123456"},
		"gitlab.com": {[]string{
			"namespace_id", "namespace_path", "project_id", "project_path",
			"job_namespace_id", "job_namespace_path", "job_project_id", "job_project_path",
			"source_namespace_id", "source_namespace_path", "source_project_id", "source_project_path",
			"groups_direct", "user_id", "user_login", "user_email", "email", "preferred_username", "sub",
		}, "namespace_id=123456"},
		"accounts.google.com": {[]string{"hd", "email", "sub"}, "hd=example.com"},
	}
}

// checkNarrow refuses a rule that would accept strangers. The list of public issuers cannot be complete, so every rule needs a claim.
func checkNarrow(t *waystationv1.Trust) error {
	public, isPublic := publicIssuers()[hostOf(t.GetIssuer())]
	switch {
	case isPublic && !slices.ContainsFunc(t.GetClaims(), public.namesOwners):
		return refuse.Invalid("claims", "anybody can get a token of this issuer: add a claim that names your own account, as in "+public.example+
			". These count, also at the start of sub, with exact values or with a prefix that includes the slash or colon after the owner: "+strings.Join(public.owners, ", "))
	case len(t.GetClaims()) == 0:
		return refuse.Invalid("claims", "is missing: name a claim such as groups=ops, or sub=* if everybody whom this issuer knows may use the rule")
	}
	return nil
}

// namesOwners reports whether every value of a condition has the whole name of an account. acme* does not, because it also matches acme-evil.
// A sub of the form CLAIM:VALUE:… counts as its first claim.
func (p publicIssuer) namesOwners(c *waystationv1.ClaimMatch) bool {
	return !slices.ContainsFunc(c.GetValues(), func(value string) bool {
		name := c.GetName()
		if first, rest, ok := strings.Cut(value, ":"); ok && name == "sub" {
			name, value = first, rest
		}
		return !slices.Contains(p.owners, name) || strings.HasSuffix(value, "*") && !strings.ContainsAny(value, "/:")
	})
}
