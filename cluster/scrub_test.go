package cluster_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/space"
)

// The first 8 bytes of an entry, which the toy stores, mark it as a secret or as an erase.
const (
	secretStamp = "SECRET.."
	eraseStamp  = "ERASE..."
	secretText  = "correct horse battery staple"
)

// erasingToy is a toy that never spills a secret, and reports its erases.
type erasingToy struct{ *toyMachine }

func newErasingToy(n *testNode) erasingToy {
	toy := newToy(0, n.state)
	toy.keep = func(index uint64) bool {
		v, err := n.state.Get(toy.key('e', index))
		return index%3 == 0 && (err != nil || string(v[20:28]) != secretStamp)
	}
	n.toys[0] = toy
	return erasingToy{toy}
}

func (t erasingToy) LastErase() (index uint64) {
	_ = t.state.Scan(t.key('e', 0), t.key('f', 0), func(k, v []byte) bool {
		if string(v[20:28]) == eraseStamp {
			index = binary.BigEndian.Uint64(k[5:])
		}
		return true
	})
	return index
}

// openErasing is open with an erasingToy.
func (c *testCluster) openErasing(k int, fs vfs.FS, changes ...configOption) *testNode {
	c.t.Helper()
	n := openStores(c.t, fs, append([]configOption{quickTicks, func(cfg *cluster.Config) { cfg.Transport = memTransport{c.mesh, k} }}, changes...)...)
	c.nodes[k] = n
	n.engine.Start()
	c.mesh.attach(k, n.engine)
	testkit.NoError(c.t, n.engine.JoinGroup(0, c.ids[k], newErasingToy(n)))
	return n
}

// newErasingCluster returns three voters that all have a secret in their logs, among other entries.
func newErasingCluster(t *testing.T, changes ...configOption) *testCluster {
	c := newTestCluster(t).growToThree()
	for k := 1; k <= 3; k++ {
		c.openErasing(k, c.close(k), changes...)
	}
	for range 3 {
		c.propose(1000)
	}
	c.proposeText(secretStamp + secretText)
	for k, n := range c.nodes {
		eventually(t, "the secret is on each disk", func() bool { return hasSecret(n.fs) })
		if err := c.nodes[k].engine.ConfirmScrub(7, 100, nil); err != nil {
			t.Fatalf("a group that the node never had: %v", err)
		}
	}
	return c
}

func (c *testCluster) proposeText(text string) (index uint64) {
	c.t.Helper()
	eventually(c.t, "a proposal", func() bool {
		k, term := c.leader()
		a := c.nodes[k].wait(c.nodes[k].propose(0, term, append(make([]byte, envelope.Size), text...)))
		index = a.index
		return a.err == nil
	})
	return index
}

func hasSecret(fs vfs.FS) bool {
	names, _ := fs.List("log")
	for _, name := range names {
		if f, err := fs.Open(fs.PathJoin("log", name)); err == nil {
			data, _ := io.ReadAll(f)
			if _ = f.Close(); bytes.Contains(data, []byte(secretText)) {
				return true
			}
		}
	}
	return false
}

func (c *testCluster) awaitScrub(k int, index uint64) {
	c.t.Helper()
	n := c.nodes[k]
	eventually(c.t, "the scrub is confirmed", func() bool { return n.engine.ConfirmScrub(0, index, n.toys[0]) == nil })
	if hasSecret(n.fs) {
		c.t.Fatalf("node %d confirms, but has the secret", k)
	}
}

func (c *testCluster) awaitPending(k int, index uint64, reason string) {
	c.t.Helper()
	n := c.nodes[k]
	eventually(c.t, reason, func() bool {
		pending, ok := errors.AsType[*cluster.ScrubPendingError](n.engine.ConfirmScrub(0, index, n.toys[0]))
		return ok && strings.Contains(pending.Reason, reason)
	})
}

