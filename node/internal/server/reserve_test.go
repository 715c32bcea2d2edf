package server_test

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/server"
)

// The free space of a setDisk at which packets are refused, expiry waits, purges wait, and nothing is acknowledged.
const (
	setReserve                                     = 64 << 20
	refusingFree, shortFree, exhaustedFree, noFree = setReserve - 1, setReserve / 2, setReserve * 3 / 10, setReserve / 8
	ampleFree                                      = 2 * setReserve
)

// setDisk is a disk whose free space a test sets.
type setDisk struct{ free, polls atomic.Int64 }

func (d *setDisk) start(t *testing.T, change ...func(*config.Config)) *node {
	t.Helper()
	return d.startIn(t, dataDir(t), change...)
}

func (d *setDisk) startIn(t *testing.T, dir string, change ...func(*config.Config)) *node {
	t.Helper()
	d.free.Store(ampleFree)
	measure := func() int64 { d.polls.Add(1); return d.free.Load() }
	change = slices.Insert(change, 0, uncompressed, func(c *config.Config) { c.Limits.DiskReserve, c.Partitions = setReserve, 1 })
	return startWith(t, dir, server.Hooks{DiskFree: measure}, change...)
}

// shrinkTo sets the free space, and waits until the node has seen it.
func (d *setDisk) shrinkTo(n *node, free int64) {
	n.t.Helper()
	d.free.Store(free)
	await(n.t, "the free space to be measured", func() bool {
		seen, _ := strconv.ParseFloat(n.metric("waystation_disk_free_bytes"), 64)
		return int64(seen) == free
	})
}

// letWork waits for a few rounds of the node's background work, so that a test can check what that work has not done.
func (d *setDisk) letWork(t *testing.T) {
	t.Helper()
	end := d.polls.Load() + 35
	await(t, "more measurements", func() bool { return d.polls.Load() >= end })
}

// publishThousands sends that many thousands of small packets to the repositories that repoOf names.
func (n *node) publishThousands(thousands int, repoOf func(i int) string) {
	n.t.Helper()
	for i := range thousands {
		var packets []string
		for j := range 1000 {
			packets = append(packets, fmt.Sprintf(`{"repo_id":%q,"packet_id":"%d-%d","text":"x"}`, repoOf(1000*i+j), i, j))
		}
		await(n.t, "receipts", func() bool {
			_, answer := n.request("POST", "/v1/packets", `{"packets":[`+strings.Join(packets, ",")+`]}`, "Content-Type", "application/json")
			return strings.Count(string(answer), `"receipt"`) == len(packets)
		})
	}
}

func (n *node) awaitNoRoom() {
	n.t.Helper()
	await(n.t, "the repository to name the disk as its reason", func() bool {
		_, answer := n.request("GET", "/v1/repos/acme/api", "")
		return strings.Contains(string(answer), `"no_room"`)
	})
}

func oneRepo(int) string { return "acme/api" }

func (n *node) deadLettersOfCI() int {
	n.t.Helper()
	held, _ := strconv.Atoi(n.metric(`waystation_dead_letters_held{group="ci",namespace="default"}`))
	return held
}

// The payloads of an expired backlog are still needed. Copying them from the log to the state would fill the disk and free nothing.
func TestExpiredBacklogIsNotCopied(t *testing.T) {
	t.Parallel()
	const packets, size = 32, 256 << 10
	var disk setDisk
	n := disk.start(t)
	n.must("POST /v1/groups", `{"name":"ci"}`, nil)
	for i := range packets {
		content := make([]byte, size)
		rand.Read(content) // the state compresses its tables
		n.publish(fmt.Sprintf("acme/r%d", i), string(content))
	}
	disk.shrinkTo(n, refusingFree)
	n.must("POST /v1/groups/ci", `{"time_to_live":"1s","accept_loss":true}`, nil)
	await(t, "dead letters", func() bool { return n.deadLettersOfCI() == packets })
	disk.letWork(t)
	if bytes := filesBytes(filepath.Join(n.dir, "state")); bytes > packets*size/4 {
		t.Errorf("the state has %d KiB", bytes>>10)
	}
}

