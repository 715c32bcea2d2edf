package server_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

const settleDone, settleWithResult = `"outcome":"done"`, `"outcome":"done","result_text":"verdict"`

// outputCase is a test case with its own group and repository, and one leased packet with the id "p".
type outputCase struct {
	nodes [3]*node
	name  string // the name of both the group and the repository
	path  string // the URL path of the packet's output stream
	w     *outputWriter
}

func newOutputCase(t testing.TB, nodes [3]*node, name, settings string) *outputCase {
	c := &outputCase{name: name, path: name + "/results/p/output?group=" + name}
	for i, n := range nodes {
		c.nodes[i] = &node{t: t, Endpoints: n.Endpoints, rpc: n.rpc}
		t.Cleanup(c.nodes[i].web.CloseIdleConnections)
	}
	c.nodes[0].must("POST /v1/groups", fmt.Sprintf(`{"name":%q,"repos":[%q],"backoff_base":"100ms"%s}`, name, name, settings), nil)
	c.nodes[0].publish(name, "x", "Waystation-Packet-Id", "p")
	c.w = c.nodes[1].lease(name)
	return c
}

// begin writes the first bytes of output, and returns a reader that has received them.
func (c *outputCase) begin(first string) *outputReader {
	r := c.nodes[2].follow(c.path)
	c.w.write(first)
	testkit.Equal(r.t, "attempt", r.want("attempt").Attempt, 1)
	r.wantOutput(0, first)
	return r
}

func TestLiveOutput(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)
	for name, test := range map[string]func(*testing.T, *outputCase){
		"bytes": outputKeepsAllBytes, "reconnect": outputResumes, "attempts": outputMarksAttempts, "silent": outputOfSilentAttempt,
		"slow": outputForSlowReader, "erase": outputIsErased, "cancel": outputEndsWithCancelInGroup, "refusals": outputRefusals,
		"unordered": outputOfUnordered,
	} {
		t.Run(name, func(t *testing.T) { test(t, newOutputCase(t, nodes, name, "")) })
	}
	t.Run("superseded", func(t *testing.T) {
		outputOfSuperseded(t, newOutputCase(t, nodes, "superseded", `,"newest_by":"repo","stop_superseded":true`))
	})
}

func outputKeepsAllBytes(t *testing.T, c *outputCase) {
	const lines = "a\r\n\ndata: b\r\x00\ufeff"
	r := c.begin(lines)
	c.w.write("caf\xc3")
	testkit.Equal(t, "before the split character", r.want("output").Text, "caf")
	c.w.write("\xa9")
	testkit.Equal(t, "the split character", r.want("output").Text, "é")
	c.w.write("\xff\n")
	testkit.Equal(t, "invalid UTF-8", string(r.want("output").Data), "\xff\n")
	c.w.write("\xe2\x82")
	c.w.settle(settleWithResult)
	testkit.Equal(t, "an unfinished character", string(r.want("output").Data), "\xe2\x82")
	testkit.Equal(t, "result", string(r.wantOutcome("done").Result), "verdict")
	status, _ := c.nodes[0].request("GET", "/v1/repos/"+c.path, "", "Last-Event-ID", r.lastID)
	testkit.Equal(t, "a reconnect after the outcome", status, http.StatusNoContent)
	for _, n := range c.nodes { // readers that connect after the settlement get the whole output too
		r := n.follow(c.path)
		r.want("attempt")
		r.wantOutput(0, lines+"café\xff\n\xe2\x82")
		r.wantOutcome("done")
	}
}

func outputResumes(t *testing.T, c *outputCase) {
	r := c.begin("0")
	for i, n := range c.nodes {
		r.body.Close()
		c.w.write("missed")
		testkit.NoError(t, testkit.ErrorOf(c.w.try(c.w.size-3, "sed"))) // repeating a write must succeed
		r = n.follow(c.path, "Last-Event-ID", r.lastID)
		r.wantOutput(1+6*i, "missed")
	}
	c.w.settle(`"outcome":"dead"`)
	r.wantOutcome("dead")
}

