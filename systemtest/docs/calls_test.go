package docs

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/loadtest/options"
)

var (
	// programName matches "waystation" in the positions where a shell would run it as a command.
	programName = regexp.MustCompile(`(?m)(?:^\s*|[|&;$!{] +|\(|bin/|: |-- |\b[A-Z_]+=\S* +|\b(?:sudo(?: -u \S+)?|if|then|do|until|while|docker (?:compose )?exec \S+) )` +
		`(?:waystation|go run \./node)(?: |$)`)
	shellWord   = regexp.MustCompile(`^ *((?:\d?[<>]+&? *)?(?:'[^']*'|"(?:\\.|[^"\\])*"|\$\([^)]*\)+|\\.|[^\s|&;()<>'"` + "`])+)")
	redirection = regexp.MustCompile(`^\d?[<>]`)
	quoted      = regexp.MustCompile(`'([^']*)'|"([^"]*)"`)
)

// words returns the words of the first shell command in a text. It removes quotes and redirections.
func words(text string) (all []string) {
	for m := shellWord.FindStringSubmatch(text); m != nil && m[1][0] != '#'; m = shellWord.FindStringSubmatch(text) {
		if text = text[len(m[0]):]; !redirection.MatchString(m[1]) {
			all = append(all, quoted.ReplaceAllString(m[1], "$1$2"))
		}
	}
	return all
}

// checkSnippet checks each waystation command in a code block or in inline code.
func (c checker) checkSnippet(text string, mention bool) (faults []error) {
	text = strings.ReplaceAll(text, "\\\n", " ")
	for _, at := range programName.FindAllStringIndex(text, -1) {
		args := words(text[at[1]:])
		if err := c.check(args, mention); err != nil {
			faults = append(faults, fmt.Errorf("waystation %s: %w", strings.Join(args, " "), err))
		}
	}
	return faults
}

// checkSpan checks a piece of inline code. It also recognises commands and flags that lack the program's name, such as
// `dead list --group G` and `--replication 3`.
func (c checker) checkSpan(span string) []error {
	args := words(span)
	switch {
	case len(args) < 2:
	case strings.HasPrefix(span, "--"):
		if err := c.checkLoneFlags(args); err != nil {
			if _, other := options.Parse(args, io.Discard); other != nil {
				return []error{fmt.Errorf("%s: %w", span, err)}
			}
		}
	case c.usages[args[0]+" "+args[1]].name != "", strings.Contains(span, " --") && args[0] != "git" && c.isCommand(args[0]):
		span = "waystation " + span
	}
	return c.checkSnippet(span, true)
}

func (c checker) isCommand(word string) bool {
	for name := range c.usages {
		if strings.HasPrefix(name+" ", word+" ") {
			return true
		}
	}
	return false
}

func TestCommandsHaveRightFlagsValuesAndOperands(t *testing.T) {
	all := slices.DeleteFunc(pages(t), func(p page) bool { return p.path == "docs/reference/commands.md" }) // that page is generated from the help
	c := newChecker(t)
	for _, p := range all {
		for _, b := range p.blocks {
			for _, err := range c.checkSnippet(b.text, b.language == "text") {
				t.Errorf("%s: %v", b.place, err)
			}
		}
		for _, span := range commandSpans(p) {
			for _, err := range c.checkSpan(span) {
				t.Errorf("%s: %v", p.path, err)
			}
		}
	}
}

func TestWrongCommandsAreFound(t *testing.T) {
	c := newChecker(t)
	for text, want := range map[string]string{
		"echo x | waystation send --cost 1200":                 "want send --repo",
		"waystation send --repo r \\\n --ttl soon":             "want a duration",
		"waystation send --repo r --priority urgent":           "urgent",
		"waystation send --repo":                               "needs a value",
		"waystation group create g --order-policy stop":        "stop",
		"waystation group make g":                              "no such command",
		"waystation work --group g --concurrency 0 -- cat":     "at least 1",
		"waystation work --group g # -- cat":                   "want work",
		"kubectl exec waystation-0 -- waystation drain > file": "want drain NODE",
		"A=b waystation cancel 'acme/api 7'":                   "want cancel REPO PACKET",
		"x=$(waystation restore backup-1)":                     "want restore",
		"go run ./node --replication 2 &":                      "want 1, 3 or 5",
		"`--replication 2`":                                    "want 1, 3 or 5",
		"`dead list --groups G`":                               "no flag --groups",
		"`group pause a b`":                                    "want group pause",
	} {
		faults := c.checkSnippet(text, false)
		for _, span := range spans(text) {
			faults = c.checkSpan(span)
		}
		if len(faults) != 1 || !strings.Contains(faults[0].Error(), want) {
			t.Errorf("%s: got %v, want %q", text, faults, want)
		}
	}
}
