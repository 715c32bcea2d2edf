package httpapi

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// TestRawBody checks how the headers and the body of a plain curl request become a packet.
func TestRawBody(t *testing.T) {
	f := newFixture()
	status, _, body := f.do(t, "POST", "/v1/repos/acme/api/packets", "\x1f\x8bbinary\xff",
		"Content-Type", "application/x-www-form-urlencoded", "Waystation-Packet-Id", "p1", "waystation-priority", "high",
		"Waystation-Kind", "diff", "Waystation-Meta-Branch", "main", "Waystation-Meta-Commit-Sha", "abc",
		"Content-Encoding", "gzip", "Traceparent", "00-1", "Waystation-Time-To-Live", "1h", "Waystation-Deliver-After", "5s")
	if status != 200 {
		t.Fatalf("%d %s", status, body)
	}
	want := wire.PacketFields{
		RepoID: "acme/api", Content: []byte("\x1f\x8bbinary\xff"), PacketID: "p1", Priority: 1, Kind: "diff", Encoding: 1,
		Metadata: map[string]string{"branch": "main", "commit-sha": "abc"}, Traceparent: "00-1", TimeToLive: time.Hour, DeliverAfter: 5 * time.Second,
	}
	if got := f.relay.Taken[0]; !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
	if status, _, _ := f.do(t, "POST", "/v1/repos/acme/api/packets", ""); status != 200 {
		t.Errorf("empty content: %d", status)
	}
	for _, x := range []struct{ header, value, field string }{
		{"Waystation-Priority", "urgent", "priority"},
		{"Content-Encoding", "br", "content_encoding"},
		{"Waystation-Time-To-Live", "soon", "time_to_live"},
		{"Waystation-Time-To-Live", "-5s", "time_to_live"},
		{"Waystation-Time-To-Live", "876000h", "time_to_live"},
		{"Waystation-Content-Crc32c", "1", "content_crc32c"},
		{"Waystation-Content-Crc32c", "x", "content_crc32c"},
		{"Waystation-Packet-Di", "p", "Waystation-Packet-Di"},
		{"Waystation-Meta-", "p", "Waystation-Meta-"},
		{"Waystation-Packet-Id", strings.Repeat("x", 257), "packet_id"},
		{"Waystation-Packet-Id", "", "packet_id"},
		{"Waystation-Packet-Id", "\xff", "packet_id"},
		{"Waystation-Kind", strings.Repeat("x", 65), "kind"},
		{"Waystation-Meta-A", strings.Repeat("x", 17<<10), "metadata"},
	} {
		status, _, body := f.do(t, "POST", "/v1/repos/a/packets", "x", x.header, x.value)
		if status != 400 && status != 413 || !strings.Contains(body, `"field":"`+x.field+`"`) {
			t.Errorf("%s: %.20s: got %d %s", x.header, x.value, status, body)
		}
	}
	if status, _, body := f.do(t, "POST", "/v1/repos/"+strings.Repeat("x", 513)+"/packets", "x"); status != 400 || !strings.Contains(body, `"field":"repo_id"`) {
		t.Errorf("long repository: %d %s", status, body)
	}
}

func TestTooLarge(t *testing.T) {
	f := newFixture()
	big := strings.Repeat("x", 8<<20)
	if status, _, body := f.do(t, "POST", "/v1/repos/a/packets", big); status != 200 {
		t.Errorf("8 MiB: %d %s", status, body)
	}
	for name, x := range map[string]struct{ path, body, kind, field string }{
		"raw":  {"/v1/repos/a/packets", big + "x", "text/plain", "content"},
		"json": {"/v1/repos/a/packets", `{"content":"` + base64.StdEncoding.EncodeToString([]byte(big+"x")) + `"}`, "application/json", "content"},
		"metadata": {
			"/v1/repos/a/packets", `{"metadata":{"a":"` + strings.Repeat("x", 17<<10) + `"}}`, "application/json", "metadata",
		},
		"frame": {
			"/v1/packets", `{"packets":[{"repo_id":"a","content":"` + base64.StdEncoding.EncodeToString([]byte(big[:3<<20])) + `"},{"repo_id":"a","content":"` +
				base64.StdEncoding.EncodeToString([]byte(big[:2<<20])) + `"}]}`, "application/json", "packets",
		},
	} {
		status, _, body := f.do(t, "POST", x.path, x.body, "Content-Type", x.kind)
		if status != 413 || !strings.Contains(body, `"code":"INVALID_ARGUMENT","field":"`+x.field+`"`) {
			t.Errorf("%s: %d %s", name, status, body)
		}
	}
	many := `{"packets":[` + strings.Repeat(`{"repo_id":"a"},`, 1024) + `{"repo_id":"a"}]}`
	if status, _, body := f.do(t, "POST", "/v1/packets", many); status != 400 || !strings.Contains(body, `"field":"packets[1024]"`) {
		t.Errorf("1,025 packets: %d %s", status, body)
	}
	if n := f.http.bodyBudget.Used(); n != 0 {
		t.Errorf("%d bytes of bodies are still counted", n)
	}
}

