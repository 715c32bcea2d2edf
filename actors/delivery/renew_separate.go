package delivery

import (
	"time"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/fifoqueue"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// In a FIFO queue of SQS, the packets of a lease return separately once one of them has got a time of its own. Each round
// then logs all their times. The lease ends with its first unsettled packet, and Apply hides the packets that have time
// left (repository/renew_packet.go). Their renewals and settlements go straight to Apply.

func isInFIFOQueue(repo string) bool { return fifoqueue.Has(namespace.Plain(repo)) }

// expireInRoundLocked leaves the expiry of a lease to the next round. That round's command has the packets' times, and
// cannot overtake an earlier renewal. The caller holds pl.mu.
func (pl *partitionLeader) expireInRoundLocked(l *openLease) {
	pl.queuedRenewals, pl.nextRoundAt = append(pl.queuedRenewals, renewRequest{call: endOnlyCall, l: l}), 0
	pl.wake()
}

// storedTimes reads the packets' own times in the lanes of open leases.
func storedTimes(m *repository.View, open []repository.Lease) (times map[laneKey]*repository.PacketTimes, err error) {
	times = map[laneKey]*repository.PacketTimes{}
	for i := 0; i < len(open) && err == nil; i++ {
		if x := &open[i]; isInFIFOQueue(x.Repo) {
			times[laneKey{x.Group, x.Repo}], err = m.PacketTimes(x.Group, nocopy.Bytes(x.Repo))
		}
	}
	return times, err
}

// inheritTimesLocked gives the packets of an adopted lease their stored times. The caller holds pl.mu.
func (pl *partitionLeader) inheritTimesLocked(l *openLease, stored *repository.PacketTimes, now time.Duration) {
	if stored == nil || l.times == nil {
		return
	}
	l.mu.Lock()
	for seq := range l.batch.Open {
		if t := stored.Of(seq); t.Token == l.token {
			l.times.Set(seq, now+l.inheritedUntil(t.UntilMs), l.batch.Open)
			l.times.Separate()
		}
	}
	l.mu.Unlock()
	pl.followTimesLocked(l)
}

// hiddenRenewal returns the command for a packet whose lease has ended.
func hiddenRenewal(r *renewRequest) *loggedRenewal {
	return &loggedRenewal{cmd: repository.Renewal{
		Group: r.lane.group, Repo: nocopy.Bytes(r.lane.repo), Token: r.token, Hidden: r.seq, LeaseMs: lease.CeilMs(r.length),
	}}
}

func (pl *partitionLeader) answerHidden(r *renewRequest) (expiresMs int64, refusal *refuse.Refusal) {
	switch r.logged.out.Code {
	case repository.OK:
		return r.arrivedMs + r.length.Milliseconds(), nil
	case repository.Leased: // the lease's grant or its expiry is still in flight
		return 0, refuse.Loading
	}
	return 0, pl.staleRefusal(r.lane, r.token)
}
