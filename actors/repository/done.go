package repository

import (
	"cmp"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/feature"
)

// A cursor also passes packets that no worker has finished. So from feature.KnownOutcomes on, a lane lists the sequences that its
// workers have settled as done, and nothing else counts as done. The list costs no write, because a settlement changes the lane anyway.
// It is usually one range. Other kinds, priorities and dead letters divide it, and the lower ranges then move to pages, which last as
// long as their packets' ids.
//
// Recording the packets that are not done was rejected: a packet can leave in too many ways, and a restore loses some without any record.

const (
	// A lane with more than maxLaneRanges keeps only the last keptLaneRanges, which later settlements are most likely to join.
	maxLaneRanges, keptLaneRanges = 16, 4
	// donePageCheck is added to a page's number in the key of its expiry check.
	donePageCheck = Seq(1 << 63)
)

// noteDoneThrough records that a worker has finished the lease's packets up to a sequence. Call it before the cursor advances.
func (m *Machine) noteDoneThrough(g *state.Group, r *state.Repo, l *state.Lane, through Seq) (err error) {
	if through <= l.Cursors[l.LeasePriority] || !m.state.Has(feature.KnownOutcomes) {
		return nil
	}
	if m.doneSeqs, err = m.state.AppendWaitingSeqs(m.doneSeqs[:0], g, r, l, l.LeasePriority, through); err != nil {
		return err
	}
	return m.noteDone(g, r, l, m.doneSeqs)
}

// noteDone records that a worker has finished the packets with these sequences. Their results must be stored already.
func (m *Machine) noteDone(g *state.Group, r *state.Repo, l *state.Lane, seqs []Seq) error {
	if !m.state.Has(feature.KnownOutcomes) {
		return nil
	}
	for _, seq := range seqs {
		l.Done = l.Done.Add(record.SeqRange{First: seq, Last: seq})
		if err := m.overrideDeadLetter(g, r, seq); err != nil {
			return err
		}
	}
	l.Dirty = true
	m.touchLane(g, r, l)
	if len(l.Done) <= maxLaneRanges {
		return nil
	}
	moved := l.Done[:len(l.Done)-keptLaneRanges]
	l.Done = append(make(record.SeqRanges, 0, maxLaneRanges+1), l.Done[len(moved):]...)
	return m.storeDonePages(g, r, moved)
}

// overrideDeadLetter handles a packet that is done after a seek, and still has the dead letter of an earlier delivery. Only an outcome takes
// precedence over a dead letter, so it stores one if the worker has returned no result.
func (m *Machine) overrideDeadLetter(g *state.Group, r *state.Repo, seq Seq) error {
	if g.Dead == 0 || g.Walk == nil || !g.Walk.Sought {
		return nil
	}
	if _, dead, err := m.state.LoadDead(g.Cfg.ID, r.ID, seq); !dead || err != nil {
		return err
	}
	_, found, err := m.state.ReadOutcome(g.Cfg.ID, []byte(r.ID), seq, m.state.LogTimeMs)
	if !found && err == nil {
		m.storeUnprocessed(g, r, []Seq{seq}, record.Outcome{Skipped: byte(state.NotSkipped)})
	}
	return err
}

func (m *Machine) storeDonePages(g *state.Group, r *state.Repo, ranges record.SeqRanges) error {
	for len(ranges) > 0 {
		number := record.DonePageOf(ranges[0].Last)
		var page record.DonePage
		found, err := m.state.GetRecord(m.state.Keys.Done(g.Cfg.ID, r.ID, number), page.Decode)
		if err != nil {
			return err
		}
		if !found {
			m.eff.set(m.state.Keys.Expiry(m.nextDoneCheckMs(r), g.Cfg.ID, r.ID, donePageCheck+number), nil)
		}
		for ; len(ranges) > 0 && record.DonePageOf(ranges[0].Last) == number; ranges = ranges[1:] {
			page.Done = page.Done.Add(ranges[0])
		}
		page.IdleMs = 0
		m.vbuf = page.Append(m.vbuf[:0])
		m.eff.set(m.state.Keys.Done(g.Cfg.ID, r.ID, number), m.vbuf)
	}
	return nil
}

// nextDoneCheckMs leaves time for a webhook's id to expire between two checks, because such an id is in no bucket.
func (m *Machine) nextDoneCheckMs(r *state.Repo) int64 {
	return m.state.LogTimeMs + max(m.longestIDMs(r), hour)
}

// expireDonePage deletes a page once its packets' ids are forgotten. Otherwise it returns the time of the next check. An id lasts while
// its packet is stored, and then until its bucket is dropped.
func (m *Machine) expireDonePage(g *state.Group, name []byte, number Seq) (againMs int64, err error) {
	r, err := m.state.LoadRepo(name)
	if err != nil {
		return 0, err
	}
	key := state.CloneKey(m.state.Keys.Done(g.Cfg.ID, r.ID, number))
	var page record.DonePage
	if found, err := m.state.GetRecord(key, page.Decode); !found || err != nil {
		return 0, err
	}
	stored, err := m.storesAny(r, page.Done[0].First, page.Done[len(page.Done)-1].Last)
	hasIDs := func(b *state.DedupBucket) bool { return b.StartMs <= page.IdleMs }
	switch {
	case err != nil:
		return 0, err
	case stored:
		page.IdleMs = 0
	case page.IdleMs != 0 && !slices.ContainsFunc(slices.Collect(m.state.BucketsOf(g.Namespace)), hasIDs):
		m.eff.delete(key)
		return 0, nil
	default:
		page.IdleMs = cmp.Or(page.IdleMs, m.state.LogTimeMs)
	}
	m.vbuf = page.Append(m.vbuf[:0])
	m.eff.set(key, m.vbuf)
	return m.nextDoneCheckMs(r), nil
}

// storesAny reports whether a packet in [first, last] is stored for any group, also as a dead letter or a redriven packet.
func (m *Machine) storesAny(r *state.Repo, first, last Seq) (bool, error) {
	for priority := range Priority(Priorities) {
		if stored, err := m.state.HasStored(r, priority, first-1, last); stored || err != nil {
			return stored, err
		}
	}
	for _, g := range m.state.GroupsOf(r) {
		lower := state.CloneKey(m.state.Keys.Dead(g.Cfg.ID, r.ID, first))
		if dead, err := m.state.ListKeys(lower, state.CloneKey(m.state.Keys.Dead(g.Cfg.ID, r.ID, last+1)), 1); len(dead) > 0 || err != nil {
			return true, err
		}
	}
	w := state.WaitCheck{State: &m.state, R: r}
	err := w.ListRedriven()
	return slices.ContainsFunc(w.Redriven, func(seq Seq) bool { return first <= seq && seq <= last }), err
}
