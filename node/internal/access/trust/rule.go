package trust

import (
	"fmt"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/waystation/waystation/internal/lazy"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Mismatch says which claim of a token a rule does not accept. It has nothing else of the rule, because anybody can get a token of a public issuer.
type Mismatch struct {
	// Passed counts the conditions that the token has met before, to find the rule that it comes closest to.
	Passed int
	Claim  string
	Values []string
}

func (m *Mismatch) Error() string {
	if len(m.Values) == 0 {
		return fmt.Sprintf("the claim %s is missing, empty or unverified", m.Claim)
	}
	return fmt.Sprintf("the claim %s is %.300q", m.Claim, strings.Join(m.Values, ", "))
}

// Match returns a rule's grant for a token of the rule's issuer, with the token's claims in its patterns.
func Match(t *Token, rule *waystationv1.Trust, g *waystationv1.Grant) (*waystationv1.Grant, *Mismatch) {
	if !slices.ContainsFunc(t.Audiences, func(a string) bool { return slices.Contains(rule.GetAudiences(), a) }) {
		return nil, &Mismatch{0, "aud", t.Audiences}
	}
	for i, c := range rule.GetClaims() {
		if values := t.values(c.GetName()); !slices.ContainsFunc(values, func(v string) bool { return matchesOne(c.GetValues(), v) }) {
			return nil, &Mismatch{1 + i, c.GetName(), values}
		}
	}
	repos, missing := t.bind(g.GetRepos())
	groups, alsoMissing := t.bind(g.GetGroups())
	if missing = append(missing, alsoMissing...); len(missing) > 0 {
		return nil, &Mismatch{1 + len(rule.GetClaims()), missing[0], t.values(missing[0])}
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