func TestJSONPacket(t *testing.T) {
	f := newFixture()
	status, _, body := f.do(t, "POST", "/v1/repos/acme/api/packets",
		fmt.Sprintf(`{"repo_id":"acme\/api","content":"aGk=","content_encoding":0,"content_crc32c":%d}`, wire.ContentCRC([]byte("hi"))), "Content-Type", "application/json")
	if status != 200 {
		t.Fatalf("%d %s", status, body)
	}
	for _, x := range []struct{ body, field string }{
		{`{"content":"aGk=","contnet":""}`, "contnet"},
		{`{"content":5}`, "content"},
		{`{"content":"a"}`, "content"},
		{`{"content":"%%%%"}`, "content"},
		{`{"content":"ab"}`, "content"},
		{`{"content":"aGk=","text":"hi"}`, "text"},
		{`{"text":5}`, "text"},
		{`{"content":"aGk=","content_encoding":"gzip"}`, "content_encoding"},
		{`{"text":"hi","content_encoding":"zstd"}`, "content_encoding"},
		{`{"metadata":{"a":1}}`, "metadata.a"},
		{`{"metadata":{"a":"1","a":"2"}}`, "metadata.a"},
		{`{"metadata":[]}`, "metadata"},
		{`{"priority":"urgent"}`, "priority"},
		{`{"priority":3}`, "priority"},
		{`{"content_encoding":"br"}`, "content_encoding"},
		{`{"position":{"producer":"p","epoch":-1,"sequence":1}}`, "position.epoch"},
		{`{"position":{"producer":"p","epoch":0,"sequence":1}}`, "position.epoch"},
		{`{"position":{"producer":"p","epoch":1,"sequence":"x"}}`, "position.sequence"},
		{`{"position":{"epoch":1,"sequence":1}}`, "position.producer"},
		{`{"position":{"producer":"","epoch":1,"sequence":1}}`, "position.producer"},
		{`{"time_to_live":"-1s"}`, "time_to_live"},
		{`{"time_to_live":5}`, "time_to_live"},
		{`{"time_to_live":"1s","deliver_after":"1s"}`, "deliver_after"},
		{`{"created_at":"yesterday"}`, "created_at"},
		{`{"content_crc32c":1}`, "content_crc32c"},
		{`{"content_crc32c":4294967296}`, "content_crc32c"},
		{"{\"packet_id\":\"\xff\"}", "packet_id"},
		{`{"packet_id":"\ud800"}`, "packet_id"},
		{`{"packet_id":"a","packet_id":"b"}`, "packet_id"},
		{`{"repo_id":"other"}`, "repo_id"},
		{`[]`, "body"},
		{`{"content":""} x`, "body"},
		{`{"content":`, "content"},
		{``, "body"},
		{`{`, "body"},
		{`{"kind" 1}`, "kind"},
	} {
		status, _, body := f.do(t, "POST", "/v1/repos/acme/api/packets", x.body, "Content-Type", "application/json")
		if status != 400 || !strings.Contains(body, `"code":"INVALID_ARGUMENT","field":"`+x.field+`"`) {
			t.Errorf("%s: got %d %s", x.body, status, body)
		}
	}
	if status, _, body := f.do(t, "POST", "/v1/repos/a/packets", "{}", "Content-Type", "application/json", "Content-Encoding", "gzip"); status != 400 {
		t.Errorf("compressed JSON: %d %s", status, body)
	}
}

func TestListsNameTheirElement(t *testing.T) {
	f := newFixture()
	for _, x := range []struct{ path, body, field string }{
		{"/v1/packets", `{"packets":[{"repo_id":"a"},{"repo_id":"b"`, "packets[1]"},
		{"/v1/packets", `{"packets":[{"repo_id":"a","position":{"epoch":"x"}}]}`, "packets[0].position.epoch"},
		{"/v1/packets", `{"packets":[]}`, "packets"},
		{"/v1/packets", `{"packet":[]}`, "packet"},
		{"/v1/groups/g/settle", `{"settlements":[{"outcome":"maybe"}]}`, "settlements[0].outcome"},
		{"/v1/groups/g/settle", `{"settlements":[{"lease_token":"abc"}]}`, "settlements[0].lease_token"},
		{"/v1/groups/g/settle", `{"settlement":[]}`, "settlement"},
		{"/v1/groups/g/renew", `{"leases":[{"repo":"a"}]}`, "leases[0].repo"},
		{"/v1/groups/g/pull", `{"max":"many"}`, "max"},
		{"/v1/groups/g/pull", `{"max":-1}`, "max"},
		{"/v1/groups/g/pull", `{"workers":"x"}`, "workers"},
	} {
		status, _, body := f.do(t, "POST", x.path, x.body)
		if status != 400 || !strings.Contains(body, `"field":"`+x.field+`"`) {
			t.Errorf("%s %s: got %d %s", x.path, x.body, status, body)
		}
	}
	if status, _, _ := f.do(t, "POST", "/v1/groups/g/pull", ""); status != 200 {
		t.Errorf("an empty body: %d", status)
	}
}

