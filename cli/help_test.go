package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/testkit"
)

func TestOverviewIsShort(t *testing.T) {
	r := cli(t, "", "--help")
	r.says(t, exitOK, "\nExamples:\n", "waystation help commands", "waystation help node", "waystation help connection")
	if words := len(strings.Fields(r.out)); words > 400 {
		t.Errorf("--help has %d words, want at most 400", words)
	}
	for _, other := range []string{"help", "-h", "help --help"} {
		testkit.Equal(t, other, line(t, "", other), r)
	}
	for _, m := range regexp.MustCompile(`(?m)^  ([a-z]+)  `).FindAllStringSubmatch(r.out, -1) {
		cli(t, "", m[1], "--help").says(t, exitOK)
	}
}

func TestHelpTopics(t *testing.T) {
	node := line(t, "", "help node")
	node.says(t, exitOK, "\nCluster:\n", "WAYSTATION_DATA_DIR", "--config")
	testkit.Equal(t, "--help after a node's flag", line(t, "", "--data-dir d --help"), node)
	for _, flag := range visibleFlags(t)["node"] {
		node.says(t, exitOK, "      --"+flag+" ")
	}
	line(t, "", "help commands").says(t, exitOK, "Exit codes: 0 success")
}

func TestHelpStartsWithPurposeAndExamples(t *testing.T) {
	check := func(c command.Command) {
		name := c.FullName()
		shape := `\A(?i:` + regexp.QuoteMeta(c.Summary) + `)\.\n\nExamples:\n(  # .*\n)?  .*waystation ` + name + `.*\n(  .*\n)*\nUsage: waystation ` + name
		if r := line(t, "", name+" --help"); r.code != exitOK || !regexp.MustCompile(shape).MatchString(r.out) {
			t.Errorf("%s: %+v", name, r)
		}
	}
	for _, c := range commands() {
		check(c)
		for _, sub := range c.Subs {
			check(sub)
		}
	}
}

// A command's help describes each of its flags, except those for connecting, which have its last line and a topic.
func TestConnectionFlagsTakeOneLine(t *testing.T) {
	describes := func(text, flag string) bool {
		return regexp.MustCompile(`(?m)^  (-\w,|   ) --` + flag + ` `).MatchString(text)
	}
	topic, flags := line(t, "", "help connection").out, visibleFlags(t)
	everyCommand(func(words ...string) {
		name := strings.Join(words, " ")
		own, rest, connects := strings.Cut(line(t, "", name+" --help").out, "\nConnection flags: --addr, ")
		if connects && strings.Count(rest, "\n") != 1 || describes(own, "key-file") {
			t.Errorf("%s: the connection flags are not on the last line alone", name)
		}
		for _, flag := range flags[name] {
			if describes(own, flag) == (connects && describes(topic, flag)) {
				t.Errorf("%s: --%s is not described exactly once", name, flag)
			}
		}
	})
}
