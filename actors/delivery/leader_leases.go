package delivery

import (
	"maps"
	"time"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// laneKey names a lane of a partition.
type laneKey struct {
	group repository.GroupID
	repo  string
}

// loadLeases runs at the start of a term. It adopts the open leases from the applied state, and
// gives each its full length again, because renewals are not in the log. inheritedTime has the
// exceptions. loadLeases then opens the groups' windows. It returns false if the term ended first.
func (pl *partitionLeader) loadLeases(term uint64, stop <-chan struct{}) bool {
	var open []repository.Lease
	byID := map[repository.GroupID]repository.GroupConfig{}
	var times map[laneKey]*repository.PacketTimes
	for {
		open = open[:0]
		clear(byID)
		err := pl.partition.View(func(m *repository.View) error {
			err := m.Leases(func(x repository.Lease) bool {
				open = append(open, x)
				return true
			})
			for i := range open {
				if c, ok := m.GroupByID(open[i].Group); ok {
					byID[c.ID] = c
				}
			}
			if err == nil {
				times, err = storedTimes(m, open)
			}
			return err
		})
		if err == nil {
			break
		}
		pl.service.log.Error("load leases", "partition", pl.partition.ID(), "error", err)
		select {
		case <-stop:
			return false
		case <-pl.service.Stopping():
			return false
		case <-time.After(refuse.RetrySoon):
		}
	}
	pl.mu.Lock()
	former := maps.Clone(pl.leases)
	pl.mu.Unlock()
	leases := make(map[laneKey]*openLease, len(open))
	var holds leaseHolds
	for i := range open {
		if l := pl.adoptLease(&open[i], byID, former, &holds); l != nil {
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
	now := pl.service.mono()
	for _, l := range leases {
		l.markResumed(now)
		pl.startDeadlineLocked(l, now+l.inheritedTime())
		pl.inheritTimesLocked(l, times[l.key()], now)
		pl.watchInheritedLocked(l, now)
		l.mu.Lock()
		l.promisedMs = min(l.promisedMs, l.wallEndMs())
		l.mu.Unlock()
	}
	revoked := pl.earlyRevocations
	pl.earlyRevocations = nil
	pl.mu.Unlock()
	pl.postRevocations(revoked)
	holds.confirm()
	for key, l := range former {
		if leases[key] != l {
			l.end(nil)
		}
	}
	for _, g := range pl.service.allGroups() {
		g.limiter.recheck() // this node's share of the limit has grown
		if g.hasWorkers() {
			pl.ensureWindow(g)
		}
	}
	return true
}

// adoptLease attaches a stored lease to its worker's session. It reuses this node's record from an earlier term if the token and the
// packets are the same. Otherwise it creates a new record, and all unsettled packets are delivered again.
func (pl *partitionLeader) adoptLease(x *repository.Lease, groups map[repository.GroupID]repository.GroupConfig, former map[laneKey]*openLease, holds *leaseHolds) *openLease {
	var res repository.GrantResult
	var outlet uint32
	err := pl.partition.View(func(m *repository.View) (err error) {
		if outlet, err = m.LeaseOutlet(x.Group, nocopy.Bytes(x.Repo)); err == nil {
			_, err = m.OpenGrant(x.Group, nocopy.Bytes(x.Repo), &res)
		}
		return err
	})
	cfg, ok := groups[x.Group]
	switch {
	case err != nil:
		pl.service.log.Error("load lease", "partition", pl.partition.ID(), "repository", x.Repo, "group", x.Group, "error", err)
		return nil
	case !ok || res.Code != repository.OK || res.Token != x.Token || len(res.Packets) == 0:
		return nil
	}
	g, err := pl.service.groupFor(cfg)
	if err != nil {
		return nil
	}
	if l := former[laneKey{x.Group, x.Repo}]; l != nil && l.token == x.Token && res.ReturnedFrom == 0 && l.canResume(res.Packets) {
		l.storedEndMs, l.renewedMs, l.leftMs, l.leftLoggedAt = res.EndMs, res.RenewedMs, res.LeftMs, 0
		l.runUntil(pl.service.mono() + l.inheritedTime())
		l.resume(res.Packets[0].Seq, outlet, holds)
		return l
	}
	s := g.acquireSession(x.Session, true)
	if s == nil {
		return nil
	}
	defer s.unref()
	l := newLease(s, pl, x.Repo, x.LeaseMs, &res)
	l.runUntil(pl.service.mono() + l.inheritedTime())
	l.redelivered, l.outlet = true, outlet
	l.batch.MarkInherited()
	returned := l.batch.MarkReturned(res.ReturnedFrom)
	l.promisedMs = l.wallEndMs()
	s.mu.Lock()
	s.linkLease(l)
	s.credit.Hold(len(res.Packets) - returned)
	holds.add(l, nil)
	s.mu.Unlock()
	return l
}

// suspendAdopted suspends the leases that were adopted for a term that has already ended. They are
// kept for the next term.
func (pl *partitionLeader) suspendAdopted(leases map[laneKey]*openLease) {
	for _, l := range leases {
		l.suspend(refuse.NotLeader)
	}
	pl.mu.Lock()
	defer pl.mu.Unlock()
	maps.Copy(pl.leases, leases)
}

// registerLease starts the deadline of a lease that was granted in term. It returns false if that
// term has ended; the next leader then loads the lease itself.
func (pl *partitionLeader) registerLease(l *openLease, term uint64) bool {
	pl.mu.Lock()
	if pl.term != term || !pl.serving {
		pl.mu.Unlock()
		return false
	}
	key := l.key()
	if old := pl.leases[key]; old != nil {
		pl.deadlines.Remove(&old.deadline) // old has ended, but its session has not processed that yet
	}
	pl.leases[key] = l
	earliest := pl.startDeadlineLocked(l, pl.service.mono()+l.length())
	pl.mu.Unlock()
	if earliest {
		pl.wake()
	}
	return true
}

// startDeadlineLocked sets a lease's first deadline in this term, and reports whether it is the earliest. The caller holds pl.mu.
func (pl *partitionLeader) startDeadlineLocked(l *openLease, end time.Duration) (earliest bool) {
	if l.times = nil; l.storedEndMs != 0 {
		l.setEnd(end)
	}
	return pl.deadlines.Set(&l.deadline, l.runUntil(end))
}

// isOpenLocked reports whether the lease may still be renewed. A revoked lease stays in pl.leases until its
// session has processed the revocation. The caller holds pl.mu.
func (pl *partitionLeader) isOpenLocked(l *openLease) bool {
	return pl.serving && pl.leases[l.key()] == l && !l.expiring && pl.revoked[l.key()].token != l.token
}

// findLease returns the lane's lease or nil. The lease is current only if serving is true.
func (pl *partitionLeader) findLease(g repository.GroupID, repo string) (l *openLease, serving bool) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	return pl.leases[laneKey{g, repo}], pl.serving
}

// extendLease restarts the deadline after a settlement, which shows that the worker is alive. Only a
// redelivery promises the new time to the worker. A lease with a stored end is not extended, and may end earlier.
func (pl *partitionLeader) extendLease(l *openLease, arrived time.Duration) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	switch {
	case !pl.isOpenLocked(l):
	case l.times != nil:
		pl.shortenLocked(l)
	default:
		pl.deadlines.Set(&l.deadline, l.restart(pl.service.mono()))
		if l.leftLoggedAt < arrived { // otherwise the log may give the next leader less time
			l.settledEnd.Store(int64(arrived + l.length()))
		}
	}
}

// expireLeases proposes the end of each lease whose deadline has passed. It returns when to call it
// again, no later than the argument next.
func (pl *partitionLeader) expireLeases(next time.Duration) time.Duration {
	cb := pl.service.newBatch()
	defer cb.submit()
	pl.mu.Lock()
	defer pl.mu.Unlock()
	if !pl.serving {
		return next
	}
	now := pl.service.mono()
	for {
		d, ok := pl.deadlines.Due(now)
		if !ok {
			if at, ok := pl.deadlines.Next(); ok {
				next = min(next, at)
			}
			return next
		}
		if l := d.Value; l.times.IsSeparate() {
			pl.expireInRoundLocked(l)
		} else {
			cb.settles = append(cb.settles, pl.beginExpiryLocked(l))
		}
	}
}

// beginExpiryLocked returns the expiry of a lease that has left pl.deadlines. The caller holds pl.mu.
func (pl *partitionLeader) beginExpiryLocked(l *openLease) *settleOp {
	l.expiring = true
	op := pl.service.newSettleOp()
	op.l, op.s, op.leader, op.expire = l, l.s, pl, true
	op.arrivals.add(pl.service.mono())
	op.cmd = l.expiry()
	l.s.refs.Add(1)
	return op
}

// retryExpiry schedules another attempt after an expiry command was not applied.
func (pl *partitionLeader) retryExpiry(l *openLease) {
	pl.mu.Lock()
	l.expiring = false
	again := pl.serving && pl.leases[l.key()] == l
	if again { // if a new term has begun meanwhile, the lease may have a later end
		pl.deadlines.Set(&l.deadline, max(pl.service.mono()+refuse.RetrySoon, time.Duration(l.expiresAt.Load())))
	}
	pl.mu.Unlock()
	if again {
		pl.wake()
	}
}

// removeLease removes a lease that ended.
func (pl *partitionLeader) removeLease(l *openLease) {
	pl.mu.Lock()
	if pl.leases[l.key()] == l {
		delete(pl.leases, l.key())
	}
	pl.deadlines.Remove(&l.deadline)
	b := pl.borrowers[l.s.g.id]
	pl.mu.Unlock()
	if b != nil && b.inForce.Load() { // the end of the lease may have freed share of the group's limits
		b.wake()
	}
}
