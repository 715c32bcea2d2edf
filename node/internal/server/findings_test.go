package server

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// team makes HTTP requests with an optional key and an optional namespace.
type team struct {
	*fixture
	key, ns string
}

func (c team) do(route, body string, out any, headers ...string) {
	c.t.Helper()
	q := request{route: route, body: body, key: c.key, header: http.Header{}}
	if c.ns != "" {
		q.header.Set("Waystation-Namespace", c.ns)
	}
	for i := 0; i < len(headers); i += 2 {
		q.header.Set(headers[i], headers[i+1])
	}
	w := c.serve(q)
	if w.Code != http.StatusOK {
		c.t.Fatalf("%s %s: %d %s", route, body, w.Code, w.Body)
	}
	if out != nil {
		testkit.NoError(c.t, json.Unmarshal(w.Body.Bytes(), out))
	}
}

func (c team) send(repo string, packets int, headers ...string) {
	c.t.Helper()
	for range packets {
		c.do("POST /v1/repos/"+repo+"/packets", "x", nil, headers...)
	}
}

// attempt pulls one packet, and settles it with the given JSON fields. If the string is empty, the packet stays leased.
func (c team) attempt(group, settlement string) {
	c.t.Helper()
	if c.key == "" && c.ns == "" { // the other teams create their groups themselves
		c.ensureGroup(group)
	}
	var pulled struct{ Deliveries []map[string]any }
	c.do("POST /v1/groups/"+group+"/pull", `{"max":1,"wait_ms":20000}`, &pulled)
	if len(pulled.Deliveries) != 1 {
		c.t.Fatalf("group %s delivers %v", group, pulled.Deliveries)
	}
	if d := pulled.Deliveries[0]; settlement != "" {
		c.do("POST /v1/groups/"+group+"/settle", fmt.Sprintf(`{"settlements":[{"repo_id":%q,"sequence":%q,"lease_token":%q,%s}]}`, d["repo_id"], d["sequence"], d["lease_token"], settlement), nil)
	}
}

type findings struct {
	Findings []struct {
		Kind, Namespace, Group, Node, Reason, Remedy, Command string
		Repo                                                  string `json:"repo_id"`
	}
	Total   int
	Unknown []string
}

// awaitFindings waits until the node reports exactly the given findings. Each string holds a finding's kind and subject.
func (c team) awaitFindings(want ...string) (got findings) {
	c.t.Helper()
	var subjects []string
	for range 30 {
		got, subjects = findings{}, nil
		c.do("GET /v1/findings", "", &got)
		for _, x := range got.Findings {
			subjects = append(subjects, strings.Join(strings.Fields(strings.Join([]string{x.Kind, x.Node, x.Namespace, x.Group, x.Repo}, " ")), " "))
		}
		if slices.Equal(subjects, want) {
			return got
		}
		advance(500 * time.Millisecond)
	}
	c.t.Fatalf("findings: %q, want %q\n%+v", subjects, want, got)
	return got
}

// stuck returns two strings. The first lists a group's stuck repositories, and the second contains their status texts.
func (c team) stuck(group, query string) (line, texts string) {
	c.t.Helper()
	var got struct {
		Repos []struct {
			Cause, Sequence, Waiting string
			Repo                     string `json:"repo_id"`
			Status                   struct{ Text string }
		}
		More bool
	}
	c.do("GET /v1/groups/"+group+"/stuck"+query, "", &got)
	for _, r := range got.Repos {
		line, texts = line+fmt.Sprintf("%s %s at %s with %s | ", r.Repo, r.Cause, r.Sequence, r.Waiting), texts+r.Status.Text
	}
	return line + fmt.Sprint("more: ", got.More), texts
}

func wantParts(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q lacks %q", text, part)
		}
	}
}

type panickingSink struct{}

func (panickingSink) Results([]actors.PublishResult) { panic("the sink is broken") }

