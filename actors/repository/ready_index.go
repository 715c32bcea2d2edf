package repository

import (
	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// A lane is in the ready index exactly if it has waiting packets and is not leased, blocked or
// being parked. A lane that waits for a walk leaves the index when it is next touched. The index is
// written once per entry, for the lanes that the entry touched. So a lane that one entry settles and
// grants again never appears in it.

// updateReadyIndex updates the lane's records in the ready index. A record moves only when the lane
// becomes ready at a priority or stops being ready, so a ready lane keeps its place in the queue.
func (m *Machine) updateReadyIndex(g *state.Group, r *state.Repo, l *state.Lane) error {
	var want [Priorities]int64
	if l.Token == 0 && len(g.MarksFor(r, l)) == 0 {
		var err error
		if want, err = m.state.ReadyTimes(g, r, l); err != nil {
			return err
		}
	}
	oldTakeover, newTakeover := int64(0), int64(0) // when a higher priority takes over
	for k := range Priority(Priorities) {
		old, at := l.ReadyIndexMs[k], want[k]
		if l.ReindexAtMs != 0 && at != 0 && at <= m.state.LogTimeMs {
			at = min(l.ReindexAtMs, m.state.LogTimeMs)
		}
		keeps := old != 0 && at != 0 && (old == at || l.ReindexAtMs == 0 && max(old, at) <= m.state.LogTimeMs)
		if keeps {
			at = old
		}
		if old != 0 && !keeps {
			m.eff.delete(m.state.Keys.Ready(g.Cfg.ID, k, old, r.ID))
		}
		if at != 0 && (!keeps || oldTakeover != newTakeover || l.Relabelled) {
			m.vbuf = record.AppendReadyValue(m.vbuf[:0], newTakeover, l.Tenant)
			m.eff.setOrInsert(keeps, m.state.Keys.Ready(g.Cfg.ID, k, at, r.ID), m.vbuf)
			g.ReadyFloors[k] = min(g.ReadyFloors[k], at)
		}
		if at != 0 && (!keeps || l.Granted || l.Relabelled) {
			m.emitLaneEvent(g, r, l, k, at)
		}
		if at >= m.state.LogTimeMs+LongDelayMs && r.Priorities[k].Delayed > 0 && r.Priorities[k].Count > r.Priorities[k].Delayed {
			m.state.NoteSuspect(g.Cfg.ID, r.ID, state.LastingSuspect)
		}
		if old != 0 {
			oldTakeover = old
		}
		if at != 0 {
			newTakeover = at
		}
		l.Dirty = l.Dirty || old != at
		l.ReadyIndexMs[k] = at
	}
	l.ReindexAtMs, l.Granted, l.Relabelled = 0, false, false
	return nil
}

// relabelLane makes the entry rewrite the lane's records in the ready index, and notify the leader. The lane keeps its place.
func (m *Machine) relabelLane(g *state.Group, r *state.Repo, l *state.Lane) {
	l.Relabelled = true
	m.touchLane(g, r, l)
}

// noteTenant records the tenant that an accepted packet's metadata names in the group's lane.
func (m *Machine) noteTenant(g *state.Group, r *state.Repo, p *commandPacket) error {
	if !g.Cfg.HasTenantMetadata() {
		return nil
	}
	tenant := g.Cfg.NamedTenant(p.fields)
	if len(tenant) == 0 {
		return nil
	}
	l, err := m.state.LoadLane(g, r)
	if err == nil && l.Tenant != string(tenant) {
		if !m.state.Replays(legacy.NoTenantMarks) {
			l.Naming = m.namingOf(g, r, l)
		}
		l.Tenant, l.Dirty = string(tenant), true
		m.relabelLane(g, r, l)
	}
	return err
}

// namingOf returns the record that keeps a lane in the same scopes when this entry changes its tenant.
func (m *Machine) namingOf(g *state.Group, r *state.Repo, l *state.Lane) *record.TenantNaming {
	naming := &record.TenantNaming{Index: m.index}
	for _, x := range g.MarksFor(r, l) {
		if x.Scope.Tenant != "" {
			naming.Purges = append(naming.Purges, x.Scope.Request)
		}
	}
	return naming
}

// emitLaneEvent notifies the leader that a lane is ready now or at a later time.
func (m *Machine) emitLaneEvent(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, at int64) {
	event := LaneEvent{Group: g.Cfg.ID, Repo: r.ID, Priority: priority, IndexMs: at, Tenant: l.Tenant}
	event.Matched, event.Promoted = l.MatchesVariant(g), g.Promoted.Index(r.ID) >= 0
	if at > m.state.LogTimeMs {
		event.ReadyMs = at
	}
	m.eff.Results.Lanes = append(m.eff.Results.Lanes, event)
}
