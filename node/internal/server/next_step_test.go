package server_test

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// pullOne waits for one packet of a group, and leases it for an hour.
func (h keyHolder) pullOne(group string) *waystationv1.Delivery {
	h.t.Helper()
	var got waystationv1.PullResponse
	await(h.t, "a packet for "+group, func() bool {
		h.must("Pull", `{"group":"`+group+`","max":1,"wait_ms":1000,"lease_ms":3600000}`, &got)
		return len(got.GetDeliveries()) > 0
	})
	return got.GetDeliveries()[0]
}

// settlementOf returns a settlement of d as JSON, for gRPC or HTTP. The string argument has the outcome and further fields.
func settlementOf(d *waystationv1.Delivery, more string) string {
	return fmt.Sprintf(`{"repo_id":%q,"sequence":%d,"lease_token":"%d",%s}`, d.GetPacket().GetRepoId(), d.GetSequence(), d.GetLeaseToken(), more)
}

// settleWith settles d over gRPC, and retries until the answer is final.
func (h keyHolder) settleWith(group string, d *waystationv1.Delivery, more string) *waystationv1.SettlementResult {
	h.t.Helper()
	var got waystationv1.SettleResponse
	await(h.t, "an answer to a settlement", func() bool {
		h.must("Settle", `{"group":"`+group+`","settlements":[`+settlementOf(d, more)+`]}`, &got)
		return got.GetResults()[0].GetError().GetCode() != "UNAVAILABLE"
	})
	return got.GetResults()[0]
}

// wantHead checks how many packets a repository has accepted.
func (h keyHolder) wantHead(repo string, want uint64) {
	h.t.Helper()
	var got waystationv1.GetRepositoryResponse
	h.must("GetRepository", `{"repo_id":"`+repo+`"}`, &got)
	testkit.Equal(h.t, "the last sequence of "+repo, got.GetHead(), want)
}

const doneWithNext = `"outcome":"DONE","next":[{"kind":"summary"}]`

// The cases use a second node that hosts no voter, so every settlement with follow-up packets is forwarded to the first node.
func TestNextStep(t *testing.T) {
	t.Parallel()
	first := start(t, dataDir(t))
	root := keyHolder{t: t, n: start(t, dataDir(t), joining(first, "second"))}
	for name, check := range map[string]func(*testing.T, keyHolder){
		"seek": nextAfterASeekToADeadLetter,
		"once": nextOnce, "stream": nextOnAStream, "refused": nextRefused, "depth": nextUntilTheDepthLimit, "backlog": nextInAFullBacklog,
	} {
		t.Run(name, func(t *testing.T) { check(t, keyHolder{t: t, n: root.n}.team(name)) })
	}
}

func nextOnce(t *testing.T, h keyHolder) {
	h.must("Publish", `{"packet":{"repo_id":"r","packet_id":"push","depth":9}}`, nil)
	stale := h.pullOne("ci")
	testkit.Equal(t, "a sender's depth", stale.GetPacket().GetDepth(), 0)
	h.settleWith("ci", stale, `"outcome":"RELEASE"`)
	d := h.pullOne("ci")
	testkit.Equal(t, "a stale lease", h.settleWith("ci", stale, doneWithNext).GetError().GetCode(), "STALE_LEASE")
	h.wantHead("r", 1)
	next := `"outcome":"done","result_text":"ok","next":[{"text":"a","kind":"summary","cost":5,"depth":7},{"repo_id":"r","text":"b","id_by_content":true}]`
	for range 2 {
		h.want("POST /v1/groups/ci/settle", `{"settlements":[`+settlementOf(d, next)+`]}`, codes.OK)
	}
	h.wantHead("r", 3)
	h.want("GetResult", `{"repo_id":"r","group":"ci","sequence":1}`, codes.OK, "b2s=")
	a := h.pullOne("ci")
	p := a.GetPacket()
	testkit.Prints(t, "the first next packet", "r a summary 5 1 true", p.GetRepoId(), string(p.GetContent()), p.GetKind(), p.GetCost(), p.GetDepth(), p.GetContentCrc32C() == wire.ContentCRC([]byte("a")))
	h.settleWith("ci", a, `"outcome":"DONE","next":[{"content":"Yg==","id_by_content":true}]`) // a duplicate of the second next packet
	h.wantHead("r", 3)
	testkit.Equal(t, "the second's id", h.pullOne("ci").GetPacket().GetPacketId(), wire.ContentID(0, "", []byte("b"), nil))
}

