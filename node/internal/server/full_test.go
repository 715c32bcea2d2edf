package server_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/backup"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/server"
)

// uncompressed turns compression off, so that a test can fill a disk with repetitive content.
func uncompressed(c *config.Config) { c.Compression = "never" }

// refused says whether a packet of a repository is refused for now, and what for.
func (n *node) refused(repo string) string {
	n.t.Helper()
	var f errorResponse
	switch status := n.http("POST", "/v1/repos/"+repo+"/packets", "x", &f); status {
	case http.StatusOK, http.StatusServiceUnavailable:
		return ""
	case http.StatusTooManyRequests:
		return f.Error.Message
	default:
		n.t.Fatalf("publish: %d %+v", status, f)
	}
	return ""
}

// All nodes accept packets while one voter, even the leader, is below its disk reserve, and refuse
// them while two are. Below the hard reserve a node acknowledges and leads nothing. It recovers
// once space is free.
func TestDiskOfAnyVoter(t *testing.T) {
	t.Parallel()
	const reserve = 4 << 20
	var free, others atomic.Int64
	free.Store(1 << 30)
	others.Store(1 << 30)
	limited := func(c *config.Config) { c.Limits.DiskReserve = reserve }
	first := start(t, dataDir(t))
	startWith(t, dataDir(t), server.Hooks{DiskFree: others.Load}, joining(first, "second"), limited)
	dir := dataDir(t)
	third := startWith(t, dir, server.Hooks{DiskFree: free.Load}, joining(first, "third"), limited)
	first.awaitCopies(3)
	if _, err := os.Stat(filepath.Join(dir, "BALLAST")); err != nil {
		t.Errorf("there is no ballast: %v", err)
	}
	for i := range 8 {
		first.publish(fmt.Sprintf("acme/r%d", i), "x")
	}
	free.Store(reserve - 1)
	await(t, "the third node to be seen with its disk nearly full", func() bool { return first.state("third") == "disk nearly full" })
	for i := range 8 {
		repo := fmt.Sprintf("acme/r%d", i)
		if why := first.refused(repo) + third.refused(repo); why != "" {
			t.Errorf("two of three have room: %s", why)
		}
	}
	others.Store(reserve - 1)
	for i := range 8 {
		repo := fmt.Sprintf("acme/r%d", i)
		await(t, "a refusal by each node", func() bool {
			return strings.Contains(first.refused(repo), "disk") && strings.Contains(third.refused(repo), "disk")
		})
	}
	others.Store(1 << 30)
	free.Store(reserve/4 - 1)
	await(t, "the full node to lead nothing", func() bool {
		n := first.member("third")
		return n.GetLeaders() == 0 && n.GetState() == "disk full"
	})
	await(t, "packets to be taken by the others", func() bool { return first.refused("acme/r0") == "" })
	settled := 0
	await(t, "work to be done", func() bool {
		for _, d := range first.pull("ci", `{"max":8,"wait_ms":1000}`) {
			if d.settle(first, "ci", "done", nil) == http.StatusOK {
				settled++
			}
		}
		return settled >= 8
	})
	await(t, "the full node to lack what the others have acknowledged", func() bool {
		for _, p := range first.describe().GetPartitions() {
			if p.GetDurableCopies() == 2 {
				return true
			}
		}
		return false
	})
	free.Store(1 << 30)
	first.awaitCopies(3)
	await(t, "no refusals", func() bool { return third.refused("acme/r0") == "" && first.state("third") == "up" })
	first.publish("acme/r0", "x")
}

