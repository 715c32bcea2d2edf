package trust

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/waystation/waystation/internal/lazy"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Mismatch says which claim of a token a rule does not accept. It has nothing else of the rule, because anybody can get a token of a public issuer.
type Mismatch struct {
	// Passed counts the conditions that the token has met before, to find the rule that it comes closest to.
	// A claim that the issuer has left out comes closest, because it might have matched.
	Passed int
	reason string
}

func (m *Mismatch) Error() string { return m.reason }

func (t *Token) mismatch(passed int, claim string) *Mismatch {
	switch values := t.values(claim); {
	case len(values) > 0:
		return &Mismatch{passed, fmt.Sprintf("the claim %s is %.300q", claim, strings.Join(values, ", "))}
	case t.leavesOut(claim):
		return &Mismatch{math.MaxInt, fmt.Sprintf("the issuer has left out the claim %s, as Entra ID does above 200 groups: "+
			"let it send only the groups that are assigned to the application, or use app roles and the claim roles", claim)}
	}
	return &Mismatch{passed, fmt.Sprintf("the claim %s is missing, empty or unverified", claim)}
}

// Match returns a rule's grant for a token of the rule's issuer, with the token's claims in its patterns.
func Match(t *Token, rule *waystationv1.Trust, g *waystationv1.Grant) (*waystationv1.Grant, *Mismatch) {
	if !slices.ContainsFunc(t.Audiences, func(a string) bool { return slices.Contains(rule.GetAudiences(), a) }) {
		return nil, t.mismatch(0, "aud")
	}
	for i, c := range rule.GetClaims() {
		if !slices.ContainsFunc(t.values(c.GetName()), func(v string) bool { return matchesOne(c.GetValues(), v) }) {
			return nil, t.mismatch(1+i, c.GetName())
		}
	}
	repos, missing := t.bind(g.GetRepos())
	groups, alsoMissing := t.bind(g.GetGroups())
	if missing = append(missing, alsoMissing...); len(missing) > 0 {
		return nil, t.mismatch(1+len(rule.GetClaims()), missing[0])
	}
	return &waystationv1.Grant{Allow: g.GetAllow(), Repos: repos, Groups: groups}, nil
}

func matchesOne(patterns []string, value string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool {
		prefix, isPrefix := strings.CutSuffix(p, "*")
		return value == p || isPrefix && strings.HasPrefix(value, prefix)
	})
}

var placeholder = lazy.Regexp(`\{[^{}]+\}`)

// bind replaces each {claim} in the patterns. The value stays text: it cannot become a wildcard or an exclusion.
// unusable lists the claims that do not have exactly one value.
func (t *Token) bind(patterns []string) (bound, unusable []string) {
	escape := strings.NewReplacer(`\`, `\\`, "*", `\*`, "!", `\!`)
	for _, p := range patterns {
		bound = append(bound, placeholder().ReplaceAllStringFunc(p, func(found string) string {
			claim := found[1 : len(found)-1]
			if values := t.values(claim); len(values) == 1 && values[0] != "" {
				return escape.Replace(norm.NFC.String(values[0]))
			}
			unusable = append(unusable, claim)
			return ""
		}))
	}
	return bound, unusable
}
