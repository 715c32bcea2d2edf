package server_test

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/cli"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/server"
)

// snapshotDataDir copies a running node's data folder as a snapshot of a virtual machine's disk
// would. The files that refer to others are copied first and the log last, so that nothing in the
// copy is newer than the log.
func snapshotDataDir(t *testing.T, dir string) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), "photo")
	for _, part := range []string{"log/SYNCED", "state/SYNCED", "state", "log"} {
		err := filepath.WalkDir(filepath.Join(dir, part), func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			rel, err := filepath.Rel(dir, path)
			if err != nil {
				return err
			}
			copied := filepath.Join(to, rel)
			if _, err := os.Stat(copied); err == nil {
				return nil
			}
			data, err := os.ReadFile(path)
			return errors.Join(err, os.MkdirAll(filepath.Dir(copied), 0o700), os.WriteFile(copied, data, 0o600))
		})
		if _, missing := os.Stat(filepath.Join(dir, part)); missing == nil && errors.Is(err, fs.ErrNotExist) {
			return snapshotDataDir(t, dir) // the node has renamed or removed a listed file
		}
		testkit.NoError(t, err)
	}
	return to
}

// A node returns with an old copy of its data folder while the others are healthy. Its replicas are
// replaced.
func TestRolledBackFolderIsRebuilt(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)
	for i := range 8 {
		nodes[0].publish(fmt.Sprintf("acme/r%d", i), "x")
	}
	photo := snapshotDataDir(t, nodes[1].dir)
	for i := range 32 {
		nodes[0].publish(fmt.Sprintf("acme/r%d", i), "y")
	}
	nodes[0].awaitWhole()
	nodes[1].stop()
	nodes[1] = start(t, photo, joining(nodes[0], "second"))
	nodes[0].awaitWhole()
	if said := nodes[1].said.String(); !strings.Contains(said, "older than what it acknowledged") || strings.Contains(said, "panic") {
		t.Errorf("the node said: %s", said)
	}
	await(t, "the node to be well again", func() bool { return nodes[0].state("second") == "up" })
}

// inFlight publishes a packet under a position that is always the same.
func inFlight(n *node) *waystationv1.Receipt {
	n.t.Helper()
	var resp *waystationv1.PublishResponse
	var err error
	await(n.t, "a leader", func() bool {
		resp, err = n.rpc.Publish(n.t.Context(), &waystationv1.PublishRequest{Packet: &waystationv1.CodePacket{
			RepoId: "acme/again", Content: []byte("in flight"), Position: &waystationv1.Position{Producer: "p", Epoch: 1, Sequence: 1},
		}})
		return err == nil || !strings.Contains(err.Error(), "has no leader")
	})
	testkit.NoError(n.t, err)
	return resp.GetReceipt()
}

// goOnFromCopy stops the first two nodes. It then starts the second node from an old copy of its folder, and restarts the third node, which
// must already be stopped.
func goOnFromCopy(t *testing.T, nodes [3]*node, photo string) (second, third *node) {
	t.Helper()
	for _, n := range nodes[:2] {
		n.cancel() // at once: neither learns that the other one has gone
	}
	nodes[0].stop()
	nodes[1].stop()
	gossip := freePort(t)
	second = launch(t, photo, server.Hooks{}, func(c *config.Config) { c.Name, c.Gossip = "second", gossip })
	third = launch(t, nodes[2].dir, server.Hooks{}, func(c *config.Config) { c.Name, c.Join = "third", gossip })
	return second.ready(), third.ready()
}

