package cli

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
)

var update = flag.Bool("update", false, "write the generated pages of docs/reference")

// reference builds docs/reference/commands.md from the commands' --help output.
func reference(t *testing.T) string {
	t.Helper()
	var b strings.Builder
	b.WriteString(`# Commands and flags

The ` + "`--help`" + ` output of every command, without its examples and with each flag described once. A test compares this page with the program, and
` + "`go test ./cli -run TestReference -update`" + ` regenerates it. ` + "`waystation`" + ` is the installed program, or
` + "`go run ./node`" + ` in the source tree. [The manual](../README.md) explains how to use the commands. The load test has
its own help: ` + "`go run ./loadtest --help`" + `.

Exit codes of a command: 0 success, 1 refused or failed, 2 usage, 3 no node could be reached, 4 the packet was superseded ([details](../operate/node.md#exit-codes));
` + "`go run`" + ` turns every code but 0 into 1. ` + "`WAYSTATION_ADDR`" + ` sets
` + "`--addr`" + ` if the flag is not given.

Every command has the flag ` + "`--output`" + `. With ` + "`--output json`, `-o json` or `--json`" + ` a command prints one JSON object per line.

A ` + "`DURATION`" + ` has a unit: 500ms, 30s, 12h or 7d. A ` + "`SIZE`" + ` is a number of bytes with an optional unit: 64KiB, 8MiB or 1GiB.
An ` + "`ADDR`" + ` is a host and a port: 127.0.0.1:7400.

`)
	section := func(title, text string) {
		fmt.Fprintf(&b, "## %s\n\n```text\n%s\n```\n\n", title, strings.TrimSpace(text))
	}
	section("waystation: without a command, run a node", "Usage: waystation [flags]\n\n"+config.Usage())
	section("Flags for connecting", cli(t, "", "help", "connection").out)
	connecting := regexp.MustCompile(`(?m)^Connection flags: .*`)
	described := map[string]string{}
	help := func(c command.Command, args ...string) {
		r := cli(t, "", append(args, "--help")...)
		if r.code != 0 {
			t.Fatalf("%v --help: %+v", args, r)
		}
		text := connecting.ReplaceAllString(r.out[strings.Index(r.out, "Usage: "):], "Also the flags for connecting.")
		section(strings.Join(args, " ")+": "+c.Summary, withoutRepeats(strings.Replace(text, "Flags:\n", "", 1), strings.Join(args, " "), described))
	}
	for _, c := range commands() {
		if c.Subs == nil {
			help(c, c.Name)
		}
		for _, sub := range c.Subs {
			help(sub, c.Name, sub.Name)
		}
	}
	return strings.TrimSpace(b.String()) + "\n"
}

// withoutRepeats removes the usual --output from a command's help, and only names the flags that an earlier command has with the
// same text. The map has the first command for each text.
func withoutRepeats(help, name string, described map[string]string) string {
	var earlier []string
	flags := map[string][]string{}
	help = regexp.MustCompile(`(?m)^(?:  -\w, | {6})(--\S+).*\n?(?: {10,}.*\n?)*`).ReplaceAllStringFunc(help, func(lines string) string {
		text := strings.Join(strings.Fields(lines), " ")
		first := described[text]
		switch {
		case text == `-o, --output FORMAT output FORMAT: text or json; --json means -o json (default "text")`:
			return ""
		case first == "":
			described[text] = name
			return lines
		case flags[first] == nil:
			earlier = append(earlier, first)
		}
		flags[first] = append(flags[first], regexp.MustCompile(`--\S+`).FindString(text))
		return ""
	})
	help = strings.TrimSpace(regexp.MustCompile(`\n{3,}`).ReplaceAllString(help, "\n\n"))
	for _, first := range earlier {
		help += fmt.Sprintf("\nAs for '%s': %s", first, strings.Join(flags[first], ", "))
	}
	return help
}

// docs/reference/commands.md must match the program's help texts.
func TestReference(t *testing.T) { checkPage(t, "commands.md", reference(t)) }

func checkPage(t *testing.T, name, want string) {
	t.Helper()
	path := "../docs/reference/" + name
	if *update {
		testkit.NoError(t, os.WriteFile(path, []byte(want), 0o600))
	}
	if got := testkit.Must(os.ReadFile(path)); string(got) != want {
		t.Errorf("%s is stale: go test ./cli -run TestReference -update", path)
	}
}
