package whole

import (
	"context"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
)

// A worker is cut off for twenty times its lease, while every node restarts. Its handler has extended the lease, so it
// continues, and no other worker gets the repository.
func TestExtendedLeaseLastsThroughAnOutage(t *testing.T) {
	withCluster(t, 3, config.Default().Seed, func(t *testing.T, c *cluster) {
		c.publish(1, "acme/long")
		extended, r := make(chan *client.Delivery), newHandlerLog(t)
		first := c.startWorker(0, "ci", func(ctx context.Context, d *client.Delivery) error {
			testkit.Equal(t, "too long", client.ErrorCode(d.ExtendLease(ctx, 13*time.Hour)), client.CodeInvalidArgument)
			testkit.Equal(t, "extend", d.ExtendLease(ctx, time.Hour), nil)
			testkit.Equal(t, "shorten", d.ExtendLease(ctx, 0), nil)
			extended <- d
			return r.handler("first", 5*time.Minute)(ctx, d)
		}, client.WithLease(10*time.Second))
		d := <-extended
		first.card.freeze(true)
		c.cutPower()
		second := c.startWorker(1, "ci", r.handler("second", 0))
		sleep(200 * time.Second)
		first.card.freeze(false)
		await(t, "the packet is done", func() bool { return r.total() > 0 })
		first.end()
		second.end()
		testkit.Equal(t, "handler calls", len(r.started), 1)
		testkit.Equal(t, "finished by the first worker", r.doneBy("first"), 1)
		testkit.IsError(t, "extend afterwards", d.ExtendLease(t.Context(), time.Hour), client.ErrLeaseLost)
	})
}