func outputMarksAttempts(t *testing.T, c *outputCase) {
	r := c.begin("first")
	inFirst := r.lastID
	c.w.settle(`"outcome":"retry"`)
	c.w.wantStale()
	second := c.nodes[0].lease(c.name)
	c.w.wantStale()
	second.write("2nd")
	second.settle(settleDone)
	second.wantStale()
	for _, r := range []*outputReader{r, c.nodes[0].follow(c.path, "Last-Event-ID", inFirst), c.nodes[1].follow(c.path)} {
		testkit.Equal(t, "attempt", r.want("attempt").Attempt, 2)
		r.wantOutput(0, "2nd")
		r.wantOutcome("done")
	}
}

// The first attempt writes output and fails, and the second succeeds without output. The reader must be told that a new attempt has begun.
func outputOfSilentAttempt(t *testing.T, c *outputCase) {
	r := c.begin("first")
	c.w.settle(`"outcome":"retry"`)
	c.nodes[0].lease(c.name).settle(settleDone)
	testkit.Equal(t, "attempt", r.want("attempt").Attempt, 2)
	r.wantOutcome("done")
}

// The output consists of control characters, which take six bytes each in JSON, so that the stream overflows the socket buffers.
func outputForSlowReader(t *testing.T, c *outputCase) {
	slow, fast, part := c.nodes[2].follow(c.path), c.begin("x"), strings.Repeat("\x01", 256<<10)
	for i := range 5 {
		testkit.Equal(t, "truncated", c.w.write(part), i >= 3)
	}
	c.w.settle(settleDone)
	slow.want("attempt")
	for offset, r := range slices.Backward([]*outputReader{slow, fast}) {
		r.wantOutput(offset, ("x" + strings.Repeat(part, 4))[offset:1<<20])
		testkit.Equal(t, "size", r.want("truncated").Size, 1<<20)
		r.wantOutcome("done")
	}
}

func outputIsErased(_ *testing.T, c *outputCase) {
	r := c.begin("password")
	c.nodes[0].must("DELETE /v1/repos/erase/packets/p?erase=true", "", nil)
	r.want("truncated")
	r.wantOutcome("cancelled")
	c.w.wantStale()
	for _, n := range c.nodes {
		n.follow(c.path).wantOutcome("cancelled")
	}
}

func outputEndsWithCancelInGroup(t *testing.T, c *outputCase) {
	n, r := c.nodes[0], c.begin("x")
	n.must("POST /v1/groups", `{"name":"other","repos":["cancel"]}`, nil)
	for query, want := range map[string]int{"group=typo": 404, "group=": 400, "group=cancel&erase=true": 400} {
		testkit.Equal(t, query, n.resend("DELETE", "/v1/repos/cancel/packets/p?"+query, "", nil), want)
	}
	for _, n := range c.nodes { // repeating the request at any node must return the same answer
		var x struct{ Groups []string }
		n.must("DELETE /v1/repos/cancel/packets/p?group=cancel", "", &x)
		testkit.Prints(t, "groups", "[cancel]", x.Groups)
	}
	r.wantOutcome("cancelled")
	c.w.wantStale()
	n.lease("other").settle(settleDone)
	testkit.Equal(t, "too late", n.resend("DELETE", "/v1/repos/cancel/packets/p?group=other", "", nil), http.StatusConflict)
}

