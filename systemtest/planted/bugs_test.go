package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

// This test fails as soon as a planted bug no longer matches the source code. `make planted` would notice too, but runs rarely.
func TestEveryBugStillHasItsCodeAndItsTest(t *testing.T) {
	t.Chdir("../..")
	if err := checkPatterns(); err != nil {
		t.Error(err)
	}
	for _, b := range bugs {
		name, _, _ := strings.Cut(b.test, "/")
		if !declares(t, b.pkg, name) {
			t.Errorf("%s: %s has no %s", b.name, b.pkg, name)
		}
	}
}

func TestEveryGuaranteeHasABug(t *testing.T) {
	// This list has one entry for each guarantee in the page's table, in the same order. An entry holds a phrase from
	// the guarantee, and the name of a planted bug that violates the guarantee.
	covered := []struct{ words, bug string }{
		{"A receipt means durable", "the log is written without a sync"},
		{"stored once", "ids are not remembered"},
		{"delivered in order", "a grant passes over the head"},
		{"one worker at a time", "a second lease is granted"},
		{"Every group gets every packet", "the first group's settlement deletes the packet"},
		{"reaches an idle worker", "a lease that reached nobody stays hidden"},
		{"Only real deliveries are counted", "a split leaves a lease's charge behind"},
		{"dropped silently", "a rejected packet leaves no dead letter"},
		{"does not hold up the others", "a busy repository is leased ahead of those that wait"},
		{"overloaded", "a full intake budget admits each repository's first packet"},
		{"limits", "a share is lent whole if any of the limit is free"},
		{"next packets", "a repeated settlement publishes its next packets again"},
		{"one result", "a call's id is forgotten before its result"},
		{"finished the packet", "a packet that the cursor has passed is done"},
	}
	page := string(testkit.Must(os.ReadFile("../../docs/start/guarantees.md")))
	_, body, _ := strings.Cut(page, "---|\n")
	rows := regexp.MustCompile(`(?m)^\|[^|]+`).FindAllString(body, -1)
	if len(rows) != len(covered) {
		t.Fatalf("guarantees.md has %d rows, want %d: give each row a bug in bugs.go, and list it in this test", len(rows), len(covered))
	}
	for i, c := range covered {
		if !strings.Contains(rows[i], c.words) {
			t.Errorf("row %d of guarantees.md does not say %q: update this test's list", i+1, c.words)
		}
		if !slices.ContainsFunc(bugs, func(b bug) bool { return b.name == c.bug }) {
			t.Errorf("bugs.go has no bug %q: name another that breaks %q", c.bug, c.words)
		}
	}
}

// declares reports whether the package in dir has a test whose name matches the expression.
func declares(t *testing.T, dir, name string) bool {
	t.Helper()
	declaration := regexp.MustCompile(`(?m)^func (` + name + `)\(`)
	return slices.ContainsFunc(testkit.Must(filepath.Glob(dir+"/*_test.go")), func(path string) bool {
		return declaration.Match(testkit.Must(os.ReadFile(path)))
	})
}

// The README's command runs whole packages, so it catches every bug whose test is in one of them.
func TestTheREADMEsCommandRunsTheTestsOfNineBugsInTen(t *testing.T) {
	command := regexp.MustCompile(`(?m)^go test (.*)$`).FindStringSubmatch(string(testkit.Must(os.ReadFile("../../README.md"))))
	covered := 0
	for _, b := range bugs {
		if slices.ContainsFunc(strings.Fields(command[1]), func(pattern string) bool {
			tree, recursive := strings.CutSuffix(pattern, "...")
			return pattern == "./"+b.pkg || recursive && strings.HasPrefix("./"+b.pkg+"/", tree)
		}) {
			covered++
		}
	}
	if covered*10 < len(bugs)*9 {
		t.Errorf("the README's command runs the tests of %d of %d bugs: add a package to it", covered, len(bugs))
	}
}