// receiveUntil reads a stream until a response has the wanted part, and returns that part.
func receiveUntil[T any](t *testing.T, stream waystationv1.Waystation_WorkClient, part func(*waystationv1.WorkResponse) []T) []T {
	t.Helper()
	for {
		resp, err := stream.Recv()
		testkit.NoError(t, err)
		if list := part(resp); len(list) > 0 {
			return list
		}
	}
}

func nextOnAStream(t *testing.T, h keyHolder) {
	stream := h.openWork()
	h.must("Publish", `{"packet":{"repo_id":"r","packet_id":"push"}}`, nil)
	s := done(receiveUntil(t, stream, (*waystationv1.WorkResponse).GetDeliveries)[0])
	quarter := &waystationv1.CodePacket{Content: make([]byte, wire.MaxNextBytes/4-4)}
	s.Result, s.Next = make([]byte, 1<<20), []*waystationv1.CodePacket{quarter, quarter, quarter, quarter} // both have the maximum size
	testkit.NoError(t, stream.Send(&waystationv1.WorkRequest{Settlements: []*waystationv1.Settlement{s, s}}))
	p := receiveUntil(t, stream, (*waystationv1.WorkResponse).GetDeliveries)[0].GetPacket()
	testkit.Prints(t, "size and depth", "1048572 1", len(p.GetContent()), p.GetDepth())
	h.wantHead("r", 5)
}

func nextRefused(t *testing.T, h keyHolder) {
	h.must("Publish", `{"packet":{"repo_id":"r","packet_id":"push"}}`, nil)
	d := h.pullOne("ci")
	half := `{"content":"` + strings.Repeat("AAAA", 800_000) + `"}`
	for packets, field := range map[string]string{
		`{},{"repo_id":"` + strings.Repeat("r", 513) + `"}`: "next[1].repo_id",
		`{"unordered":true}`: "next[0].unordered",
		`{"position":{"producer":"p","epoch":1,"sequence":1}}`: "next[0].position",
		`{"packet_id":"x","id_by_content":true}`:               "next[0].packet_id",
		`{"content_crc32c":1}`:                                 "next[0].content_crc32c",
		`{"deliver_after":"31536000s"}`:                        "next[0].deliver_after",
		`{"kind":"` + strings.Repeat("k", 65) + `"}`:           "next[0].kind",
		strings.Repeat("{},", 1000) + "{}":                     "next",
		half + "," + half:                                      "next",
	} {
		e := h.settleWith("ci", d, `"outcome":"DONE","next":[`+packets+`]`).GetError()
		testkit.Prints(t, e.GetMessage(), "INVALID_ARGUMENT "+field, e.GetCode(), e.GetField())
	}
	testkit.Equal(t, "with a retry", h.settleWith("ci", d, `"outcome":"RETRY","next":[{}]`).GetError().GetField(), "next")
	testkit.Equal(t, "a hold without a retry", h.settleWith("ci", d, `"outcome":"DONE","hold_group":true`).GetError().GetField(), "hold_group")
	h.wantHead("r", 1)
	testkit.Equal(t, "the lease still holds", h.settleWith("ci", d, doneWithNext).GetError().GetMessage(), "")
	h.wantHead("r", 2)
}

func nextUntilTheDepthLimit(t *testing.T, h keyHolder) {
	const limit = 3
	h.mustHTTP("POST /v1/groups/ci", fmt.Sprintf(`{"max_depth":%d}`, limit), nil)
	h.must("Publish", `{"packet":{"repo_id":"r","packet_id":"push"}}`, nil)
	for depth := range uint32(limit + 1) {
		d := h.pullOne("ci")
		for range 2 {
			got := h.settleWith("ci", d, doneWithNext)
			testkit.Prints(t, "depth, dead, refused", fmt.Sprint(depth, depth == limit, false), d.GetPacket().GetDepth(), got.GetDead(), got.GetError() != nil)
		}
	}
	h.wantHead("r", limit+1)
	h.want("ListDeadLetters", `{"group":"ci"}`, codes.OK, "the greatest depth, 3")
}

func nextAfterASeekToADeadLetter(t *testing.T, h keyHolder) {
	h.mustHTTP("POST /v1/namespaces/"+h.ns, `{"keep":"1h"}`, nil)
	h.must("Publish", `{"packet":{"repo_id":"r","packet_id":"push"}}`, nil)
	h.settleWith("ci", h.pullOne("ci"), `"outcome":"DEAD"`)
	h.must("SeekGroup", `{"group":"ci","ago":"600s"}`, nil)
	d := h.pullOne("ci")
	for range 2 {
		got := h.settleWith("ci", d, doneWithNext)
		testkit.Equal(t, "dead, refusal", []any{got.GetDead(), got.GetError().GetMessage()}, []any{false, ""})
	}
	h.wantHead("r", 2)
}

