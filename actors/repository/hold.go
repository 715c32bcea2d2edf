package repository

import (
	"bytes"
	"cmp"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/feature"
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
	if failedTrial && m.state.Has(feature.OwnTrials) {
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
	if g.Account != nil && m.state.Has(feature.ResumeEndsHold) {
		g.Account.Merge(Loan{Hold: Hold{Resumes: g.Cfg.Resumes}})
	}
}

// These constants limit the search for the packets that caused a hold. These packets were in flight together, so their delays
// end at most the time heldDelaySpanMs before the hold ends.
const heldDelaySpanMs, maxHeldDelays = 10 * minute, 1024

// dropHeldDelays runs when the partition reaches feature.ResumeEndsHold. Below that level, a worker's request to hold the group also delayed the
// packet itself. This function ends those delays, because the packets would otherwise keep waiting after a resume.
func (m *Machine) dropHeldDelays(g *state.Group) error {
	if g.Account == nil || g.Account.Loan.Hold.UntilMs <= m.state.LogTimeMs {
		return nil
	}
	if err := m.storeTouched(); err != nil { // the scan must see the settlements of this entry
		return err
	}
	untilMs := g.Account.Loan.Hold.UntilMs
	fromMs, prefix := max(untilMs-heldDelaySpanMs, m.state.LogTimeMs+int64(g.Cfg.BackoffMaxMs)), len(m.state.Keys.GroupPrefix(record.TableReady, g.Cfg.ID))
	for priority := Priority(0); priority < Priorities && fromMs <= untilMs; priority++ {
		keys, err := m.state.ListKeys(bytes.Clone(m.state.Keys.Ready(g.Cfg.ID, priority, fromMs, "")), bytes.Clone(m.state.Keys.Ready(g.Cfg.ID, priority, untilMs+1, "")), maxHeldDelays)
		if err != nil {
			return err
		}
		for _, key := range keys {
			name, ok := record.ReadyKeyRepo(key[prefix:])
			if !ok {
				return state.Corrupt(key, "ready index")
			}
			r, l, err := m.state.LoadRepoLane(g, name)
			if err != nil {
				return err
			}
			if at, ok := l.BackoffPriority(m.state.LogTimeMs); ok && int(l.Heads[at].Attempts) < len(l.Heads[at].Failures) { // the packet had an uncharged retry
				l.Heads[at].NotBeforeMs, l.Dirty = m.state.LogTimeMs, true
				m.touchLane(g, r, l)
			}
		}
	}
	return nil
}
