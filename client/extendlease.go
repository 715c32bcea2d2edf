package client

import (
	"context"
	"fmt"
	"time"

	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const maxLease = 12 * time.Hour

// ExtendLease makes the lease last for at least length from now, up to 12 h, even without renewals. The handler then
// continues through an outage of that length, and no other worker gets the repository. If the worker dies, the
// repository waits until the time has passed.
//
// ExtendLease never shortens the lease. It blocks until the new end is durable, and retries until ctx ends. It returns
// [ErrLeaseLost] if the lease has ended. It is not safe for concurrent use.
func (d *Delivery) ExtendLease(ctx context.Context, length time.Duration) error {
	if length < 0 || length > maxLease {
		return invalidArgument("length", fmt.Sprintf("%v is not between 0 and %v", length, maxLease))
	}
	if d.worker == nil {
		return nil
	}
	return wrapf(d.worker.extendLease(ctx, d, length), "extend the lease of %s", d.RepoID)
}

func (w *worker) extendLease(ctx context.Context, d *Delivery, length time.Duration) error {
	length = max(length, d.lease).Truncate(time.Millisecond) // a shorter time could undo an ordinary renewal that is in flight
	until := w.now() + length - leaseMargin
	var lasts bool
	if err := w.withLease(d, func(l *leasedLane) { lasts = l.expiresAt >= until }); err != nil || lasts {
		return err
	}
	if err := w.c.requireLevel(ctx, &w.c.levels.queues, wire.LevelQueues, "ExtendLease", "update all nodes"); err != nil {
		return err
	}
	request := &waystationv1.RenewRequest{Group: w.cfg.group, Leases: []*waystationv1.LeaseRef{
		{RepoId: d.RepoID, LeaseToken: d.LeaseToken, LeaseMs: new(uint32(length.Milliseconds()))},
	}}
	renew := func(ctx context.Context, s waystationv1.WaystationClient) error {
		answer, err := s.Renew(ctx, request)
		if results := answer.GetResults(); len(results) > 0 && results[0].GetError() != nil {
			return errorFromProto(results[0].GetError())
		}
		return err
	}
	switch err := w.c.invokeUntil(ctx, renew, func() bool { return true }); {
	case ErrorCode(err) == CodeStaleLease:
		return ErrLeaseLost
	case err != nil:
		return err
	}
	return w.withLease(d, func(l *leasedLane) { l.expiresAt = max(l.expiresAt, until) })
}

// withLease calls f with d's lane, while it holds w.mu. It returns ErrLeaseLost if the worker no longer has d's lease.
func (w *worker) withLease(d *Delivery, f func(*leasedLane)) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	l := w.ledger.lanes[d.RepoID]
	if l == nil || l.isStale(d) {
		return ErrLeaseLost
	}
	f(l)
	return nil
}
