package cluster_test

import (
	"testing"
	"time"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/storage"
)

// A leader whose process has ended is replaced without waiting for the election timeout, which is
// very long here.
func TestGone(t *testing.T) {
	c := newTestCluster(t, func(cfg *cluster.Config) { cfg.ElectionTicks = int(time.Hour / cfg.Tick) }).growToThree()
	c.propose(100)
	c.agree()
	old, _ := c.leader()
	c.close(old)
	eventually(t, "another leader", func() bool {
		// Repeat: on a busy machine the old leader's last messages arrive late.
		for _, n := range c.nodes {
			n.engine.ReportExit(func(g storage.RaftGroupID, r storage.ReplicaID) bool { return g == 0 && nodeOf(r) == old })
		}
		now, _ := c.leading()
		return now != 0
	})
	c.propose(100)
}
