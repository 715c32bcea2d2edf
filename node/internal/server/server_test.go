package server_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
)

func TestPublishAndWorkOff(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t))
	if got := n.publish("acme/api", "one"); got.Sequence != "1" {
		t.Fatalf("receipt %+v", got)
	}
	n.publish("acme/api", "two", "Waystation-Packet-Id", "p2")
	if got := n.publish("acme/api", "two", "Waystation-Packet-Id", "p2"); got.Sequence != "2" || !got.Duplicate || got.Differs {
		t.Errorf("resend: %+v", got)
	}
	if got := n.publish("acme/api", "other", "Waystation-Packet-Id", "p2", "Waystation-First-Wins", "true"); got.Sequence != "2" || !got.Differs {
		t.Errorf("same id, other content: %+v", got)
	}
	got := n.take("ci", 2, "")
	if len(got) != 2 || string(got[0].Content) != "one" || string(got[1].Content) != "two" || got[0].LeaseToken == "" {
		t.Fatalf("deliveries: %+v", got)
	}
	if status := got[0].settle(n, "ci", "done", nil); status != 200 {
		t.Errorf("settle: %d", status)
	}
	var lookup struct {
		Groups []struct{ Group, State string }
	}
	n.http("GET", "/v1/repos/acme/api/packets/1", "", &lookup)
	if len(lookup.Groups) != 1 || lookup.Groups[0].State != "done" {
		t.Errorf("state: %+v", lookup)
	}
	got[1].settle(n, "ci", "dead", nil)
	var dead struct {
		Dead []struct {
			Sequence string
			Reason   string
			PacketID string `json:"packet_id"`
		}
	}
	n.http("GET", "/v1/groups/ci/dead", "", &dead)
	if len(dead.Dead) != 1 || dead.Dead[0].Reason != "rejected" || dead.Dead[0].PacketID != "p2" {
		t.Errorf("dead letters: %+v", dead)
	}
}

func TestBannerAndEndpoints(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t))
	if n.PID != os.Getpid() || n.DataDir != n.dir || n.Version == "" || n.NodeID == "" {
		t.Errorf("endpoints: %+v", n.Endpoints)
	}
	var cluster struct {
		ID         string `json:"cluster_id"`
		Name       string
		Nodes      []struct{ ID, Name, State string }
		Partitions []struct {
			Leader        string
			DurableCopies int `json:"durable_copies"`
		}
	}
	n.http("GET", "/v1/cluster", "", &cluster)
	if cluster.Name != "waystation" || len(cluster.ID) != 32 || len(cluster.Nodes) != 1 || cluster.Nodes[0].State != "up" || len(cluster.Partitions) != 4 {
		t.Errorf("cluster: %+v", cluster)
	}
	for i, p := range cluster.Partitions {
		if p.Leader != n.NodeID || p.DurableCopies != 1 {
			t.Errorf("partition %d: %+v", i, p)
		}
	}
	h, err := healthv1.NewHealthClient(n.conn).Check(t.Context(), &healthv1.HealthCheckRequest{})
	if err != nil || h.GetStatus() != healthv1.HealthCheckResponse_SERVING {
		t.Errorf("gRPC health: %v, %v", h, err)
	}
	reflected, err := reflectionv1.NewServerReflectionClient(n.conn).ServerReflectionInfo(t.Context())
	testkit.NoError(t, err)
	if err := reflected.Send(&reflectionv1.ServerReflectionRequest{MessageRequest: &reflectionv1.ServerReflectionRequest_FileContainingSymbol{
		FileContainingSymbol: waystationv1.Waystation_ServiceDesc.ServiceName,
	}}); err != nil {
		t.Fatal(err)
	}
	if r, err := reflected.Recv(); err != nil || len(r.GetFileDescriptorResponse().GetFileDescriptorProto()) == 0 {
		t.Errorf("reflection: %v, %v", r, err)
	}
	n.stop()
	for _, want := range []string{fmt.Sprint(os.Getpid()), n.Addresses.GRPC, "console  http://" + n.Addresses.HTTP + "/\n", n.dir, n.Version} {
		if !strings.Contains(n.banner.String(), want) {
			t.Errorf("%q is not in the banner:\n%s", want, n.banner.String())
		}
	}
	if _, err := os.Stat(filepath.Join(n.dir, local.EndpointsFile)); !os.IsNotExist(err) {
		t.Errorf("endpoints file after a clean stop: %v", err)
	}
}

