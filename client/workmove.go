package client

import (
	"errors"
	"time"
)

// If the worker closes its stream for one of these reasons, it keeps its packets and leases. It
// opens the next stream with the same worker id.
var (
	errBetterNode = errors.New("another node is nearer, or this one is not ready")
	errNoRenewal  = &Error{Code: CodeUnavailable, Message: "the node does not get a lease renewed: it may be cut off from the leader"}
)

// reopensAtOnce reports whether to open the next stream without a back-off, because the old
// stream's node has not failed.
func reopensAtOnce(err error) bool {
	return errors.Is(err, errDrained) || errors.Is(err, errBreakerDrained) || errors.Is(err, errDrainCanceled) || errors.Is(err, errBetterNode) ||
		errors.Is(err, errGroupCreated)
}

// renewalCheckInterval is how often unconfirmed renewals are checked, if there is another node to try.
const renewalCheckInterval = 500 * time.Millisecond

// isRenewing reports whether a lease waits for a renewal to be confirmed.
func (ld *leaseLedger) isRenewing() bool {
	for _, l := range ld.lanes {
		if len(l.renewalsSent) > 0 || l.refusedSince > 0 {
			return true
		}
	}
	return false
}

// renewalOverdue reports whether a lease's renewals have been refused for longer than the given timeout. For a
// short lease the timeout is reduced, so that another node can still renew the lease in time. A missing answer
// is not treated as a refusal, because the answer may only be queued behind deliveries.
func (ld *leaseLedger) renewalOverdue(now, patience time.Duration) bool {
	for _, l := range ld.lanes {
		if l.refusedSince > 0 && now-l.refusedSince >= max(min(patience, l.leaseDuration/4), patience/2) {
			return true
		}
	}
	return false
}
