package repository

import (
	"fmt"
	"slices"

	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
)

// This file models ended waits and promotions.

type modelExpedited struct {
	due      *modelPacket // the packet whose delay and debounce were ended at dueAt
	dueAt    int64
	promoted Seq // the lane goes first while a packet up to this sequence waits
}

// limit returns when a wait of p ends in this lane, if it would otherwise end at until.
func (l *modelLane) limit(p *modelPacket, until int64) int64 {
	if p == l.due {
		return min(until, l.dueAt)
	}
	return until
}

func (l *modelLane) delayedUntil(p *modelPacket) int64 { return l.limit(p, p.readyAt) }

func (m *referenceModel) expedite(r *modelRepo, g GroupID) modelCommand {
	x := Expedite{Group: g, Repo: []byte(r.name), Action: ExpediteAction(m.anyOf(1, 1, 1, 2, 3)), Tag: m.rng.Uint64()}
	return modelCommand{func(e *EntryBuilder) { e.AddExpedite(&x) }, func(res *Results) {
		want := m.expectExpedite(r, r.lanes[g], x.Action)
		testkit.Equal(m.t, fmt.Sprintf("entry %d expedites %+v", m.index(), x), res.Expedited[0], ExpediteOutcome{x.Tag, want})
		m.sel.seen[[]string{"not expedited", "back-off ended", "delay ended", "debounce ended", "promoted"}[want]]++
		res.Expedited = res.Expedited[1:]
	}}
}

func (m *referenceModel) expectExpedite(r *modelRepo, l *modelLane, action ExpediteAction) ExpediteEffect {
	if l == nil {
		return Unchanged
	}
	p := m.nextOf(r, l)
	switch {
	case p == nil:
		return Unchanged
	case action == Promote:
		l.promoted = Seq(len(r.packets))
		return Promoted
	case l.lease != 0 || l.blocked != 0 || l.parkTo != 0 || len(l.group.marksFor(r.name)) > 0:
		return Unchanged
	}
	effect := DebounceEnded
	switch {
	case l.hold() > m.now:
		effect = BackoffEnded
	case action == EndBackoff || l.readyAt(p) <= m.now:
		return Unchanged
	case l.delayedUntil(p) > m.now:
		effect = DelayEnded
	}
	for k := range l.heads {
		l.heads[k].notBefore = min(l.heads[k].notBefore, m.now)
	}
	if action == EndBackoff && m.level() >= feature.RetryKeepsDelays {
		return effect
	}
	if l.readyAt(p) > m.now {
		l.due, l.dueAt = p, m.now
	}
	m.makeDue(r, l, p)
	return effect
}

// checkPromoted checks that a listed lane is promoted exactly as long as a packet waits that waited at its promotion.
func (m *referenceModel) checkPromoted(e LaneEvent) {
	r := m.repo(e.Repo)
	l := r.lanes[e.Group]
	waits := slices.ContainsFunc(r.packets[:l.promoted], func(p *modelPacket) bool { return slices.Contains(r.next(l, p.priority), p) })
	if e.Promoted && !waits || !e.Promoted && waits && !l.group.sought { // a seek may queue the packets of an ended promotion again
		m.t.Fatalf("entry %d: lane %q of group %d is promoted: %v; want %v", m.index(), e.Repo, e.Group, e.Promoted, waits)
	}
}
