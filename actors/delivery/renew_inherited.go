package delivery

import (
	"math"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

// A new leader does not know the last renewal of a short lease, so it gives the lease its whole length. The next leader must
// not do that again if the worker has been silent since. So a leader logs how much is left of each inherited lease, several times
// within its length. After that, it also logs the worker's next renewal, which restores the whole length.
//
// The log has a length here, and no end. So clocks do not matter, and the time without a leader does not count against the worker.

const (
	// takeoverGrace is the least time that a new leader leaves a lease, because the worker could neither
	// settle nor renew during the election.
	takeoverGrace = 5 * time.Second
	// takeoverMargin is added to a stored end, because two nodes' log times may differ slightly.
	takeoverMargin = time.Second
	// longLeaseGrace is takeoverGrace for a long lease. Its worker gets as much time to reconnect as one with the default lease.
	longLeaseGrace = 30 * time.Second
)

// inheritedTime returns how long a new leader lets a stored lease run. A long lease gets the rest of its time, plus the length of
// the longest other lease. That margin covers differences between clocks, and is the same after any number of elections. Time
// that the clocks have skipped does not count.
func (l *openLease) inheritedTime() time.Duration {
	switch {
	case l.storedEndMs != 0:
		return l.inheritedUntil(l.storedEndMs)
	case l.isLong:
		leftMs := l.renewedMs + int64(l.leaseMs) + repository.LongLeaseMs - l.leader.service.unsteppedNowMs()
		return min(max(time.Duration(leftMs)*time.Millisecond, longLeaseGrace), l.length())
	case l.leftMs != 0:
		return min(max(time.Duration(l.leftMs)*time.Millisecond, takeoverGrace), l.length())
	}
	return l.length()
}

// inheritedUntil returns how much time a new leader leaves until a stored log time.
func (l *openLease) inheritedUntil(endMs int64) time.Duration {
	left := time.Duration(endMs-l.leader.service.cfg.NowMs()) * time.Millisecond
	return max(left+takeoverMargin, min(l.length(), takeoverGrace))
}

// inheritedLease is a short lease, with the end that it got at the start of the term.
type inheritedLease struct {
	l   *openLease
	end time.Duration
}

// timeLeftCall marks a request that logs how much is left of its lease.
var timeLeftCall = &renewCall{done: func([]RenewReply) {}}

// watchInheritedLocked plans when to log the time that is left of a lease. The caller holds pl.mu.
func (pl *partitionLeader) watchInheritedLocked(l *openLease, now time.Duration) {
	if end := time.Duration(l.expiresAt.Load()); !l.isLong && l.times == nil && end-now > takeoverGrace {
		pl.inherited.Set(&lease.Deadline[inheritedLease]{Value: inheritedLease{l, end}}, now+l.length()/8)
	}
}

// queueTimesLeft queues the requests for the inherited leases that are due. Its argument and result are those of runRenewals.
func (pl *partitionLeader) queueTimesLeft(next time.Duration) time.Duration {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	var due []renewRequest
	now := pl.service.mono()
	for d, ok := pl.inherited.Due(now); ok; d, ok = pl.inherited.Due(now) {
		if l := d.Value.l; pl.isOpenLocked(l) && l.expiresAt.Load() == int64(d.Value.end) {
			due = append(due, renewRequest{call: timeLeftCall, l: l})
			pl.watchInheritedLocked(l, now)
		}
	}
	// These requests go first, so that a renewal in the same round is logged after them.
	pl.queuedRenewals = slices.Insert(pl.queuedRenewals, 0, due...)
	if at, ok := pl.inherited.Next(); ok {
		return min(next, at)
	}
	return next
}

// timeLeftCommand covers all renewals that have been answered, because a round begins only after those of the previous round
// are applied. The caller holds the leader's lock.
func (l *openLease) timeLeftCommand(now time.Duration) *loggedRenewal {
	l.leftMs, l.leftLoggedAt = max(lease.CeilMs(time.Duration(l.expiresAt.Load())-now), 1), math.MaxInt64
	return &loggedRenewal{cmd: repository.Renewal{Group: l.s.g.id, Repo: nocopy.Bytes(l.repo), Token: l.token, LeftMs: l.leftMs}}
}

func (pl *partitionLeader) noteTimeLeftLogged(l *openLease) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	l.leftLoggedAt = pl.service.mono()
}
