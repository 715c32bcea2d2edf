package repository

import (
	"fmt"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/invariant"
)

func revokeCauseOf(k MarkKind) RevokeCause {
	if k == MarkPurge {
		return RevokedByPurge
	}
	return RevokedBySeek
}

// AddMark adds a command that seeks or purges a group, or purges one of its tenants. Later maintenance commands move the lanes.
func (e *EntryBuilder) AddMark(x *Mark) {
	body := x.Append(record.AppendUvarints(nil, uint64(x.Group), x.Request))
	if x.ResetsState {
		body = append(body, 1)
	}
	e.add(cmdMark, body)
}

// MaxPendingMarks is the maximum number of unfinished seeks and purges in one group. Apply ignores any further ones.
const MaxPendingMarks = 8

// applyMark stores a seek or a purge in the group's record.
func (m *Machine) applyMark(body []byte) error {
	d := decode.New(body)
	x := Mark{Group: GroupID(d.Uvarint()), Request: d.Uvarint()}
	if x.Decode(&d); x.Kind == record.MarkCompare {
		d.Fail()
	}
	if d.Err() != nil {
		return fmt.Errorf("decode mark: %w", d.Err())
	}
	g := m.state.Group(x.Group)
	if g == nil {
		return nil
	}
	if x.Scope.Tenant != "" {
		if g.Cfg.FairBy == "" || m.state.Replays(legacy.NoTenantMarks) {
			return nil
		}
		x.Scope.FairBy, x.Scope.Request, x.Scope.Counted = g.Cfg.FairBy, x.Request, min(x.Index, m.index-1)
	}
	if g.Walk == nil {
		g.Walk = &record.Walk{}
	}
	w := g.Walk
	if slices.Contains(w.Requests, x.Request) || state.CountMoves(w.Pending) >= MaxPendingMarks {
		return nil
	}
	w.Requests = append(w.Requests[max(len(w.Requests)-MaxPendingMarks+1, 0):], x.Request)
	w.Sought = w.Sought || x.Kind == MarkSeek
	m.startWalk(g, x)
	if x.Kind == MarkSeek && g.IsWalking() && !m.state.Replays(legacy.UnguardedLateDone) {
		w.SoughtIndex = m.index
	}
	m.touchGroup(g)
	m.eff.Results.changedGroups = append(m.eff.Results.changedGroups, g.Cfg.ID)
	if m.state.Replays(legacy.LateMarks) {
		return nil
	}
	m.restartGroupTTL(g)
	if d.Tag(1) && !m.state.Replays(legacy.NoState) { // a seek revokes all leases, so no worker keeps an old state
		m.resetGroups = append(m.resetGroups, g)
	}
	return m.freeLeasedLanes(g)
}

// restartGroupTTL restarts the group's time to live at each step of an unfinished seek. A lane is not delivered until the seek has reached
// it, so its packets could otherwise expire without a chance of delivery.
func (m *Machine) restartGroupTTL(g *state.Group) {
	if w := g.Walk; w.Sought && slices.ContainsFunc(w.Pending, func(x Mark) bool { return x.Kind == MarkSeek }) && !m.state.Replays(legacy.LateMarks) {
		w.SoughtMs = m.state.LogTimeMs
	}
}

// startWalk adds a mark to the pending ones, unless there is nothing to move. A mark never reaches
// into the future, so no packet that is published after it depends on when the walk arrives.
func (m *Machine) startWalk(g *state.Group, x Mark) {
	if g.Namespace.Counts.Retained == [Priorities]uint64{} && m.state.WaitingCounts(g) == [Priorities]uint64{} {
		return
	}
	if x.AtMs, x.Index = min(max(x.AtMs, 0), m.state.LogTimeMs), min(x.Index, m.index-1); x.Kind != MarkPurge {
		x.Index = m.index
	} else if invariant.Broken(invariant.PurgeUncounted) {
		x.Index = m.index - 1
	}
	if g.Walk == nil {
		g.Walk = &record.Walk{}
	}
	if !g.IsWalking() {
		g.Namespace.Selection.BeginWalking(g)
	}
	g.Walk.Pending = append(g.Walk.Pending, x)
	m.eff.Results.WalkStarted = true
	if x.Kind != record.MarkCompare {
		m.startCompare(g, x.Scope)
	}
}

// startFiltered starts a new group that has a filter. Its lanes without a record are at the end, and
// a seek moves them back to the group's start.
func (m *Machine) startFiltered(g *state.Group) {
	g.Backfill, g.StartCount, g.NotWaiting = nil, record.StartCount{}, [Priorities]uint64{}
	if c := &g.Cfg; c.Start == StartEarliest || c.Start == StartTime && c.StartMs <= m.state.LogTimeMs {
		m.startWalk(g, Mark{Kind: MarkSeek, AtMs: c.StartMs})
	}
}
