package repository

import (
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/invariant"
)

// storeLateStartLanes stores the lanes of groups that start at the end or at a time. Call it before
// adding packets, so that the cursors stay below them.
func (m *Machine) storeLateStartLanes(r *state.Repo) error {
	for _, g := range m.publishGroups.lateStart {
		l, err := m.state.LoadLane(g, r)
		if err != nil {
			return err
		}
		l.Dirty = l.Dirty || l.Unstored
	}
	return nil
}

// touchActiveLanes marks the repository's lanes in all active groups for reindexing after a
// publish.
func (m *Machine) touchActiveLanes(r *state.Repo) error {
	for _, g := range m.publishGroups.active {
		l, err := m.state.LoadLane(g, r)
		if err != nil {
			return err
		}
		if !l.Unstored || l.Dirty || g.IsIndexed(r.ID) { // otherwise the backfill will index it
			m.touchLane(g, r, l)
		}
	}
	return nil
}

func (m *Machine) storeLane(g *state.Group, r *state.Repo, l *state.Lane) error {
	if l.Unstored && !l.Dirty {
		if err := m.state.InitCursors(g, r, l); err != nil {
			return err
		}
	}
	l.Touched = false
	if err := m.forgetExpedited(g, r, l); err != nil {
		return err
	}
	if l.Checkpoints != nil {
		if err := m.dropEndedCheckpoints(g, r, l); err != nil {
			return err
		}
	}
	if len(g.Cfg.TenantLimits) > 0 && l.Token == 0 && l.ReadyIndexMs != [Priorities]int64{} { // its tenant may wait for room for that packet
		m.eff.Results.Lanes = append(m.eff.Results.Lanes, LaneEvent{Group: g.Cfg.ID, Repo: r.ID, Changed: true})
	}
	if err := m.updateReadyIndex(g, r, l); err != nil {
		return err
	}
	if l.StoredToken != l.Token {
		if l.Token != 0 && !invariant.Broken(invariant.LeasesLost) {
			m.vbuf = l.AppendLease(m.vbuf[:0])
			m.eff.setOrInsert(l.StoredToken != 0, m.state.Keys.Lease(g.Cfg.ID, r.ID), m.vbuf)
		} else {
			m.eff.delete(m.state.Keys.Lease(g.Cfg.ID, r.ID))
		}
		l.StoredToken, l.Dirty = l.Token, true
	}
	if l.Dirty {
		m.vbuf = l.Append(m.vbuf[:0])
		m.eff.setOrInsert(!l.Unstored, m.state.Keys.Lane(g.Cfg.ID, r.ID), m.vbuf)
		l.Dirty, l.Unstored = false, false
	}
	return nil
}

// keepStart saves a lane's first cursors with the current entry, after they were computed from the group's start time.
func (m *Machine) keepStart(g *state.Group, r *state.Repo, l *state.Lane) {
	l.Dirty = true
	m.touchLane(g, r, l)
}