// parkActor makes a repository's actor panic until the repository is parked. It bypasses the API, because no request can cause a panic.
func parkActor(t *testing.T, nodes []*fixture, repo string) {
	team{fixture: nodes[0]}.send(repo, 1, "Waystation-Packet-Id", "a")
	var resend wire.Packet // a duplicate packet, which the repository's actor answers
	testkit.NoError(t, resend.Parse(wire.AppendPacket(nil, &wire.PacketFields{RepoID: repo, PacketID: "a", FirstWins: true})))
	leader := nodes[slices.IndexFunc(nodes, func(f *fixture) bool {
		_, leads := f.relay.Partition(f.relay.PartitionOf([]byte(repo))).Leading()
		return leads
	})]
	advanceUntil(t, "the parking", func() bool {
		if !leader.relay.Parked(repo) {
			leader.relay.Offer(&actors.Frame{Packets: []wire.Packet{resend}}, panickingSink{})
		}
		advance(time.Second)
		return leader.relay.Parked(repo)
	})
}

func TestEachCauseOfAStuckRepositoryIsFoundAndMendedThroughAnyNode(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		a, b := team{fixture: nodes[0]}, team{fixture: nodes[1]}
		testkit.Equal(t, "unknown", len(b.awaitFindings().Unknown), 0)
		for _, settings := range []string{
			`"name":"block","repos":["b*"],"order_policy":"block"`, `"name":"park","repos":["p"],"order_policy":"park"`,
			`"name":"crash","repos":["c"],"lease":"1s"`, `"name":"later","repos":["l*"]`, `"name":"alone","repos":["a"]`, `"name":"stop","repos":["s"]`,
		} {
			a.do("POST /v1/groups", "{"+settings+"}", nil)
		}
		parkActor(t, nodes, "s")
		a.attempt("stop", `"outcome":"done"`)
		for _, repo := range []string{"b2", "b1"} {
			a.send(repo, 3)
			a.attempt("block", `"outcome":"dead","error":"no such table"`)
			advance(time.Second)
		}
		a.send("p", 3)
		a.attempt("park", `"outcome":"dead"`)
		a.send("c", 2)
		a.attempt("crash", "")
		a.send("l", 1, "Waystation-Deliver-After", "1h")
		a.send("l", 1)
		a.send("like-planned", 2, "Waystation-Deliver-After", "1h")
		a.send("a", 1)

		got := b.awaitFindings("repository_stopped default s", "repository_blocked default block b2", "repository_parked default park p",
			"repository_failing default crash c", "repository_delayed default later l", "no_worker default alone a", "dead_letters default park")
		for i, want := range []string{
			"repo s --unpark", "dead redrive --group block --repo b2 --sequence 1", "dead redrive --group park --repo p",
			"workers --group crash", "cancel l 1 --sequence --group later", "work --group alone -- CMD",
		} {
			testkit.Equal(t, "command", got.Findings[i].Command, want)
		}
		wantParts(t, got.Findings[1].Reason, `"no such table"`, "2 more packets wait behind it. 1 more repository")
		for group, want := range map[string]string{
			"block": "b2 blocked at 1 with 3 | b1 blocked at 1 with 3 | ", "park": "p parked at 1 with 2 | ", "crash": "c failing at 1 with 2 | ",
			"later": "l delayed at 1 with 2 | ", "alone": "a no_worker at 1 with 1 | ", "stop": "s stopped at 0 with 0 | ",
		} {
			line, _ := team{fixture: nodes[2]}.stuck(group, "")
			testkit.Equal(t, group, line, want+"more: false")
		}
		line, _ := b.stuck("block", "?limit=1")
		testkit.Equal(t, "the first", line, "b2 blocked at 1 with 3 | more: true")
		for path, status := range map[string]int{"/v1/groups/blok/stuck": 404, "/v1/groups/block/stuck?limit=101": 400, "/v1/findings?limit=1001": 400, "/v1/figures?since=x": 400} {
			testkit.Equal(t, path, b.get(path).Code, status)
		}

		b.do("POST /v1/repos/s/unpark", "", nil)
		b.do("POST /v1/groups/block/dead/redrive", `{"repo_id":"b2"}`, nil)
		b.do("POST /v1/groups/block/dead/discard", `{"repo_id":"b1"}`, nil)
		b.do("POST /v1/groups/park/dead/redrive", `{"repo_id":"p"}`, nil)
		b.do("DELETE /v1/repos/c/packets/1?by=sequence&group=crash", "", nil)
		b.do("DELETE /v1/repos/l/packets/1?by=sequence&group=later", "", nil)
		for group, want := range map[string]int{"block": 5, "park": 3, "crash": 1, "later": 1, "alone": 1} {
			testkit.Equal(t, "packets of "+group, b.workOff(group), want)
		}
		b.awaitFindings()
	})
}

