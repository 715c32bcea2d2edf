package delivery

import (
	"cmp"
	"time"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// A lease may have a stored end (repository.Renewal). Settlements do not extend such a lease, all its renewals are
// logged, and a new leader continues with the stored end. The times of single packets are only in openLease.times, so
// after a change of leader all packets have the lease's end. renew_separate.go has the exception.
//
// A round first changes the times in memory, and then logs the resulting ends. So a lease cannot expire while its
// renewal is being committed. If the entry fails, the times in memory stay changed, but nothing is promised. A partition has
// one round at a time, so the last end in the log always covers all answers.

// loggedRenewal is the command for one lease in a round. All of the round's requests for that lease share it.
type loggedRenewal struct {
	l      *openLease // nil unless the command stores the lease's end
	cmd    repository.Renewal
	expiry *settleOp // not nil if the command ends the lease
	out    repository.SettleOutcome
}

// moveEndsLocked applies the renewals of leases that have or get a stored end, and returns the commands to log. These include
// the renewals of long and inherited leases. The caller holds pl.mu.
func (pl *partitionLeader) moveEndsLocked(round []renewRequest, now time.Duration) (list []*loggedRenewal) {
	var ready []*loggedRenewal // these commands change no time in memory
	for i := range round {
		switch r := &round[i]; {
		case r.refusal != nil:
		case r.call == timeLeftCall:
			ready = append(ready, r.l.timeLeftCommand(now))
		case r.separate && (r.l == nil || !pl.isOpenLocked(r.l)):
			r.l, r.logged = nil, hiddenRenewal(r)
			ready = append(ready, r.logged)
		case r.hasLength || r.l.times != nil:
			r.refusal = pl.admitLoggedLocked(r)
		case r.l.isLong, r.l.leftMs != 0: // the entry replaces the barrier, and applyRenewal then restarts the lease as usual
			ready = append(ready, &loggedRenewal{cmd: repository.Renewal{Group: r.lane.group, Repo: nocopy.Bytes(r.lane.repo), Token: r.token, LeaseMs: repository.OwnLength}})
		}
	}
	byLease := map[*openLease]*loggedRenewal{}
	for i := range round {
		r := &round[i]
		if r.l == nil || r.l.times == nil || r.refusal != nil || r.call == timeLeftCall {
			continue
		}
		r.moveTimes(now)
		if r.logged = byLease[r.l]; r.logged == nil {
			r.logged = &loggedRenewal{l: r.l}
			byLease[r.l], list = r.logged, append(list, r.logged)
		}
	}
	for _, x := range list {
		pl.prepareLocked(x, now)
	}
	return append(list, ready...)
}

// admitLoggedLocked checks a renewal that must be logged, and makes sure that its lease has times. The caller holds pl.mu.
func (pl *partitionLeader) admitLoggedLocked(r *renewRequest) *refuse.Refusal {
	l := r.l
	if !pl.isOpenLocked(l) {
		return pl.endedRefusalLocked(l)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.seq != 0 && !l.batch.AwaitsSettlement(r.seq) {
		return refusedNotHeld
	}
	if l.times == nil {
		l.setEnd(time.Duration(l.expiresAt.Load()))
	}
	return nil
}

// endedRefusalLocked returns the refusal for a lease that is not open. The caller holds pl.mu.
func (pl *partitionLeader) endedRefusalLocked(l *openLease) *refuse.Refusal {
	if !pl.serving {
		return refuse.NotLeader
	}
	return pl.staleRefusalLocked(l.key(), l.token)
}

// setEnd marks the lease as having a stored end, and gives all its packets that time. The caller holds the leader's lock.
func (l *openLease) setEnd(at time.Duration) {
	l.times = new(lease.EndTimes)
	l.times.SetAll(at)
	l.settledEnd.Store(0)
}

// moveTimes applies the renewal to its lease's times. The caller holds the leader's lock.
func (r *renewRequest) moveTimes(now time.Duration) {
	switch l := r.l; {
	case r.call == endOnlyCall:
	case !r.hasLength:
		l.times.Extend(now + l.length())
	case r.seq == 0:
		l.times.SetAll(now + r.length)
	default:
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.times.Set(r.seq, now+r.length, l.batch.Open); r.separate {
			l.times.Separate()
		}
	}
}

// prepareLocked moves the lease's deadline, and builds the command. The caller holds pl.mu.
func (pl *partitionLeader) prepareLocked(x *loggedRenewal, now time.Duration) {
	l := x.l
	x.cmd = repository.Renewal{Group: l.s.g.id, Repo: nocopy.Bytes(l.repo), Token: l.token}
	x.cmd.LeaseMs = lease.CeilMs(pl.followTimesLocked(l) - now)
	if x.cmd.Times = l.times.Lengths(now); x.cmd.LeaseMs > 0 {
		return
	}
	pl.deadlines.Remove(&l.deadline)
	l.waiveConfirmation() // a receive of SQS with the visibility 0 ends its lease before it answers
	x.expiry = pl.beginExpiryLocked(l)
	x.expiry.requested, x.expiry.cmd.Kind = true, repository.SettleExpire
	x.cmd.Received, x.cmd.Unstarted = x.expiry.cmd.Failed, x.expiry.cmd.Unstarted
}

// followTimesLocked sets the lease's deadline from the times of its unsettled packets, and returns it. The caller holds pl.mu.
func (pl *partitionLeader) followTimesLocked(l *openLease) (end time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if end = l.times.End(l.batch.Open); int64(end) < l.expiresAt.Swap(int64(end)) {
		l.promisedMs = min(l.promisedMs, l.wallEndMs())
	}
	pl.deadlines.Set(&l.deadline, end)
	return end
}

// wallEndMs returns the lease's end on the wall clock.
func (l *openLease) wallEndMs() int64 {
	return time.Now().Add(time.Duration(l.expiresAt.Load()) - l.leader.service.mono()).UnixMilli()
}

// endOnlyCall marks a request that changes no time, and only logs its lease's end.
var endOnlyCall = &renewCall{done: func([]RenewReply) {}}

// shortenLocked follows a settlement. If the settled packets had the latest times, the lease now ends earlier. The next
// round logs that end, so that a new leader does not hold the other packets for too long. The caller holds pl.mu.
func (pl *partitionLeader) shortenLocked(l *openLease) {
	before := time.Duration(l.expiresAt.Load())
	if end := pl.followTimesLocked(l); end < before {
		if end > pl.service.mono() {
			pl.queuedRenewals = append(pl.queuedRenewals, renewRequest{call: endOnlyCall, l: l})
		}
		pl.wake()
	}
}

// logRound proposes the commands of a round in one entry.
func (pl *partitionLeader) logRound(number, term uint64, list []*loggedRenewal) {
	inTerm := false
	pl.partition.Command(func(e *repository.EntryBuilder) {
		pl.mu.Lock()
		inTerm = pl.term == term // otherwise another leader may have promised later ends meanwhile
		pl.mu.Unlock()
		for i := 0; i < len(list) && inTerm; i++ {
			e.AddRenewal(&list[i].cmd)
		}
	}, func(res *repository.Results, err error) {
		if !inTerm {
			err = cmp.Or(err, error(refuse.NotLeader))
		}
		for i, x := range list {
			if err == nil {
				x.out = res.Renewals[i]
			}
			if x.expiry != nil {
				x.expiry.done(x.out, err)
			}
		}
		if err == nil && len(res.Lanes) > 0 { // a pull that follows the answer must find the lanes of the ended leases
			pl.afterLanes = func() { pl.finishRound(number, nil) }
		} else {
			pl.finishRound(number, err)
		}
	})
}

// answer returns the reply to the command's renewals, once its entry is applied.
func (x *loggedRenewal) answer() (expiresMs int64, refusal *refuse.Refusal) {
	l := x.l
	// If the new time was short, the lease's expiry may have overtaken the command. The renewal has then had its effect.
	if x.out.Code != repository.OK && (x.expiry != nil || !l.isExpired(l.leader.service.mono())) {
		return 0, l.leader.staleRefusal(l.key(), l.token)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.promisedMs = l.wallEndMs()
	return l.promisedMs, nil
}
