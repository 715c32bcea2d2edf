package repository

import (
	"cmp"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// A hold stops a group's deliveries until UntilMs. Then one trial lease at a time is allowed. Each finished trial raises that number by one.
//
// Resuming a group increments Quota.Resumes in every partition. Each hold records the value of this counter at its
// start, and a higher value ends the hold. So a late or repeated message cannot restore a hold that has ended.

// startHold stops the group's deliveries in this partition for a time; the leader then notifies the other partitions. The hold's epoch is
// the log time, so that it is higher than that of any earlier hold, even one that this partition never heard of.
func (m *Machine) startHold(g *state.Group, forMs uint64) {
	last := g.Account.Loan.Hold
	epoch := max(last.Epoch+1, uint64(m.state.LogTimeMs))
	g.Account.Merge(Loan{Hold: Hold{Resumes: last.Resumes, Epoch: epoch, UntilMs: m.state.LogTimeMs + int64(forMs)}})
	m.touchGroup(g)
	m.eff.Results.Held = append(m.eff.Results.Held, g.Cfg.ID)
}

// lateTrialMs is the time after a group's hold from which a failed trial no longer lengthens the next hold. The group was idle, so its
// failure may belong to a new outage.
const lateTrialMs = minute

// isOutageTrial reports whether a lease is a trial in an outage that still lasts: no packet has finished since the group's latest hold.
func isOutageTrial(charge *record.Charge, h *Hold) bool {
	return charge.HoldEpoch != 0 && h.Answers == 0 && charge.AtMs < h.UntilMs+lateTrialMs
}

// heldWith returns the groups that a hold of g stops, including g. An outage's first hold stops all groups of a shared limit. Each of them
// then learns from its own trials whether the outage concerns it, so a group that keeps failing does not starve the others.
func (m *Machine) heldWith(g *state.Group, failedTrial bool) []*state.Group {
	if failedTrial && !m.state.Replays(legacy.SharedTrials) {
		return []*state.Group{g}
	}
	return g.PoolMembers()
}

// holdLength returns the length of a new hold. If a trial packet has failed, failedAfterMs is the length of the hold before that trial,
// and otherwise 0. Each hold is then a quarter longer. So trials become rarer, and a recovery is noticed within a quarter of the outage's length.
func holdLength(g *state.Group, askedMs uint64, failedAfterMs int64) uint64 {
	grown := min(uint64(max(failedAfterMs, 0))*5/4, g.Cfg.BackoffMaxMs)
	return min(max(cmp.Or(askedMs, g.Cfg.BackoffBaseMs), grown), maxRetryAfterMs)
}

// endResumedHold ends a hold that began before the group was last resumed.
func (m *Machine) endResumedHold(g *state.Group) {
	if g.Account != nil && !m.state.Replays(legacy.HoldDelaysPacket) {
		g.Account.Merge(Loan{Hold: Hold{Resumes: g.Cfg.Resumes}})
	}
}
