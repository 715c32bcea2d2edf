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
	// process, if set, handles a packet and decides its outcome. By default every packet is done.
	process func(d *client.Delivery) error
	// foreign counts the packets of other senders that the test's consumer group received.
	foreign atomic.Int64
	// refused counts the settlements that were not accepted.
	refused failureCount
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
	}
	if seen.OldToken != 0 && w.probe.due(now) && w.probe.settleWithOldToken(ctx, d, seen.OldToken) {
		w.verifier.StaleAccepted(repo)
	}
	if w.process != nil {
		return w.process(d)
	}
	return nil
}

// onSettled is the client's OnSettled hook.
func (w *workerHandler) onSettled(repoID string, number, token uint64, err error, at time.Time) {
	if err != nil {
		w.refused.record(fmt.Errorf("%s sequence %d: %w", repoID, number, err))
		return
	}
	if repo, ok := w.names.index[repoID]; ok {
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
