package cli

import (
	"slices"
	"strings"
	"testing"
)

// completed returns the candidates for the last word of a line.
func completed(t *testing.T, line string) (words []string) {
	t.Helper()
	r := cli(t, "", append([]string{completeCommand}, strings.Split(line, " ")...)...)
	if r.code != exitOK || r.err != "" {
		t.Fatalf("%q: %+v", line, r)
	}
	for candidate := range strings.Lines(r.out) {
		word, _, _ := strings.Cut(strings.TrimSuffix(candidate, "\n"), "\t")
		words = append(words, word)
	}
	return words
}

func TestCompletion(t *testing.T) {
	for line, want := range map[string]string{
		"rep":                               "repo repos",
		"help rep":                          "repo repos",
		"--addr a:1 --tls rep":              "repo repos",
		"help no":                           "node nodes",
		"status -o ":                        "text json",
		"--json rep":                        "repo repos",
		"group p":                           "pause purge",
		"group --namespace n p":             "pause purge",
		"--data-":                           "--data-dir",
		"--name n --insecure --data-":       "--data-dir",
		"--log-level ":                      "debug info warn error",
		"--peer-tls ":                       "accept connect require",
		"send --repo r --pri":               "--priority",
		"send --priority ":                  "normal high low",
		"send --priority=h":                 "--priority=high",
		"send --tls --pri":                  "--priority",
		"group create g --order-policy b":   "block block-unless-rejected",
		"completion ":                       "bash zsh fish",
		"status --he":                       "--help",
		"send --repo r ":                    "", // the shell offers files
		"send --repo --":                    "",
		"apply -f -":                        "",
		"--data-dir ":                       "",
		"work --group g -- grep --":         "",
		"xylophone --":                      "",
		"send --nope=":                      "",
		"send -é ":                          "",
		"--addr ":                           "",
		"group create g --output json --ou": "--output",
	} {
		if got := strings.Join(completed(t, line), " "); got != want {
			t.Errorf("%q: %q, want %q", line, got, want)
		}
	}
}

func TestCompletionOffersEveryCommandAndFlag(t *testing.T) {
	flags := visibleFlags(t)
	check := func(name string, words ...string) {
		line := strings.Join(append(words, "--"), " ")
		offered := completed(t, line)
		for _, flag := range flags[name] {
			if !slices.Contains(offered, "--"+flag) {
				t.Errorf("%q does not offer --%s", line, flag)
			}
		}
	}
	check("node")
	everyCommand(func(words ...string) {
		check(strings.Join(words, " "), words...)
		n := len(words) - 1
		if !slices.Contains(completed(t, strings.Join(append(words[:n:n], ""), " ")), words[n]) {
			t.Errorf("%q is not offered", words)
		}
	})
}

func TestCommandsThatPrintAText(t *testing.T) {
	for line, want := range map[string]string{
		"completion bash": "complete -o default", "completion zsh": "#compdef waystation", "completion fish": "complete -c waystation",
		"manual": ".TH WAYSTATION 1",
	} {
		words := strings.Fields(line)
		cli(t, "", words...).says(t, exitOK, want)
		failsWithItsOutput(t, words...)
		for _, more := range []string{"extra", "--output=json"} {
			if r := cli(t, "", append(words, more)...); r.code != exitUsage || r.out != "" {
				t.Errorf("%s %s: %+v", line, more, r)
			}
		}
	}
}