// No running node can detect that a data folder is old, so acknowledged packets are lost. The node
// that still has them raises an alarm, saves them to files and is rebuilt. Its operator can send
// them again.
func TestForgottenPacketsAreKept(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)
	const repos, each = 16, 4
	for i := range repos {
		nodes[0].publish(fmt.Sprintf("acme/r%d", i), "before")
	}
	nodes[2].stop() // before the copy, or it could see the second node acknowledge what the copy lacks
	photo := snapshotDataDir(t, nodes[1].dir)
	sent := map[string]bool{}
	for i := range repos * each {
		repo, content := fmt.Sprintf("acme/r%d", i%repos), fmt.Sprintf("packet %d", i)
		nodes[0].publish(repo, content)
		sent[repo+" "+content] = true
	}
	inFlight(nodes[0])
	sent["acme/again in flight"] = true
	second, third := goOnFromCopy(t, nodes, photo)
	for i := range repos {
		if status := second.read(fmt.Sprintf("/v1/repos/acme/r%d/packets/1", i), nil); status != http.StatusOK {
			t.Errorf("the first packet of r%d: %d", i, status)
		}
	}
	second.publish("acme/new", "x")
	if r := inFlight(second); r.GetDuplicate() { // its sender got no receipt
		t.Errorf("the cluster has not forgotten the position: %v", r)
	}
	first := start(t, nodes[0].dir, joining(third, "test"))
	await(t, "the alarm", func() bool {
		return strings.Contains(third.state("test"), fmt.Sprintf("lost %d acknowledged packets", len(sent)))
	})
	if got := first.metric("waystation_lost_packets"); got != fmt.Sprint(len(sent)) {
		t.Errorf("the metric says %q", got)
	}
	first.awaitWhole()
	files, err := filepath.Glob(filepath.Join(nodes[0].dir, "lost", "partition-*"))
	if err != nil || len(files) == 0 {
		t.Fatalf("files: %v, %v", files, err)
	}
	if events := first.describe().GetEvents(); !slices.ContainsFunc(events, func(e *waystationv1.Event) bool {
		return e.GetName() == "packets_lost" && e.GetNode() == "test" && strings.Contains(e.GetCause(), filepath.Join("lost", "partition-"))
	}) {
		t.Errorf("no event packets_lost names a file: %v", events)
	}
	var said bytes.Buffer
	for _, file := range files {
		var out, complaints bytes.Buffer
		s := command.Streams{Out: &out, Err: &complaints}
		if code := new(cli.Program).Main(t.Context(), s, []string{"dead", "import", "--same-ids", "--addr", first.Addresses.GRPC, file}); code != 0 {
			t.Errorf("import %s: %d: %s", file, code, &complaints)
		}
		said.Write(complaints.Bytes())
		testkit.NoError(t, os.Remove(file))
	}
	if !strings.Contains(said.String(), "Packets that their senders resent are now stored twice") {
		t.Errorf("a packet was sent again, and the import says: %s", &said)
	}
	// On a slow machine the cluster has forgotten entries of its own state too, such as changes of the placement.
	for _, file := range testkit.Must(filepath.Glob(filepath.Join(nodes[0].dir, "lost", "cluster-state.*"))) {
		testkit.NoError(t, os.Remove(file))
	}
	await(t, "the end of the alarm", func() bool { return first.state("test") == "up" })
	await(t, "all that was sent", func() bool {
		for _, d := range first.pull("default", `{"max":64,"wait_ms":500}`) {
			delete(sent, d.RepoID+" "+string(d.Content))
			if status := d.settle(first, "default", "done", nil); status != http.StatusOK {
				t.Fatalf("settle: %d", status)
			}
		}
		return len(sent) == 0
	})
}

// The returning node's replica of meta is replaced too, so for a while it knows no namespace.
func TestForgottenTimersKeepTheirTimeNameAndNamespace(t *testing.T) {
	t.Parallel()
	nodes, shop := startCluster(t), []string{"Waystation-Namespace", "shop"}
	nodes[0].must("POST /v1/namespaces", `{"name":"shop"}`, nil)
	nodes[0].awaitWhole()
	nodes[2].stop()
	nodes[0].publish("fired", "x", append(shop, "Waystation-Timer-In", "1s")...) // only its firing is forgotten, so it is not lost
	photo := snapshotDataDir(t, nodes[1].dir)
	nodes[0].must("POST /v1/groups", `{"name":"forgotten"}`, nil, shop...)
	nodes[0].must("POST /v1/repos/named/packets", "x", nil, append(shop, "Waystation-Timer", "reminder", "Waystation-Timer-In", "1h")...)
	nodes[0].publish("unnamed", "x", append(shop, "Waystation-Timer-At", time.Now().Add(time.Hour).Format(time.RFC3339))...)
	await(t, "the first timer", func() bool {
		return nodes[0].http("GET", "/v1/repos/fired/packets/1", "", nil, shop...) == http.StatusOK
	})
	type timer struct {
		Repo  string    `json:"repo_id"`
		Name  string    `json:"name"`
		DueAt time.Time `json:"due_at"`
	}
	var before, after struct{ Timers []timer }
	nodes[0].must("GET /v1/timers", "", &before, shop...)
	_, third := goOnFromCopy(t, nodes, photo)
	first := start(t, nodes[0].dir, joining(third, "test"))
	await(t, "the alarm", func() bool { return strings.Contains(third.state("test"), "lost 2 acknowledged packets") })
	first.awaitWhole()
	for _, file := range testkit.Must(filepath.Glob(filepath.Join(nodes[0].dir, "lost", "partition-*"))) {
		var said bytes.Buffer
		s := command.Streams{Out: &said, Err: &said}
		if code := new(cli.Program).Main(t.Context(), s, []string{"dead", "import", "--same-ids", "--addr", first.Addresses.GRPC, file}); code != 0 {
			t.Fatalf("import %s: %d: %s", file, code, &said)
		}
	}
	first.must("GET /v1/timers", "", &after, shop...)
	if len(before.Timers) != 2 || len(after.Timers) != 2 || before.Timers[0].DueAt.IsZero() {
		t.Fatalf("timers before: %v; after the import: %v", before, after)
	}
	after.Timers[1].Name = before.Timers[1].Name // the cluster has chosen both
	testkit.Equal(t, "timers", after, before)
}

