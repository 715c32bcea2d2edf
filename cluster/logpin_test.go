package cluster_test

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/storage"
)

// While a snapshot is sent, the log grows far beyond its limit and the disk is full. The entries
// that the snapshot must still read are kept. Otherwise every snapshot would fail under load, and
// its receiver would never catch up.
func TestLogIsHeldForASnapshot(t *testing.T) {
	c := newTestCluster(t, smallLogs, func(cfg *cluster.Config) { cfg.HoldBytes, cfg.CacheBytes = 8<<10, 1<<10 }).growToThree()
	c.agree()
	disk := c.close(3)
	c.truncatePast(3)
	nodes := map[int]*testNode{1: c.nodes[1], 2: c.nodes[2]}
	var later atomic.Bool // a second snapshot, if any, covers the entries added during the first
	c.mesh.mu.Lock()
	c.mesh.sending = func(from int, send func() error) {
		if later.Swap(true) {
			_ = send()
			return
		}
		n := nodes[from]
		toy := n.toys[0]
		toy.mu.Lock()
		toy.settled = func(uint64) uint64 { return n.engine.Status(0).Applied }
		toy.mu.Unlock()
		for range 200 {
			n.wait(n.propose(0, toy.leading(), packet(1000, 1)))
			n.engine.ReclaimSpace()
		}
		if err := send(); errors.Is(err, storage.ErrCompacted) {
			t.Errorf("the log was cut under a snapshot: %v", err)
		}
	}
	c.mesh.mu.Unlock()
	n := c.open(3, disk, 33, false)
	eventually(t, "node 3 is back", func() bool { return n.engine.Status(0).First > c.lastOf[3]+1 })
	c.agree()
}