// An erase copies the backlog to the state. No second copy of it fits, but the space of the settled half must become free.
func TestSettledHalfOfACopiedBacklogIsFreed(t *testing.T) {
	t.Parallel()
	const packets, size = 256, 256 << 10
	var disk setDisk
	n := disk.start(t)
	n.must("POST /v1/groups", `{"name":"ci","repos":["acme/*"]}`, nil)
	n.must("POST /v1/groups", `{"name":"later","repos":["acme/r0"],"time_to_live":"1h"}`, nil)
	for i := range packets {
		content := make([]byte, size)
		rand.Read(content) // the state compresses its tables
		n.publish(fmt.Sprint("acme/r", i%2), string(content))
	}
	n.publish("acme/other", "secret", "Waystation-Packet-Id", "p")
	if code, out := n.eraseCommand("acme/other", "p", "--wait", "3m"); code != 0 {
		t.Fatalf("exit code %d: %s", code, out)
	}
	disk.shrinkTo(n, refusingFree)
	n.workAll(packets)
	await(t, "the settled packets to leave the disk", func() bool { return filesBytes(filepath.Join(n.dir, "state")) < packets*size*3/4 })
}

// Neither the leader's expiry nor a worker's grants use up the reserve for dead letters. Both continue once there is room.
func TestDeadLettersWaitForRoom(t *testing.T) {
	t.Parallel()
	var disk setDisk
	n := disk.start(t)
	n.must("POST /v1/groups", `{"name":"ci"}`, nil)
	n.publishThousands(3, oneRepo)
	disk.shrinkTo(n, shortFree)
	disk.letWork(t) // longer than the time to live
	n.must("POST /v1/groups/ci", `{"time_to_live":"1s","accept_loss":true}`, nil)
	await(t, "the first dead letters", func() bool { return n.deadLettersOfCI() > 0 })
	disk.letWork(t)
	before := n.deadLettersOfCI()
	if before > 2000 {
		t.Fatalf("expiry has made %d dead letters", before)
	}
	testkit.Equal(t, "deliveries of expired packets", len(n.pull("ci", `{"wait_ms":2000}`)), 0)
	n.awaitNoRoom()
	if made := n.deadLettersOfCI() - before; made > 100 {
		t.Fatalf("grants have made %d dead letters", made)
	}
	disk.free.Store(ampleFree)
	await(t, "all dead letters", func() bool { return n.deadLettersOfCI() == 3000 })
	n.publish("acme/new", "x", "Waystation-Time-To-Live", "1h")
	n.take("ci", 1, "")
}

// More repositories have expired than a partition holds in memory, and they all come first.
func TestWorkersGetUnexpiredRepositoriesWhileExpiryWaits(t *testing.T) {
	t.Parallel()
	var disk setDisk
	n := disk.start(t)
	n.must("POST /v1/groups", `{"name":"ci"}`, nil)
	n.publishThousands(4, func(i int) string { return fmt.Sprint("acme/r", i) })
	n.publish("acme/new", "x", "Waystation-Time-To-Live", "1h")
	disk.shrinkTo(n, shortFree)
	disk.letWork(t)
	n.must("POST /v1/groups/ci", `{"time_to_live":"1s","accept_loss":true}`, nil)
	await(t, "the first dead letters", func() bool { return n.deadLettersOfCI() > 0 })
	n.take("ci", 1, "")
	if made := n.deadLettersOfCI(); made > 2500 {
		t.Errorf("%d dead letters were made without room", made)
	}
}

// Without its time to live, a group delivers the packets whose expiry has waited.
func TestWorkersGetABacklogWhoseExpiryWaits(t *testing.T) {
	t.Parallel()
	var disk setDisk
	n := disk.start(t)
	n.must("POST /v1/groups", `{"name":"ci"}`, nil)
	n.publishThousands(3, oneRepo)
	disk.shrinkTo(n, shortFree)
	disk.letWork(t)
	n.must("POST /v1/groups/ci", `{"time_to_live":"1s","accept_loss":true}`, nil)
	await(t, "the first dead letters", func() bool { return n.deadLettersOfCI() > 0 })
	n.pull("ci", `{"wait_ms":1000}`)
	n.must("POST /v1/groups/ci", `{"time_to_live":"0s"}`, nil)
	n.take("ci", 1, "")
}

// A purge records each packet as skipped. It may use most of the reserve for that, but not all of it.
func TestPurgeWaitsForRoom(t *testing.T) {
	t.Parallel()
	var disk setDisk
	n := disk.start(t)
	n.must("POST /v1/groups", `{"name":"ci"}`, nil)
	n.publish("acme/api", "x")
	stored := func() bool {
		_, answer := n.request("GET", "/v1/repos/acme/api/packets", "")
		return strings.Contains(string(answer), `"packet_id"`)
	}
	disk.shrinkTo(n, exhaustedFree)
	var count struct{ Mark string }
	n.must("POST /v1/groups/ci/purge", `{}`, &count)
	n.must("POST /v1/groups/ci/purge", fmt.Sprintf(`{"mark":%q}`, count.Mark), nil)
	disk.letWork(t)
	await(t, "the packet to be still stored", stored)
	n.awaitNoRoom()
	disk.free.Store(shortFree)
	await(t, "the packet to be deleted", func() bool { return !stored() })
}

