package server

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/diagnosis"
	peerv1 "github.com/waystation/waystation/messages/waystation/peer/v1"
)

// censusReuse is how long a census that timed out is reused, so that a frozen node does not delay every call.
const censusReuse = 5 * time.Second

// workerCensus asks all nodes for their workers. A partition's leader alone cannot tell an absent worker from one that
// pulled packets of another leader and is busy with them.
type workerCensus struct {
	node *node
	late atomic.Pointer[lateCensus]
}

type lateCensus struct {
	byGroup map[string][]diagnosis.Worker
	at      time.Time
}

// workers is delivery.Config.Workers. It blocks for reportLimit at most.
func (c *workerCensus) workers(ctx context.Context) map[string][]diagnosis.Worker {
	if last := c.late.Load(); last != nil && time.Since(last.at) < censusReuse {
		return last.byGroup
	}
	asking, cancel := context.WithTimeout(ctx, reportLimit)
	defer cancel()
	byGroup := map[string][]diagnosis.Worker{}
	for after := (&workerName{}); after != nil; {
		page := newRoll(time.Now())
		for _, a := range c.node.member.Workers(asking, &peerv1.WorkersRequest{AfterGroup: after.group, AfterName: after.name, Limit: mostWorkers}) {
			page.add("", a)
		}
		after = page.last
		for k, e := range page.all {
			if after != nil && k.compare(*after) > 0 {
				continue // it is on the next page, too
			}
			self := e.best.GetSelf()
			byGroup[k.group] = append(byGroup[k.group], diagnosis.Worker{
				ID: k.name, Variant: self.GetVariant(), Connected: e.best.GetConnected(), Held: int(e.held),
				Known: self != nil, HeartbeatMs: int64(self.GetHeartbeatMs()), SilentMs: e.heardMs,
			})
		}
	}
	if asking.Err() != nil && ctx.Err() == nil {
		c.late.Store(&lateCensus{byGroup, time.Now()})
	}
	return byGroup
}
