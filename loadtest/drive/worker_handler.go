package drive

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/verify"
)

// workerHandler reports deliveries and the results of settlements to the verifier. All workers
// share it.
type workerHandler struct {
	verifier        *verify.Verifier
	names           *runNames
	clock           clock
	deliveryLatency *latencyMeter
	probe           *staleTokenProbe
	// onFirstDelivery, if set, is called for each packet's first delivery. process, if set, handles
	// a packet and decides its outcome; by default every packet is done.
	onFirstDelivery func(repo int, due, latency time.Duration)
	process         func(ctx context.Context, repo int, d *client.Delivery) error
	// wasFailure, if set, reports whether an accepted settlement reported a failure, which leaves
	// the packet unsettled. It is called once per settlement.
	wasFailure func(repo int, number, token uint64) bool
	// foreign counts the packets of other senders that the test's consumer group received.
	foreign atomic.Int64
	// redelivered counts repeated deliveries. charged counts the deliveries whose attempt number is above 1.
	redelivered, charged atomic.Int64
	// refused counts the settlements that were not accepted. lastRefusal is the latest reason.
	refused     atomic.Int64
	lastRefusal atomic.Pointer[string]
}

// handle is the client.Handler.
func (w *workerHandler) handle(ctx context.Context, d *client.Delivery) error {
	if d.RepoID == w.names.openingRepo {
		return nil
	}
	now := w.clock.now()
	what, repo, index := w.names.identify(d.RepoID, d.Content, d.Metadata)
	switch what {
	case foreignPacket:
		w.foreign.Add(1)
		return nil
	case corruptPacket:
		w.verifier.Corrupt(repo)
		return nil
	}
	seen := w.verifier.Deliver(repo, verify.Delivery{
		Index: index, Number: d.Sequence, Token: d.LeaseToken, Priority: uint8(d.Priority), At: verify.TickOf(now),
	})
	if seen.First {
		w.deliveryLatency.record(repo, now-seen.Took, seen.Took)
		if w.onFirstDelivery != nil {
			w.onFirstDelivery(repo, now-seen.Took, seen.Took)
		}
	} else {
		w.redelivered.Add(1)
	}
	if d.Attempt > 1 {
		w.charged.Add(1)
	}
	if seen.OldToken != 0 && w.probe.due(now) && w.probe.settleWithOldToken(ctx, d, seen.OldToken) {
		w.verifier.StaleAccepted(repo)
	}
	if w.process != nil {
		return w.process(ctx, repo, d)
	}
	return nil
}

// onSettled is the client's OnSettled hook.
func (w *workerHandler) onSettled(repoID string, number, token uint64, err error, at time.Time) {
	if err != nil {
		w.refused.Add(1)
		text := fmt.Sprintf("%s sequence %d: %v", repoID, number, err)
		w.lastRefusal.Store(&text)
		return
	}
	if repo, ok := w.names.index[repoID]; ok && (w.wasFailure == nil || !w.wasFailure(repo, number, token)) {
		w.verifier.Settle(repo, number, token, w.clock.tickAt(at))
	}
}

// recordDeadLetters reports all dead letters of the consumer group to the verifier.
func (w *workerHandler) recordDeadLetters(ctx context.Context, c *client.Client) error {
	for d, err := range c.AllDeadLetters(ctx, client.DeadLetterQuery{Group: w.names.group, Limit: 1000}) {
		if err != nil && client.ErrorCode(err) != client.CodeNotFound {
			return err
		}
		if repo, ok := w.names.index[d.RepoID]; ok {
			w.verifier.Dead(repo, d.Sequence)
		}
	}
	return nil
}
