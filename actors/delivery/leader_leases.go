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

// registerLease makes a lease known that was granted in the given term. It answers
// false if the partition was led anew since, which has found the lease itself.
func (pl *partitionLeader) registerLease(l *openLease, term uint64) bool {
	pl.mu.Lock()
	if pl.term != term || !pl.serving {
		pl.mu.Unlock()
		return false
	}
	key := l.key()
	if old := pl.leases[key]; old != nil {
		pl.deadlines.Remove(&old.deadline) // ended: its session has yet to hear of it
	}
	pl.leases[key] = l
	earliest := pl.deadlines.Set(&l.deadline, l.restart(pl.d.mono()))
	pl.mu.Unlock()
	if earliest {
		pl.wake()
	}
	return true
}

// findLease returns the lane's lease, if this node leads the partition and knows one.
func (pl *partitionLeader) findLease(g repository.GroupID, repo string) (l *openLease, serving bool) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	return pl.leases[laneKey{g, repo}], pl.serving
}

// extendLease counts the lease from now on again, here: a settlement that took effect
// shows that the worker lives. What was promised to it stays.
func (pl *partitionLeader) extendLease(l *openLease) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	if pl.leases[l.key()] == l && !l.expiring {
		pl.deadlines.Set(&l.deadline, l.restart(pl.d.mono()))
	}
}

// expireLeases has the leases taken away whose time is up, and returns when to look
// again, at next at the latest.
func (pl *partitionLeader) expireLeases(next time.Duration) time.Duration {
	cb := pl.d.newBatch()
	defer cb.submit()
	pl.mu.Lock()
	defer pl.mu.Unlock()
	if !pl.serving {
		return next
	}
	now := pl.d.mono()
	for {
		d, ok := pl.deadlines.Due(now)
		if !ok {
			if at, ok := pl.deadlines.Next(); ok {
				next = min(next, at)
			}
			return next
		}
		l := d.Value
		l.expiring = true
		op := pl.d.newSettleOp()
		op.l, op.s, op.k, op.expire = l, l.s, pl, true
		op.cmd = repository.Settle{Group: l.s.g.id, Repo: nocopy.Bytes(l.repo), Token: l.token, Kind: l.expiryKind()}
		l.s.refs.Add(1)
		cb.settles = append(cb.settles, op)
	}
}

// retryExpiry gives a lease another while whose expiry was not decided.
func (pl *partitionLeader) retryExpiry(l *openLease) {
	pl.mu.Lock()
	l.expiring = false
	again := pl.serving && pl.leases[l.key()] == l
	if again {
		pl.deadlines.Set(&l.deadline, pl.d.mono()+refuse.RetrySoon)
	}
	pl.mu.Unlock()
	if again {
		pl.wake()
	}
}

// removeLease removes a lease that ended.
func (pl *partitionLeader) removeLease(l *openLease) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	if pl.leases[l.key()] == l {
		delete(pl.leases, l.key())
	}
	pl.deadlines.Remove(&l.deadline)
}
