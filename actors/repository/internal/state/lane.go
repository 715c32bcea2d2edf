package state

import (
	"cmp"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
)

// Lane is a lane's stored record, plus fields that exist only in the cache.
type Lane struct {
	record.Lane

	ReindexAtMs int64        // if not 0, the next updateReadyIndex moves the ready lane to this time
	StoredToken record.Token // the token in the lease table
	Granted     bool         // a grant was applied to the lane, so the leader no longer lists the lane as ready
	Relabelled  bool         // its tenant or promotion has changed, so the ready index and the leader must learn that
	Unstored    bool         // it has no record, so its cursors are computed from the group's start
	ByKind      bool         // its group filters by kind, so only taken packets wait
	Dirty       bool
	Touched     bool
	CachesRuns  bool // it was granted or read ahead since it was loaded, and keeps run caches
	RunCaches   [record.Priorities]*RunCache
}

// LeaseCovers reports whether the packet is under the lane's lease.
func (l *Lane) LeaseCovers(priority record.Priority, seq record.Seq) bool {
	return l.Token != 0 && l.LeasePriority == priority && seq > l.Cursors[priority] && seq <= l.LeaseLast
}

// IsReturned reports whether the worker has given up a packet of the open lease, and keeps only earlier ones. Such a packet may leave the
// lane while the lease continues.
func (st *Partition) IsReturned(l *Lane, seq record.Seq) bool {
	return l.ReturnedFrom != 0 && seq >= l.ReturnedFrom && !st.Replays(legacy.UnstableReturns)
}

// IsInFlight reports whether the lane's worker may be processing a waiting packet. To remove such a packet, revoke the lease first.
func (st *Partition) IsInFlight(l *Lane, priority record.Priority, seq record.Seq) bool {
	return l.LeaseCovers(priority, seq) && !st.IsReturned(l, seq)
}

// ExemptionMs returns for how long the lane protects a packet from expiry and retention, or 0. A
// packet is protected while it is leased or blocks the lane.
func (l *Lane) ExemptionMs(priority record.Priority, seq record.Seq) int64 {
	switch {
	case l.LeaseCovers(priority, seq):
		return record.Second
	case l.BlockedSeq == seq && l.BlockedPriority == priority && seq != 0:
		return record.Minute // it waits for an operator's decision
	}
	return 0
}

// IsHalted reports whether the lane is blocked by a dead letter or is being parked. A halted lane
// cannot be granted.
func (l *Lane) IsHalted() bool { return l.BlockedSeq != 0 || l.ParkThrough != 0 }

// BackoffEndMs returns the end of the lane's back-off. A back-off stops all priorities of the lane,
// so that the packets stay in order.
func (l *Lane) BackoffEndMs() (ms int64) {
	for k := range l.Heads {
		ms = max(ms, l.Heads[k].NotBeforeMs)
	}
	return ms
}

// BackoffPriority returns the priority whose failure causes the current back-off.
func (l *Lane) BackoffPriority(now int64) (record.Priority, bool) {
	for k := range record.Priority(record.Priorities) {
		if at := l.Heads[k].NotBeforeMs; at > now && at == l.BackoffEndMs() {
			return k, true
		}
	}
	return 0, false
}

// Leaseholder returns the worker that holds the lane's lease. A worker without a name gets its
// session's name.
func (l *Lane) Leaseholder() record.Worker {
	if l.Worker == nil {
		return record.Worker{Name: l.Session}
	}
	return record.Worker{Name: cmp.Or(l.Worker.Name, l.Session), Version: l.Worker.Version}
}

// MatchesVariant reports whether a packet of the lane has had the metadata that selects the group's current variant, such as a canary.
func (l *Lane) MatchesVariant(g *Group) bool {
	return l.MatchedEpoch != 0 && l.MatchedEpoch == g.Cfg.Variant.Epoch
}

// HasWaiting reports whether the lane has unsettled packets of a priority.
func HasWaiting(r *Repo, l *Lane, priority record.Priority) bool {
	if l.ByKind {
		return l.Taken[priority] > 0 || l.Redriven[priority] > 0
	}
	return r.Priorities[priority].Last > l.Cursors[priority] || l.Redriven[priority] > 0
}

// PriorityTurns is the length of the cycle in which a lane's priorities take turns. If all three
// have packets, 16 of 21 grants are high, 4 normal and 1 low. A group shares its lanes among the
// priorities in the same ratio.
const PriorityTurns = 21

// preferredPriority returns the priority that goes first at a given position in a lane's cycle of grants.
func preferredPriority(turn byte) record.Priority {
	switch {
	case turn == PriorityTurns-1:
		return record.PriorityLow
	case turn%5 == 4:
		return record.PriorityNormal
	}
	return record.PriorityHigh
}

// PriorityOrder returns the order in which a grant tries the lane's priorities, and whether several priorities
// have packets. If inTurn is set, the priorities take turns at being first, so that a steady flow of high-priority
// packets cannot starve the low-priority packets.
func (l *Lane) PriorityOrder(r *Repo, inTurn bool) (order [record.Priorities]record.Priority, mixed bool) {
	waiting := 0
	for priority := range record.Priority(record.Priorities) {
		if order[priority] = priority; HasWaiting(r, l, priority) {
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

// AdvanceTurn advances the cycle in which the lane's priorities take turns. After a grant that ignored the cycle, the cycle restarts.
func (l *Lane) AdvanceTurn(inTurn bool) {
	if !inTurn {
		l.PriorityTurn = 0
		return
	}
	l.PriorityTurn = (l.PriorityTurn + 1) % PriorityTurns
}

// RedrivenInPlaceAt returns the log time at which a waiting packet was redriven in place. ok is false for all other packets.
func (l *Lane) RedrivenInPlaceAt(priority record.Priority, seq record.Seq) (atMs int64, ok bool) {
	x := l.InPlace[priority].After(seq - 1)
	return x.AtMs, x.Seq == seq && seq != 0
}

func (l *Lane) IsRedrivenInPlace(priority record.Priority, seq record.Seq) bool {
	_, ok := l.RedrivenInPlaceAt(priority, seq)
	return ok
}

// TTLExemptionMs returns for how long the lane protects a packet from its time to live, or 0.
func (l *Lane) TTLExemptionMs(priority record.Priority, seq record.Seq) int64 {
	if l.IsRedrivenInPlace(priority, seq) {
		return record.Minute
	}
	return l.ExemptionMs(priority, seq)
}

// RedrivenAtMs returns when a packet was last redriven.
func (l *Lane) RedrivenAtMs(priority record.Priority, x *record.Redriven) int64 {
	if atMs, ok := l.RedrivenInPlaceAt(priority, x.Seq); ok {
		return atMs
	}
	return x.AcceptedMs
}

func HasAnyWaiting(r *Repo, l *Lane) bool {
	for priority := range record.Priority(record.Priorities) {
		if HasWaiting(r, l, priority) {
			return true
		}
	}
	return false
}
