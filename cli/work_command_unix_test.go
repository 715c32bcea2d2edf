//go:build unix

package cli

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit/fakenode"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestWorkerRunsItsCommand(t *testing.T) {
	t.Setenv("INHERITED", "inherited")
	const printed = "r g inherited"
	for flag, want := range map[string][2]string{"--keep-output": {"", printed}, "--keep-output=false": {printed, ""}} {
		n := fakenode.Start(t)
		n.Script(0, `ListGroups groups{name:"g"}`)
		sent := n.Deliver("r")
		r := cli(t, "", "work", "--group", "g", "--max", "1", "--variant", "v", flag, "--addr", n.Addr, "--", "sh", "-c", `cat; printf ' %s' $WAYSTATION_GROUP $INHERITED`)
		if r.says(t, exitOK, "until group g has the variant v"); r.out != want[0] || strings.Count(r.err, "\n") != 1 {
			t.Errorf("%s: %+v", flag, r)
		}
		open, got := sent.Read()
		if open.GetGroup() != "g" || len(got) != 1 || got[0].GetOutcome() != waystationv1.Outcome_DONE || string(got[0].GetResult()) != want[1] {
			t.Errorf("%s: opened %v, settled with %v", flag, open, got)
		}
	}
}

func TestLongErrorsKeepBothEnds(t *testing.T) {
	e := startNode(t)
	traceback := "Traceback\n" + strings.Repeat("  File \"größe.py\", line 1\n", 2000) + "ValueError: bad"
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, traceback, http.StatusBadRequest) }))
	defer s.Close()
	for group, how := range map[string][]string{"command": {"--", "sh", "-c", "cat >&2; exit 65"}, "service": {"--forward", s.URL}} {
		cli(t, "", "group", "create", group, "--repos", group).says(t, exitOK)
		cli(t, traceback, "send", "--repo", group).says(t, exitOK)
		cli(t, "", append([]string{"work", "--group", group, "--max", "1"}, how...)...).says(t, exitOK, "ValueError: bad; that was attempt 1")
		for _, line := range []string{"dead list --group " + group, "dead list --output json --group " + group, "repo " + group} {
			cli(t, "", strings.Fields(line)...).says(t, exitOK, "Trace", " … ", "ValueError: bad")
		}
	}
	c := dialed(t, e.Addresses.GRPC)
	cli(t, "x", "send", "--repo", "r").says(t, exitOK)
	if err := c.Work(t.Context(), "go", func(context.Context, *client.Delivery) error { return client.Dead(errors.New(traceback)) }, client.WithMaxPackets(1), client.WithRepos("*")); err != nil {
		t.Fatal(err)
	}
	cli(t, "", "dead", "list", "--group", "go").says(t, exitOK, "Traceback", "ValueError: bad")
}
