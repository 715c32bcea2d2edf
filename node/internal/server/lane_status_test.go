package server_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
)

// awaitStatus waits until a group's status in a repository, as "reason: text", begins with want.
func (n *node) awaitStatus(repo, group, want string) {
	n.t.Helper()
	await(n.t, fmt.Sprintf("%s of %s to be %q", repo, group, want), func() bool {
		var out struct {
			Groups []struct {
				Group  string
				Status struct{ Reason, Text string }
			}
		}
		n.read("/v1/repos/"+repo, &out)
		for _, g := range out.Groups {
			if g.Group == group {
				return strings.HasPrefix(g.Status.Reason+": "+g.Status.Text, want)
			}
		}
		return false
	})
}

// statusAnywhere checks that a worker on one node appears in the lane status and the dead letters,
// whichever node leads or is asked.
func statusAnywhere(t *testing.T, group string, at, asked *node) {
	t.Helper()
	if status := at.http("POST", "/v1/groups", `{"name":"`+group+`","start":"latest","max_attempts":1,"order_policy":"skip","lease":"1h"}`, nil); status != 200 {
		t.Fatalf("group: %d", status)
	}
	pulled, fails := group+"/pulled", group+"/fails"
	at.publish(pulled, "x")
	asked.awaitStatus(pulled, group, "no_worker")
	at.take(group, 1, `,"worker":"curl"`)
	at.publish(fails, "x")
	asked.awaitStatus(pulled, group, "leased: packet 1 is leased by curl, which has settled no packet of this lease yet")
	asked.awaitStatus(fails, group, "workers_busy")

	events := make(chan client.WorkEvent, 16)
	c := dial(t, at.Addresses.GRPC, client.WithObserver(client.Observer{OnWorked: func(e client.WorkEvent) { events <- e }}))
	for seq := uint64(1); seq <= 3; seq++ {
		err := c.Work(t.Context(), group, func(_ context.Context, d *client.Delivery) error { return fmt.Errorf("bad %s", d.Key()) },
			client.WithWorkerName("ci-4"), client.WithWorkerVersion("7"), client.WithMaxPackets(1))
		testkit.NoError(t, err)
		if e := <-events; e.Outcome != client.WorkDead {
			t.Errorf("the last attempt: %+v", e)
		}
		var out struct{ Dead []map[string]any }
		asked.read("/v1/groups/"+group+"/dead", &out)
		if len(out.Dead) != 1 {
			t.Fatalf("dead letters: %v", out.Dead)
		}
		x := out.Dead[0]
		if got := fmt.Sprintln(x["sequence"], x["first_sequence"], x["worker"], x["worker_version"], x["last_error"]); got != fmt.Sprintln(seq, "1 ci-4 7 bad", fmt.Sprint(fails, "#1@", x["key_scope"])) {
			t.Errorf("dead letter: %s", got)
		}
		await(t, "the redrive", func() bool { return asked.http("POST", "/v1/groups/"+group+"/dead/redrive", "{}", nil) == 200 })
	}
}

func TestMistypedGroupIsRefused(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t))
	n.pull("indexer", "{}")
	n.publish("r", "x")
	const hint, g = `did you mean "indexer"?`, " /v1/groups/indxer"
	for _, request := range []string{
		"GET" + g, "DELETE" + g, "POST" + g + ` {"max_attempts":2}`,
		"GET" + g + "/workers", "GET" + g + "/dead", "POST" + g + "/dead/redrive {}", "POST" + g + `/dead/discard {"reason":"poison"}`,
		"POST" + g + `/settle {"settlements":[{"repo_id":"r","sequence":1,"lease_token":1,"outcome":"done"}]}`,
		"POST" + g + `/renew {"leases":[{"repo_id":"r","lease_token":1}]}`,
		"GET /v1/repos/r/results/1?group=indxer", "POST /v1/repos/r/call?group=indxer&wait_ms=1 x",
	} {
		part := strings.Split(request+" ", " ")
		var out struct{ Error struct{ Message string } }
		if status := n.http(part[0], part[1], part[2], &out); status != 404 || !strings.Contains(out.Error.Message, hint) {
			t.Errorf("%s: %d %s", request, status, out.Error.Message)
		}
	}
}
