package cli

import (
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

func TestUnorderedPacketsAreShownAndFoundByNameAndID(t *testing.T) {
	startNode(t)
	line(t, "", "namespace create shop").says(t, exitOK)
	run := func(words string) commandResult { return line(t, "x", words+" --namespace shop") }
	shows := func(words string, want ...string) {
		t.Helper()
		r := run(words)
		if r.says(t, exitOK, want...); strings.Contains(r.out, "~unordered-") {
			t.Errorf("%s shows a long name:\n%s", words, r.out)
		}
	}
	run("group create g --fair-by owner").says(t, exitOK)
	run("send --repo hooli/chat --unordered --id job#1").says(t, exitOK, "hooli/chat~unordered-") // scripts keep the API's name
	awaitOut(t, func(out string) bool { return strings.Contains(out, "repository hooli/chat#job#1)") }, "findings")
	for _, words := range []string{
		"repos", "repos --stuck --group g", "repo hooli/chat", "repo hooli/chat#job#1", "search chat", "search hooli/chat#job#1", "search --id job#1", "promote hooli/chat --group g", "promote hooli/chat#job#1 --group g",
	} {
		shows(words, "hooli/chat#job#1")
	}
	run("repos --output json").says(t, exitOK, "hooli/chat~unordered-")
	shows("tail hooli/chat#job#1", "job#1")
	shows("search --repo hooli/chat#job#1 x", "job#1")
	run("result hooli/chat#job#1 --group g").says(t, exitFailure, "of hooli/chat#job#1 is not settled")

	run("send --repo hooli/chat --unordered --id late --ttl 1ms").says(t, exitOK)
	run("send --repo hooli/chat --id late").says(t, exitOK) // an ordered packet with the same id
	awaitOut(t, func(out string) bool { return strings.Contains(out, "hooli/chat#late ") }, "dead", "list", "--group", "g", "--namespace", "shop")
	shows("tenant show hooli --group g", "in hooli/chat#late")
	shows("dead list --group g --repo hooli/chat#late", "expired")
	run("tail hooli/chat#late").says(t, exitOK, "`dead export --group g --repo 'hooli/chat#late' --namespace shop` prints them")
	shows("dead discard --group g --letter hooli/chat#late:1", "1")
	shows("cancel hooli/chat late", "packet 1 of hooli/chat for g")

	run("send --repo hooli/chat --unordered --id twin").says(t, exitOK)
	run("send --repo hooli/chat#twin --id ordinary").says(t, exitOK)
	shows("tail hooli/chat#twin", "ordinary") // a repository keeps its name
	run("cancel hooli/chat#twin").says(t, exitUsage, "both a repository and an unordered packet", "hooli/chat~unordered-")
	shows("cancel hooli/chat#job#1", "of hooli/chat#job#1 for g")
	shows("erase hooli/chat#job#1", "erased packet 1 of hooli/chat#job#1 ")
}

func TestUnorderedDeadLetterIsFoundAfterItsIDHasEnded(t *testing.T) {
	addr := startNode(t).Addresses.HTTP
	line(t, "", "group create g").says(t, exitOK)
	line(t, "x", "send --repo c/img --unordered --id p1 --id-window 1s --ttl 1ms").says(t, exitOK)
	awaitOut(t, func(out string) bool { return strings.Contains(out, "c/img#p1 ") }, "dead", "list", "--group", "g")
	awaitOut(t, func(out string) bool { return !strings.Contains(out, "c/img") }, "search", "--id", "p1")
	line(t, "", "result c/img#p1 --group g").says(t, exitFailure, "dead letter")
	var lookup struct{ Groups []struct{ State string } }
	get(t, addr, "/v1/repos/c%2Fimg%23p1/packets/p1", &lookup)
	testkit.Prints(t, "lookup", "[{dead}]", lookup.Groups)
}

func TestNameAndIDInAnUnknownNamespace(t *testing.T) {
	startNode(t)
	r := line(t, "", "cancel q#i --namespace typo")
	testkit.Equal(t, "answer", r, line(t, "", "cancel q i --namespace typo"))
}

func TestUnknownOrForbiddenNameAndIDGivesTheRealError(t *testing.T) {
	isolate(t)
	root := startTeamNode(t, newCertFolder(t), "")
	admin, sender := root.withNewKey("admin", "--allow", "admin"), root.withNewKey("sender", "--allow", "publish")
	admin.run("", "group", "create", "g").says(t, exitOK)
	admin.run("x", "send", "--repo", "c0/jobs", "--unordered", "--id", "invoice-1").says(t, exitOK)
	for words, permission := range map[string]string{"cancel": "admin", "erase": "admin", "result --group g": "read"} {
		admin.run("", strings.Fields(words+" c0/jobs#invoice-999")...).says(t, exitFailure, `"c0/jobs" has no unordered packet with the id "invoice-999"`)
		sender.run("", strings.Fields(words+" c0/jobs#invoice-1")...).says(t, exitFailure, "permission "+permission)
	}
	for _, words := range []string{"repo", "tail", "retry --group g", "promote --group g", "dead list --group g --repo", "search text --repo"} {
		sender.run("", strings.Fields(words+" c0/jobs#invoice-1")...).says(t, exitFailure, "permission")
	}
	admin.run("x", "send", "--repo", "pr#5").says(t, exitOK)
	admin.run("", "cancel", "pr#5").says(t, exitUsage, "is a repository")
}