func TestScrubDoesNotWaitForAnAbsentReplica(t *testing.T) {
	t.Parallel()
	c := newErasingCluster(t)
	away := c.close(3)
	index := c.proposeText(eraseStamp)
	c.awaitScrub(1, index)
	c.awaitScrub(2, index)
	if cached := c.nodes[1].engine.Status(0).CacheBytes; cached > int64(envelope.Size+len(eraseStamp)) {
		t.Errorf("%d bytes are cached, so the secret is still in memory", cached)
	}
	c.awaitPending(1, index+1000, "has not applied")

	n := c.openErasing(3, away)
	eventually(t, "the returning replica scrubs without a request", func() bool {
		return n.engine.Status(0).Applied >= index && n.engine.PendingScrubs() == 0
	})
	c.awaitScrub(3, index)
	c.agree()

	if n = c.openErasing(1, c.close(1)); n.engine.PendingScrubs() != 0 {
		t.Error("a restart repeats a finished scrub")
	}
}

// A replica that misses the truncation needs a snapshot, and so room for a second copy of its backlog.
func TestScrubOnAScarceDiskKeepsTheLogForAnAbsentReplica(t *testing.T) {
	t.Parallel()
	var free atomic.Int64
	free.Store(1 << 40)
	room := func(cfg *cluster.Config) { cfg.Room = cluster.RoomFor(space.Erase, free.Load) }
	c := newErasingCluster(t, room)
	for range 6 {
		c.proposeText(strings.Repeat("x", 1<<20))
	}
	away := c.close(3)
	free.Store(5 << 20)
	index := c.proposeText(eraseStamp)
	c.awaitPending(1, index, "a replica that is behind")
	c.awaitPending(2, index, "a replica that is behind") // one of the two is a follower, and may lead next
	free.Store(1 << 40)
	c.openErasing(3, away)
	for n := range 3 {
		c.awaitScrub(n+1, index)
	}
}

func TestScrubWaitsForDiskSpaceAndResumesAfterARestart(t *testing.T) {
	t.Parallel()
	var free atomic.Int64
	free.Store(1 << 40)
	room := func(cfg *cluster.Config) { cfg.Room = cluster.RoomFor(space.Erase, free.Load) }
	c := newErasingCluster(t, room)
	free.Store(0)
	index := c.proposeText(eraseStamp)
	c.awaitPending(1, index, storage.ErrNoRoom.Error())
	if n := c.nodes[1]; n.engine.PendingScrubs() != 1 || len(n.fatal) > 0 {
		t.Fatalf("%d scrubs are pending, %d fatal errors", n.engine.PendingScrubs(), len(n.fatal))
	}
	disk := c.close(1)
	free.Store(1 << 40)
	n := c.openErasing(1, disk)
	eventually(t, "the scrub resumes without a request", func() bool { return !hasSecret(n.fs) })
	c.awaitScrub(1, index)
	c.agree()
}

func TestRemovedReplicaIsScrubbedOnRequest(t *testing.T) {
	t.Parallel()
	for _, interrupted := range []bool{false, true} {
		c := newErasingCluster(t)
		n := c.nodes[3]
		if interrupted { // a crash right after the tombstone
			n = openStores(t, c.close(3))
			b := n.log.NewBatch()
			b.PutReplica(storage.ReplicaRecord{Group: 0, Replica: c.ids[3], State: storage.ReplicaTombstone})
			testkit.NoError(t, b.Commit(true))
			c.nodes[3] = n
			newErasingToy(n)
			n.engine.Start()
		} else if err := n.engine.RemoveGroup(0); err != nil {
			t.Fatal(err)
		}
		if !hasSecret(n.fs) {
			t.Fatal("the removal has left nothing to scrub")
		}
		c.awaitScrub(3, c.proposeText(eraseStamp))
		if err := n.engine.ConfirmScrub(0, 1<<50, n.toys[0]); err != nil {
			t.Errorf("a later erase: %v", err)
		}
	}
}

func TestQuarantinedReplicaConfirmsNoScrub(t *testing.T) {
	t.Parallel()
	c := newErasingCluster(t)
	c.nodes[3].engine.ReportDamage(storage.Damage{Group: 0, Err: storage.ErrCorrupt})
	index := c.proposeText(eraseStamp)
	c.awaitScrub(1, index)
	c.awaitPending(3, index, "has stopped")
}
