package route

import (
	"context"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
)

const (
	// maxPullDelay is how much of a lease may have passed when a pull hands it out.
	maxPullDelay = time.Second
	// lateRenewalWait is how long a pull waits for the renewal of an older lease.
	lateRenewalWait = time.Second
)

// renewLate restarts the leases that reach their worker late, so that it gets their whole length. It removes the packets whose
// leases have ended meanwhile, such as those from a leader that was frozen. A lease whose leader does not answer is handed out without a renewal,
// unless its whole length may have passed, as on a node that was frozen itself.
//
// The delay is the age of the pull's oldest lease at most. A redelivered lease is always late for an anonymous worker. A named worker may
// have received it before, and does not extend it by pulling again.
func (r *Router) renewLate(ctx context.Context, cfg *delivery.PullConfig, list []delivery.Delivery, delay time.Duration) []delivery.Delivery {
	var late []delivery.LeaseRef
	for i := range list {
		d := &list[i]
		if l := (delivery.LeaseRef{Repo: d.Repo, Token: d.Token}); (d.Redelivered && cfg.Anonymous || !d.Redelivered && delay > maxPullDelay) && !slices.Contains(late, l) {
			late = append(late, l)
		}
	}
	if len(late) == 0 {
		return list
	}
	ctx, cancel := context.WithTimeout(ctx, lateRenewalWait)
	defer cancel()
	replies, _ := r.Renew(ctx, cfg.Group, late) // after an error there may be no replies
	kept := list[:0]
	for _, d := range list {
		at := slices.IndexFunc(replies, func(x delivery.RenewReply) bool { return x.Token == d.Token && x.Repo == d.Repo })
		switch {
		case at >= 0 && replies[at].Refusal == nil:
			d.ExpiresMs = replies[at].ExpiresMs
		case at >= 0 && replies[at].Refusal.Code == refuse.CodeStaleLease, !d.Redelivered && delay > time.Duration(d.LeaseMs)*time.Millisecond:
			cfg.Handouts.Doubt()
			continue
		}
		kept = append(kept, d)
	}
	return kept
}

// delay returns how long ago the session asked for the earliest of the packets that it has received.
func (s *routedSession) delay() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.earliestAsk.IsZero() {
		return 0
	}
	return time.Since(s.earliestAsk)
}
