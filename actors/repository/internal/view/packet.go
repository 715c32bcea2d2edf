package view

import (
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/storage"
)

// PacketStatus returns a packet's state in a group, as if all pending seeks and purges were complete. It returns StateUnknown for an
// unknown group. A result's expiry is checked at the given time, or at the log time if that is later.
func (m *View) PacketStatus(id record.GroupID, repo []byte, seq record.Seq, now int64) (x state.PacketStatus, err error) {
	g := m.state.Group(id)
	if g == nil || seq == 0 {
		return x, nil
	}
	defer m.state.Repos.Trim()
	r, err := m.state.LoadRepo(repo)
	if err != nil || seq > r.LastSeq || seq <= r.BaseSeq {
		return x, err
	}
	if g.IsFiltered() && !g.TakesRepo(r.ID) {
		return state.PacketStatus{State: state.StateNotTaken, Seq: seq}, nil
	}
	l, err := m.state.LoadLane(g, r)
	if err != nil {
		return x, err
	}
	x = state.PacketStatus{State: state.StateDone, Seq: seq}
	if err := m.state.WaitingStatus(g, r, l, &x); err != nil || x.State == state.StateWaiting {
		return x, err
	}
	err = m.finalStatus(g, repo, now, &x)
	return x, err
}

// KnownStatus is like PacketStatus, but returns StateDone only if a worker of the group has finished the packet. Any other packet that
// the lane's cursors have passed is StateMissed or StatePassed.
func (m *View) KnownStatus(id record.GroupID, repo []byte, seq record.Seq, now int64) (state.PacketStatus, error) {
	x, err := m.PacketStatus(id, repo, seq, now)
	if err != nil || x.State != state.StateDone && x.State != state.StatePassed {
		return x, err
	}
	defer m.state.Repos.Trim()
	r, l, err := m.state.LoadRepoLane(m.state.Group(id), repo)
	if err != nil {
		return x, err
	}
	done, err := m.isDone(id, r, l, seq, now)
	switch {
	case done:
		x.State = state.StateDone
	case seq <= missed(r, l):
		x.State = state.StateMissed
	default:
		x.State = state.StatePassed
	}
	return x, err
}

// RecordsDone reports whether lanes record the packets that are done.
func (m *View) RecordsDone() bool { return m.state.Has(feature.KnownOutcomes) }

// maxDonePages limits the pages that isDone reads. A range is in the first or second page, unless a seek has made ranges overlap.
const maxDonePages = 64

// isDone reports whether anything proves that a worker has finished a packet. Below feature.KnownOutcomes, only a result
// and the end of a recent lease do.
func (m *View) isDone(id record.GroupID, r *state.Repo, l *state.Lane, seq record.Seq, now int64) (done bool, err error) {
	endsLease := func(x record.EndedLease) bool { return x.Kind == record.SettleDone && x.Through == seq }
	if l.Done.Has(seq) || slices.ContainsFunc(l.Ended[:], endsLease) {
		return true, nil
	}
	if _, done, err = m.ResultOf(id, []byte(r.ID), seq, now); done || err != nil {
		return done, err
	}
	lower, pages := state.CloneKey(m.state.Keys.Done(id, r.ID, record.DonePageOf(seq))), 0
	err = state.ScanChecked(m.state.Reader.Scan, lower, storage.PrefixEnd(state.WithoutSeq(lower)), func(k, v []byte) (bool, error) {
		var page record.DonePage
		if err := page.Decode(v); err != nil {
			return false, state.CorruptIf(k, err)
		}
		done, pages = page.Done.Has(seq), pages+1
		return !done && pages < maxDonePages, nil
	})
	return done, err
}

// missed returns the sequence up to which no worker of the group has had a packet of the repository.
func missed(r *state.Repo, l *state.Lane) record.Seq {
	if l.Token == 0 && l.Ended[0].Token == 0 {
		return r.LastSeq
	}
	return l.Missed
}

// finalStatus completes x for a packet that does not wait. A result takes precedence over a dead letter,
// because the old dead letter remains when a seek delivers the packet again.
func (m *View) finalStatus(g *state.Group, repo []byte, now int64, x *state.PacketStatus) error {
	if g.Walk != nil && x.Skipped == 0 {
		outcome, found, err := m.state.ReadOutcome(g.Cfg.ID, repo, x.Seq, now)
		if found && outcome.Skipped == state.SkippedBySuccessor {
			*x = state.PacketStatus{State: state.StateSuperseded, Seq: x.Seq, Successor: outcome.Successor}
			return err
		}
		if found {
			x.Skipped = outcome.Skipped
		}
		if err != nil || found && x.Skipped == 0 {
			x.State = state.StateDone
			return err
		}
	}
	dead, ok, err := m.findDeadByAnySeq(g, repo, x.Seq)
	if err != nil || ok {
		*x = state.PacketStatus{State: state.StateDead, Seq: dead.Seq, Dead: dead}
		return err
	}
	cancelled, err := m.state.LoadCancelRecord(string(repo), x.Seq)
	if cancelled.Covers(g.Cfg.ID) && x.State != state.StateNotTaken {
		x.State, x.Skipped = state.StateCancelled, 0
	} else if x.Skipped != 0 {
		x.State = state.StateCancelled
	}
	return err
}

// findDeadByAnySeq finds a packet's dead letter under seq, or under a higher sequence if the packet
// was redriven and failed again.
func (m *View) findDeadByAnySeq(g *state.Group, repo []byte, seq record.Seq) (x state.DeadLetter, ok bool, err error) {
	if x, ok, err = m.DeadLetter(g.Cfg.ID, repo, seq); err != nil || ok { // try a direct lookup first, because it is cheaper than a search
		return x, ok, err
	}
	x, err = m.state.SearchDead(m.state.Reader.Scan, g, string(repo), seq, state.MaxRedrivenSearched)
	return x, x.Seq != 0, err
}
