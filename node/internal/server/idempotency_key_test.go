package server_test

import (
	"bytes"
	"net/http"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestIdempotencyKeyIsTheIDUnlessTheRequestGivesOne(t *testing.T) {
	t.Parallel()
	operator := startKeyed(t)
	operator.mustHTTP("POST /v1/groups", `{"name":"g"}`, nil)
	frame, err := proto.Marshal(&waystationv1.PublishStreamRequest{Packets: []*waystationv1.CodePacket{
		{RepoId: "protobuf"}, {RepoId: "protobuf", PacketId: "own"}, {RepoId: "protobuf"},
	}})
	testkit.NoError(t, err)
	const asJSON, many = "Content-Type application/json", "/v1/packets"
	longest := strings.Repeat("k", 256)
	for repo, c := range map[string]struct {
		path, key, headers, body string
		ids                      []string
	}{
		"raw":        {"packets", "k", "", "a", []string{"k"}},
		"json":       {"packets", "k", asJSON, `{"text":"a"}`, []string{"k"}},
		"quoted":     {"packets", `"a \"b\" \\ c"`, "", "a", []string{`a "b" \ c`}},
		"parameters": {"packets", `"k";a="b"`, "", "a", []string{"k"}},
		"longest":    {"packets", `"` + longest + `"`, "", "a", []string{longest}},
		"header":     {"packets", longest + "k", "Waystation-Packet-Id own", "a", []string{"own"}},
		"field":      {"packets", "k", asJSON, `{"packet_id":"own"}`, []string{"own"}},
		"window":     {"packets", "k", "Waystation-Id-Window 1h", "a", []string{"k"}},
		"webhook":    {"webhook", "k", "Waystation-Repo source Waystation-Sequence 7", "a", []string{"k"}}, // as from `work --forward`
		"one":        {many, "k", asJSON, `{"packets":[{"repo_id":"one"}]}`, []string{"k"}},
		"several": {
			many, "k", asJSON, `{"packets":[{"repo_id":"several"},{"cost":"x"},{"repo_id":"several","packet_id":"own"},{"repo_id":"several"}]}`,
			[]string{"k~1", "own", "k~4"},
		},
		"protobuf": {many, "k", "Content-Type " + protobufType, string(frame), []string{"k~1", "own", "k~3"}},
	} {
		if c.path != many {
			c.path = "/v1/repos/" + repo + "/" + c.path
		}
		for range 2 {
			headers := operator.headers(append(strings.Fields(c.headers), "Idempotency-Key", c.key)...)
			if status, answer := operator.n.request(http.MethodPost, c.path, c.body, headers...); status != http.StatusOK {
				t.Fatalf("%s: %d %s", repo, status, answer)
			}
		}
		var stored struct{ Packets []webhookReceipt }
		operator.mustHTTP("GET /v1/repos/"+repo+"/packets?from=1", "", &stored)
		var ids []string
		for _, p := range stored.Packets {
			ids = append(ids, p.PacketID)
		}
		if !slices.Equal(ids, c.ids) {
			t.Errorf("%s: stored the ids %q, want %q", repo, ids, c.ids)
		}
	}

	var first, second webhookReceipt
	operator.mustHTTP("POST /v1/repos/r/packets", "a", &first, "Idempotency-Key", "1", "Waystation-Id-By-Content", "true")
	operator.mustHTTP("POST /v1/repos/r/packets", "a", &second, "Idempotency-Key", "2", "Waystation-Id-By-Content", "true")
	if !second.Duplicate || second.PacketID != first.PacketID {
		t.Errorf("with an id by content: %+v, and then %+v", first, second)
	}

	// The packet is cancelled, so that a call for it needs no worker.
	var called webhookReceipt
	operator.mustHTTP("DELETE /v1/repos/raw/packets/k?by=id", "", nil)
	operator.n.http(http.MethodPost, "/v1/repos/raw/call?group=g&wait_ms=20000", "a", &called, operator.headers("Idempotency-Key", "k")...)
	if !called.Duplicate || called.Sequence != "1" {
		t.Errorf("a call: %+v, want the earlier packet", called)
	}
}

func TestUnusableIdempotencyKeyIsRefused(t *testing.T) {
	t.Parallel()
	operator := startKeyed(t)
	const one, two = `{"packets":[{"repo_id":"r"}]}`, `{"packets":[{"repo_id":"r"},{"repo_id":"r"}]}`
	for _, c := range []struct{ path, body, key, want string }{
		{"/v1/repos/r/packets", "{}", strings.Repeat("k", 257), "has 257 bytes, at most 256"},
		{"/v1/packets", two, strings.Repeat("k", 255), "has 255 bytes, at most 254"},
		{"/v1/packets", one, "", "is empty"},
		{"/v1/packets", one, `""`, "is empty"},
		{"/v1/packets", one, `"k`, "quoted"},
		{"/v1/packets", one, `"k", "l"`, "quoted"},
		{"/v1/packets", one, `"\k"`, "quoted"},
	} {
		status, answer := operator.n.request(http.MethodPost, c.path, c.body, operator.headers("Content-Type", "application/json", "Idempotency-Key", c.key)...)
		if status != http.StatusBadRequest || !bytes.Contains(answer, []byte(`"field":"Idempotency-Key"`)) || !bytes.Contains(answer, []byte(c.want)) {
			t.Errorf("%.20q: %d %s, want 400 and %q", c.key, status, answer, c.want)
		}
	}
}
