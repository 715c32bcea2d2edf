package repository

import (
	"fmt"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/protocol/feature"
)

// Expedite is an operator's request to deliver a lane's packets sooner. It never changes their order.
type Expedite struct {
	Group  GroupID
	Repo   []byte
	Action ExpediteAction
	// If Seq is not 0, a wait ends only if the lane's next packet has this sequence.
	Seq Seq
	// If Before is not 0, a wait ends only if it stems from entries up to this index. So a request for all lanes
	// does not also end the waits that begin while it runs.
	Before uint64
	Tag    uint64 // identifies this command's outcome among those of the entry
}

// ExpediteAction says what an Expedite does.
type ExpediteAction uint8

// The actions. They are stored in the log: never renumber.
const (
	EndWait    ExpediteAction = 1 // end the back-off, delay or debounce of the lane's next packet
	EndBackoff ExpediteAction = 2 // end only a back-off
	Promote    ExpediteAction = 3 // put the lane before all others, until its waiting packets are finished
)

// ExpediteEffect says what an Expedite has changed.
type ExpediteEffect uint8

// The effects.
const (
	Unchanged ExpediteEffect = iota
	BackoffEnded
	DelayEnded
	DebounceEnded
	Promoted
)

// ExpediteOutcome is the outcome of an Expedite.
type ExpediteOutcome struct {
	Tag    uint64
	Effect ExpediteEffect
}

// AddExpedite adds a command that ends a lane's wait, or promotes the lane.
func (e *EntryBuilder) AddExpedite(x *Expedite) {
	e.add(cmdExpedite, record.AppendBytes(record.AppendUvarints(nil, uint64(x.Group), uint64(x.Action), uint64(x.Seq), x.Before, x.Tag), x.Repo))
}

func (m *Machine) applyExpedite(body []byte) error {
	d := decode.New(body)
	x := Expedite{Group: GroupID(d.Uvarint()), Action: ExpediteAction(d.Uvarint()), Seq: Seq(d.Uvarint()), Before: d.Uvarint(), Tag: d.Uvarint(), Repo: d.Bytes()}
	if x.Action < EndWait || x.Action > Promote {
		d.Fail()
	}
	if d.Err() != nil {
		return fmt.Errorf("decode command to expedite a lane: %w", d.Err())
	}
	effect, err := m.expedite(m.state.Group(x.Group), &x)
	m.eff.Results.Expedited = append(m.eff.Results.Expedited, ExpediteOutcome{x.Tag, effect})
	return err
}

func (m *Machine) expedite(g *state.Group, x *Expedite) (ExpediteEffect, error) {
	if g == nil || !g.TakesRepo(string(x.Repo)) {
		return Unchanged, nil
	}
	r, l, err := m.state.LoadRepoLane(g, x.Repo)
	switch {
	case err != nil || r.LastSeq == 0 || !state.HasAnyWaiting(r, l):
		return Unchanged, err
	case x.Action == Promote:
		return Promoted, m.promote(g, r, l)
	case l.Token != 0 || l.IsHalted() || len(g.MarksFor(r, l)) > 0:
		return Unchanged, nil
	}
	return m.endWait(g, r, l, x)
}

// endWait makes a lane ready that waits for a time.
func (m *Machine) endWait(g *state.Group, r *state.Repo, l *state.Lane, x *Expedite) (ExpediteEffect, error) {
	now := m.state.LogTimeMs
	priority, backsOff := l.BackoffPriority(now)
	if !backsOff {
		at, err := m.state.ReadyTimes(g, r, l)
		for k := range at {
			if at[k] != 0 { // the lowest listed priority is ready first
				priority = Priority(k)
			}
		}
		if err != nil || at[priority] <= now || x.Action == EndBackoff {
			return Unchanged, err
		}
	}
	head, err := m.state.NextWaiting(g, r, l, priority, l.Cursors[priority])
	if err != nil || x.Seq != 0 && x.Seq != head.Info.Seq || x.Before != 0 && max(uint64(l.Ended[0].Token), head.Ref.Index) > x.Before {
		return Unchanged, err
	}
	for k := range l.Heads { // not 0, so that a packet that has failed is still delivered alone
		l.Heads[k].NotBeforeMs = min(l.Heads[k].NotBeforeMs, now)
	}
	keepsDelay := x.Action == EndBackoff && m.state.Has(feature.RetryKeepsDelays) // a lane that backs off may wait for a delay or debounce too
	readyMs, err := m.state.HeadReadyMs(g, r, l, priority)
	if readyMs > now && !keepsDelay {
		l.EndedWait = record.EndedWait{Priority: priority, Seq: head.Info.Seq, AtMs: now}
	}
	l.Dirty = true
	m.touchLane(g, r, l)
	if err == nil && !keepsDelay {
		err = m.makeDue(g, r, l, priority, head.Info.Seq)
	}
	switch {
	case backsOff:
		return BackoffEnded, err
	case head.Info.DeliverAtMs > now:
		return DelayEnded, err
	}
	return DebounceEnded, err
}

func (m *Machine) promote(g *state.Group, r *state.Repo, l *state.Lane) error {
	if at := g.Promoted.Index(r.ID); at >= 0 {
		g.Promoted = slices.Delete(g.Promoted, at, at+1)
	}
	g.Promoted = append(g.Promoted, record.Promotion{Repo: r.ID, Through: r.LastSeq})
	m.touchGroup(g)
	m.relabelLane(g, r, l)
	if len(g.Promoted) <= record.MaxPromotions {
		return nil
	}
	oldest := g.Promoted[0].Repo
	g.Promoted = slices.Delete(g.Promoted, 0, 1)
	r, l, err := m.state.LoadRepoLane(g, []byte(oldest))
	if err == nil && r.LastSeq != 0 {
		m.relabelLane(g, r, l)
	}
	return err
}

// forgetExpedited drops a lane's ended wait and its promotion, once their packets are finished.
func (m *Machine) forgetExpedited(g *state.Group, r *state.Repo, l *state.Lane) error {
	if x := &l.EndedWait; x.Seq != 0 && l.Cursors[x.Priority] >= x.Seq {
		*x, l.Dirty = record.EndedWait{}, true
	}
	at := g.Promoted.Index(r.ID)
	if at < 0 {
		return nil
	}
	for priority := range Priority(Priorities) {
		if !state.HasWaiting(r, l, priority) {
			continue
		}
		if head, err := m.state.NextWaiting(g, r, l, priority, l.Cursors[priority]); err != nil || head.Info.Seq <= g.Promoted[at].Through {
			return err
		}
	}
	g.Promoted, l.Relabelled = slices.Delete(g.Promoted, at, at+1), true
	m.touchGroup(g)
	return nil
}
