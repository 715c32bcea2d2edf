package server

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/waystation/waystation/internal/testkit"
)

// answerTo returns the JSON answer to a request that must succeed.
func answerTo[T any](f *fixture, q request) (answer T) {
	f.t.Helper()
	w := f.serve(q)
	if w.Code != http.StatusOK {
		f.t.Fatalf("%s: %d %s", q.route, w.Code, w.Body)
	}
	testkit.NoError(f.t, json.Unmarshal(w.Body.Bytes(), &answer))
	return answer
}

func (f *fixture) getRefused(path string, status int, text string) {
	f.t.Helper()
	if w := f.get(path); w.Code != status || !strings.Contains(w.Body.String(), text) {
		f.t.Errorf("%s: %d %s, want %d with %q", path, w.Code, w.Body, status, text)
	}
}

// publishWith publishes a packet with extra headers, given as pairs of name and value. The prefix "Waystation-" is added to each name.
func (f *fixture) publishWith(repo, content string, fields ...string) {
	f.t.Helper()
	header := http.Header{}
	for i := 0; i < len(fields); i += 2 {
		name := fields[i]
		if name != "Content-Encoding" {
			name = "Waystation-" + name
		}
		header.Set(name, fields[i+1])
	}
	answerTo[any](f, request{route: "POST /v1/repos/" + repo + "/packets", body: content, header: header})
}

// settleNext pulls one packet of the group "ci" and settles it. The callback maps the packet's content to the settlement's JSON fields.
func (f *fixture) settleNext(how func(content string) string) {
	f.t.Helper()
	d := answerTo[struct {
		Deliveries []struct {
			Repo     string `json:"repo_id"`
			Sequence string
			Token    string `json:"lease_token"`
			Content  []byte
		}
	}](f, request{route: "POST /v1/groups/ci/pull", body: `{"max":1,"wait_ms":3000,"worker":"w"}`}).Deliveries[0]
	f.postOK("/v1/groups/ci/settle", fmt.Sprintf(`{"settlements":[{"repo_id":%q,"sequence":%q,"lease_token":%q,%s}]}`, d.Repo, d.Sequence, d.Token, how(string(d.Content))))
}

func asDone(string) string         { return `"outcome":"done","result_text":"a long result"` }
func asDead(content string) string { return fmt.Sprintf(`"outcome":"dead","error":%q`, content) }

type lanePage struct {
	Packets                    []map[string]any
	Head, Next, Earlier, Later string
}

func (f *fixture) lane(query string) lanePage {
	f.t.Helper()
	return answerTo[lanePage](f, request{route: "GET /v1/lane?" + query})
}

// show formats the given fields of each packet. It skips fields that a packet does not have.
func (p lanePage) show(fields ...string) string {
	var rows []string
	for _, x := range p.Packets {
		var row []string
		for _, name := range fields {
			if v, ok := x[name]; ok {
				row = append(row, fmt.Sprint(v))
			}
		}
		rows = append(rows, strings.Join(row, " "))
	}
	return strings.Join(rows, ", ")
}

func TestLaneShowsEveryStateThroughAnyNode(t *testing.T) {
	t.Parallel()
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f := nodes[0]
		f.postOK("/v1/groups", `{"name":"ci","max_batch":1,"kinds":["diff"],"backoff_base":"1m"}`)
		f.postOK("/v1/groups", `{"name":"other"}`)
		for _, content := range []string{"good", "first", "second"} {
			f.publishWith("r", content, "Kind", "diff", "Packet-Id", content)
		}
		f.publishWith("r", "x", "Kind", "note")
		f.publishWith("r", "x", "Kind", "diff")
		f.publishWith("r", "x", "Kind", "diff")
		f.publishWith("r", "x", "Kind", "diff", "Priority", "low", "Deliver-After", "1h")
		f.settleNext(asDone)
		f.settleNext(asDead)
		f.settleNext(asDead)
		f.postOK("/v1/groups/ci/dead/redrive", `{"repo_id":"r","sequence":2}`)
		f.administer("", "DELETE /v1/repos/r/packets/6?by=sequence&group=ci", "")
		f.settleNext(func(string) string { return `"outcome":"retry","error":"try again"` })
		for _, n := range nodes {
			testkit.Equal(t, "the lane", n.lane("repo=r&group=ci").show("sequence", "state", "reason", "priority", "packet_id", "last_error", "successor", "first_sequence"),
				"1 done NORMAL good, 2 redriven NORMAL first 8, 3 dead rejected NORMAL second second, 4 not_taken NORMAL, 5 delayed backoff NORMAL try again, "+
					"6 cancelled cancelled NORMAL, 7 delayed delay LOW, 8 waiting NORMAL first 2")
			testkit.Equal(t, "in the other group", n.lane("repo=r&group=other&from=6").show("sequence", "state"), "6 waiting, 7 delayed, 8 not_taken")
			testkit.Equal(t, "without a group", n.lane("repo=r&from=6").show("sequence", "state"), "6 waiting, 7 delayed, 8 unknown")
			info := answerTo[struct{ Groups []struct{ Group string } }](n, request{route: "GET /v1/repos/r?group=other"})
			testkit.Prints(t, "one group of the repository", "[{other}]", info.Groups)
		}
		time.Sleep(2 * time.Minute) // on the bubble's clock
		f.postOK("/v1/groups/ci/pull", `{"max":1,"wait_ms":3000,"worker":"w7","lease_ms":60000}`)
		page := nodes[1].lane("repo=r&group=ci&limit=1")
		testkit.Prints(t, "the next packet", "5 leased w7 2 5 4 6", page.show("sequence", "state", "worker", "attempts"), page.Next, page.Earlier, page.Later)
		until := testkit.Must(time.Parse(time.RFC3339Nano, fmt.Sprint(page.Packets[0]["until"])))
		testkit.Equal(t, "the rest of the lease", time.Until(until).Round(10*time.Second), time.Minute)
		page = f.lane("repo=r&group=ci&from=1&limit=8")
		testkit.Prints(t, "the neighbours of the only page", "0 0", page.Earlier, page.Later)
		testkit.Equal(t, "beyond the head", f.lane("repo=r&from=18446744073709551615").show("sequence"), "")
		for _, n := range nodes {
			n.getRefused("/v1/lane?repo=typo", http.StatusNotFound, "compare the name")
			n.getRefused("/v1/lane?repo=r&group=typo", http.StatusNotFound, "no such group")
			n.getRefused("/v1/lane?repo=r&limit=201", http.StatusBadRequest, "at most 200")
		}
	})
}