func TestCommandsNameFullDisksThatStopAPartition(t *testing.T) {
	t.Parallel()
	const reserve = 4 << 20
	var free atomic.Int64
	free.Store(1 << 30)
	limited := func(c *config.Config) { c.Limits.DiskReserve = reserve }
	first := start(t, dataDir(t))
	var engines [2]atomic.Pointer[cluster.Engine]
	for i, name := range []string{"second", "third"} {
		startWith(t, dataDir(t), server.Hooks{DiskFree: free.Load, OnEngineStart: engines[i].Store}, joining(first, name), limited)
	}
	first.awaitCopies(3)
	first.pull("ci", `{}`)
	sequence := first.publish("acme/api", "x").Sequence
	if code, out := first.eraseCommand("acme/api", first.publish("acme/api", "y").Sequence); code != 0 { // this also raises the feature level
		t.Fatal(out)
	}
	free.Store(reserve/4 - 1)
	await(t, "both nodes to be seen as full", func() bool { return first.state("second") == "disk full" && first.state("third") == "disk full" })
	for _, path := range []string{"/v1/repos/acme/api", "/v1/findings"} {
		await(t, path+" to name the remedy", func() bool {
			_, answer := first.request("GET", path, "")
			return strings.Contains(string(answer), "BALLAST")
		})
	}
	// A node's state and the leader's diagnosis do not show whether this node has heard of the disks. Until it has, it accepts an erase.
	await(t, "this node to refuse changes", func() bool {
		return first.http("DELETE", "/v1/repos/acme/api/packets/unknown", "", nil) == http.StatusTooManyRequests
	})
	if code, out := first.eraseCommand("acme/api", sequence); code != 1 || !strings.Contains(out, "BALLAST") || strings.Contains(out, "may still take effect") {
		t.Errorf("exit code %d: %s", code, out)
	}
	free.Store(1 << 30)
	first.take("ci", 1, "") // the refused erase has had no effect

	for i := range engines { // a group cannot become active without this partition, so its pulls report an outage
		testkit.NoError(t, engines[i].Load().RemoveGroup(1))
	}
	first.recordGroup("new")
	free.Store(reserve/4 - 1)
	await(t, "the error of an outage to name its cause", func() bool {
		_, err := first.rpc.Pull(t.Context(), &waystationv1.PullRequest{Group: "new"})
		return strings.Contains(fmt.Sprint(err), "Probable cause: too many nodes have a full disk")
	})
	await(t, "the same over HTTP", func() bool {
		_, answer := first.request("POST", "/v1/groups/new/pull", "{}")
		return strings.Contains(string(answer), "Probable cause: too many nodes have a full disk")
	})
}

// When the log that is retained for a snapshot nears its limit, some packets are refused with a
// short delay, and others are accepted.
func TestSnapshotSlowsPublishing(t *testing.T) {
	t.Parallel()
	n := startWith(t, dataDir(t), server.Hooks{LogPressure: func() float64 { return 1 }})
	taken, slowed := false, false
	await(t, "packets that are refused and packets that are not", func() bool {
		switch why := n.refused("acme/api"); {
		case why == "":
			taken = true
		case strings.Contains(why, "catches up"):
			slowed = true
		default:
			t.Fatalf("refused: %s", why)
		}
		return taken && slowed
	})
	if got := n.metric(`waystation_refusals_total{reason="snapshot"}`); got == "" || got == "0" {
		t.Errorf("%q refusals are counted", got)
	}
	if got := n.metric("waystation_cluster_log_hold_strain_ratio"); got != "0" {
		t.Errorf("strain %q", got)
	}
}

// freeOnDiskOf measures the free space of a disk of the given size that holds only the folder.
func freeOnDiskOf(dir string, size int64) func() int64 {
	return func() int64 {
		free := size
		_ = filepath.WalkDir(dir, func(_ string, d os.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				if info, err := d.Info(); err == nil { // else it has just gone
					free -= info.Size()
				}
			}
			return nil
		})
		return max(free, 0) // to the node, a negative number means unknown
	}
}

// The disk is only slightly larger than the data sent to it. Packets are refused before it is full,
// and accepted again once workers have settled theirs, because the log is truncated even though it
// no longer grows.
func TestFullDiskIsWorkedFree(t *testing.T) {
	t.Parallel()
	const reserve, size = 12 << 20, 40 << 20
	dir := dataDir(t)
	left := freeOnDiskOf(dir, size)
	n := startWith(t, dir, server.Hooks{DiskFree: left}, uncompressed, func(c *config.Config) { c.Limits.DiskReserve = reserve })
	content, sent := strings.Repeat("x", 2<<20), 0
	await(t, "a refusal", func() bool {
		for range 2 {
			switch status := n.resend("POST", fmt.Sprintf("/v1/repos/acme/r%d/packets", sent%8), content, nil); status {
			case http.StatusOK:
				sent++
			case http.StatusTooManyRequests:
				return true
			}
		}
		return false
	})
	n.workAll(sent)
	await(t, "packets to be taken again", func() bool { return n.refused("acme/api") == "" })
}

