package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakenode"
	"github.com/waystation/waystation/node/config"
)

// startTarget runs the node of a second cluster. It can be restarted at the same address.
func startTarget(t *testing.T, change func(*config.Config)) (cfg config.Config, e *local.Endpoints, stop func()) {
	t.Helper()
	cfg = testConfig(t)
	cfg.Name, cfg.ClusterName, cfg.Listen = "target", "other", unusedAddr(t)
	change(&cfg)
	e, stop = serve(t, cfg)
	return cfg, e, stop
}

// arrived returns a repository's packets, one per line.
func arrived(t *testing.T, addr, repo string) []string {
	t.Helper()
	r := cli(t, "", "tail", repo, "--addr", addr, "--from", "1", "--output", "json")
	var lines []string
	for _, line := range r.lines() {
		var p struct {
			PacketID string `json:"packet_id"`
			Content  []byte
			Priority string
			Kind     string
			Metadata map[string]string
		}
		if line == "" {
			continue
		}
		if err := json.Unmarshal([]byte(line), &p); err != nil {
			t.Fatalf("tail: %+v: %v", r, err)
		}
		lines = append(lines, fmt.Sprintf("%s %s %s %s %s", p.Content, p.PacketID, p.Priority, p.Kind, p.Metadata["branch"]))
	}
	return lines
}

// mirrorStats runs a mirror until nothing is left.
func mirrorStats(t *testing.T, args ...string) (x struct{ Forwarded, Duplicates, Skipped, Refused string }) {
	t.Helper()
	r := cli(t, "", append([]string{"mirror", "--exit-when-empty", "--output", "json"}, args...)...)
	if err := json.Unmarshal([]byte(r.out), &x); err != nil || r.code != 0 {
		t.Fatalf("mirror: %+v: %v", r, err)
	}
	return x
}