func outputRefusals(t *testing.T, c *outputCase) {
	n, r := c.nodes[0], c.begin("x")
	testkit.Equal(t, "a gap", status.Code(testkit.ErrorOf(c.w.try(2, "x"))), codes.FailedPrecondition)
	testkit.Equal(t, "too much", status.Code(testkit.ErrorOf(c.w.try(1, strings.Repeat("x", 256<<10+1)))), codes.InvalidArgument)
	for path, want := range map[string]int{"p/output": 400, "p/output?group=typo": 404, "typo/output?group=refusals": 404, "7/output?group=refusals": 404} {
		testkit.Equal(t, path, n.read("/v1/repos/refusals/results/"+path, nil), want)
	}
	for _, id := range []string{"x", r.lastID + "x", r.lastID + "0", "1-0-5", "1-999999999-0"} {
		testkit.Equal(t, id, n.resend("GET", "/v1/repos/"+c.path, "", nil, "Last-Event-ID", id), http.StatusBadRequest)
	}
	n.must("DELETE /v1/groups/refusals", "", nil)
	testkit.Equal(t, "after the group's deletion", r.want("interrupted").Code, "NOT_FOUND")
}

// An unordered packet has the id "1", and an ordered packet has the sequence 1. Requests for that id must not affect the ordered packet.
func outputOfUnordered(t *testing.T, c *outputCase) {
	c.w.settle(settleWithResult)
	for i, n := range c.nodes {
		id := fmt.Sprint(i + 1)
		long := wire.UnorderedRepo(c.name, id)
		n.must("POST /v1/repos/unordered/packets", `{"unordered":true,"packet_id":"`+id+`"}`, nil, "Content-Type", "application/json")
		w, path := n.lease(c.name), "unordered/results/"+id+"/output?group=unordered"
		w.write("a")
		r := n.follow(path)
		r.want("attempt")
		r.wantOutput(0, "a")
		w.write("b")
		r = n.follow(path, "Last-Event-ID", r.lastID)
		r.wantOutput(1, "b")
		var result outputEvent
		n.must("GET /v1/repos/unordered/results/"+id+"?group=unordered", "", &result)
		testkit.Prints(t, "result", "pending "+long, result.State, result.RepoID)
		for _, request := range [][3]string{{"GET", "", "1"}, {"DELETE", "", "1"}, {"DELETE", "?erase=true", "0"}} {
			var x struct {
				Sequence string
				Repo     string `json:"unordered_repo_id"`
			}
			n.must(request[0]+" /v1/repos/unordered/packets/"+id+request[1], "", &x)
			testkit.Prints(t, request[0]+request[1], long+" "+request[2], x.Repo, x.Sequence)
			if request[0]+request[1] == "DELETE" {
				r.wantOutcome("cancelled")
			}
		}
	}
	n := c.nodes[0]
	testkit.Equal(t, "the ordered packet", string(n.follow("unordered/results/1/output?group=unordered&by=sequence").wantOutcome("done").Result), "verdict")
	n.must("POST /v1/repos/unordered/packets", `{"unordered":true,"packet_id":"p"}`, nil, "Content-Type", "application/json")
	n.follow(c.path).wantOutcome("done") // the ordered packet takes precedence over an unordered packet with the same id
	n.must("DELETE /v1/repos/unordered/packets/p?erase=true", "", nil)
	n.follow(wire.UnorderedRepo(c.name, "p") + "/results/p/output?group=unordered").wantOutcome("cancelled")
}

func outputOfSuperseded(t *testing.T, c *outputCase) {
	n, r := c.nodes[0], c.begin("outdated")
	n.publish(c.name, "second")
	testkit.Equal(t, "successor of the packet in flight", r.wantOutcome("superseded").SupersededBy, "2")
	c.w.wantStale()
	called := make(chan outputEvent, 1)
	go func() {
		defer close(called)
		var x outputEvent
		n.must("POST /v1/repos/superseded/call?group=superseded&wait_ms=60000", "third", &x, "Waystation-Packet-Id", "third")
		called <- x
	}()
	await(t, "the call's packet", func() bool { return n.read("/v1/repos/superseded/packets/third", nil) == http.StatusOK })
	r = n.follow("superseded/results/third/output?group=superseded")
	n.publish(c.name, "fourth")
	var result outputEvent
	var lookup struct{ Groups []outputEvent }
	n.must("GET /v1/repos/superseded/results/third?group=superseded", "", &result)
	n.must("GET /v1/repos/superseded/packets/third", "", &lookup)
	for _, x := range []outputEvent{<-called, r.wantOutcome("superseded"), result, lookup.Groups[0]} {
		testkit.Prints(t, "state, successor", "superseded 4", x.State, x.SupersededBy)
	}
}