// A copy of a data folder has run instead of the original and has stopped. The original is told
// what to do, and becomes a member again.
func TestOriginalAfterItsCopy(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)
	nodes[0].publish("acme/api", "x")
	nodes[1].stop() // a running node's copy could lack an entry of meta; that replica would be replaced, which the original cannot learn
	photo := snapshotDataDir(t, nodes[1].dir)
	copied := start(t, photo, joining(nodes[0], "second"))
	nodes[0].publish("acme/api", "y")
	copied.stop()
	says(t, launch(t, nodes[1].dir, server.Hooks{}, joining(nodes[0], "second")).turnedAway(), "stop the copy for good and start this one again")
	nodes[1] = start(t, nodes[1].dir, joining(nodes[0], "second"))
	nodes[0].awaitWhole()
}

// The folder is from a time when the first node was meta's only voter. That node has left, and the
// folder's quarantined replica of meta cannot learn the names of the others.
func TestRolledBackNodeKnowsNoCurrentVoter(t *testing.T) {
	t.Parallel()
	first, dir := start(t, dataDir(t)), dataDir(t)
	second := start(t, dir, joining(first, "second"))
	photo := snapshotDataDir(t, dir)
	third := start(t, dataDir(t), joining(first, "third"))
	start(t, dataDir(t), joining(first, "fourth"))
	third.awaitCopies(3)
	third.publish("acme/api", "x")
	third.retire(first.Name)
	says(t, first.end(), "removed")
	second.stop()

	launch(t, photo, server.Hooks{}, joining(third, "second"))
	third.awaitWhole()
}

// A copy of a running node's data folder has run instead of the original, and its replica of meta
// was replaced because it lacked entries. The restarted original still has the old replica, and
// switches to the successor by itself.
func TestOriginalWhoseMetaReplicaWasReplaced(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)
	nodes[0].publish("acme/api", "x")
	photo := snapshotDataDir(t, nodes[1].dir)
	for i := range 3 {
		testkit.NoError(t, testkit.ErrorOf(nodes[1].startAt(fmt.Sprintf("g%d", i), "earliest")))
	}
	nodes[1].stop()
	copied := start(t, photo, joining(nodes[0], "second"))
	await(t, "a new replica of the cluster's own state", func() bool {
		return strings.Contains(fmt.Sprint(nodes[0].describe().GetOperations()), "the copy of meta on node second is replaced")
	})
	nodes[0].awaitWhole()
	copied.stop()
	nodes[0].publish("acme/api", "y")
	says(t, launch(t, nodes[1].dir, server.Hooks{}, joining(nodes[0], "second")).turnedAway(), "stop the copy for good and start this one again")
	nodes[1] = start(t, nodes[1].dir, joining(nodes[0], "second"))
	nodes[0].awaitWhole()
	await(t, "the node to be well", func() bool { return nodes[0].state("second") == "up" })
	if files, err := filepath.Glob(filepath.Join(nodes[1].dir, "lost", "*")); err != nil || len(files) > 0 {
		t.Errorf("nothing was forgotten, and there are %v, %v", files, err)
	}
}

// The cluster has lost packets because a copy of a data folder ran instead of the original, and the
// copy's replicas were replaced later. The original still has the packets, in replicas that are no
// longer members, and saves them to files.
func TestOriginalHasWhatWasForgotten(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)
	nodes[2].stop() // before the copy, or it could see the second node acknowledge what the copy lacks
	photo := snapshotDataDir(t, nodes[1].dir)
	const packets = 16
	for i := range packets {
		nodes[0].publish(fmt.Sprintf("acme/r%d", i), "x")
	}
	copied, third := goOnFromCopy(t, nodes, photo)
	start(t, nodes[0].dir, joining(third, "test"))
	third.awaitWhole()
	copied.stop()
	for p := range 4 {
		corruptSettings(t, photo, byte(p))
	}
	copied = start(t, photo, joining(third, "second"))
	third.awaitWhole()
	copied.stop()
	says(t, launch(t, nodes[1].dir, server.Hooks{}, joining(third, "second")).turnedAway(), "stop the copy for good and start this one again")
	original := start(t, nodes[1].dir, joining(third, "second"))
	await(t, "the alarm", func() bool { return original.metric("waystation_lost_packets") == fmt.Sprint(packets) })
	third.awaitWhole()
}
