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
	// owners maps the claims that name an account to the text that begins each of their values.
	owners  map[string]string
	example string
}

// publicIssuers is keyed as by hostOf. GitHub's job_workflow_ref names no owner, because anybody can call a public workflow.
func publicIssuers() map[string]publicIssuer {
	return map[string]publicIssuer{
		"token.actions.githubusercontent.com": {map[string]string{
			"repository_owner_id": "", "repository_owner": "", "repository_id": "", "repository": "", "workflow_ref": "", "enterprise_id": "", "enterprise": "", "sub": "repo:",
		}, "repository_owner_id=123456"},
		"gitlab.com":          {map[string]string{"namespace_id": "", "namespace_path": "", "project_id": "", "project_path": "", "sub": "project_path:"}, "namespace_id=123456"},
		"accounts.google.com": {map[string]string{"hd": "", "email": "", "sub": ""}, "hd=example.com"},
	}
}

// checkNarrow refuses a rule that would accept strangers. The list of public issuers cannot be complete, so every rule needs a claim.
func checkNarrow(t *waystationv1.Trust) error {
	public, isPublic := publicIssuers()[hostOf(t.GetIssuer())]
	switch {
	case isPublic && !slices.ContainsFunc(t.GetClaims(), public.namesOwners):
		return refuse.Invalid("claims", "anybody can get a token of this issuer: name your own account, as in "+public.example+
			". These claims count, with exact values or with a prefix that includes the slash after the owner: "+strings.Join(slices.Sorted(maps.Keys(public.owners)), ", "))
	case len(t.GetClaims()) == 0:
		return refuse.Invalid("claims", "is missing: name a claim such as groups=ops, or sub=* if everybody whom this issuer knows may use the rule")
	}
	return nil
}

// namesOwners reports whether every value of a condition has the whole name of an account. acme* does not, because it also matches acme-evil.
func (p publicIssuer) namesOwners(c *waystationv1.ClaimMatch) bool {
	start, ok := p.owners[c.GetName()]
	return ok && !slices.ContainsFunc(c.GetValues(), func(v string) bool {
		return !strings.HasPrefix(v, start) || strings.HasSuffix(v, "*") && !strings.Contains(v, "/")
	})
}
