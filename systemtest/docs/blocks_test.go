package docs

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/loadtest/options"
)

// blocksRun returns the names of the documentation's code blocks that the test scripts execute.
func blocksRun(t *testing.T) (names []string) {
	t.Helper()
	for _, script := range glob(t, "systemtest/docs/*.sh", "systemtest/docs/guides/*.sh") {
		names = append(names, matches(`(?m)(?:^\t?(?:\w+=\S+ )?(?:expect|shows|settles|start)(?: \d+)?|\$\(block) ([a-z-]+)`, read(t, script))...)
	}
	return names
}

func TestShellBlocksAreRunOrSayWhyNot(t *testing.T) {
	run, places := blocksRun(t), make(map[string]string)
	for _, p := range pages(t) {
		for _, b := range p.blocks {
			if !slices.Contains([]string{"sh", "bash", "shell", "console"}, b.language) || matches(`^<!-- not run: (\S.+) -->$`, b.above) != nil {
				continue
			}
			switch name := matches(`^<!-- run: (\S+) -->$`, b.above); {
			case name == nil:
				t.Errorf("%s: write <!-- run: NAME --> or <!-- not run: REASON --> above the block", b.place)
			case !slices.Contains(run, name[0]):
				t.Errorf("%s: no script runs the block %s", b.place, name[0])
			case places[name[0]] != "":
				t.Errorf("%s: the block at %s is named %s too", b.place, places[name[0]], name[0])
			default:
				places[name[0]] = b.place
			}
		}
	}
}

func checkFlags(t *testing.T, place, args, usage string) {
	t.Helper()
	known := append(matches(`(?m)^ +(?:-\w, )?--?([a-z0-9-]+)`, usage), "help", "version")
	for _, flag := range matches(`(?:^| )--([a-z0-9-]+)`, args) {
		if !slices.Contains(known, flag) {
			t.Errorf("%s: %q: there is no flag --%s", place, args, flag)
		}
	}
}

// checkCommands checks each `make` command and each load test command in a shell snippet.
func checkCommands(t *testing.T, makefiles, place, text string) {
	t.Helper()
	const arguments = "( [^|&;#)`\n]*)"
	text = strings.ReplaceAll(text, "\\\n", " ")
	for _, args := range matches(`(?:bin/|go run \./)loadtest`+arguments, text) {
		var usage strings.Builder
		_, _ = options.Parse([]string{"--help"}, &usage)
		checkFlags(t, place, args, usage.String())
	}
	for _, target := range matches(`(?m)(?:^|&& |=\S+ )make ([a-z-]+)`, text) {
		if !strings.Contains(makefiles, "\n"+target+":") {
			t.Errorf("%s: there is no make target %s", place, target)
		}
	}
}

func TestLoadTestFlagsAndMakeTargetsExist(t *testing.T) {
	var makefiles strings.Builder
	for _, file := range glob(t, "Makefile", "*.mk", "*/*.mk", "*/*/*.mk") {
		makefiles.WriteString(read(t, file))
	}
	for _, p := range pages(t) {
		for _, b := range p.blocks {
			checkCommands(t, makefiles.String(), b.place, b.text)
		}
		for _, span := range commandSpans(p) {
			checkCommands(t, makefiles.String(), p.path, span)
		}
	}
}

// commandSpans returns a page's inline code. It skips the changelog and the *-format.md pages, whose code may look like an invalid command.
func commandSpans(p page) []string {
	if p.path == "CHANGELOG.md" || strings.HasSuffix(p.path, "-format.md") {
		return nil
	}
	return spans(strings.NewReplacer("\n", " ", `\|`, "|").Replace(p.prose))
}

// The docs contain `go test -run` commands. An outdated one would go unnoticed, because the command succeeds if no test matches.
func TestTestsThatPagesRunExist(t *testing.T) {
	command := regexp.MustCompile("`go test ((?:\\./\\S+ )+)(?:-run '\\^\\$' )?-(run|bench) ['\"]?([^ '\"`]+)")
	for _, p := range pages(t) {
		for _, m := range command.FindAllStringSubmatch(strings.ReplaceAll(p.prose, `\|`, "|"), -1) {
			names := testNames(t, strings.Fields(m[1]), map[string]string{"run": "Test", "bench": "Benchmark"}[m[2]])
			for pattern := range strings.SplitSeq(m[3], "|") {
				if !slices.ContainsFunc(names, regexp.MustCompile(pattern).MatchString) {
					t.Errorf("%s: nothing in %smatches -%s %s", p.path, m[1], m[2], pattern)
				}
			}
		}
	}
}

// testNames returns the function names that begin with the given prefix. It searches the test files of the given
// packages, such as "./storage" or "./actors/...".
func testNames(t *testing.T, packages []string, prefix string) (names []string) {
	t.Helper()
	for _, name := range packages {
		dir, below := strings.CutSuffix(strings.TrimPrefix(name, "./"), "/...")
		patterns := []string{dir + "/*_test.go"}
		if below {
			patterns = append(patterns, dir+"/*/*_test.go", dir+"/*/*/*_test.go")
		}
		for _, file := range glob(t, patterns...) {
			names = append(names, matches(`\nfunc (`+prefix+`\w*)\(`, read(t, file))...)
		}
	}
	return names
}
