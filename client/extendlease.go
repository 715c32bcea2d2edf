package client

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/waystation/waystation/internal/cadence"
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
	if err := w.c.requireLevel(ctx); err != nil {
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

// ConfirmLease returns nil if the lease is known to be valid. The worker checks that before it calls a handler. A
// handler that first waits for something else can check again before it starts its work: after the process was
// suspended, the handler may resume before its context ends.
//
// ConfirmLease normally returns at once, without a request. If the lease is in doubt, it blocks until the cluster has
// answered a renewal. It returns the cause of ctx if ctx has ended, and otherwise [ErrLeaseLost] if the lease has ended.
func (d *Delivery) ConfirmLease(ctx context.Context) error {
	w := d.worker
	if w == nil {
		return context.Cause(ctx)
	}
	for {
		w.mu.Lock()
		w.ledger.expireIfDue(w.observe(time.Now()))
		w.mu.Unlock()
		var doubtful bool
		err := w.withLease(d, func(l *leasedLane) { doubtful = l.awaitsRenewal })
		if err = cmp.Or(context.Cause(ctx), err); err != nil || !doubtful {
			return err
		}
		cadence.Sleep(ctx, minScanInterval)
	}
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
