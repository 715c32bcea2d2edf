package server_test

import (
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
)

func (h keyHolder) publishFields(fields string) *waystationv1.Receipt {
	h.t.Helper()
	var got waystationv1.PublishResponse
	h.must("Publish", `{"packet":{`+fields+`}}`, &got)
	return got.GetReceipt()
}

func TestUnorderedPackets(t *testing.T) {
	t.Parallel()
	throughEachNode(t, func(t *testing.T, h keyHolder) {
		const packets = 32
		partitions := map[int]bool{}
		for i := range packets {
			id := fmt.Sprint("ask-", i)
			long := wire.UnorderedRepo("q", id)
			testkit.Equal(t, "name", h.publishFields(`"repo_id":"q","unordered":true,"packet_id":"`+id+`"`).GetRepoId(), long)
			for _, name := range []string{"q", long} {
				again := h.publishFields(`"repo_id":"` + name + `","unordered":true,"packet_id":"` + id + `"`)
				testkit.Prints(t, "a resend", long+" true", again.GetRepoId(), again.GetDuplicate())
			}
			var state struct{ Partition int }
			h.mustHTTP("GET /v1/repos/"+long, "", &state)
			partitions[state.Partition] = true
		}
		testkit.Equal(t, "partitions", len(partitions), 4)
		for range packets { // the packets stay unsettled, so they are all delivered only if each has its own lane
			h.pullOne("ci")
		}
		imported := wire.UnorderedRepo("q", "ask-0")
		testkit.Equal(t, "a long name with a new id", h.publishFields(`"repo_id":"`+imported+`","unordered":true,"packet_id":"dead/1"`).GetRepoId(), imported)
		random := h.publishFields(`"repo_id":"cafe\u0301","unordered":true`)
		testkit.Equal(t, "name without an id", random.GetRepoId(), wire.UnorderedRepo("caf\u00e9", random.GetPacketId()))

		for fields, want := range map[string]string{
			`"repo_id":"q","position":{"producer":"p","epoch":1,"sequence":1}`: "position: is not allowed",
			`"repo_id":"` + strings.Repeat("q", 470) + `"`:                     "at most 469",
			`"repo_id":"q "`: "ends with a blank",
			`"repo_id":""`:   "repo_id: is empty",
			`"repo_id":"q","packet_id":"x","id_by_content":true`: "leave one of them out",
		} {
			h.want("Publish", `{"packet":{"unordered":true,`+fields+`}}`, codes.InvalidArgument, want)
		}
		h.want("CreateSchedule", `{"name":"s","definition":{"cron":"0 0 * * *","packet":{"repo_id":"q","unordered":true}}}`, codes.InvalidArgument, "unordered")
		h.want("CreateSchedule", `{"name":"s","definition":{"cron":"0 0 * * *","packet":{"repo_id":"q","id_by_content":true}}}`, codes.InvalidArgument, "id_by_content")
		h.want("POST /v1/schedules", `{"name":"s","cron":"0 0 * * *","packet":{"repo_id":"q","cost":7}}`, codes.OK, `"cost":7`)
	})
}

func TestTheSameQuestionIsAnsweredFromItsResult(t *testing.T) {
	t.Parallel()
	h := keyHolder{t: t, n: start(t, dataDir(t))}
	h.must("CreateGroup", `{"name":"ci","settings":{"repos":["q"]}}`, nil)
	ask := func(path string, headers ...string) string {
		status, answer := h.n.request("POST", "/v1/repos/q/"+path, "why", append(headers, "Waystation-Unordered", "true", "Waystation-Id-By-Content", "true")...)
		testkit.Equal(t, string(answer), status, http.StatusOK)
		return string(answer)
	}
	ask("packets")
	h.settleWith("ci", h.pullOne("ci"), `"outcome":"DONE","result":"YmVjYXVzZQ=="`)
	if answer := ask("call?group=ci", "Waystation-Cost", "9"); !strings.Contains(answer, "YmVjYXVzZQ==") {
		t.Errorf("a call over HTTP: %s", answer)
	}
	h.want("Call", `{"group":"ci","packet":{"repo_id":"q","content":"d2h5","unordered":true,"id_by_content":true}}`, codes.OK, "YmVjYXVzZQ==")
	ask("packets", "Waystation-Kind", "other")
	ask("packets", "Waystation-Meta-Model", "other")
	ask("webhook")
	ask("webhook")
	const series = "waystation_actors_content_ids_total"
	testkit.Prints(t, "hits and misses", "3 4", h.n.metric(series+`{outcome="hit"}`), h.n.metric(series+`{outcome="miss"}`))
}

