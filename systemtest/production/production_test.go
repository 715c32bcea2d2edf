package production_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/systemtest/production"
)

var cluster *production.Cluster

func TestMain(m *testing.M) {
	production.RunIfNode()
	dir := testkit.Must(os.MkdirTemp("", "waystation-production-"))
	cluster = testkit.Must(production.Start(context.Background(), dir, "--partitions", "1"))
	os.Exit(testkit.RunTests(m, cluster.Stop, func() { os.RemoveAll(dir) }))
}

// awaitAnswer repeats a request until its answer contains the wanted text.
func awaitAnswer(t *testing.T, u production.User, method, path, body, want string) {
	t.Helper()
	web := &http.Transport{TLSClientConfig: testkit.Must(client.LoadTLS(u.CA, "", "")), DisableKeepAlives: true}
	var got []byte
	defer func() { t.Logf("the last answer: %s", got) }()
	testkit.Until(t, time.Minute, 50*time.Millisecond, path+" with "+want, func() bool {
		r := testkit.Must(http.NewRequestWithContext(t.Context(), method, "https://"+u.HTTP[0]+path, strings.NewReader(body)))
		r.Header = http.Header{"Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"}, "Authorization": {"Bearer " + u.Key}}
		resp, err := web.RoundTrip(r)
		testkit.NoError(t, err)
		defer resp.Body.Close()
		got = testkit.Must(io.ReadAll(resp.Body))
		return strings.Contains(string(got), want)
	})
}

// blockedTeam creates a namespace in which a dead letter of the group "g" blocks the given repository. It returns the namespace's administrator.
func blockedTeam(t *testing.T, repo string) production.User {
	team := testkit.Must(cluster.NewTeam(t.Context()))
	testkit.Must(team.Run(t.Context(), "group", "create", "g", "--order-policy", "block", "--max-attempts", "1"))
	c := testkit.Must(team.Dial(t.Context()))
	defer c.Close()
	testkit.Must(c.Publish(t.Context(), &client.Packet{RepoID: repo}))
	testkit.NoError(t, c.Work(t.Context(), "g", func(context.Context, *client.Delivery) error { return errors.New("broken") }, client.WithMaxPackets(1)))
	return team
}

func TestSuggestedCommandsHideNothingAndNameTheNamespace(t *testing.T) {
	t.Parallel()
	team := blockedTeam(t, "a\u202eb")
	flag := " --namespace " + team.Namespace
	redrive := `"dead redrive --group g --repo $'a\\342\\200\\256b' --sequence 1` + flag + `"`
	for _, x := range [][4]string{
		{"GET", "/v1/repos/a%E2%80%AEb", "", redrive},
		{"GET", "/v1/groups/g/stuck", "", redrive},
		{"GET", "/v1/findings", "", redrive},
		{"POST", "/v1/groups/new/pull", "{}", "`group create" + flag + "`"},
		{"POST", "/v1/groups", `{"name":"g"}`, "`group set" + flag + "`"},
		{"POST", "/mcp", `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"take","arguments":{"group":"new"}}}`, "group create NAME" + flag},
	} {
		t.Run(x[1], func(t *testing.T) {
			t.Parallel()
			awaitAnswer(t, team, x[0], x[1], x[2], x[3])
		})
	}
	for _, args := range [][]string{{"repo", "a\u202eb"}, {"group", "create", "g"}, {"dead", "redrive", "--group", "g", "--repo", "other"}} {
		if out, _ := team.Run(t.Context(), args...); !strings.Contains(out, flag+"`") || strings.Contains(out, "\u202e") {
			t.Errorf("%q: %q", args, out)
		}
	}
}

func TestDeadLetterNamesTheWorkersMachine(t *testing.T) {
	t.Parallel()
	want := fmt.Sprintf(`"worker":"%.64s-%d-`, testkit.Must(os.Hostname()), os.Getpid())
	awaitAnswer(t, blockedTeam(t, "r"), "GET", "/v1/groups/g/dead", "", want)
}
