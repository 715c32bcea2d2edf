package cli

import (
	"context"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
)

func TestEmptyAndNotFoundAnswersNameTheirNamespace(t *testing.T) {
	e := startNode(t)
	testkit.Equal(t, "with only the default namespace", cli(t, "", "repos").err, "waystation: found no repositories\n")
	cli(t, "", "repos", "--namespace", "default").says(t, exitOK, "in namespace default")
	cli(t, "", "namespace", "create", "shop").says(t, exitOK)
	for name, flag := range map[string]string{"default": "", "shop": " --namespace shop"} {
		for _, line := range []string{
			"group list", "repos", "workers", "schedule list", "schedule show s", "repo r", "tail r", "cancel r 1", "erase r 1", "group show g", "group pause g",
			"dead list --group g", "work --existing-group --group g --forward http://127.0.0.1:1",
			"group create g", "dead list --group g", "dead export --group g", "dead redrive --group g --all", "result r 1 --group g", "result r x --group g",
		} {
			if r := cli(t, "", strings.Fields(line+flag)...); line != "group create g" && strings.Count(r.err, "in namespace "+name) != 1 {
				t.Errorf("%s%s: %+v", line, flag, r)
			}
		}
	}
	resp, err := http.Get("http://" + e.Addresses.HTTP + "/v1/schedules")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var missing struct{ Error struct{ Message string } }
	get(t, e.Addresses.HTTP, "/v1/repos/r", &missing)
	if got := resp.Header.Get("Waystation-Namespace"); got != "default" || !strings.HasSuffix(missing.Error.Message, " (in namespace default)") {
		t.Errorf("header %q, error %q", got, missing.Error.Message)
	}
}

// A repository is blocked, and the test runs each command that the output suggests. The hints need --namespace and a quoted group name.
func TestHintsAboutABlockedRepositoryWorkAsTyped(t *testing.T) {
	startNode(t)
	run := func(line string) commandResult {
		var args []string
		for _, word := range regexp.MustCompile(`'[^']*'|\S+`).FindAllString(line, -1) {
			args = append(args, strings.Trim(word, "'"))
		}
		return cli(t, "x", args...)
	}
	follow := func(line, want string) {
		t.Helper()
		r := run("--namespace shop " + line)
		hints := regexp.MustCompile("`([^`]*dead [^`]*)`").FindAllStringSubmatch(r.out+r.err, -1)
		if len(hints) == 0 {
			t.Fatalf("%s: no hint: %+v", line, r)
		}
		run(hints[len(hints)-1][1]).says(t, exitOK, want)
	}
	run("namespace create shop").says(t, exitOK)
	run("group create 'my ci' --order-policy block --max-attempts 1 --namespace shop").says(t, exitOK)
	run("send --repo r --namespace shop").says(t, exitOK)
	follow("work --group 'my ci' --exit-when-empty -- go unknown", "attempts")
	follow("repo r", "redriven: 1")
	follow("dead discard --group 'my ci' --repo r --sequence 1", "REPOSITORY")
	run("cancel r 1 --namespace shop").says(t, exitOK, "cancelled packet 1")
}

func TestPacketWithAMistypedKindShows(t *testing.T) {
	startNode(t)
	cli(t, "", "group", "create", "g", "--kinds", "release").says(t, exitOK)
	cli(t, "x", "send", "--repo", "r", "--kind", "relase").says(t, exitOK)
	many := []string{"send", "--repo", "r", "--kind", "release"}
	for name := file(t, "a", "a"); len(many) < 125; {
		many = append(many, name)
	}
	cli(t, "", many...).says(t, exitOK)
	cli(t, "", "repo", "r").says(t, exitOK, "no group takes packet 1, whose kind is relase")
	cli(t, "x", "send", "--repo", "r").says(t, exitOK)
	cli(t, "", "repo", "r").says(t, exitOK, "no group takes packet 122, whose kind is ''")
	cli(t, "", "tail", "r", "--from", "1").says(t, exitOK, "\tkind relase (no group takes this packet)\n", "\tkind release\n")
	cli(t, "", "result", "r", "1", "--group", "g").says(t, exitFailure, "does not take this packet")
	cli(t, "x", "call", "--repo", "r", "--group", "g", "--kind", "relase").says(t, exitFailure, `does not take the kind "relase"`)
}

func TestTailInFullAndRaw(t *testing.T) {
	startNode(t)
	long := strings.Repeat("word ", 100) + "\n\tend"
	cli(t, long+"\x1b\xff", "send", "--repo", "r").says(t, exitOK)
	cli(t, "", "tail", "r", "--full").says(t, exitOK, "…\n"+long+"\uFFFD\uFFFD\n")
	if r := cli(t, "", "tail", "r", "--raw"); r != (commandResult{out: long + "\x1b\xff"}) {
		t.Errorf("%+v", r)
	}
	cli(t, "", "tail", "r", "--raw", "--full").says(t, exitUsage, "only one of")
}

func TestTailStopsAtANamespaceMadeAnew(t *testing.T) {
	startLocalNode(t)
	create := func() {
		cli(t, "", "namespace", "create", "shop").says(t, exitOK)
		cli(t, "x", "send", "--repo", "r", "--namespace", "shop").says(t, exitOK)
	}
	create()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	betweenTwoPolls := writerFunc(func(p []byte) (int, error) {
		cli(t, "", "namespace", "delete", "shop", "--yes").says(t, exitOK)
		create()
		return len(p), nil
	})
	cliTo(ctx, betweenTwoPolls, "tail", "r", "-f", "--namespace", "shop").says(t, exitFailure, "the namespace shop was deleted")
}