// An invalid packet or settlement in a list fails alone.
func TestOneBadItemOfSeveral(t *testing.T) {
	f := newFixture()
	for _, x := range []struct{ path, body, want string }{
		{
			"/v1/packets", `{"packets":[{"repo_id":"a"},{"repo_id":5,"x":[{}]},{"repo_id":"a","content":"!"},{"repo_id":"b","priority":"URGENT"},{"repo_id":"c"}]}`,
			`receipt a,repo_id,content,priority,receipt c`,
		},
		{
			"/v1/groups/ci/settle", `{"settlements":[{"repo_id":"a","sequence":1,"lease_token":"11","outcome":"maybe"},{"repo_id":"a","sequence":1,"lease_token":"11","outcome":"done"}]}`,
			`outcome,done`,
		},
	} {
		status, _, body := f.do(t, "POST", x.path, x.body)
		var got struct {
			Results []struct {
				Receipt *struct {
					RepoID string `json:"repo_id"`
				}
				Error *struct{ Field string }
			}
		}
		if err := json.Unmarshal([]byte(body), &got); err != nil || status != 200 {
			t.Fatalf("%s: %d %s", x.path, status, body)
		}
		var all []string
		for _, r := range got.Results {
			switch {
			case r.Error != nil:
				all = append(all, r.Error.Field)
			case r.Receipt != nil:
				all = append(all, "receipt "+r.Receipt.RepoID)
			default:
				all = append(all, "done")
			}
		}
		if s := strings.Join(all, ","); s != x.want {
			t.Errorf("%s: got %s, want %s", x.path, s, x.want)
		}
	}
}

func TestHeadersBesideJSON(t *testing.T) {
	f := newFixture()
	status, _, body := f.do(t, "POST", "/v1/repos/a/packets", `{"kind":"x"}`, "Content-Type", "application/json", "Waystation-Packet-Id", "once", "Waystation-Kind", "y")
	if status != 200 || !strings.Contains(body, `"packet_id":"once"`) {
		t.Errorf("one packet: %d %s", status, body)
	}
	if status, _, body := f.do(t, "POST", "/v1/packets", `{"packets":[{"repo_id":"a"}]}`, "Waystation-Packet-Id", "once"); status != 400 {
		t.Errorf("several: %d %s", status, body)
	}
	if status, _, body := f.do(t, "POST", "/v1/repos/a/packets?packet_id=once", "x"); status != 400 {
		t.Errorf("an unknown parameter: %d %s", status, body)
	}
}

func TestEveryFieldOfAJSONPacketIsPublished(t *testing.T) {
	f := newFixture()
	w := serve(t, f.http, newRequest(t.Context(), http.MethodPost, "/v1/repos/r/packets", `{"content":"KLUv/Q==","metadata":{"a":"body"},"packet_id":"id",
		"position":{"producer":"p","epoch":3,"sequence":4},"priority":"high","content_encoding":"zstd","kind":"k","time_to_live":"1h",
		"deliver_after":"5s","created_at":"2026-01-02T03:04:05Z","traceparent":"t"}`, "Content-Type", "application/json", "Waystation-Meta-B", "header"))
	testkit.Equal(t, w.Body.String(), f.relay.Taken, []wire.PacketFields{{
		RepoID: "r", Content: []byte("\x28\xb5\x2f\xfd"), Metadata: map[string]string{"a": "body", "b": "header"}, PacketID: "id",
		Producer: "p", Epoch: 3, Sequence: 4, Priority: 1, Encoding: 2, Kind: "k", TimeToLive: time.Hour,
		DeliverAfter: 5 * time.Second, CreatedAt: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Traceparent: "t",
	}})
}

// Metadata names that are invalid in a header are percent-encoded, as in forwarded packets.
func TestMetadataNamesInHeaders(t *testing.T) {
	f := newFixture()
	status, _, body := f.do(t, "POST", "/v1/repos/a/packets", "x", "Waystation-Meta-Gr%C3%B6%C3%9Fe", "10 m²", "Waystation-Meta-50%off", "a%20b")
	if status != 200 {
		t.Fatalf("%d %s", status, body)
	}
	if m := f.relay.Taken[0].Metadata; len(m) != 2 || m["größe"] != "10 m²" || m["50%off"] != "a%20b" {
		t.Errorf("%v", m)
	}
	if status, _, body := f.do(t, "POST", "/v1/repos/a/packets", "x", "Waystation-Meta-B%C3%A4r", "1", "Waystation-Meta-B%c3%a4%72", "2"); status != 400 || !strings.Contains(body, "more than once") {
		t.Errorf("two spellings of a name: %d %s", status, body)
	}
}
