package cli

import (
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/option"
)

func TestPatternsInAnotherSyntaxAreRefusedOrNoted(t *testing.T) {
	t.Parallel()
	root := startTeamNode(t, newCertFolder(t), "").with(option.NamespaceVariable, "acme")
	const group = "namespaces:\n  acme:\n    groups:\n      g:\n        "
	for pattern, want := range map[string]string{
		"acme/{a,b}": `"acme/{a,b}" has braces`, "x,!acme/{a, b}/*": "braces", "v{1..3}": "braces", "[a, b]": "brackets", "'a,b'": "quotes", "x,“a”": "quotes",
	} {
		root.run("", "group", "create", "g", "--repos", pattern).says(t, exitUsage, "repos: ", want)
		root.run("", "group", "create", "g", "--kinds", pattern).says(t, exitUsage, "kinds: ", want)
		root.run("", "key", "create", "k", "--allow", "publish", "--repos", pattern).says(t, exitUsage, "repos: ", want)
		root.run("", "key", "create", "k", "--allow", "work", "--groups", pattern).says(t, exitUsage, "groups: ", want)
		root.run(group+`repos: ["`+pattern+`"]`, "apply", "-f", "-", "--dry-run").says(t, exitUsage, ":5: group acme/g: repos: ")
	}
	if r := root.run("", "group", "create", "g", "--repos", "acme/{1f},{2e}/*,it's"); r.code != exitOK || r.err != "" {
		t.Errorf("names with braces: %+v", r)
	}
	if r := root.run("", "key", "create", "celery", "--allow", "publish,read,work", "--repos", "celery/*", "--groups", "celery.*"); r.code != exitOK || strings.Contains(r.err, "pattern") {
		t.Errorf("a prefix that ends with a dot: %+v", r)
	}
	root.run("", "group", "create", "all", "--repos", ".*").says(t, exitOK, `"." is part of the name`)
	root.run("", "group", "create", "below", "--repos", "acme/.*").says(t, exitOK, `"." is part of the name`)
	root.run("", "group", "create", "h", "--repos", "acme/[ab]").says(t, exitOK, `"[" is part of the name`)
	root.run("", "key", "create", "k", "--allow", "work, read", "--groups", "g, h", "--repos", "a?, b/*").says(t, exitOK, "repos=a?,b/* groups=g,h", `"?" is part of the name`)
}

func TestScheduleWithAStepOfAnHourIsAppliedOnce(t *testing.T) {
	addr := "--addr=" + startNode(t).Addresses.GRPC
	const file = "namespaces:\n  default:\n    schedules:\n      s: {cron: '*/60 * * * *', repo: r}\n"
	cli(t, file, "apply", "-f", "-", addr).says(t, exitOK, `"0 * * * *"`)
	if r := cli(t, file, "apply", "-f", "-", addr); r.code != exitOK || strings.Contains(r.out, "cron") {
		t.Errorf("the second run: %+v", r)
	}
}
