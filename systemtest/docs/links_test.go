package docs

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

var punctuation = regexp.MustCompile(`[^\pL\pN _-]`)

// linesWith returns the lines that contain a text. It is much faster than a regular expression without a literal prefix.
func linesWith(part, text string) string {
	var found strings.Builder
	for line := range strings.Lines(text) {
		if strings.Contains(line, part) {
			found.WriteString(line)
		}
	}
	return found.String()
}

// anchors returns the names that GitHub gives to a page's headings.
func anchors(p page) (names []string) {
	for _, heading := range matches(`(?m)^#+ (.*)$`, linesWith("# ", p.prose)) {
		names = append(names, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(heading), ""), " ", "-"))
	}
	return names
}

func TestLinksAndAnchorsExist(t *testing.T) {
	for _, p := range pages(t) {
		for _, link := range matches(`\]\(([^):\s]+)\)`, p.prose) {
			file, anchor, _ := strings.Cut(link, "#")
			target := p.path
			if file != "" {
				target = path.Join(path.Dir(p.path), file)
			}
			if _, err := os.Stat(path.Join(root, target)); err != nil {
				t.Errorf("%s links to %s: no such file", p.path, link)
			} else if anchor != "" && !slices.Contains(anchors(readPage(t, target)), anchor) {
				t.Errorf("%s links to %s: no such heading", p.path, link)
			}
		}
	}
}

func linkTargets(p page) (files []string) {
	for _, file := range matches(`\]\(([^):\s#]+)[#)]`, p.prose) {
		files = append(files, path.Join(path.Dir(p.path), file))
	}
	return files
}

// signposts are pages that only link to other pages. Their paths and anchors must stay, because released builds,
// charts and dashboards link to them.
var signposts = map[string][]string{
	"docs/backups.md":         nil,
	"docs/deployment.md":      nil,
	"docs/guides/ci.md":       nil,
	"docs/http.md":            nil,
	"docs/kubernetes.md":      nil,
	"docs/monitoring.md":      nil,
	"docs/operations.md":      {"settings"},
	"docs/security.md":        {"renewal"},
	"docs/troubleshooting.md": nil,
}

func TestPagesThatReleasesNameStillExist(t *testing.T) {
	for name, want := range signposts {
		p := readPage(t, name)
		if len(linkTargets(p)) == 0 {
			t.Errorf("%s leads nowhere", name)
		}
		for _, anchor := range want {
			if !slices.Contains(anchors(p), anchor) {
				t.Errorf("%s needs the heading #%s", name, anchor)
			}
		}
	}
}

// Messages, alerts, dashboards, the Helm chart and comments refer to documentation pages by path. Each of these paths must exist.
func TestPagesThatTheTreeNamesExist(t *testing.T) {
	mention := regexp.MustCompile(`\b(docs/[\w/-]+\.md)(?:#([\w-]+))?`)
	check := func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && isGenerated(name) {
			return fs.SkipDir
		}
		if err != nil || !entry.Type().IsRegular() || path.Ext(name) == ".md" {
			return err
		}
		for _, m := range mention.FindAllStringSubmatch(linesWith("docs/", read(t, name)), -1) {
			if _, err := os.Stat(path.Join(root, m[1])); err != nil {
				t.Errorf("%s names %s: no such file", name, m[0])
			} else if m[2] != "" && !slices.Contains(anchors(readPage(t, m[1])), m[2]) {
				t.Errorf("%s names %s: no such heading", name, m[0])
			}
		}
		return nil
	}
	for _, top := range glob(t, "Dockerfile", "Makefile", "*.mk", "actors", "cli", "client", "cluster", "deploy", "integrations", "internal", "loadtest", "messages", "node", "storage", "systemtest") {
		testkit.NoError(t, fs.WalkDir(os.DirFS(root), top, check))
	}
}

func TestMapReachesEveryPage(t *testing.T) {
	listed := slices.Concat(linkTargets(readPage(t, "docs/README.md")), linkTargets(readPage(t, "docs/adr/README.md")))
	for _, name := range glob(t, "docs/*.md", "docs/*/*.md") {
		if _, signpost := signposts[name]; !signpost && name != "docs/README.md" && !slices.Contains(listed, name) {
			t.Errorf("neither docs/README.md nor docs/adr/README.md links to %s", name)
		}
	}
}

var generatedReference = regexp.MustCompile(`/reference/(commands|settings|http|grpc)\.md$`)

func TestHandwrittenPagesAreShort(t *testing.T) {
	for _, name := range glob(t, "README.md", "docs/*.md", "docs/*/*.md") {
		limit := 250
		if name == "README.md" {
			limit = 130
		}
		if n := strings.Count(read(t, name), "\n"); n > limit && !generatedReference.MatchString(name) {
			t.Errorf("%s has %d lines, more than %d: give one of its subjects a page of its own", name, n, limit)
		}
	}
}

func TestComplaintsNameKnownReasonsAndEvents(t *testing.T) {
	for header, list := range map[string]string{"| reason |": "docs/reference/reasons.md", "| event |": "docs/reference/events.md"} {
		for _, row := range table(t, "docs/operate/troubleshooting.md", header) {
			for _, name := range spans(row[0]) {
				if !strings.Contains(read(t, list), "\n| `"+name+"` |") {
					t.Errorf("%s does not list %s", list, name)
				}
			}
		}
	}
}