// A restart keeps everything, including leases and settings, and sequences and tokens continue.
func TestRestart(t *testing.T) {
	t.Parallel()
	dir := dataDir(t)
	n := start(t, dir, func(c *config.Config) { c.Seed.MaxAttempts = 2 })
	for i := range 20 {
		n.publish(fmt.Sprintf("acme/r%d", i), "x", "Waystation-Packet-Id", "p")
	}
	held := n.take("ci", 1, `,"worker":"me"`)
	id, cluster := n.NodeID, clusterID(n)
	first := testkit.Must(n.rpc.OpenProducer(t.Context(), &waystationv1.OpenProducerRequest{Producer: "tool"}))
	testkit.Equal(t, "the first epoch", first.GetEpoch(), 1)
	first = testkit.Must(n.rpc.OpenProducer(t.Context(), &waystationv1.OpenProducerRequest{Producer: "tool"}))
	n.stop()

	n = start(t, dir, func(c *config.Config) { c.Seed.MaxAttempts, c.Partitions, c.ClusterName = 9, 8, "other" })
	if n.NodeID != id || clusterID(n) != cluster {
		t.Error("another node or cluster on the same folder")
	}
	for i := range 20 {
		if got := n.publish(fmt.Sprintf("acme/r%d", i), "x", "Waystation-Packet-Id", "p"); got.Sequence != "1" || !got.Duplicate {
			t.Fatalf("resend: %+v", got)
		}
	}
	again := n.take("ci", 1, `,"worker":"me"`)
	if len(again) != 1 || !again[0].Redelivered || again[0].LeaseToken != held[0].LeaseToken {
		t.Fatalf("redelivery: %+v, was %+v", again, held)
	}
	await(t, "a repeated pull that states less time", func() bool { return n.take("ci", 1, `,"worker":"me"`)[0].LeaseMs < again[0].LeaseMs })
	if status := again[0].settle(n, "ci", "done", nil); status != 200 {
		t.Errorf("settle after the restart: %d", status)
	}
	epoch, err := n.rpc.OpenProducer(t.Context(), &waystationv1.OpenProducerRequest{Producer: "tool"})
	if err != nil || epoch.GetEpoch() != first.GetLastEpoch()+1 {
		t.Errorf("epoch %v, %v", epoch, err)
	}
	position := func(epoch uint64) error {
		_, err := n.rpc.Publish(t.Context(), &waystationv1.PublishRequest{Packet: &waystationv1.CodePacket{
			RepoId: "acme/p", Position: &waystationv1.Position{Producer: "tool", Epoch: epoch, Sequence: 1},
		}})
		return err
	}
	if err := position(epoch.GetEpoch()); err != nil {
		t.Errorf("the newest epoch: %v", err)
	}
	if err := position(first.GetLastEpoch()); reason(err) != "FENCED" || refusedField(err) != "position.epoch" {
		t.Errorf("an old epoch: %v", err)
	}
}