// workAll processes a number of packets, and retries the requests that a busy node refuses.
func (n *node) workAll(packets int) {
	n.t.Helper()
	n.ensureGroup("ci")
	for packets > 0 {
		var got struct {
			Deliveries []delivery `json:"deliveries"`
		}
		await(n.t, "packets", func() bool { // large ones take a busy machine seconds each
			return n.http("POST", "/v1/groups/ci/pull", `{"max":32,"wait_ms":5000}`, &got) == http.StatusOK && len(got.Deliveries) > 0
		})
		for _, d := range got.Deliveries {
			await(n.t, "a settlement", func() bool { return d.settle(n, "ci", "done", nil) == http.StatusOK })
		}
		packets -= len(got.Deliveries)
	}
}

// On a disk that is low on space, spilled payloads are reclaimed once workers have settled them,
// even without later writes.
func TestSettledSpillIsGivenBack(t *testing.T) {
	t.Parallel()
	const packets, size, reserve = 8, 2 << 20, 64 << 20
	var free atomic.Int64
	free.Store(1 << 40)
	dir := dataDir(t)
	n := startWith(t, dir, server.Hooks{DiskFree: free.Load}, uncompressed, func(c *config.Config) { c.Limits.DiskReserve = reserve })
	for i := range packets {
		n.publish(fmt.Sprintf("acme/r%d", i), strings.Repeat("x", size))
	}
	state := func() (bytes int64) {
		files, err := os.ReadDir(filepath.Join(dir, "state"))
		testkit.NoError(t, err)
		for _, f := range files {
			if info, err := f.Info(); err == nil { // else it has just gone
				bytes += info.Size()
			}
		}
		return bytes
	}
	n.backup(filepath.Join(t.TempDir(), "backup")) // copies them all
	// Poll, because the last copies may still be in memory, and a compaction may replace files during the count.
	await(t, "copies in the state's files", func() bool { return state() >= packets*size/2 })
	n.workAll(packets)
	free.Store(reserve - 1)
	await(t, "the copies to be gone", func() bool { return state() < size })
}

// A backup has to spill the payloads in the log. Without space for that it fails with the reason,
// and the node keeps running.
func TestBackupWithoutRoom(t *testing.T) {
	t.Parallel()
	const reserve = 4 << 20
	var disk setDisk
	n := disk.start(t, func(c *config.Config) { c.Limits.DiskReserve = reserve })
	for i := range 8 {
		n.publish(fmt.Sprintf("acme/r%d", i), strings.Repeat("x", 4<<20))
	}
	disk.shrinkTo(n, reserve+1<<20)
	_, err := backup.Write(t.Context(), filepath.Join(t.TempDir(), "backup"), n.export, func(backup.File) {})
	if err == nil || !strings.Contains(err.Error(), "no room on disk") {
		t.Errorf("backup: %v", err)
	}
	n.publish("acme/api", "x")
	n.workAll(9)
}

// The disk has space, but the user's quota is used up. The ballast is removed as on a full disk,
// and not created again.
func TestStartWithAUsedUpQuota(t *testing.T) {
	t.Parallel()
	dir := dataDir(t)
	ballast := filepath.Join(dir, "BALLAST")
	reserve := func(c *config.Config) { c.Limits.DiskReserve = 4 << 20 }
	start(t, dir, reserve).stop()
	testkit.NoError(t, testkit.ErrorOf(os.Stat(ballast)))
	quota := errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind != errorfs.OpFileWrite && op.Kind != errorfs.OpFileWriteAt || !strings.HasPrefix(op.Path, dir) {
			return nil
		}
		if _, err := os.Stat(ballast); err == nil {
			return &os.PathError{Op: "write", Path: op.Path, Err: syscall.EDQUOT}
		}
		return nil
	})
	n := startWith(t, dir, server.Hooks{Disk: errorfs.Wrap(vfs.Default, quota)}, reserve)
	n.publish("acme/api", "x")
	if _, err := os.Stat(ballast); err == nil {
		t.Error("the ballast is there again")
	}
}
