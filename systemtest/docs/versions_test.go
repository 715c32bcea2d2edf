package docs

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/version"
)

const versionsPage = "docs/reference/versions.md"

func TestPagesNameReleasesByNumber(t *testing.T) {
	// This pattern matches a commit hash only as a separate word, not inside a name. Code blocks are not checked, because they may show a user's commits.
	const hash = "(?m)(?:^|[\\s(\\[`=@/*])([0-9a-f]{7,40})\\b"
	const nodeID = "`n3 (76929bfb)`"
	vague := regexp.MustCompile(`(?i)\bthis\s+version\b`)
	for _, p := range pages(t) {
		if vague.MatchString(read(t, p.path)) {
			t.Errorf(`%s says "this version": write the number of the release`, p.path)
		}
		for _, word := range matches(hash, strings.ReplaceAll(p.prose, nodeID, "")) {
			if p.path != versionsPage && strings.ContainsAny(word, "abcdef") && strings.ContainsAny(word, "0123456789") {
				t.Errorf("%s has the hash %s: name a release of %s instead", p.path, word, versionsPage)
			}
		}
	}
}

func TestOneVersionEverywhere(t *testing.T) {
	release, _, _ := strings.Cut(version.String(), "+")
	for file, pattern := range map[string]string{
		versionsPage:                     `(?m)^\| (\d\S+) \|`,
		"CHANGELOG.md":                   `(?m)^## (\S+)`,
		"client/python/pyproject.toml":   `(?m)^version = "(.+)"`,
		"client/typescript/package.json": `"version": "(.+)"`,
		"package.json":                   `"version": "(.+)"`,
		"deploy/helm/Chart.yaml":         `appVersion: "(.+)"`,
		"deploy/examples/worker.yaml":    `/waystation:(\S+)`,
		"docs/operate/kubernetes.md":     `/waystation:(\d\S+)`,
	} {
		if found := matches(pattern, read(t, file)); len(found) == 0 || found[0] != release {
			t.Errorf("%s names the versions %q, but the first must be the program's, %s", file, found, release)
		}
	}
}

func TestReleaseAddsAtMostOneLevel(t *testing.T) {
	const firstWithRule = 17 // up to this level, a release could add several
	var levels []int         // newest first
	for _, text := range matches(`(?m)^\| \d\S+ \|[^|]*\|[^|]*\| (\d+) \|`, read(t, versionsPage)) {
		level, _ := strconv.Atoi(text)
		levels = append(levels, level)
	}
	if len(levels) < 2 || levels[0] != feature.Newest || meta.Supported().Max != feature.Newest {
		t.Fatalf("%s has the levels %v, and nodes support %d, but the newest is %d", versionsPage, levels, meta.Supported().Max, feature.Newest)
	}
	for i, before := range levels[1:] {
		if levels[i] < before || levels[i] > max(before+1, firstWithRule) {
			t.Errorf("%s has level %d after level %d: put all changes of a release into one new level", versionsPage, levels[i], before)
		}
	}
}