// Two repositories are stuck, among 400 that are only ready or delayed. The findings must name those two.
func TestAStuckRepositoryIsFoundBehindManyThatWait(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		c := team{fixture: f}
		c.do("POST /v1/groups", `{"name":"g"}`, nil)
		c.send("bad", 1)
		c.attempt("g", `"outcome":"retry"`)
		c.attempt("g", `"outcome":"retry"`)
		for i := range 200 {
			c.send(fmt.Sprint("ready", i), 1)
			c.send(fmt.Sprint("planned", i), 1, "Waystation-Deliver-After", "1h")
			advance(time.Millisecond)
		}
		c.send("late", 1, "Waystation-Deliver-After", "2h")
		c.send("late", 1)
		advance(40 * time.Second) // wait until the back-off has ended and the group counts as having no worker
		c.awaitFindings("repository_failing default g bad", "repository_delayed default g late", "no_worker default g ready0")
		line, _ := c.stuck("g", "?limit=2")
		testkit.Equal(t, "stuck", line, "bad failing at 1 with 1 | late delayed at 1 with 2 | more: true")
	})
}

func TestAGroupThatNeverHadAWorkerNamesItsOldestRepository(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		c := team{fixture: f}
		for i := 60; i > 0; i-- {
			c.send(fmt.Sprintf("r%02d", i), 1)
			advance(10 * time.Millisecond)
		}
		c.do("POST /v1/groups", `{"name":"g"}`, nil)
		wantParts(t, c.awaitFindings("no_worker default g r60").Findings[0].Reason, "60 unsettled packets")
		line, _ := c.stuck("g", "?limit=2")
		testkit.Equal(t, "stuck", line, "r60 no_worker at 1 with 1 | r59 no_worker at 1 with 1 | more: true")
		c.do("POST /v1/groups/g/pause", "", nil)
		testkit.Equal(t, "command", c.awaitFindings("group_paused default g").Findings[0].Command, "group resume g")
	})
}

func TestFindingsOfAGroupThatIsHeldBehindOrFull(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		c := team{fixture: f}
		c.do("POST /v1/groups", `{"name":"g","lease":"1h"}`, nil)
		c.send("slow", 2)
		c.attempt("g", "")
		advance(4 * time.Minute)
		c.awaitFindings("limit_near default g slow")
		advance(time.Minute)
		c.awaitFindings("group_behind default g slow", "limit_near default g slow")
		advance(10 * time.Minute)
		c.awaitFindings("long_lease default g slow", "limit_near default g slow")
		testkit.Equal(t, "a third packet", f.post("/v1/repos/slow/packets", "x").Code, http.StatusTooManyRequests)
		c.awaitFindings("backlog_full default g slow", "long_lease default g slow")
		c.do("DELETE /v1/groups/g", "", nil)
		wantParts(t, c.awaitFindings("backlog_full default g slow").Findings[0].Reason, "In the last minute, new packets were refused", `group "g" was behind`)
		advance(time.Minute)
		c.awaitFindings()

		c.do("POST /v1/groups", `{"name":"h","start":"latest"}`, nil)
		c.send("first", 1)
		c.attempt("h", `"outcome":"retry","hold_group":true,"retry_after_ms":600000`)
		c.send("second", 1)
		c.awaitFindings("group_held default h")
	}, func(in *instance) { in.cfg.Seed.BacklogPackets = 2 })
}

