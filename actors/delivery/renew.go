package delivery

import (
	"context"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// renewRequest is the renewal of one lease.
type renewRequest struct {
	call      *renewCall
	index     int
	lane      laneKey
	token     repository.Token
	l         *openLease // nil if the lease had ended when the renewal arrived
	arrivedMs int64      // wall clock; the promised time counts from here

	hasLength bool
	length    time.Duration
	seq       repository.Seq
	separate  bool            // the packet returns at its own time: see renew_separate.go
	refusal   *refuse.Refusal // set on arrival, or when its round begins
	logged    *loggedRenewal  // nil: the lease has no stored end
}

type renewCall struct{ done func([]RenewReply) }

// Renew extends leases of a group, whichever session holds them, and returns a reply for each. It
// blocks until a majority has confirmed this leader, or until ctx ends.
func (d *Service) Renew(ctx context.Context, group string, list []LeaseRef) ([]RenewReply, error) {
	g, err := d.activeGroup(group)
	if err != nil {
		return nil, err
	}
	parts := make(chan []RenewReply, len(list))
	g.renew(list, func(part []RenewReply) { parts <- part })
	out := make([]RenewReply, len(list))
	if err := awaitReplies(ctx, d, parts, nil, out, func(x *RenewReply) int { return x.Index }); err != nil {
		return nil, err
	}
	return out, nil
}

// renew queues renewals. The lease token alone authorises a renewal.
func (g *consumerGroup) renew(list []LeaseRef, done func([]RenewReply)) {
	call := &renewCall{done: done}
	now := time.Now().UnixMilli()
	var refused []RenewReply
	for i := range list {
		x := &list[i]
		if refusal := g.service.leaderOf(x.Repo).queueRenewal(g.id, x, renewRequest{call: call, index: i, arrivedMs: now}); refusal != nil {
			refused = append(refused, RenewReply{Index: i, Repo: x.Repo, Token: x.Token, Refusal: refusal})
		}
	}
	for i := range list { // only now, so that the call's renewals share an entry
		if list[i].LeaseMs != nil {
			g.service.leaderOf(list[i].Repo).hurryRenewals()
		}
	}
	if len(refused) > 0 {
		done(refused)
	}
}

func (pl *partitionLeader) queueRenewal(g repository.GroupID, x *LeaseRef, r renewRequest) *refuse.Refusal {
	if refusal := x.check(); refusal != nil {
		return refusal
	}
	if x.LeaseMs != nil {
		r.hasLength, r.length, r.seq = true, time.Duration(*x.LeaseMs)*time.Millisecond, x.Seq
		r.separate = x.Seq != 0 && isInFIFOQueue(x.Repo)
	}
	r.lane, r.token = laneKey{g, x.Repo}, x.Token
	pl.mu.Lock()
	if !pl.serving {
		pl.mu.Unlock()
		return pl.notServingRefusal()
	}
	if l := pl.leases[r.lane]; l != nil && l.token == x.Token && !l.expiring {
		if r.l = l; x.Received {
			l.waiveConfirmation()
		}
	} else if !r.separate {
		r.refusal = pl.staleRefusalLocked(r.lane, x.Token) // needs a round too, because a newer leader may know the lease
	}
	first := len(pl.queuedRenewals) == 0
	pl.queuedRenewals = append(pl.queuedRenewals, r)
	pl.mu.Unlock()
	if r.l != nil {
		r.l.s.recordMessageTime()
	}
	if first && !r.hasLength {
		pl.wake()
	}
	return nil
}

// hurryRenewals starts the next round as early as possible.
func (pl *partitionLeader) hurryRenewals() {
	pl.mu.Lock()
	if len(pl.queuedRenewals) > 0 {
		pl.nextRoundAt = 0
	}
	pl.mu.Unlock()
	pl.wake()
}

const (
	// renewEvery is the minimum time between two renewal rounds of a partition, unless a renewal has a length.
	renewEvery = 50 * time.Millisecond
	// maxRoundRenewals limits the size of a round's entry.
	maxRoundRenewals = 4096
)

// runRenewals answers finished renewals, and starts a new round if one is due. Most renewals are not written to the log:
// one read barrier confirms all renewals that arrived before the barrier started. If a lease is long or has a stored end, an entry
// replaces the barrier (renew_logged.go). The argument is the time at which the caller plans to call runRenewals again.
// The result is that time, or an earlier time if a round is due sooner.
func (pl *partitionLeader) runRenewals(next time.Duration) time.Duration {
	pl.mu.Lock()
	answered, failed := pl.confirmedRenewals, pl.failedRenewals
	pl.confirmedRenewals, pl.failedRenewals = nil, nil
	waiting := len(pl.queuedRenewals) > 0 && len(pl.roundRenewals) == 0
	pl.mu.Unlock()
	answerRenewals(answered, pl.applyRenewal) // first, because the next round may change the same leases
	answerRenewals(failed, func(*renewRequest) (int64, *refuse.Refusal) { return 0, refuse.NotLeader })
	if !waiting {
		return next
	}
	return pl.beginRound(next)
}

// beginRound starts a round for the queued renewals, if it is due. Its argument and result are those of runRenewals.
func (pl *partitionLeader) beginRound(next time.Duration) time.Duration {
	pl.mu.Lock()
	now := pl.service.mono()
	if now < pl.nextRoundAt {
		defer pl.mu.Unlock()
		return min(next, pl.nextRoundAt)
	}
	if all := pl.queuedRenewals; len(all) > maxRoundRenewals {
		pl.roundRenewals, pl.queuedRenewals = all[:maxRoundRenewals], all[maxRoundRenewals:]
	} else {
		pl.roundRenewals, pl.queuedRenewals, pl.nextRoundAt = all, nil, now+renewEvery
	}
	number, term, logged := pl.roundNumber, pl.term, pl.moveEndsLocked(pl.roundRenewals, now)
	pl.mu.Unlock()
	if len(logged) > 0 {
		pl.logRound(number, term, logged)
	} else {
		pl.partition.Barrier(func(err error) { pl.finishRound(number, err) })
	}
	return next
}

// finishRound is the callback of a round's barrier or entry. It may arrive after the term has ended and the
// round was refused. It is then ignored, because newer renewals need a barrier that started after
// them.
func (pl *partitionLeader) finishRound(number uint64, err error) {
	pl.mu.Lock()
	if pl.roundNumber != number {
		pl.mu.Unlock()
		return
	}
	if err == nil {
		pl.confirmedRenewals = append(pl.confirmedRenewals, pl.roundRenewals...)
	} else {
		pl.failedRenewals = append(pl.failedRenewals, pl.roundRenewals...)
	}
	pl.roundRenewals = nil
	pl.roundNumber++
	pl.mu.Unlock()
	pl.wake()
}

// applyRenewal restarts the lease's deadline from now. The time that is promised to the worker
// counts from the renewal's arrival, so it ends first.
func (pl *partitionLeader) applyRenewal(r *renewRequest) (expiresMs int64, refusal *refuse.Refusal) {
	switch {
	case r.refusal != nil:
		return 0, r.refusal
	case r.call == timeLeftCall:
		pl.noteTimeLeftLogged(r.l)
		return 0, nil
	case r.logged != nil && r.l == nil:
		return pl.answerHidden(r)
	case r.logged != nil:
		return r.logged.answer()
	}
	l := r.l
	pl.mu.Lock()
	if !pl.isOpenLocked(l) {
		defer pl.mu.Unlock()
		return 0, pl.endedRefusalLocked(l)
	}
	pl.deadlines.Set(&l.deadline, l.restart(pl.service.mono()))
	l.leftMs = 0
	pl.mu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.promisedMs = max(l.promisedMs, r.arrivedMs+int64(l.leaseMs))
	return l.promisedMs, nil
}

// answerRenewals sends consecutive replies to the same call together.
func answerRenewals(list []renewRequest, decide func(*renewRequest) (int64, *refuse.Refusal)) {
	for i := 0; i < len(list); {
		n := 1
		for i+n < len(list) && list[i+n].call == list[i].call {
			n++
		}
		out := make([]RenewReply, n)
		for j := range out {
			r := &list[i+j]
			expires, refusal := decide(r)
			out[j] = RenewReply{Index: r.index, Repo: r.lane.repo, Token: r.token, ExpiresMs: expires, Refusal: refusal}
		}
		list[i].call.done(out)
		i += n
	}
}