// The backlog is larger than the reserve, and an erase copies all of it. The free space follows the size of the data folder.
func TestEraseWithinTheReserve(t *testing.T) {
	t.Parallel()
	const capacity = setReserve + 100<<20
	dir := dataDir(t)
	var wasFull atomic.Bool
	measure := func() int64 {
		free := capacity - filesBytes(filepath.Join(dir, "log")) - filesBytes(filepath.Join(dir, "state"))
		wasFull.CompareAndSwap(false, free < setReserve/4)
		return free
	}
	n := startWith(t, dir, server.Hooks{DiskFree: measure, Disk: measuredFS{vfs.Default, measure}}, uncompressed,
		func(c *config.Config) { c.Limits.DiskReserve, c.Partitions = setReserve, 2 })
	n.publish("acme/api", "secret", "Waystation-Packet-Id", "p")
	sent := 0
	for content := make([]byte, 512<<10); measure() > setReserve+8<<20; sent++ {
		rand.Read(content) // the state compresses its tables
		n.publish(fmt.Sprint("acme/r", sent%8), string(content))
	}
	if code, out := n.eraseCommand("acme/api", "p", "--wait", "3m"); code != 0 {
		t.Fatalf("exit code %d: %s", code, out)
	}
	testkit.Equal(t, "the disk was full", wasFull.Load(), false)
	n.workAll(sent)
}

// measuredFS shows the stores the same free space as the node.
type measuredFS struct {
	vfs.FS
	free func() int64
}

func (f measuredFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: uint64(max(f.free(), 0)), TotalBytes: 1 << 30}, nil
}

func filesBytes(dir string) (bytes int64) {
	files, _ := os.ReadDir(dir) // it may not exist yet
	for _, f := range files {
		if info, err := f.Info(); err == nil { // else it has just gone
			bytes += info.Size()
		}
	}
	return bytes
}

// Free space is measured and reported with a delay, in which a fast sender could use up the reserve.
func TestFastSenderIsSlowedDownAboveTheReserve(t *testing.T) {
	t.Parallel()
	var disk setDisk
	n := disk.start(t, func(c *config.Config) { c.Limits.DiskReserve = 256 << 10 })
	disk.shrinkTo(n, 256<<10+1)
	var packets []string
	for i := range 8 {
		packets = append(packets, fmt.Sprintf(`{"repo_id":"acme/r%d","packet_id":"a","text":%q}`, i, strings.Repeat("x", 64<<10)))
	}
	send := func(round int) string {
		body := strings.ReplaceAll(strings.Join(packets, ","), `"a"`, fmt.Sprintf(`"%d"`, round))
		_, answer := n.request("POST", "/v1/packets", `{"packets":[`+body+`]}`, "Content-Type", "application/json")
		return string(answer)
	}
	round := 0
	await(t, "a refusal", func() bool { round++; return strings.Contains(send(round), "publishing is slowed down") })
	await(t, "receipts for packets that each exceed the allowance", func() bool { return strings.Count(send(round), `"receipt"`) == len(packets) })
}

// Senders hear about full disks while a new leader cannot commit its first entry, and while there is no leader.
func TestFullDisksAreNotReportedAsNoLeader(t *testing.T) {
	t.Parallel()
	var disk setDisk
	first := disk.start(t)
	nodes := map[string]*node{"test": first, "second": disk.start(t, joining(first, "second")), "third": disk.start(t, joining(first, "third"))}
	first.awaitCopies(3)
	disk.free.Store(noFree)
	await(t, "full disks", func() bool {
		return first.state("test") == "disk full" && first.state("second") == "disk full" && first.state("third") == "disk full"
	})
	leader := first.leader(0)
	var stopOrder []string // the leader first
	for name := range nodes {
		if first.member(name).GetId() == leader {
			stopOrder = slices.Insert(stopOrder, 0, name)
		} else {
			stopOrder = append(stopOrder, name)
		}
	}
	for _, name := range stopOrder[:2] {
		nodes[name].stop()
		delete(nodes, name)
		disk.letWork(t)
		for _, n := range nodes {
			await(t, "a refusal over HTTP", func() bool {
				var f errorResponse
				return n.http("POST", "/v1/repos/acme/api/packets", "x", &f) == http.StatusTooManyRequests && strings.Contains(f.Error.Message, "disk")
			})
			await(t, "a refusal over gRPC", func() bool {
				_, err := n.rpc.Publish(t.Context(), &waystationv1.PublishRequest{Packet: &waystationv1.CodePacket{RepoId: "acme/api", Content: []byte("x")}})
				return err != nil && strings.Contains(err.Error(), "disk")
			})
		}
	}
}
