package delivery

import (
	"maps"
	"time"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// loadLeases finds the leases that are open in the replicated state, each as if it were
// renewed now, and opens the groups' windows. It answers false when the term
// ended first.
func (pl *partitionLeader) loadLeases(term uint64, stop <-chan struct{}) bool {
	var open []repository.Lease
	var groups []repository.GroupConfig
	for {
		open = open[:0]
		err := pl.p.View(func(m *repository.Machine) error {
			groups = m.Groups()
			return m.Leases(func(x repository.Lease) bool {
				open = append(open, x)
				return true
			})
		})
		if err == nil {
			break
		}
		pl.d.log.Error("load leases", "partition", pl.p.ID(), "error", err)
		select {
		case <-stop:
			return false
		case <-pl.d.stopping:
			return false
		case <-time.After(refuse.RetrySoon):
		}
	}
	byID := map[repository.GroupID]repository.GroupConfig{}
	for _, c := range groups {
		byID[c.ID] = c
	}
	pl.mu.Lock()
	former := maps.Clone(pl.leases)
	pl.mu.Unlock()
	leases := make(map[laneKey]*openLease, len(open))
	var again leaseHolds
	for i := range open {
		if l := pl.adoptLease(&open[i], byID, former, &again); l != nil {
			leases[l.key()] = l
		}
	}
	pl.mu.Lock()
	if pl.term != term {
		pl.mu.Unlock()
		pl.suspendAdopted(leases)
		return false
	}
	pl.leases, pl.serving = leases, true
	now := pl.d.mono()
	for _, l := range leases {
		pl.deadlines.Set(&l.deadline, l.restart(now))
	}
	pl.mu.Unlock()
	again.confirm()
	for key, l := range former {
		if leases[key] != l {
			l.end(nil)
		}
	}
	for _, g := range pl.d.allGroups() {
		g.limiter.recheck() // this node's part of the limit grew
		if g.hasWorkers() {
			pl.ensureWindow(g)
		}
	}
	return true
}

// adoptLease makes the lease of an open grant known to its session: the same as
// before if this node led before, else one whose packets are all handed out again.
func (pl *partitionLeader) adoptLease(x *repository.Lease, groups map[repository.GroupID]repository.GroupConfig, former map[laneKey]*openLease, again *leaseHolds) *openLease {
	var res repository.GrantResult
	err := pl.p.View(func(m *repository.Machine) error {
		_, err := m.OpenGrant(x.Group, nocopy.Bytes(x.Repo), &res)
		return err
	})
	cfg, ok := groups[x.Group]
	switch {
	case err != nil:
		pl.d.log.Error("load lease", "partition", pl.p.ID(), "repository", x.Repo, "group", x.Group, "error", err)
		return nil
	case !ok || res.Code != repository.OK || res.Token != x.Token || len(res.Items) == 0:
		return nil
	}
	g := pl.d.groupFor(cfg)
	if g == nil {
		return nil
	}
	if l := former[laneKey{x.Group, x.Repo}]; l != nil && l.token == x.Token {
		l.restart(pl.d.mono())
		l.resume(res.Items[0].Seq, again)
		return l
	}
	s := g.acquireSession(x.Session, true)
	if s == nil {
		return nil
	}
	defer s.unref()
	l := newLease(s, pl, x.Repo, x.LeaseMs, &res)
	l.restart(pl.d.mono())
	l.redelivered = true
	l.batch.Inherit()
	l.promisedMs = time.Now().UnixMilli() + int64(x.LeaseMs)
	s.mu.Lock()
	s.linkLease(l)
	s.credit.Hold(len(res.Items))
	again.add(l, nil)
	s.mu.Unlock()
	return l
}

// resume goes on with a lease that this node led before.
func (l *openLease) resume(first repository.Seq, again *leaseHolds) {
	l.s.mu.Lock()
	asking := l.s.onDemand.enabled
	l.s.mu.Unlock()
	l.mu.Lock()
	held := l.batch.Resume(first)
	l.redelivered = l.redelivered || asking // what was asked for was given back
	pending := l.batch.Pending() > 0
	l.mu.Unlock()
	s := l.s
	s.mu.Lock()
	s.credit.Hold(held)
	if pending {
		again.add(l, nil)
	}
	s.mu.Unlock()
}

// end forgets a lease that the replicated state does not hold any more. Its open
// settlements are answered with why, or as stale.
func (l *openLease) end(why *refuse.Refusal) {
	cb := l.k.d.newBatch()
	l.k.removeLease(l)
	l.mu.Lock()
	answers, held, unseen := l.batch.End(cb.finished[:0])
	cb.finished = answers
	cb.replyFinished(l, why)
	l.mu.Unlock()
	s := l.s
	s.mu.Lock()
	linked := s.unlinkLease(l)
	s.releaseCredit(l, held+unseen, unseen)
	s.mu.Unlock()
	cb.submit()
	if linked {
		s.unref()
	}
}

// suspend fails what is open of a lease, because this node leads no more.
func (l *openLease) suspend(why *refuse.Refusal) {
	cb := l.k.d.newBatch()
	l.mu.Lock()
	if l.batch.Flying() {
		why = refusedSettleUnknown // its entry may still be committed
	}
	answers, held, unseen := l.batch.Suspend(cb.finished[:0])
	cb.finished = answers
	cb.refuseFinished(l, why)
	l.mu.Unlock()
	s := l.s
	s.mu.Lock()
	l.clearHold()
	s.credit.Lose(held)
	s.releaseCredit(l, unseen, unseen)
	s.mu.Unlock()
	cb.submit()
}

// suspendAdopted forgets leases that were adopted in vain.
func (pl *partitionLeader) suspendAdopted(leases map[laneKey]*openLease) {
	for _, l := range leases {
		l.suspend(refuse.NotLeader)
	}
	pl.mu.Lock()
	defer pl.mu.Unlock()
	for key, l := range leases {
		pl.leases[key] = l
	}
}