func TestLaneShowsSupersededBlockingAndDeletedPackets(t *testing.T) {
	t.Parallel()
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		f.postOK("/v1/groups", `{"name":"ci","max_batch":1,"order_policy":"block","newest_by":"meta:pr"}`)
		for _, pr := range []string{"1", "2", "3", "3"} {
			f.publishWith("r", "x", "Meta-Pr", pr)
		}
		f.settleNext(asDone)
		f.settleNext(asDead)
		page := f.lane("repo=r&group=ci")
		testkit.Equal(t, "the lane", page.show("sequence", "state", "blocks", "successor"), "1 done, 2 dead true, 3 superseded 4, 4 waiting")
		testkit.Prints(t, "the first is stored, and the next", "false 2", page.Packets[0]["stored"], page.Next)
	})
}

func gzipped(content string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	w.Write([]byte(content))
	w.Close()
	return b.String()
}

func zstdOf(content string) string {
	w := testkit.Must(zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1)))
	defer w.Close()
	return string(w.EncodeAll([]byte(content), nil))
}

func TestPreviewIsShortAndDecompressed(t *testing.T) {
	t.Parallel()
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f, long := nodes[0], "hello"+strings.Repeat(" world", 100_000)
		f.postOK("/v1/groups", `{"name":"ci","max_batch":1}`)
		f.postOK("/v1/groups", `{"name":"other"}`)
		contents := []string{long, gzipped(long), zstdOf(long), zstdOf("hello"), gzipped(long)[:12]}
		for i, encoding := range []string{"identity", "gzip", "zstd", "zstd", "gzip"} {
			f.publishWith("r", contents[i], "Content-Encoding", encoding)
		}
		f.settleNext(asDone)
		f.settleNext(func(string) string { return `"outcome":"retry","error":"try again"` })
		for _, n := range nodes {
			for i, want := range []string{
				`"hello" true false [{ci done "a lon" 13 []}]`,
				`"hello" true false [{ci waiting "" 0 [{"try again" "w"}]}]`,
				`"hello" true false [{ci waiting "" 0 []}]`,
				`"hello" false false [{ci waiting "" 0 []}]`,
				`"\x1f\x8b\b\x00\x00" true true [{ci waiting "" 0 []}]`,
			} {
				x := answerTo[struct {
					Content []byte
					Preview struct {
						Data        []byte
						Truncated   bool
						StoredBytes int `json:"stored_bytes"`
						Error       string
					}
					Groups []struct {
						Group, State string
						Result       []byte
						ResultBytes  int `json:"result_bytes"`
						Failures     []struct{ Error, Worker string }
					}
				}](n, request{route: fmt.Sprintf("GET /v1/repos/r/packets/%d?by=sequence&group=ci&preview=5", i+1)})
				g := x.Groups[0]
				testkit.Equal(t, "the preview", fmt.Sprintf("%q %v %v [{%s %s %q %d %q}]",
					x.Preview.Data, x.Preview.Truncated, x.Preview.Error != "", g.Group, g.State, g.Result, g.ResultBytes, g.Failures), want)
				testkit.Equal(t, "content, stored bytes and groups", []int{len(x.Content), x.Preview.StoredBytes, len(x.Groups)}, []int{0, len(contents[i]), 1})
			}
			n.getRefused("/v1/repos/r/packets/1?preview=8388609", http.StatusBadRequest, "leave it out")
		}
	})
}