// A drain notifies the streams, finishes the work in flight, and ends before its timeout.
func TestDrainTellsAndFinishes(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t), func(c *config.Config) { c.DrainTimeout = distant })
	n.publish("acme/api", "x")
	n.ensureGroup("ci")
	work, err := n.rpc.Work(t.Context())
	testkit.NoError(t, err)
	testkit.NoError(t, work.Send(&waystationv1.WorkRequest{Open: &waystationv1.WorkOpen{Group: "ci", Credit: 1}}))
	var d *waystationv1.Delivery
	for d == nil {
		resp, err := work.Recv()
		testkit.NoError(t, err)
		if len(resp.GetDeliveries()) > 0 {
			d = resp.GetDeliveries()[0]
		}
	}
	publish, err := n.rpc.PublishStream(t.Context())
	testkit.NoError(t, err)
	testkit.NoError(t, publish.Send(&waystationv1.PublishStreamRequest{Packets: []*waystationv1.CodePacket{{RepoId: "acme/api"}}}))
	answer, err := publish.Recv()
	for err == nil && len(answer.GetResults()) == 0 { // skip the routes
		answer, err = publish.Recv()
	}
	if err != nil || answer.GetResults()[0].GetReceipt().GetSequence() != 2 {
		t.Fatalf("%v, %v", answer, err)
	}
	begin := time.Now()
	n.cancel()
	for {
		resp, err := work.Recv()
		if err != nil {
			t.Fatalf("before draining was said: %v", err)
		}
		if resp.GetDraining() {
			break
		}
	}
	// The worker holds a packet: the node still answers, and says why it is not ready.
	var health struct{ Reason string }
	if status := n.http("GET", "/readyz", "", &health); status != 503 || health.Reason != "draining" {
		t.Errorf("readyz: %d %q", status, health.Reason)
	}
	if status := n.http("POST", "/v1/repos/acme/api/packets", "late", nil); status != 503 {
		t.Errorf("publish while draining: %d", status)
	}
	if _, err := publish.Recv(); status.Code(err) != codes.Unavailable {
		t.Errorf("publish stream: %v", err)
	}
	if err := work.Send(&waystationv1.WorkRequest{Settlements: []*waystationv1.Settlement{done(d)}}); err != nil {
		t.Fatal(err)
	}
	resp, err := work.Recv()
	if err != nil || len(resp.GetSettlements()) != 1 || resp.GetSettlements()[0].GetError() != nil {
		t.Errorf("settlement while draining: %v, %v", resp, err)
	}
	n.stop()
	if took := time.Since(begin); took > distant/2 {
		t.Errorf("the drain took %v", took)
	}
}

// distant is a timeout that only a test waiting for it would reach.
const distant = 10 * time.Minute

// TestDrainHasAnEnd: a worker that never settles does not hold the node up.
func TestDrainHasAnEnd(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t), func(c *config.Config) { c.DrainTimeout = time.Second })
	n.publish("acme/api", "x")
	n.openWork("ci")
	n.awaitStatus("acme/api", "ci", "leased")
	n.cancel()
	select {
	case err := <-n.ended:
		n.ended <- err
	case <-time.After(time.Minute):
		t.Fatal("the node does not end")
	}
}

// run runs the test binary as a node, and returns how it ended.
func run(t *testing.T, dir string, env ...string) (code int, stderr string) {
	t.Helper()
	exe, err := os.Executable()
	testkit.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, exe)
	cmd.Env = append(append(os.Environ(), childNode+"="+dir), env...)
	var out strings.Builder
	cmd.Stderr = &out
	err = cmd.Run()
	if ctx.Err() != nil {
		t.Fatal("the second node runs")
	}
	if err == nil {
		return 0, out.String()
	}
	return cmd.ProcessState.ExitCode(), out.String()
}

func TestSecondNodeOnTheSameDataFolder(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t))
	code, stderr := run(t, n.dir)
	if code != 1 {
		t.Errorf("exit code %d", code)
	}
	for _, want := range []string{n.dir, fmt.Sprint(os.Getpid()), "--data-dir", "folder of its own"} {
		if !strings.Contains(stderr, want) {
			t.Errorf("%q is not in: %s", want, stderr)
		}
	}
	n.publish("acme/api", "the first one goes on")
}

func TestSecondNodeOnTheSamePort(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t))
	code, stderr := run(t, dataDir(t), childNode+"_HTTP="+n.Addresses.HTTP)
	if code != 1 || !strings.Contains(stderr, "--http "+n.Addresses.HTTP) || !strings.Contains(stderr, "in use") || !strings.Contains(stderr, "another port") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}

