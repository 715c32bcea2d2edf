package route

import (
	"testing"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
)

func TestPullDropsALeaseThatMayHaveExpiredOnItsWay(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		out, subs := c.pull(t.Context(), delivery.PullConfig{Group: "g", Max: 3, WaitMs: 20_000})
		subs[0].answer(1, false)
		subs[2].answer(3, false)
		elapse(3 * time.Second)
		c.b.replies.add([]delivery.RenewReply{{Refusal: refuse.NotLeader}})
		d := deliveryOf(c.repos[1], 1)
		d.LeaseMs = 2000
		subs[1].answer(3, false, d)
		for _, s := range subs {
			s.answer(3, false)
		}
		out.expect(t, "pulled", 0, nil)
	})
}