func nextInAFullBacklog(t *testing.T, h keyHolder) {
	h.mustHTTP("POST /v1/namespaces/"+h.ns, `{"backlog_packets":2,"max_packet_bytes":"1KiB"}`, nil)
	h.must("Publish", `{"packet":{"repo_id":"r","packet_id":"push"}}`, nil)
	d := h.pullOne("ci")
	large := `"outcome":"DONE","next":[{"content":"` + strings.Repeat("AAAA", 400) + `"}]`
	testkit.Equal(t, "above the namespace's size", h.settleWith("ci", d, large).GetError().GetField(), "next[0].content")
	testkit.Equal(t, "beyond the limit", h.settleWith("ci", d, `"outcome":"DONE","next":[{},{},{},{}]`).GetError().GetMessage(), "")
	testkit.Equal(t, "at twice the limit", h.settleWith("ci", h.pullOne("ci"), doneWithNext).GetError().GetCode(), "RESOURCE_EXHAUSTED")
	h.wantHead("r", 5)
}

// Settlements with follow-up packets are repeated after the leader is killed. Each follow-up packet must be published only once.
func TestNextStepAcrossAKilledLeader(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	nodes := m.together()
	nodes[0].ensureGroup("ci")
	nodes[0].publish("r", "push")
	h := keyHolder{t: t, n: nodes[0]}
	settled := h.pullOne("ci")
	h.settleWith("ci", settled, doneWithNext)
	held := h.pullOne("ci")
	var state struct{ Partition int }
	h.mustHTTP("GET /v1/repos/r", "", &state)
	leader := nodes[0].leader(state.Partition)
	for _, n := range nodes {
		if n.NodeID == leader {
			m.killNode(n)
		} else {
			h.n = n
		}
	}
	for _, d := range []*waystationv1.Delivery{settled, held, held} {
		testkit.Equal(t, "refusal", h.settleWith("ci", d, doneWithNext).GetError().GetMessage(), "")
	}
	h.wantHead("r", 3)
	testkit.Equal(t, "depth", h.pullOne("ci").GetPacket().GetDepth(), 2)
}

func TestNextStepNeedsTheRightToPublish(t *testing.T) {
	t.Parallel()
	root := startKeyed(t).team("shop")
	root.must("DeleteGroup", `{"name":"ci"}`, nil)
	root.must("CreateGroup", `{"name":"ci","settings":{"repos":["acme/*"]}}`, nil)
	root.must("Publish", packetFor("acme/api"), nil)
	d := root.pullOne("ci")
	worker := root.create("worker", grantWork)
	narrow := root.create("narrow", `"grant":{"allow":["work","publish"],"groups":["ci"],"repos":["acme/*"]}`)
	testkit.Equal(t, "without publish", worker.settleWith("ci", d, doneWithNext).GetError().GetCode(), "PERMISSION_DENIED")
	testkit.Equal(t, "another repository", narrow.settleWith("ci", d, `"outcome":"DONE","next":[{"repo_id":"other/a"}]`).GetError().GetCode(), "PERMISSION_DENIED")

	var both waystationv1.SettleResponse
	worker.must("Settle", `{"group":"ci","settlements":[`+settlementOf(d, doneWithNext)+`,{"repo_id":"x"}]}`, &both)
	testkit.Prints(t, "answers in order", "next sequence", both.GetResults()[0].GetError().GetField(), both.GetResults()[1].GetError().GetField())

	stream, s := worker.openWork(), done(d)
	s.Next = []*waystationv1.CodePacket{{}}
	testkit.NoError(t, stream.Send(&waystationv1.WorkRequest{Settlements: []*waystationv1.Settlement{s}, Drain: true}))
	testkit.Equal(t, "on a stream", receiveUntil(t, stream, (*waystationv1.WorkResponse).GetSettlements)[0].GetError().GetCode(), "PERMISSION_DENIED")
	root.wantHead("acme/api", 1)

	slow := root.newKey(`"name":"slow","allow":["work","publish"],"groups":["ci"],"repos":["acme/*"],"limits":{"packets_per_second":1,"burst":"1s"}`)
	sixteen := `"outcome":"DONE","next":[` + strings.Repeat("{},", 15) + `{}]`
	testkit.Equal(t, "with the right", slow.settleWith("ci", d, sixteen).GetError().GetMessage(), "")
	d = root.pullOne("ci")
	await(t, "the key's rate to refuse", func() bool { return slow.settleWith("ci", d, sixteen).GetError().GetCode() == "RESOURCE_EXHAUSTED" })
}