// TestNewerFormat: a folder of a newer version is left alone.
func TestNewerFormat(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t))
	n.publish("acme/api", "x")
	n.stop()
	for _, store := range []string{"log", "state"} {
		path := filepath.Join(n.dir, store, "FORMAT")
		data, err := os.ReadFile(path)
		testkit.NoError(t, err)
		// The last number of the file is the version.
		text := strings.TrimRight(string(data), "\n")
		cut := strings.LastIndexAny(text, " =:") + 1
		testkit.NoError(t, os.WriteFile(path, []byte(text[:cut]+"99\n"), 0o600))
		code, stderr := run(t, n.dir)
		if code != 1 || !strings.Contains(stderr, n.dir) || !strings.Contains(stderr, "99") {
			t.Errorf("%s: exit code %d: %s", store, code, stderr)
		}
		testkit.NoError(t, os.WriteFile(path, data, 0o600))
	}
	n = start(t, n.dir)
	if got := n.publish("acme/api", "y"); got.Sequence != "2" {
		t.Errorf("after it was put back: %+v", got)
	}
}

func TestMetrics(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t))
	// Sums and alerts need the series before the first group has any.
	fresh := n.metrics()
	for _, name := range []string{"queue_depth", "process_duration_seconds", "delivery_duration_seconds", "dead_letters_total"} {
		if !strings.Contains(fresh, "waystation_"+name) {
			t.Errorf("a node without groups has no waystation_%s", name)
		}
	}
	n.publish("acme/api", "x", "Waystation-Packet-Id", "p")
	n.publish("acme/api", "x", "Waystation-Packet-Id", "p")
	n.http("POST", "/v1/repos/acme/api/packets", "x", nil, "Waystation-Kind", strings.Repeat("x", 99))
	d := n.take("ci", 1, "")
	d[0].settle(n, "ci", "dead", nil)
	body := n.metrics()
	if strings.Contains(body, `group=""`) {
		t.Error("there is a nameless group beside a real one")
	}
	for _, want := range []string{
		`waystation_queue_depth{group="ci",namespace="default",priority="normal"}`, `waystation_process_duration_seconds_count{group="ci",namespace="default"}`,
		"waystation_publish_duration_seconds_count", `waystation_delivery_duration_seconds_count{group="ci",namespace="default"}`,
		"waystation_fsync_duration_seconds_count", "waystation_batch_packets_count", `waystation_refusals_total{reason="invalid"} 1`,
		`waystation_dead_letters_total{group="ci",namespace="default",reason="rejected"} 1`, `waystation_dead_letters_total{group="ci",namespace="default",reason="expired"} 0`,
		"waystation_deduplicated_total 1",
		"waystation_intake_bytes", "waystation_disk_free_bytes", "waystation_actors_active", "waystation_actor_restarts_total 0",
		"go_goroutines",
	} {
		if !strings.Contains(body, want) {
			t.Errorf("%s is not there", want)
		}
	}
	if strings.Contains(body, "acme") {
		t.Error("a metric names a repository")
	}
}

// Below the disk reserve packets are refused, but operations that free space continue.
func TestDiskReserve(t *testing.T) {
	t.Parallel()
	dir := dataDir(t)
	n := start(t, dir)
	n.publish("acme/api", "x")
	n.stop()
	n = start(t, dir, func(c *config.Config) { c.Limits.DiskReserve = 1000 * config.TiB })
	var f errorResponse
	if status := n.http("POST", "/v1/repos/acme/api/packets", "y", &f); status != 429 || !strings.Contains(f.Error.Message, "disk") {
		t.Errorf("publish: %d %+v", status, f)
	}
	d := n.take("ci", 1, "")
	if len(d) != 1 || d[0].settle(n, "ci", "done", nil) != 200 {
		t.Errorf("work goes on: %+v", d)
	}
}
