package repository

import (
	"fmt"
	"math"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/invariant"
)

func revokeCauseOf(k MarkKind) RevokeCause {
	if k == MarkPurge {
		return RevokedByPurge
	}
	return RevokedBySeek
}

func skipCauseOf(k MarkKind) SkipCause {
	if k == MarkPurge {
		return SkippedByPurge
	}
	return SkippedBySeek
}

// AddMark adds a command that seeks or purges a group. Later maintenance commands move its lanes. It
// requires [LevelManaged].
func (e *EntryBuilder) AddMark(x *Mark) {
	e.add(cmdMark, x.Append(record.AppendUvarints(nil, uint64(x.Group), x.Request)))
}

// MaxPendingMarks limits a group's marks with unfinished walks. Apply ignores marks beyond this limit: see
// [View.HasMark].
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
	g := m.group(x.Group)
	if g == nil || !m.levelManaged() {
		return nil
	}
	if g.Walk == nil {
		g.Walk = &record.Walk{}
	}
	w := g.Walk
	if slices.Contains(w.Requests, x.Request) || countMoves(w.Pending) >= MaxPendingMarks {
		return nil
	}
	w.Requests = append(w.Requests[max(len(w.Requests)-MaxPendingMarks+1, 0):], x.Request)
	w.Sought = w.Sought || x.Kind == MarkSeek
	m.startWalk(g, x)
	m.touchGroup(g)
	m.eff.Results.changedGroups = append(m.eff.Results.changedGroups, g.Cfg.ID)
	if !m.levelInstantMarks() {
		return nil
	}
	m.restartGroupTTL(g)
	return m.freeLeasedLanes(g)
}

// restartGroupTTL restarts the group's time to live while a seek is pending. Every step of the walk calls it,
// because packets cannot be delivered until the walk reaches their lane.
func (m *Machine) restartGroupTTL(g *group) {
	if w := g.Walk; m.levelInstantMarks() && w.Sought && slices.ContainsFunc(w.Pending, func(x Mark) bool { return x.Kind == MarkSeek }) {
		w.SoughtMs = m.logTimeMs
	}
}

// startWalk adds a mark to the pending ones, unless there is nothing to move. A mark never reaches
// into the future, so no packet that is published after it depends on when the walk arrives.
func (m *Machine) startWalk(g *group, x Mark) {
	if g.ns.Counts.Retained == [Priorities]uint64{} && m.waitingCounts(g) == [Priorities]uint64{} {
		return
	}
	if x.AtMs, x.Index = min(max(x.AtMs, 0), m.logTimeMs), min(x.Index, m.index-1); x.Kind != MarkPurge {
		x.Index = m.index
	} else if invariant.Broken(invariant.PurgeUncounted) {
		x.Index = m.index - 1
	}
	if g.Walk == nil {
		g.Walk = &record.Walk{}
	}
	if !g.isWalking() {
		g.ns.selection.beginWalking(g)
	}
	g.Walk.Pending = append(g.Walk.Pending, x)
	m.eff.Results.WalkStarted = true
	if x.Kind != record.MarkCompare {
		m.startCompare(g)
	}
}

// startFiltered starts a new group that has a filter. Its lanes without a record are at the end, and
// a seek moves them back to the group's start.
func (m *Machine) startFiltered(g *group) {
	g.Backfill, g.StartCount, g.NotWaiting = nil, record.StartCount{}, [Priorities]uint64{}
	if c := &g.Cfg; c.Start == StartEarliest || c.Start == StartTime && c.StartMs <= m.logTimeMs {
		m.startWalk(g, Mark{Kind: MarkSeek, AtMs: c.StartMs})
	}
}

// isWalking reports whether the group has a mark that has not reached all repositories.
func (g *group) isWalking() bool { return g.Walk != nil && len(g.Walk.Pending) > 0 }

// marksFor returns the marks that have still to move the group's lane of a repository. Such a lane
// is not granted.
func (g *group) marksFor(repo string) []Mark {
	if !g.isWalking() {
		return nil
	}
	if w := g.Walk; repo < w.At || repo == w.At && w.Priority == Priorities {
		return w.Pending[1:]
	}
	return g.Walk.Pending
}

// willMove reports whether a pending seek or purge has not yet reached the group's lane of a repository.
func (g *group) willMove(repo string) bool { return countMoves(g.marksFor(repo)) > 0 }

// countMoves counts the seeks and purges.
func countMoves(marks []Mark) (n int) {
	for i := range marks {
		if marks[i].Kind != record.MarkCompare {
			n++
		}
	}
	return n
}

// willPass reports whether a pending seek or purge will remove a waiting packet from its lane. From
// LevelInstantMarks on, afterMarks is used instead.
func (g *group) willPass(repo string, p *record.Packet) bool {
	return slices.ContainsFunc(g.marksFor(repo), func(x Mark) bool { return x.Passes(p) })
}

// notHeld is the time from which packets are held if none are.
const notHeld = math.MaxInt64

// heldFromMs returns the earliest time to which a pending seek will move the group's lane.
func (g *group) heldFromMs(repo string) int64 {
	at := int64(notHeld)
	for _, x := range g.marksFor(repo) {
		if x.Kind == MarkSeek && g.takesRepo(repo) {
			at = min(at, x.AtMs)
		}
	}
	return at
}

// heldFromMs returns the time from which a repository's packets must stay stored, because a seek may
// make them wait again. A group's later marks do not hold the packets that its own walk passes:
// otherwise a seek would undo the purge before it.
func (ns *namespaceState) heldFromMs(r *repo) int64 {
	at := int64(notHeld)
	for _, g := range ns.selection.walking {
		if !g.Walk.Moving && !invariant.Broken(invariant.SeekNotHeld) {
			at = min(at, g.heldFromMs(r.id))
		}
	}
	return at
}