func TestMirror(t *testing.T) {
	source := startNode(t).Addresses.GRPC
	_, e, _ := startTarget(t, func(*config.Config) {})
	target := e.Addresses.GRPC
	mustRun(t, "", "group", "create", "once-more", "--addr", source, "--order-policy", "block")
	var want []string
	for i := range 40 {
		id := fmt.Sprintf("id-%d", i)
		mustRun(t, fmt.Sprint(i), "send", "--addr", source, "--repo", "acme/api", "--id", id, "--kind", "diff", "--meta", "branch=main")
		want = append(want, fmt.Sprintf("%d %s NORMAL diff main", i, id))
	}
	mustRun(t, "no id", "send", "--addr", source, "--repo", "acme/web")
	if x := mirrorStats(t, "--addr", source, "--to", target); x.Forwarded != "41" || x.Duplicates != "0" {
		t.Errorf("first: %+v", x)
	}
	if got := arrived(t, target, "acme/api"); !slices.Equal(got, want) {
		t.Errorf("arrived:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	if got := arrived(t, target, "acme/web"); len(got) != 1 || !strings.HasPrefix(got[0], "no id mirror/") {
		t.Errorf("without an id: %v", got)
	}
	// The mirror resumes where it stopped.
	cli(t, "later", "send", "--addr", source, "--repo", "acme/api", "--id", "later")
	if x := mirrorStats(t, "--addr", source, "--to", target); x.Forwarded != "1" || x.Duplicates != "0" {
		t.Errorf("again: %+v", x)
	}
	// No packet is mirrored back to its origin.
	if x := mirrorStats(t, "--addr", target, "--to", source); x.Forwarded != "0" || x.Skipped != "42" {
		t.Errorf("the other way: %+v", x)
	}
	if got := arrived(t, source, "acme/api"); len(got) != 41 {
		t.Errorf("the source has %d packets, want 41", len(got))
	}
	// A new group starts at the beginning, and the target deduplicates the packets.
	if x := mirrorStats(t, "--addr", source, "--to", target, "--group", "once-more"); x.Forwarded != "42" || x.Duplicates != "42" {
		t.Errorf("from the beginning: %+v", x)
	}
}

func TestMirrorWarnsAtItsExitOfPacketsThatHaveExpired(t *testing.T) {
	source := startNode(t).Addresses.GRPC
	_, target, _ := startTarget(t, func(*config.Config) {})
	mustRun(t, "", "group", "create", "m", "--addr", source, "--order-policy", "block")
	mustRun(t, "old", "send", "--addr", source, "--repo", "r", "--ttl", "1ms")
	mustRun(t, "new", "send", "--addr", source, "--repo", "r")
	cli(t, "", "mirror", "--exit-when-empty", "--addr", source, "--to", target.Addresses.GRPC, "--group", "m").
		says(t, 0, "forwarded: 1", "1 packets were not forwarded", "dead list --group m")
}

// A packet that the target refuses permanently blocks its own lane, and no other, until an operator
// acts.
func TestMirrorRefused(t *testing.T) {
	source := startNode(t).Addresses.GRPC
	_, e, _ := startTarget(t, func(c *config.Config) { c.Limits.ContentBytes = 10 })
	target := e.Addresses.GRPC
	for repo, contents := range map[string][]string{"acme/api": {"a", "more than it takes", "b"}, "acme/web": {"c"}} {
		for _, content := range contents {
			mustRun(t, content, "send", "--addr", source, "--repo", repo, "--id", content)
		}
	}
	cli(t, "", "mirror", "--exit-when-empty", "--addr", source, "--to", target, "--group", "m").
		says(t, 1, "forwarded: 2", "refused by it: 1", "2 packets left", "dead list --group m")
	if r := cli(t, "", "dead", "list", "--addr", source, "--group", "m"); !strings.Contains(r.out, "content") || !strings.Contains(r.out, "rejected") {
		t.Errorf("dead letters: %+v", r)
	}
	if r := cli(t, "", "dead", "discard", "--addr", source, "--group", "m", "--repo", "acme/api", "--yes"); r.out != "discarded: 1\n" {
		t.Errorf("discard: %+v", r)
	}
	if x := mirrorStats(t, "--addr", source, "--to", target, "--group", "m"); x.Forwarded != "1" {
		t.Errorf("afterwards: %+v", x)
	}
	if got := arrived(t, target, "acme/api"); len(got) != 2 || !strings.HasPrefix(got[1], "b ") {
		t.Errorf("arrived: %v", got)
	}
}

// The route and the id that a mirror adds do not count towards the target's limits.
func TestMirrorWithEqualLimits(t *testing.T) {
	t.Parallel()
	shortIDs := func(c *config.Config) { c.Limits.PacketIDBytes = 20 }
	_, source, _ := startTarget(t, shortIDs)
	_, target, _ := startTarget(t, shortIDs)
	send := []string{"send", "--addr", source.Addresses.GRPC, "--repo", "acme/api"}
	for i := range 64 { // 16 KiB in all
		send = append(send, "--meta", fmt.Sprintf("k%02d=%s", i, strings.Repeat("v", 253)))
	}
	cli(t, "full", send...).says(t, 0)
	if x := mirrorStats(t, "--addr", source.Addresses.GRPC, "--to", target.Addresses.GRPC); x.Forwarded != "1" {
		t.Errorf("%+v", x)
	}
}

// While the target is down, no packet is lost and no attempt is counted.
func TestMirrorWaits(t *testing.T) {
	source := startNode(t).Addresses.GRPC
	cfg, e, stop := startTarget(t, func(*config.Config) {})
	target := e.Addresses.GRPC
	running := startCommand(t, "mirror", "--addr", source, "--to", target, "--group", "m")
	cli(t, "first", "send", "--addr", source, "--repo", "acme/api", "--id", "first")
	until(t, "the first packet", func() bool { return len(arrived(t, target, "acme/api")) == 1 })
	stop()
	for i := range 5 {
		cli(t, fmt.Sprint(i), "send", "--addr", source, "--repo", "acme/api", "--id", fmt.Sprint(i))
	}
	_ = os.Remove(filepath.Join(cfg.DataDir, "endpoints.json")) // remove the previous start's addresses
	serve(t, cfg)
	until(t, "all packets", func() bool { return len(arrived(t, target, "acme/api")) == 6 })
	running.stop().says(t, exitOK)
	if got := arrived(t, target, "acme/api"); len(got) != 6 || !strings.HasPrefix(got[5], "4 4 ") {
		t.Errorf("arrived: %v", got)
	}
	if r := cli(t, "", "dead", "list", "--addr", source, "--group", "m"); len(r.lines()) != 1 {
		t.Errorf("dead letters: %+v", r)
	}
}

// A mirror to a recreated target reports that the target lacks earlier packets, and reports delayed
// packets.
func TestMirrorToNewTarget(t *testing.T) {
	source := startNode(t).Addresses.GRPC
	_, first, stop := startTarget(t, func(*config.Config) {})
	send := func(content string, flags ...string) {
		t.Helper()
		mustRun(t, content, append([]string{"send", "--addr", source, "--repo", "acme/api"}, flags...)...)
	}
	send("1")
	send("2")
	r := cli(t, "", "mirror", "--addr", source, "--to", first.Addresses.GRPC, "--exit-when-empty")
	if r.says(t, 0, "forwarded: 2", "is new"); strings.Contains(r.out+r.err, "earlier packets") {
		t.Errorf("nothing is missing: %+v", r)
	}
	stop()
	_, second, _ := startTarget(t, func(c *config.Config) { c.Name = "second" })
	send("3")
	cli(t, "", "mirror", "--addr", source, "--to", second.Addresses.GRPC, "--exit-when-empty").
		says(t, 0, "forwarded: 1", "belongs to another target", "first_forwarded=3", "whose earlier packets the target has not got: 1")

	send("later", "--deliver-after", "6h")
	send("behind it")
	running, at := startCommand(t, "mirror", "--addr", source, "--to", second.Addresses.GRPC, "--exit-when-empty"), time.Now().Add(6*time.Hour)
	running.await(t, "2 wait, some for a delivery time")
	if r := running.stop(); r.code != 0 || !strings.Contains(r.err, at.Format("2006-01-02 15:")) && !strings.Contains(r.err, at.Add(-time.Minute).Format("2006-01-02 15:")) {
		t.Errorf("%+v", r)
	}
}

func TestMirrorSaysHowToGoOnAfterItsSourceIsDeleted(t *testing.T) {
	addr := startNode(t).Addresses.GRPC
	mustRun(t, "", "namespace", "create", "shop")
	running := startCommand(t, "mirror", "--namespace", "shop", "--to", addr, "--to-namespace", "default")
	running.await(t, "is new")
	mustRun(t, "", "namespace", "delete", "shop", "--yes")
	running.await(t, "restart the mirror")
}

func TestMirrorUsage(t *testing.T) {
	e := startNode(t)
	_, other, _ := startTarget(t, func(*config.Config) {})
	mustRun(t, "", "group", "create", "skips", "--addr", e.Addresses.GRPC)
	for name, x := range map[string]struct {
		args []string
		code int
		want string
	}{
		"no target":       {nil, 2, "--to"},
		"argument":        {[]string{"--to", other.Addresses.GRPC, "x"}, 2, "argument"},
		"concurrency":     {[]string{"--to", other.Addresses.GRPC, "--concurrency", "0"}, 2, "--concurrency"},
		"itself":          {[]string{"--to", e.Addresses.GRPC}, 1, "same cluster"},
		"another policy":  {[]string{"--to", other.Addresses.GRPC, "--group", "skips"}, 1, "group set skips --order-policy block"},
		"no such address": {[]string{"--to", "127.0.0.1:1"}, 3, "--to"},
	} {
		if r := cli(t, "", append([]string{"mirror", "--addr", e.Addresses.GRPC}, x.args...)...); r.code != x.code || !strings.Contains(r.err, x.want) {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

func until(t *testing.T, what string, ok func() bool) {
	t.Helper()
	testkit.Until(t, time.Minute, 20*time.Millisecond, what, ok)
}

// mirrorGroups is the fake source node's response to ListGroups after the mirror has created its group.
const mirrorGroups = `ListGroups groups{name:"mirror-b" settings{order_policy:"block"}} groups{name:"m"}`

func TestMirrorOpensItsWorker(t *testing.T) {
	for _, x := range []struct {
		flags, group  string
		batch, credit uint32
	}{
		{"", "mirror-b", 128, 1024},
		{"--group m --concurrency 1", "m", 128, 128},
		{"--concurrency 9", "mirror-b", 128, 144},
		{"--concurrency 1024", "mirror-b", 1024, 16384},
	} {
		source, target := fakenode.Start(t), fakenode.Start(t)
		source.Script(0, "ListGroups", mirrorGroups, `DescribeCluster cluster_id:"a"`, "Work !INVALID_ARGUMENT refused")
		target.Script(0, `DescribeCluster cluster_id:"b"`)
		r := cli(t, "", strings.Fields("mirror --addr "+source.Addr+" --to "+target.Addr+" "+x.flags)...)
		if r.says(t, exitFailure, "waystation: mirror: ", "refused\n"); r.out != "" {
			t.Errorf("statistics of a failed mirror: %s", r.out)
		}
		commandResult{out: strings.Join(source.Requests(), "\n")}.says(t, 0,
			fmt.Sprintf(`CreateGroup {"name":%q`, x.group), fmt.Sprintf(`Work {"open":{"group":%q`, x.group), fmt.Sprintf(`"max_batch":%d,"credit":%d`, x.batch, x.credit),
			`"existing_group":true`) // the mirror must not recreate a missing group, because the whole namespace may have been recreated
	}
}

func TestStoppedMirrorPrintsItsStatistics(t *testing.T) {
	source, target := fakenode.Start(t), fakenode.Start(t)
	metrics := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, `waystation_queue_depth{group="mirror-b",namespace="default"} 7`)
	}))
	defer metrics.Close()
	source.Script(0, "ListGroups", mirrorGroups, fmt.Sprintf(`DescribeCluster cluster_id:"a" nodes{addresses{http:%q}}`, metrics.Listener.Addr()))
	source.Deliver()
	target.Script(0, `DescribeCluster cluster_id:"b"`)
	args := []string{"mirror", "--addr", source.Addr, "--to", target.Addr, "--output", "json"}
	const progress = "waystation: mirror: 0 forwarded, "
	var out strings.Builder
	cliUntil(t, progress, "", &out, args...).says(t, exitOK, progress+"7 wait")
	if !strings.HasPrefix(out.String(), `{"forwarded":"0"`) {
		t.Errorf("got %q", out.String())
	}
	cliUntil(t, progress, "", writerFunc(fullOutput), args...).says(t, exitFailure, "output is full")
}
