package repository

import (
	"bytes"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// replayRaise adapts the stored records when new settings end old rules. before has the previous settings.
func (m *Machine) replayRaise(before *Config) error {
	had := func(rule legacy.Rule) bool { return before.FeatureLevel < uint64(rule) }
	ends := func(rule legacy.Rule) bool { return had(rule) && !m.state.Replays(rule) }
	if ends(legacy.BlocksStay) {
		m.scheduleUnblocking()
	}
	if ends(legacy.NoAges) && !had(legacy.NoSuperseding) {
		if err := m.adaptHoldsAndValues(); err != nil {
			return err
		}
	}
	if ends(legacy.NoSpareBytes) {
		for _, id := range m.state.Overview.Limited {
			m.presumeSpare(m.state.Namespace(id))
		}
	}
	if ends(legacy.FixedDeadlines) && before.Version > 0 {
		m.retentionChanged()
	}
	return nil
}

// scheduleUnblocking creates the tasks that unblock the lanes which legacy.BlocksStay has left blocked.
func (m *Machine) scheduleUnblocking() {
	for _, g := range m.state.DefaultNamespace.Groups { // no other namespace exists at those levels
		if g.Cfg.OrderPolicy != OrderBlock && g.Dead > 0 {
			m.eff.set(m.state.Keys.Parking(g.Cfg.ID, ""), nil)
		}
	}
}

// unrecordedSeqs is assumed to exceed all sequences that legacy.ReusedSeqs has not recorded. An unordered repository uses one sequence
// for its packet, and one for each redrive and each packet that a settlement publishes.
const unrecordedSeqs = 1_000_000

// adaptHoldsAndValues adapts the records of levels 11 and 12 to the rules of level 13.
func (m *Machine) adaptHoldsAndValues() error {
	m.raiseForgottenSeq(state.SeqFloor(m.index) + unrecordedSeqs)
	for _, slot := range m.state.GroupSlots {
		g := m.state.Group(slot.ID)
		if err := m.dropHeldDelays(g); err != nil {
			return err
		}
		if m.state.Supersedes(g) {
			m.queueCompare(g, TenantScope{})
			m.touchGroup(g)
		}
	}
	return nil
}

// These constants limit the search for the packets that caused a hold. These packets were in flight together, so their delays
// end at most the time heldDelaySpanMs before the hold ends.
const heldDelaySpanMs, maxHeldDelays = 10 * minute, 1024

// dropHeldDelays ends the delays that legacy.HoldDelaysPacket has caused, because the packets would otherwise keep waiting after a resume.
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
