package repository

import (
	"cmp"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/invariant"
)

// lane is a lane's stored record, plus fields that exist only in the cache.
type lane struct {
	record.Lane

	reindexAtMs int64 // if not 0, the next updateReadyIndex moves the ready lane to this time
	storedToken Token // the token in the lease table
	granted     bool  // a grant was applied to the lane, so the leader no longer lists the lane as ready
	unstored    bool  // it has no record, so its cursors are computed from the group's start
	byKind      bool  // its group filters by kind, so only taken packets wait
	dirty       bool
	touched     bool
	cachesRuns  bool // it was granted or read ahead since it was loaded, and keeps run caches
	runCaches   [Priorities]*runCache
}

// leaseCovers reports whether the packet is under the lane's lease.
func (l *lane) leaseCovers(priority Priority, seq Seq) bool {
	return l.Token != 0 && l.LeasePriority == priority && seq > l.Cursors[priority] && seq <= l.LeaseLast
}

// exemptionMs returns for how long the lane protects a packet from expiry and retention, or 0. A
// packet is protected while it is leased or blocks the lane.
func (l *lane) exemptionMs(priority Priority, seq Seq) int64 {
	switch {
	case l.leaseCovers(priority, seq):
		return second
	case l.BlockedSeq == seq && l.BlockedPriority == priority && seq != 0:
		return minute // it waits for an operator's decision
	}
	return 0
}

// isHalted reports whether the lane is blocked by a dead letter or is being parked. A halted lane
// cannot be granted.
func (l *lane) isHalted() bool { return l.BlockedSeq != 0 || l.ParkThrough != 0 }

// backoffEndMs returns the end of the lane's back-off. A back-off stops all priorities of the lane,
// because order is promised.
func (l *lane) backoffEndMs() (ms int64) {
	for k := range l.Heads {
		ms = max(ms, l.Heads[k].NotBeforeMs)
	}
	return ms
}

// backoffPriority returns the priority whose failure causes the current back-off.
func (l *lane) backoffPriority(now int64) (Priority, bool) {
	for k := range Priority(Priorities) {
		if at := l.Heads[k].NotBeforeMs; at > now && at == l.backoffEndMs() {
			return k, true
		}
	}
	return 0, false
}

// leaseholder returns the worker that holds the lane's lease. A worker without a name gets its
// session's name.
func (l *lane) leaseholder() Worker {
	if l.Worker == nil {
		return Worker{Name: l.Session}
	}
	return Worker{Name: cmp.Or(l.Worker.Name, l.Session), Version: l.Worker.Version}
}

// matchesVariant reports whether a packet of the lane has matched the variant's current epoch.
func (l *lane) matchesVariant(g *group) bool {
	return l.MatchedEpoch != 0 && l.MatchedEpoch == g.Cfg.Variant.Epoch
}

// hasWaiting reports whether the lane has unsettled packets of a priority.
func hasWaiting(r *repo, l *lane, priority Priority) bool {
	if l.byKind {
		return l.Taken[priority] > 0 || l.Redriven[priority] > 0
	}
	return r.Priorities[priority].Last > l.Cursors[priority] || l.Redriven[priority] > 0
}

// storeLateStartLanes stores the lanes of groups that start at the end or at a time. Call it before
// adding packets, so that the cursors stay below them.
func (m *Machine) storeLateStartLanes(r *repo) error {
	for _, g := range m.publishGroups.lateStart {
		l, err := m.loadLane(g, r)
		if err != nil {
			return err
		}
		l.dirty = l.dirty || l.unstored
	}
	return nil
}

// touchActiveLanes marks the repository's lanes in all active groups for reindexing after a
// publish.
func (m *Machine) touchActiveLanes(r *repo) error {
	for _, g := range m.publishGroups.active {
		l, err := m.loadLane(g, r)
		if err != nil {
			return err
		}
		if !l.unstored || l.dirty || g.isIndexed(r.id) { // otherwise the backfill will index it
			m.touchLane(g, r, l)
		}
	}
	return nil
}

func (m *Machine) storeLane(g *group, r *repo, l *lane) error {
	if l.unstored && !l.dirty {
		if err := m.initCursors(g, r, l); err != nil {
			return err
		}
	}
	l.touched = false
	if err := m.updateReadyIndex(g, r, l); err != nil {
		return err
	}
	if l.storedToken != l.Token {
		if l.Token != 0 && !invariant.Broken(invariant.LeasesLost) {
			m.vbuf = l.AppendLease(m.vbuf[:0])
			m.eff.setOrInsert(l.storedToken != 0, m.keys.Lease(g.Cfg.ID, r.id), m.vbuf)
		} else {
			m.eff.delete(m.keys.Lease(g.Cfg.ID, r.id))
		}
		l.storedToken, l.dirty = l.Token, true
	}
	if l.dirty {
		m.vbuf = l.Append(m.vbuf[:0])
		m.eff.set(m.keys.Lane(g.Cfg.ID, r.id), m.vbuf)
		l.dirty, l.unstored = false, false
	}
	return nil
}

// keepStart makes the current entry store the start cursors that initCursorsAtTime has found for a lane.
func (m *Machine) keepStart(g *group, r *repo, l *lane) {
	l.dirty = true
	m.touchLane(g, r, l)
}

// priorityTurns is the length of the cycle in which a lane's priorities take turns. If all three
// have packets, 16 of 21 grants are high, 4 normal and 1 low. A group shares its lanes among the
// priorities in the same ratio.
const priorityTurns = 21

// preferredPriority returns the priority that is served first for a given value of Lane.PriorityTurn.
func preferredPriority(turn byte) Priority {
	switch {
	case turn == priorityTurns-1:
		return PriorityLow
	case turn%5 == 4:
		return PriorityNormal
	}
	return PriorityHigh
}

// priorityOrder returns the order in which a grant tries the lane's priorities, and whether several priorities
// have packets. If inTurn is set, the priorities take turns at being first, so that a steady flow of high-priority
// packets cannot starve the low-priority packets.
func (l *lane) priorityOrder(r *repo, inTurn bool) (order [Priorities]Priority, mixed bool) {
	waiting := 0
	for priority := range Priority(Priorities) {
		if order[priority] = priority; hasWaiting(r, l, priority) {
			waiting++
		}
	}
	if mixed = waiting > 1; mixed && inTurn {
		for i := preferredPriority(l.PriorityTurn); i > 0; i-- {
			order[i], order[i-1] = order[i-1], order[i]
		}
	}
	return order, mixed
}

// advanceTurn counts a grant. A grant that was not in turn restarts the cycle.
func (l *lane) advanceTurn(inTurn bool) {
	if !inTurn {
		l.PriorityTurn = 0
		return
	}
	l.PriorityTurn = (l.PriorityTurn + 1) % priorityTurns
}
