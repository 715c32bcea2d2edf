package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

const (
	root       = "../.."
	nodePage   = "docs/operate/node.md"
	rangesPage = "docs/reference/ranges.md"
)

// read returns a file by its path in the repository.
func read(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(root, path))
	testkit.NoError(t, err)
	return string(data)
}

// glob returns the repository's paths that match any of the patterns. It fails if there are none.
func glob(t *testing.T, patterns ...string) (paths []string) {
	t.Helper()
	for _, pattern := range patterns {
		found, err := fs.Glob(os.DirFS(root), pattern)
		testkit.NoError(t, err)
		paths = append(paths, found...)
	}
	if len(paths) == 0 {
		t.Fatalf("no file matches %q", patterns)
	}
	return paths
}

// page is a Markdown file, split into its fenced blocks and the rest.
type page struct {
	path, prose string
	blocks      []block
}

type block struct {
	place    string // path:line
	above    string // the line before the fence
	language string
	text     string
}

func pages(t *testing.T) (all []page) {
	t.Helper()
	for _, path := range glob(t, "*.md", "[a-z]*/*.md", "[a-z]*/*/*.md") {
		if !isGenerated(path) {
			all = append(all, readPage(t, path))
		}
	}
	return all
}

// isGenerated reports whether a path is inside a folder that was created by Python or Node.js tools.
var isGenerated = regexp.MustCompile(`(^|/)(\.[^/]+|node_modules|dist|__pycache__|[^/]+\.egg-info)(/|$)|^client/[^/]+/build(/|$)`).MatchString

func readPage(t *testing.T, path string) page {
	t.Helper()
	p, above := page{path: path}, ""
	var prose strings.Builder
	var open *block
	for i, line := range strings.Split(read(t, path), "\n") {
		language, fence := strings.CutPrefix(strings.TrimSpace(line), "```")
		switch {
		case fence && open == nil:
			open = &block{place: path + ":" + strconv.Itoa(i+1), above: above, language: language}
		case fence:
			p.blocks, open = append(p.blocks, *open), nil
		case open != nil:
			open.text += line + "\n"
		default:
			prose.WriteString(line + "\n")
		}
		above = strings.TrimSpace(line)
	}
	if open != nil {
		t.Errorf("%s: the block is not closed", open.place)
	}
	p.prose = prose.String()
	return p
}

// compiled caches regular expressions by their pattern, because the tests apply some to thousands of texts.
var compiled sync.Map

// matches returns the first group of each match.
func matches(pattern, text string) (found []string) {
	re, ok := compiled.Load(pattern)
	if !ok {
		re = regexp.MustCompile(pattern)
		compiled.Store(pattern, re)
	}
	for _, m := range re.(*regexp.Regexp).FindAllStringSubmatch(text, -1) {
		found = append(found, m[1])
	}
	return found
}

// spans returns the texts between backticks.
func spans(text string) []string { return matches("`([^`]+)`", text) }

// table returns the rows of the page's first table whose header begins with header.
func table(t *testing.T, path, header string) (rows [][]string) {
	t.Helper()
	_, text, ok := strings.Cut(read(t, path), "\n"+header)
	if !ok {
		t.Fatalf("%s has no table %q", path, header)
	}
	text, _, _ = strings.Cut(text, "\n\n")
	for _, line := range strings.Split(strings.TrimSuffix(text, "\n"), "\n")[2:] {
		cells := strings.Split(strings.Trim(line, "|"), "|")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		rows = append(rows, cells)
	}
	return rows
}
