package repository

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/filter"
	"github.com/waystation/waystation/internal/testkit"
)

func TestValidateFilter(t *testing.T) {
	for _, c := range []struct {
		list []string
		want string
	}{
		{nil, ""},
		{[]string{"*", "!a*", "a!b", `\!a`, `a\*b*`, `a\\*`, "ü/\x00"}, ""},
		{slices.Repeat([]string{strings.Repeat("x", 64)}, filter.MaxPatterns), ""},
		{[]string{""}, "has no name"},
		{[]string{"!"}, "has no name"},
		{[]string{"!!a"}, "two !"},
		{[]string{"*/api"}, "* before its end"},
		{[]string{"a**"}, "* before its end"},
		{[]string{`a\b`}, `write \\`},
		{[]string{`a\`}, `write \\`},
		{[]string{"\xff"}, "UTF-8"},
		{slices.Repeat([]string{"x"}, filter.MaxPatterns+1), "65 patterns"},
		{[]string{strings.Repeat("x", filter.MaxPatternBytes), "y"}, "4097 bytes"},
	} {
		err := filter.ValidatePatterns(c.list)
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%.40q: got %v, want %s", c.list, err, c.want)
		}
	}
}

func TestPatternsMatch(t *testing.T) {
	for _, c := range []struct{ patterns, takes, leaves string }{
		{"acme/*", "acme/,acme/api", "acme,Acme/api,"},
		{"acme", "acme", "acme/api,acm"},
		{"!saga", ",sag,sagas", "saga"},
		{"a/*,!a/b*,a/bc", "a/c", "a/b,a/bc,b"},
		{"*", ",x", "-"},
		{`a\*,\!b,c\\*`, `a*,!b,c\,c\d`, "a,ab,b,c"},
	} {
		list := strings.Split(c.patterns, ",")
		for want, names := range map[bool]string{true: c.takes, false: c.leaves} {
			for name := range strings.SplitSeq(names, ",") {
				if name != "-" {
					testkit.Equal(t, c.patterns+" takes "+name, filter.MatchesPatterns(list, name), want)
				}
			}
		}
	}
}

// naiveMatch translates valid patterns to regular expressions.
func naiveMatch(list []string, name string) bool {
	unescape := strings.NewReplacer(`\\`, `\\`, `\*`, `\*`, `\!`, `!`, `*`, `.*`)
	included, restricted := false, false
	for _, text := range list {
		text, excludes := strings.CutPrefix(text, "!")
		matches := regexp.MustCompile("^" + unescape.Replace(text) + "$").MatchString(name)
		if excludes && matches {
			return false
		}
		included, restricted = included || matches, restricted || !excludes
	}
	return included || !restricted
}

// The index finds the groups whose patterns match by a naive rule, whichever names it has seen before.
func FuzzPatternIndex(f *testing.F) {
	f.Add("a*,!ab;ab,abb*;!a*;*;b,a;ab*,!abb*", "abb,a,ab,abba,aba,,b,ba,ac")
	f.Add(`a\*;a\**;\!a;!\!*;a\\*;!;a*b`, `a*,a*b,!a,!b,a\,a`)
	f.Fuzz(func(t *testing.T, filters, names string) {
		narrow := func(s string) string { // few letters, so that names often match
			return strings.Map(func(r rune) rune {
				if strings.ContainsRune(`abc*!\,;`, r) {
					return r
				}
				return 'a' + r%2
			}, s)
		}
		var groups []*state.Group
		for text := range strings.SplitSeq(narrow(filters), ";") {
			groups = append(groups, &state.Group{Group: record.Group{Cfg: GroupConfig{ID: GroupID(len(groups)), Filter: Filter{Kinds: strings.Split(text, ",")}}}})
		}
		index := state.NewKindIndex(groups)
		for name := range strings.SplitSeq(narrow(names), ",") {
			var want []*state.Group
			for _, g := range groups {
				takes := g.Cfg.Filter.TakesKind(name)
				if filter.ValidatePatterns(g.Cfg.Filter.Kinds) == nil && takes != naiveMatch(g.Cfg.Filter.Kinds, name) {
					t.Fatalf("%q takes %q: %v", g.Cfg.Filter.Kinds, name, takes)
				}
				if takes {
					want = append(want, g)
				}
			}
			if got := *index.ClassOfBytes([]byte(name)); !slices.Equal(got, want) {
				t.Fatalf("%q has %d groups in the index, want %d", name, len(got), len(want))
			}
		}
	})
}
