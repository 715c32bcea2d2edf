package docs

import (
	"regexp"
	"strings"
	"testing"
)

// notWords matches what a reader does not take for the page's own words: code, link targets, comments, and the quoted
// message in a table's first column.
var notWords = regexp.MustCompile("(?m)`[^`]*`|\\]\\([^)]*\\)|<!--.*?-->|^\\| \\*[^*]+\\*")

// manualPages returns the handwritten pages for users and operators.
func manualPages(t *testing.T) (all []page) {
	t.Helper()
	for _, path := range glob(t, "docs/alerts.md", "docs/guides/*.md", "docs/integrations/*.md", "docs/operate/*.md", "docs/reference/*.md") {
		if !generatedReference.MatchString(path) {
			all = append(all, readPage(t, path))
		}
	}
	return all
}

// Readers arrive at a section by a link, so its first mention of a key must say which kind it means.
func TestSectionsSayWhichKeyTheyMean(t *testing.T) {
	aboutAccess := regexp.MustCompile(`/operate/(keys|security|login|tokens|certificates|limits)\.md$`)
	kind := regexp.MustCompile(`(?i)\b(access|packet|ordering|webhook|gossip|signing|private|record|primary|API|SSH|S3) keys?$`)
	for _, p := range manualPages(t) {
		if aboutAccess.MatchString(p.path) {
			continue
		}
		for section := range strings.SplitSeq(notWords.ReplaceAllString(p.prose, ""), "\n#") {
			if found := matches(`(.{0,40}?[^\w-][Kk]eys?)(?:[^\w-]|$)`, section); len(found) > 0 && !kind.MatchString(found[0]) {
				t.Errorf("%s: %q: write \"access key\", \"packet key\" or another qualifier", p.path, found[0])
			}
		}
	}
}

func TestOnlyTheOrderPolicyParks(t *testing.T) {
	park := regexp.MustCompile(`(?i)\b(un)?park(s|ed|ing)?\b`)
	policy := regexp.MustCompile(`(?i)order.policy|dead|\bblock`)
	for _, p := range manualPages(t) {
		for line := range strings.Lines(p.prose) {
			if park.MatchString(notWords.ReplaceAllString(line, "")) && !policy.MatchString(line) {
				t.Errorf("%s: only the order policy parks; an actor is stopped, and a tenant waits or is held: %s", p.path, line)
			}
		}
	}
}
