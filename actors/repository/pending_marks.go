package repository

import (
	"math"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/invariant"
	"github.com/waystation/waystation/storage"
)

// A seek or a purge returns long before its background pass (its "walk") has reached every lane. Meanwhile, commands and queries treat
// every lane as if the walk had already reached it. Only the cursors are updated later, because moving them is unbounded work. Until the
// walk reaches a lane, these rules apply:
//
//   - The lane is not granted, so nothing new can start to depend on its cursors.
//   - freeLane ends a lease, block, parking or back-off that the walk would end later. A lease ends in the entry that
//     holds the seek or purge. The other states end at the first command that would act on them.
//   - AfterMarks decides whether a packet counts as waiting.
//   - A packet that a seek will queue again does not expire before the walk reaches it (see heldExemptionMs).
//
// A tenant's purge is the same mark with a TenantScope. None of these rules applies to the lanes outside it.

// skipIfMarked checks whether an unfinished seek or purge would skip the packet. If so, it records the packet as skipped, and returns true.
// Call it before a waiting packet leaves its lane for another reason.
func (m *Machine) skipIfMarked(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, p *record.Packet) bool {
	_, skipped := m.state.AfterMarks(g, r, l, priority, p, true)
	if skipped == 0 || m.state.Replays(legacy.LateMarks) {
		return false
	}
	m.storeSkipped(g, r, p, skipped)
	return true
}

// freeLane ends the lane's lease, block, parking or back-off now, if an unfinished seek or purge would end it later. Dead letters are kept.
func (m *Machine) freeLane(g *state.Group, r *state.Repo, l *state.Lane) error {
	for priority := range Priority(Priorities) {
		leased, blocked := l.Token != 0 && l.LeasePriority == priority, l.BlockedSeq != 0 && l.BlockedPriority == priority
		if !leased && !blocked && l.Heads[priority].Seq == 0 {
			continue
		}
		kind, err := m.state.RestartedBy(g, r, l, priority)
		if err != nil {
			return err
		}
		if kind == 0 {
			continue
		}
		if leased {
			if err := m.revokeLease(g, r, l, revokeCauseOf(kind), 0); err != nil {
				return err
			}
		}
		if blocked {
			l.BlockedSeq = 0
		}
		l.Heads[priority], l.Dirty = record.HeadAttempts{}, true
		m.touchLane(g, r, l)
	}
	if l.ParkThrough != 0 && m.state.SeekEndsParking(g, r) {
		m.endParking(g, r, l)
	}
	return nil
}

// loadFreedLane loads a lane, and ends any lease, block, parking or back-off that an unfinished seek or purge would end later.
func (m *Machine) loadFreedLane(g *state.Group, name []byte) (r *state.Repo, l *state.Lane, err error) {
	if r, l, err = m.state.LoadRepoLane(g, name); err != nil || !g.IsWalking() || invariant.Broken(invariant.MarkLeavesLane) {
		return r, l, err
	}
	return r, l, m.freeLane(g, r, l)
}

// freeLeasedLanes revokes the leases that a new seek or purge ends. This cannot wait until the background pass reaches each lane, because
// workers could renew the leases meanwhile. The work is bounded, because the workers' credit limits the number of leases.
func (m *Machine) freeLeasedLanes(g *state.Group) error {
	if err := m.storeTouched(); err != nil { // the scan must see the leases that this entry has granted
		return err
	}
	prefix := m.state.Keys.GroupPrefix(record.TableLease, g.Cfg.ID)
	keys, err := m.state.ListKeys(prefix, storage.PrefixEnd(prefix), math.MaxInt)
	for i := 0; i < len(keys) && err == nil; i++ {
		name, _, ok := record.SplitRepo(keys[i][len(prefix):])
		if !ok {
			return state.Corrupt(keys[i], "lease key")
		}
		_, _, err = m.loadFreedLane(g, name)
	}
	return err
}

// heldExemptionMs returns for how long an unfinished seek protects a packet from expiry and retention, or 0. If the packet expired before
// the seek has queued it again, the group would lose it without a dead letter.
func (m *Machine) heldExemptionMs(r *state.Repo, p *record.Packet) int64 {
	if p.AcceptedMs >= m.state.NamespaceOf(r).HeldFromMs(r) && !m.state.Replays(legacy.LateMarks) {
		return state.HeldRecheckMs
	}
	return 0
}
