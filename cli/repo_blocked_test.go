package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit/fakenode"
)

// `repo` names the dead letter that blocks a repository. `--unpark` points to the dead letters of
// the order policy park, which it does not handle.
func TestHeldRepository(t *testing.T) {
	e := startNode(t)
	for _, policy := range []string{"block", "park"} {
		cli(t, "", "group", "create", policy, "--order-policy", policy, "--max-attempts", "1").says(t, exitOK)
	}
	for range 3 {
		cli(t, "x", "send", "--repo", "acme/api").says(t, exitOK)
	}
	cli(t, "", "repo", "acme/api", "--unpark").says(t, exitFailure, "not stopped")
	for _, policy := range []string{"block", "park"} {
		cli(t, "", "work", "--group", policy, "--max", "1", "--", "/bin/false").says(t, exitOK)
	}
	r := cli(t, "", "repo", "acme/api")
	r.says(t, exitOK, "block: blocked since", "now blocks this repository", "dead redrive --group block --repo acme/api --sequence 1")
	cli(t, "", "repo", "acme/api", "--output", "json").says(t, exitOK, `"blocked_by":"1"`)
	c := dialed(t, e.Addresses.GRPC)
	info, err := c.Repository(t.Context(), "acme/api")
	if err != nil || !slices.ContainsFunc(info.Groups, func(g client.GroupCursor) bool { return g.Group == "block" && g.BlockedBy == 1 }) {
		t.Errorf("the Go client: %+v, %v", info, err)
	}
	until(t, "what is set aside", func() bool {
		return strings.Contains(cli(t, "", "dead", "list", "--group", "park").out, "parked")
	})
	cli(t, "", "repo", "acme/api", "--unpark").says(t, exitFailure, "not stopped", "dead redrive --group park --repo acme/api")
	cli(t, "", "dead", "discard", "--group", "block", "--all").says(t, exitUsage, "would delete 1 dead letter", "--yes")
	cli(t, "", "dead", "discard", "--group", "block", "--repo", "acme/api", "--sequence", "1").says(t, exitOK, "discarded: 1")
	if r := cli(t, "", "repo", "acme/api"); r.code != exitOK || strings.Contains(r.out, "blocks this repository") {
		t.Errorf("no dead letter holds it any more: %+v", r)
	}
}

func TestRemediesCanBePastedIntoAShell(t *testing.T) {
	n := fakenode.Start(t)
	for state, want := range map[string]string{
		`full:true`:                     "`repo 'a b'`",
		`groups{group:"g h" waiting:1}`: "`workers --group 'g h'`",
	} {
		n.Script(0, "GetRepository "+state)
		if got := whyWaiting(t.Context(), connectTo(t, n.Addr), "a b", "g h"); !strings.Contains(got, want) || n.Requests()[0] != `GetRepository {"repo_id":"a b"}` {
			t.Errorf("%s: %s after %q", state, got, n.Requests())
		}
	}
	n.Script(0, `ListGroups groups{name:"g h"}`, "ListDeadLetters dead{}")
	cli(t, "", "repo", "a b", "--unpark", "--addr", n.Addr).says(t, exitFailure, "`dead redrive --group 'g h' --repo 'a b'`")
}
