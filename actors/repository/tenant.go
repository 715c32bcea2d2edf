package repository

import (
	"cmp"
	"fmt"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/decode"
)

// A tenant's hold and pause are stored in its tally, in every partition. A settlement starts or ends a hold in its own partition, and the
// leader then copies the hold to the others.

// TenantAction says what a TenantChange does.
type TenantAction uint8

// The actions. They are stored in the log: never renumber.
const (
	CopyHold     TenantAction = 1 // merge another partition's copy of the hold
	PauseTenant  TenantAction = 2
	ResumeTenant TenantAction = 3 // end the pause and the hold
	ResetTenant  TenantAction = 4 // forget what the windows of the tenant's limits have counted
)

// TenantChange changes one tenant of a group in a partition.
type TenantChange struct {
	Group  GroupID
	Tenant string
	Action TenantAction
	Hold   TenantHold // for CopyHold
}

// AddTenantChange adds a command that holds, pauses, resumes or resets a tenant.
func (e *EntryBuilder) AddTenantChange(x *TenantChange) {
	e.add(cmdChangeTenant, record.AppendBytes(record.AppendUvarints(nil, uint64(x.Group), uint64(x.Action), uint64(x.Hold.AtMs), uint64(x.Hold.UntilMs)), x.Tenant))
}

func (m *Machine) applyTenantChange(body []byte) error {
	d := decode.New(body)
	g, action := m.state.Group(GroupID(d.Uvarint())), TenantAction(d.UvarintUpTo(uint64(ResetTenant)))
	hold, tenant := TenantHold{AtMs: int64(d.Uvarint()), UntilMs: int64(d.Uvarint())}, string(d.Bytes())
	if d.Err() != nil {
		return fmt.Errorf("decode change of a tenant: %w", d.Err())
	}
	if g == nil || !m.hasTenantHolds(g) {
		return nil
	}
	if err := m.openAccount(g); err != nil { // grants read tallies only in a group with an account
		return err
	}
	t, err := m.tenantTally(g, tenant)
	if err != nil {
		return err
	}
	switch action {
	case CopyHold:
		t.Hold.Merge(hold)
	case PauseTenant:
		t.Paused = true
	case ResumeTenant:
		t.Restraint = Restraint{Hold: m.nextHold(t.Hold, 0)}
	case ResetTenant:
		t.Meters = nil
	}
	m.storeTally(&t)
	return nil
}

func (m *Machine) hasTenantHolds(g *state.Group) bool {
	return g.Cfg.FairBy != "" && !m.state.Replays(legacy.NoTenantHolds)
}

// nextHold returns a copy that replaces the last one, even if that came from a partition whose log time is ahead.
func (m *Machine) nextHold(last TenantHold, untilMs int64) TenantHold {
	last.Merge(TenantHold{AtMs: max(m.state.LogTimeMs, last.AtMs+1), UntilMs: untilMs})
	return last
}

// updateTenantHold starts or ends a tenant's hold when one of its leases ends. charge may be nil.
func (m *Machine) updateTenantHold(g *state.Group, r *state.Repo, l *state.Lane, charge *record.Charge, s *Settle) error {
	charge = cmp.Or(charge, &record.Charge{})
	if finished := s.Kind == SettleDone || s.Kind == SettleDead; !s.HoldTenant && (!finished || charge.Tenant == "") {
		return nil
	}
	tenant, now := cmp.Or(charge.Tenant, g.Cfg.TenantOf(r.ID, l.Tenant)), m.state.LogTimeMs
	t, err := m.tenantTally(g, tenant)
	switch last := t.Hold; {
	case err != nil:
		return err
	case s.HoldTenant:
		failedAfterMs := int64(0)
		if last.Lasts(now) && charge.AtMs >= last.UntilMs {
			failedAfterMs = last.UntilMs - last.AtMs
		}
		t.Hold = m.nextHold(last, now+int64(holdLength(g, s.RetryAfterMs, failedAfterMs)))
	case last.Lasts(now) && now >= last.UntilMs:
		t.Hold = m.nextHold(last, 0)
	default:
		return nil
	}
	m.storeTally(&t)
	m.heldTenant = &TenantChange{Group: g.Cfg.ID, Tenant: tenant, Action: CopyHold, Hold: t.Hold}
	return nil
}
