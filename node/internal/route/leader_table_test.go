package route

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

func TestLinkEndsWhenItsNodeMovesOrLeaves(t *testing.T) {
	for name, x := range map[string]struct {
		leader string
		others []Node
		addr   string // of the link afterwards
	}{
		"a leader moves":     {"b", []Node{{ID: "b", PeerAddr: "b:3", GRPCAddr: "b:2"}}, "b:3"},
		"another node moves": {"a", []Node{{ID: "b", PeerAddr: "b:3", GRPCAddr: "b:2"}}, ""},
		"it leaves":          {"a", nil, ""},
	} {
		withStubs(t, func(t *testing.T, c *stubCluster) {
			old, out := c.r.links["b"], c.offer(1)
			c.change(func() { c.leaders, c.others = []string{"a", x.leader, "a"}, x.others })
			testkit.Equal(t, name, testkit.Values(fired(old.stopped), out.one(t).Refusal), testkit.Values(true, refusedUnknown))
			addr := ""
			if l := c.r.links["b"]; l != nil {
				addr = l.node.PeerAddr
			}
			testkit.Equal(t, name, addr, x.addr)
		})
	}
}

// A frame that was routed with the previous table may still reach the former leader's link.
func TestPacketThatReachesAFormerLinkLateIsNotOvertaken(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		old := c.r.links["b"]
		c.lead("a", "a", "c")
		old.enqueue([]routedPacket{{raw: packetOf(c.repos[1]), partition: 1}}, &resultRecorder{}, nil)
		testkit.Equal(t, "refusal", c.offer(1).one(t).Refusal, refusedMoving)
		c.lead("a", "b", "c")
		testkit.Equal(t, "former links of a leader that is back", len(c.r.table.Load().targets[1].formerLinks), 0)
	})
}

func TestPacketsWaitForEveryFormerLeader(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		c.offer(1)
		c.lead("a", "c", "c")
		c.r.links["c"].enqueue([]routedPacket{{raw: packetOf(c.repos[1]), partition: 1}}, &resultRecorder{}, nil)
		c.lead("a", "a", "c")
		families, _ := c.metrics.Gather()
		testkit.Equal(t, "unanswered on both links", families[2].GetMetric()[0].GetGauge().GetValue(), 2)
		for _, former := range []*stubNode{c.b, c.c} {
			testkit.Equal(t, "refusal", c.offer(1).one(t).Refusal, refusedMoving)
			former.offered.one(t)(actors.PublishResult{Seq: 1})
			elapse(5 * time.Millisecond)
		}
		c.offer(1).expect(t, "refused after both have answered")
	})
}

// changingCluster elects b as the leader of partition 0 just after the router has read that leader.
type changingCluster struct {
	*stubCluster
	changed chan struct{}
}

func (c *changingCluster) Changed() <-chan struct{} { return c.changed }

func (c *changingCluster) Leader(p repository.PartitionID) (Leader, bool) {
	if p == 1 && c.leaders[0] != "b" {
		c.leaders[0] = "b"
		close(c.changed)
		c.changed = make(chan struct{})
	}
	return c.stubCluster.Leader(p)
}

func TestChangeDuringARebuildIsNotMissed(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		c.r.cluster = &changingCluster{c, make(chan struct{})}
		c.r.spawn(c.r.watchCluster)
		synctest.Wait()
		testkit.Equal(t, "leader", c.r.table.Load().targets[0].node, "b")
	})
}
