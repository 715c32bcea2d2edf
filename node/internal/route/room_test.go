package route

import (
	"testing"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

func TestWorkerThatDoesNotReadLeavesItsPacketsWithTheLeader(t *testing.T) {
	const packets, size = 40, 100 << 10
	c := newThreeNodes(t, func(c *testConfig) { c.route.DeliveryBytes, c.delivery.TakeBytes = 2*size, size })
	for i := range packets { // zeros, which are small between the nodes and large for the worker
		c.nodes[1].publish(t, wire.PacketFields{RepoID: c.repoIn(1, i), Content: make([]byte, size)})
	}
	w := c.worker(0, "w", packets)
	defer w.session.Close()
	await(t, "the first packets", func() bool { return w.take() > 0 })

	// The leader has a chance to send a packet with each answer.
	lease := []delivery.LeaseRef{{Repo: w.held[0].Repo, Token: w.held[0].Token}}
	for range 20 {
		answer := make(chan delivery.RenewReply, 1)
		w.session.Renew(lease, func(list []delivery.RenewReply) { answer <- list[0] })
		testkit.Equal(t, "refusal of a renewal", (<-answer).Refusal, nil)
	}
	if n := w.take(); n > 3 {
		t.Errorf("the entry node kept %d packets of %d bytes in its memory, with room for 2", n, size)
	}
	w.settle(packets)
	w.work(packets)
}
