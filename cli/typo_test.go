package cli

import (
	"context"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/integrations/agent"
	"github.com/waystation/waystation/internal/command"
)

// everyCommand calls visit with the words of each command.
func everyCommand(visit func(words ...string)) {
	for _, c := range commands() {
		if c.Subs == nil {
			visit(c.Name)
		}
		for _, sub := range c.Subs {
			visit(c.Name, sub.Name)
		}
	}
}

// visibleFlags returns the names of the flags that users should find, by the full name of their command.
func visibleFlags(t *testing.T) map[string][]string {
	t.Helper()
	names := map[string][]string{}
	for name, fs := range flagSets(t) {
		fs.VisitAll(func(f *pflag.Flag) {
			if !f.Hidden {
				names[name] = append(names[name], f.Name)
			}
		})
	}
	return names
}

// Every flag of every command is suggested for its name with one dash, with underscores, and with a letter too many.
func TestMisspeltFlags(t *testing.T) {
	checked, flags := 0, visibleFlags(t)
	everyCommand(func(words ...string) {
		names := flags[strings.Join(words, " ")]
		if agent.IsSilentHook(words) {
			words = append(words, "--verbose")
		}
		for _, name := range names {
			for _, typo := range []string{"-" + name, "--" + strings.ReplaceAll(name, "-", "_"), "--" + name + name[len(name)-1:]} {
				if typo == "--"+name {
					continue
				}
				checked++
				r := cli(t, "", slices.Concat(words, []string{typo, "1"})...)
				if r.code != exitUsage || !strings.Contains(r.err, typo+": ") || !strings.HasSuffix(r.err, ": did you mean --"+name+"?\n") {
					t.Errorf("%v %s: %+v", words, typo, r)
				}
			}
		}
	})
	if checked < 200 {
		t.Errorf("only %d flags were checked", checked)
	}
}

// `help commands` names every command, and `help` shows each.
func TestUsageNamesEveryCommand(t *testing.T) {
	text := cli(t, "", "help", "commands").out
	everyCommand(func(words ...string) {
		if r := cli(t, "", append([]string{"help"}, words...)...); r.code != 0 || !strings.Contains(r.out, "\nUsage: waystation "+strings.Join(words, " ")) {
			t.Errorf("help %v: %+v", words, r)
		}
		line := regexp.MustCompile(`(?m)^  ` + words[0] + `( .*)?$`).FindString(text)
		if line == "" || len(words) > 1 && !slices.Contains(strings.Split(strings.Fields(line)[1], "|"), words[1]) {
			t.Errorf("%v is not in the usage: %q", words, line)
		}
	})
}

func TestMisspeltCommands(t *testing.T) {
	for args, want := range map[string]string{
		"snd":                         `unknown command "snd": did you mean send?`,
		"publish --repo r":            `unknown command "publish": did you mean send?`,
		"consume":                     `unknown command "consume": did you mean work?`,
		"help consume":                `unknown command "consume": did you mean work?`,
		"hlep":                        `unknown command "hlep": did you mean help?`,
		"help comands":                `help: unknown topic "comands": did you mean commands?`,
		"status -output=json":         "status: -output: flags begin with two dashes: did you mean --output?",
		"send --dealy 1s":             "send: --dealy: there is no such flag: did you mean --delay?",
		"group delte g":               `group: unknown command "delte": did you mean delete?`,
		"start":                       `to run a node, give no subcommand: leave out "start"`,
		"group of":                    `group: unknown command "of": want one of: create`,
		"send --repo --id 7":          "send: --repo has no value: the flag --id follows it",
		"tail -follow acme/api":       "tail: -follow: flags begin with two dashes: did you mean --follow?",
		"-addr 127.0.0.1:7400 status": "-addr: flags begin with two dashes: see --help",
	} {
		if r := cli(t, "", strings.Fields(args)...); r.code != exitUsage || !strings.HasPrefix(r.err, "waystation: "+want) {
			t.Errorf("%s: %+v", args, r)
		}
	}
}

func TestEveryMisspeltCommandIsRecognized(t *testing.T) {
	isolate(t)
	t.Chdir(t.TempDir())
	env := map[string]string{"WAYSTATION_ADDR": unusedAddr(t)}
	everyCommand(func(words ...string) {
		last := len(words) - 1
		meant := words[last]
		words[last] = meant[:1] + meant
		if r := cliEnv(t, "", env, words...); r.code == exitOK || !regexp.MustCompile(`did you mean .*\b`+meant+`\b`).MatchString(r.err) {
			t.Errorf("%v: %+v", words, r)
		}
	})
}

// A probable misspelling of WAYSTATION_ADDR causes a notice, not an error.
func TestMisspeltVariable(t *testing.T) {
	var out strings.Builder
	s := command.Streams{
		In: strings.NewReader(""), Out: io.Discard, Err: &out,
		Getenv:  func(string) (string, bool) { return "", false },
		Environ: func() []string { return []string{"WAYSTATION_ADDRESS=127.0.0.1:1", "WAYSTATION_DATADIR=x"} },
	}
	isolate(t)
	t.Chdir(t.TempDir())
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // so that the usual port, which is not the test's, is not dialled
	_, _ = command.FindNodes(ctx, s, "")
	if want := "waystation: the variable WAYSTATION_ADDRESS has no effect: did you mean WAYSTATION_ADDR?\n"; out.String() != want {
		t.Errorf("got %q", out.String())
	}
}
