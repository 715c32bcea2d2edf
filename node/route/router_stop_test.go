package route

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/refuse"
)

func TestStopAnswersPacketsAndWaitsForItsTasks(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		out, begin := c.offer(1), time.Now()
		c.r.spawn(func() { <-c.r.ctx.Done(); time.Sleep(5 * time.Second) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		equal(t, "the first Stop times out", errors.Is(c.r.Stop(ctx), context.DeadlineExceeded), true)
		equal(t, "forwarded packet", out.one(t).Refusal, refusedUnknown)
		equal(t, "later packet", c.offer(1).one(t).Refusal.Code, refuse.CodeUnavailable)
		equal(t, "a later task runs", c.r.spawn(func() {}), false)
		equal(t, "second Stop", c.r.Stop(t.Context()), nil)
		equal(t, "waited", time.Since(begin), 5*time.Second)
	})
}
