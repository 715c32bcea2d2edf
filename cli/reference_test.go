package cli

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/setting"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
)

var update = flag.Bool("update", false, "write the generated pages of docs/reference")

// reference builds docs/reference/commands.md from the commands' --help output.
func reference(t *testing.T) string {
	t.Helper()
	var b, sections strings.Builder
	b.WriteString(`# Commands and flags

The ` + "`--help`" + ` output of every command, without its examples and with each flag described once. The flags for the settings of groups, namespaces and keys are described in [settings.md](settings.md). A test compares this page with the program, and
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
	section := func(title, text string) string {
		return fmt.Sprintf("## %s\n\n```text\n%s\n```\n\n", title, strings.TrimSpace(text))
	}
	connecting := regexp.MustCompile(`(?m)^Connection flags: .*`)
	var withoutConnection []string
	described := map[string]string{}
	help := func(c command.Command, args ...string) {
		r := cli(t, "", append(args, "--help")...)
		if r.code != 0 {
			t.Fatalf("%v --help: %+v", args, r)
		}
		name, text := strings.Join(args, " "), r.out[strings.Index(r.out, "Usage: "):]
		if !connecting.MatchString(text) {
			withoutConnection = append(withoutConnection, "`"+name+"`")
		}
		text = strings.Replace(connecting.ReplaceAllString(text, ""), "Flags:\n", "", 1)
		sections.WriteString(section(name+": "+c.Summary, withoutRepeats(text, name, described)))
	}
	for _, c := range commands() {
		if c.Subs == nil {
			help(c, c.Name)
		}
		for _, sub := range c.Subs {
			help(sub, c.Name, sub.Name)
		}
	}
	b.WriteString(section("waystation: without a command, run a node", "Usage: waystation [flags]\n\n"+config.Usage()))
	b.WriteString(section("Flags for connecting", cli(t, "", "help", "connection").out))
	b.WriteString("These are the only commands without these flags: " + strings.Join(withoutConnection, ", ") + ".\n\n")
	return strings.TrimSpace(b.String()+sections.String()) + "\n"
}

// isInSettings reports whether settings.md has a flag with this help text.
func isInSettings(flag, text string) bool {
	return slices.ContainsFunc(slices.Concat(
		setting.Listed(&waystationv1.GroupSettings{}), setting.Listed(&waystationv1.NamespaceSettings{}), setting.Listed(&waystationv1.Limits{}),
	), func(s setting.Setting) bool {
		return flag == "--"+s.FlagName() && strings.Contains(text, strings.ReplaceAll(s.GetHelp(), "`", ""))
	})
}

// withoutRepeats removes the usual --output from a command's help, and only names the flags that settings.md or an earlier command
// has with the same text. The map has the first command for each text.
func withoutRepeats(help, name string, described map[string]string) string {
	var earlier []string
	flags := map[string][]string{}
	help = regexp.MustCompile(`(?m)^(?:  -\w, | {6})(--\S+).*\n?(?: {10,}.*\n?)*`).ReplaceAllStringFunc(help, func(lines string) string {
		text := strings.Join(strings.Fields(lines), " ")
		flag, first := regexp.MustCompile(`--\S+`).FindString(text), described[text]
		if isInSettings(flag, text) {
			first = "in settings.md"
		}
		switch {
		case text == `-o, --output FORMAT output FORMAT: text or json; --json means -o json (default "text")`:
			return ""
		case first == "":
			described[text] = "for '" + name + "'"
			return lines
		case flags[first] == nil:
			earlier = append(earlier, first)
		}
		flags[first] = append(flags[first], flag)
		return ""
	})
	help = strings.TrimSpace(regexp.MustCompile(`\n{3,}`).ReplaceAllString(help, "\n\n"))
	for _, first := range earlier {
		help += fmt.Sprintf("\nAs %s: %s", first, strings.Join(flags[first], ", "))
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
