package server

import (
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

func TestStoppingASupersededPacketLeavesTheRunningPacketBeforeIt(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		c := team{fixture: nodes[0]}
		c.do("POST /v1/groups", `{"name":"g","newest_by":"kind","stop_superseded":true}`, nil)
		c.send("r", 1, "Waystation-Kind", "running")
		c.send("r", 1, "Waystation-Kind", "other")
		w := openMortalWorker(c.fixture)
		defer w.die()
		running := w.running()[:1]
		c.send("r", 1, "Waystation-Kind", "other")
		testkit.Equal(t, "packets that were delivered again", len(w.running()), 0)
		w.finish(t, running)
		next := w.running()
		testkit.Equal(t, "packets, and the first one's sequence", []uint64{uint64(len(next)), next[0].GetSequence()}, []uint64{1, 3})
	})
}