func TestKeysMatchTheShortNameOfAnUnorderedPacket(t *testing.T) {
	t.Parallel()
	root := startKeyed(t).team("shop")
	asker := root.create("asker", `"grant":{"allow":["publish","read"],"repos":["q"]}`)
	long := asker.publishFields(`"repo_id":"q","unordered":true`).GetRepoId()
	asker.want("GetResult", `{"group":"ci","sequence":1,"repo_id":"`+long+`"}`, codes.OK, "pending")
	excluded := root.create("excluded", `"grant":{"allow":["publish","read"],"repos":["!q"]}`)
	excluded.want("GetResult", `{"group":"ci","sequence":1,"repo_id":"`+long+`"}`, codes.PermissionDenied)
	excluded.want("Publish", `{"packet":{"repo_id":"q","unordered":true}}`, codes.PermissionDenied)
	excluded.want("Publish", packetFor(long), codes.PermissionDenied)
}

// BenchmarkUnordered publishes unordered packets, settles them with results, and waits until they have expired.
// It reports the initial, peak and final size of the data folder. One run takes several minutes, so set a fixed
// number of packets, for example with -benchtime 1000000x.
func BenchmarkUnordered(b *testing.B) {
	n := start(b, dataDir(b), func(c *config.Config) { c.Seed.DedupWindow = time.Minute })
	n.must("POST /v1/groups", `{"name":"ci","result_ttl":"1m"}`, nil)
	c, ctx := dial(b, n.Addresses.GRPC), b.Context()
	before := measureFolder(n.dir)
	peak, packets := before, 0
	working, stop := context.WithCancel(ctx)
	defer stop()
	var worked atomic.Int64
	ended := make(chan error, 1)
	go func() {
		ended <- c.Work(working, "ci", func(_ context.Context, d *client.Delivery) error {
			d.SetResult([]byte("answer"))
			worked.Add(1)
			return nil
		}, client.WithConcurrency(256), client.WithCredit(1024))
	}()
	for b.Loop() {
		packets++
		packet := &client.Packet{RepoID: "q", PacketID: fmt.Sprint(packets), Content: []byte("question"), Unordered: true}
		testkit.NoError(b, c.PublishAsync(ctx, packet, func(_ client.Receipt, err error) {
			if err != nil {
				b.Error(err)
			}
		}))
		if packets%10_000 == 0 {
			peak = peak.atLeast(measureFolder(n.dir))
			testkit.Until(b, time.Hour, 10*time.Millisecond, "the worker to keep up", func() bool { return worked.Load() >= int64(packets)-10_000 })
		}
	}
	testkit.Until(b, time.Hour, time.Second, "the packets to be worked and forgotten", func() bool {
		peak = peak.atLeast(measureFolder(n.dir))
		forgotten := worked.Load() >= int64(packets)
		for id := packets; forgotten && id > max(packets-100, 0); id-- { // check the last 100 packets, which cover all partitions
			forgotten = n.read("/v1/repos/"+wire.UnorderedRepo("q", fmt.Sprint(id)), nil) == http.StatusNotFound
		}
		return forgotten || b.Failed()
	})
	stop()
	<-ended
	after, since := measureFolder(n.dir), time.Now()
	testkit.Until(b, time.Hour, time.Second, "the folder to stop shrinking", func() bool {
		now := measureFolder(n.dir)
		if now.state < after.state || now.log < after.log {
			since = time.Now()
		}
		after = now
		return time.Since(since) > 90*time.Second
	})
	for when, size := range map[string]folderSize{"before": before, "peak": peak, "after": after} {
		b.ReportMetric(float64(size.state)/1024, "state-KiB-"+when)
		b.ReportMetric(float64(size.log)/1024, "log-KiB-"+when)
	}
}

// folderSize is the size of a data folder's files in bytes.
type folderSize struct{ state, log int64 }

func (s folderSize) atLeast(o folderSize) folderSize {
	return folderSize{max(s.state, o.state), max(s.log, o.log)}
}

func measureFolder(dir string) folderSize {
	sum := func(name string) (size int64) {
		_ = filepath.Walk(filepath.Join(dir, name), func(_ string, info fs.FileInfo, _ error) error {
			if info != nil && !info.IsDir() { // the node deletes files meanwhile
				size += info.Size()
			}
			return nil
		})
		return size
	}
	return folderSize{sum("state"), sum("log")}
}