func TestAGroupWhoseBacklogGrowsIsBehindAfterAMinute(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		c := team{fixture: f}
		for range 50 {
			c.send("r", 3)
			c.attempt("g", `"outcome":"done"`)
			advance(2 * time.Second)
		}
		wantParts(t, c.awaitFindings("group_behind default g r").Findings[0].Reason, "100 unsettled packets, and their number is growing")
		c.attempt("g", "") // the finding must stay while the repository is leased, which is the usual state with a slow worker
		advance(5 * time.Second)
		c.awaitFindings("group_behind default g r")
	})
}

func TestFindingsOfNodesAlsoWithoutAMajority(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		slices.SortFunc(nodes, func(a, b *fixture) int { return strings.Compare(a.cfg.Name, b.cfg.Name) })
		c := team{fixture: nodes[0]}
		nodes[1].free.Store(testReserve + 1)
		c.awaitFindings("disk_filling n2", "clock_off n3")
		nodes[1].free.Store(testReserve - 1)
		c.awaitFindings("disk_full n2", "clock_off n3")
		nodes[1].free.Store(1 << 40)
		nodes[2].shutDown()
		got := c.awaitFindings("node_down n3", "copies_missing")
		wantParts(t, fmt.Sprint(got.Unknown), "do not answer: n3.")
		nodes[1].shutDown()
		advance(10 * time.Second)
		got = c.awaitFindings("no_leader", "node_down n2", "node_down n3")
		wantParts(t, fmt.Sprint(got.Unknown), "n2, n3.", "3 of 3 partitions")
	}, func(in *instance) {
		if in.cfg.Name == "n3" {
			in.hooks.ClockOffset = 700 * time.Millisecond
		}
	})
}

// withTeams runs a test on a node with the namespaces "shop" and "bank". The test gets an admin client and a function that creates keys.
func withTeams(t *testing.T, test func(t *testing.T, root team, keyOf func(ns, grant string) team)) {
	key, file := apikey.New(), filepath.Join(t.TempDir(), "admin.key")
	testkit.NoError(t, os.WriteFile(file, []byte(key), 0o600))
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		root, keys := team{fixture: f, key: key}, 0
		for _, ns := range []string{"shop", "bank"} {
			root.do("POST /v1/namespaces", fmt.Sprintf(`{"name":%q}`, ns), nil)
			team{f, key, ns}.do("POST /v1/groups", `{"name":"g","order_policy":"block"}`, nil)
		}
		test(t, root, func(ns, grant string) team {
			var created struct{ Secret string }
			keys++
			team{f, key, ns}.do("POST /v1/keys", fmt.Sprintf(`{"name":"k%d",%s}`, keys, grant), &created)
			return team{fixture: f, key: created.Secret}
		})
	}, func(in *instance) { in.cfg.Security.AdminKeyFile = file })
}

func TestAKeySeesOnlyTheFindingsAndErrorsThatItMay(t *testing.T) {
	withTeams(t, func(t *testing.T, root team, keyOf func(ns, grant string) team) {
		shop, bank := team{root.fixture, root.key, "shop"}, team{root.fixture, root.key, "bank"}
		shop.send("r", 1)
		shop.attempt("g", `"outcome":"dead","error":"card 4242"`)
		bank.send("-r", 1)
		root.free.Store(testReserve + 1)
		got := root.awaitFindings("repository_blocked shop g r", "no_worker bank g -r", "disk_filling self")
		testkit.Equal(t, "commands", []string{got.Findings[0].Command, got.Findings[1].Command},
			[]string{"dead redrive --group g --repo r --sequence 1 --namespace shop", "work --group g --namespace bank -- CMD"})
		for grant, reads := range map[string]bool{
			`"allow":["monitor"]`: false, `"allow":["monitor","read"]`: true, `"allow":["monitor","read"],"repos":["other"]`: false,
		} {
			c := keyOf("shop", grant)
			got := c.awaitFindings("repository_blocked shop g r")
			_, text := c.stuck("g", "")
			testkit.Equal(t, grant, []any{got.Total, strings.Contains(got.Findings[0].Reason, "4242"), strings.Contains(text, "4242")}, []any{1, reads, reads})
		}
	})
}