// The leader is killed. One reader is connected to the leader, and the other reader's stream stays open on another node.
func TestLiveOutputSurvivesAKilledLeader(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	c := newOutputCase(t, [3]*node(m.together()), "ci", "")
	var state struct{ Partition int }
	c.nodes[0].must("GET /v1/repos/ci", "", &state)
	leader := c.nodes[0].leader(state.Partition)
	at := slices.IndexFunc(c.nodes[:], func(n *node) bool { return n.NodeID == leader })
	c.nodes[0], c.nodes[at] = c.nodes[at], c.nodes[0]
	c.w.n = c.nodes[1]
	stays, moves := c.begin("before"), c.nodes[0].follow(c.path)
	moves.want("attempt")
	moves.wantOutput(0, "before")
	m.killNode(c.nodes[0])
	moves = c.nodes[1].follow(c.path, "Last-Event-ID", moves.lastID) // reconnect during the election
	c.w.write("after")
	c.w.settle(settleDone)
	for _, r := range []*outputReader{stays, moves} {
		r.wantOutput(len("before"), "after")
		r.wantOutcome("done")
	}
}

func TestLiveOutputContinuesAfterADrain(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)
	c := newOutputCase(t, nodes, "ci", "")
	r := c.begin("before")
	nodes[2].stop()
	testkit.Equal(t, "code", r.want("interrupted").Code, "UNAVAILABLE")
	c.w.write("after")
	c.nodes[0].follow(c.path, "Last-Event-ID", r.lastID).wantOutput(len("before"), "after")
}

// The second node hosts no voter, so it forwards each call together with the caller's key and namespace.
func TestLiveOutputWithKeys(t *testing.T) {
	t.Parallel()
	root := startKeyed(t)
	second := start(t, dataDir(t), root.admitting("second"))
	acme := root.team("acme")
	root.team("other")
	worker := acme.newKey(`"name":"w","allow":["work"],"groups":["ci"]`).at(second)
	reader := acme.newKey(`"name":"r","allow":["read"],"repos":["caf\u00e9"]`).at(second)
	acme.mustHTTP("POST /v1/repos/caf%C3%A9/packets", `{"unordered":true,"packet_id":"p"}`, nil, "Content-Type", "application/json")
	var pulled struct{ Deliveries []delivery }
	await(t, "the packet", func() bool {
		worker.mustHTTP("POST /v1/groups/ci/pull", `{"wait_ms":5000,"lease_ms":600000}`, &pulled)
		return len(pulled.Deliveries) > 0
	})
	write := fmt.Sprintf(`{"repo_id":%q,"sequence":1,"lease_token":%q,"text":"secret"}`, wire.UnorderedRepo("cafe\u0301", "p"), pulled.Deliveries[0].LeaseToken)
	worker.want("POST /v1/groups/deploy/output", write, codes.PermissionDenied)
	worker.want("POST /v1/groups/ci/output", write, codes.OK, `"size":"6"`)
	const path = "cafe%CC%81/results/p/output?group=ci"
	root.in("other").want("GET /v1/repos/"+path, "", codes.NotFound)
	reader.want("GET /v1/repos/else/results/p/output?group=ci", "", codes.PermissionDenied)
	r := second.follow(path, reader.headers()...)
	r.want("attempt")
	r.wantOutput(0, "secret")
	acme.mustHTTP("DELETE /v1/keys/r", "", nil)
	testkit.Equal(t, "after the key's end", r.want("interrupted").Code, "UNAUTHENTICATED")
	acme.at(second).mustHTTP("DELETE /v1/repos/caf%C3%A9/packets/p?group=ci", "", nil)
	acme.awaitRecord("", "cancel", `"group":"ci"`)
}
