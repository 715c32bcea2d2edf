package repository

import (
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
)

// PacketState is a packet's delivery state in a group.
type PacketState uint8

// The states.
const (
	StateUnknown PacketState = iota // the repository never assigned this sequence
	StateWaiting                    // or leased
	StateDone
	StateDead
	StateCancelled // the packet was cancelled, erased or skipped before the group had settled it
	StateNotTaken  // the group's filter does not take the packet
	// StatePassed means that the packet is done or was not taken. Only its kind, which the state does
	// not store, tells which.
	StatePassed
	StateSuperseded
)

// PacketStatus describes a packet's state in a group.
type PacketStatus struct {
	State    PacketState
	Priority Priority // set if the packet waits
	Seq      Seq      // the packet's current sequence, which differs from the requested one after a redrive
	Dead     DeadLetter
	// Skipped is set for StateCancelled if the packet was removed only from this group.
	Skipped SkipCause
	// Successor is the packet that replaced this packet. It is set only for StateSuperseded.
	Successor Seq
	// Ref and AcceptedMs are set for a redriven packet that waits, and with StatePassed for a packet
	// that is still stored.
	Ref        Ref
	AcceptedMs int64
}

// maxRedrivenSearched limits how many redriven packets or dead letters are examined to find a
// packet by an earlier sequence.
const maxRedrivenSearched = 1024

// PacketStatus returns a packet's state in a group, as if all pending seeks and purges were complete. It returns
// StateUnknown for an unknown group. The last argument is the caller's current time: see [View.ResultOf].
func (m *View) PacketStatus(id GroupID, repo []byte, seq Seq, now int64) (x PacketStatus, err error) {
	g := m.group(id)
	if g == nil || seq == 0 {
		return x, nil
	}
	defer m.repos.trim()
	r, err := m.loadRepo(repo)
	if err != nil || seq > r.LastSeq {
		return x, err
	}
	if g.isFiltered() && !g.takesRepo(r.id) {
		return PacketStatus{State: StateNotTaken, Seq: seq}, nil
	}
	l, err := m.loadLane(g, r)
	if err != nil {
		return x, err
	}
	x = PacketStatus{State: StateDone, Seq: seq}
	if err := m.waitingStatus(g, r, l, &x); err != nil || x.State == StateWaiting {
		return x, err
	}
	err = m.finalStatus(g, repo, now, &x)
	return x, err
}

// WasLeased reports whether a worker of the group has ever held the repository.
func (m *View) WasLeased(id GroupID, repo []byte) (bool, error) {
	g := m.group(id)
	if g == nil {
		return false, nil
	}
	defer m.repos.trim()
	_, l, err := m.loadRepoLane(g, repo)
	return err == nil && (l.Token != 0 || l.Ended[0].Token != 0), err
}

// waitingStatus changes x if the packet x.Seq waits in the lane, is about to be skipped, or may be of a kind
// that the group does not take.
func (m *View) waitingStatus(g *group, r *repo, l *lane, x *PacketStatus) error {
	for priority := range Priority(Priorities) {
		if l.Redriven[priority] == 0 {
			continue
		}
		p, err := m.findRedrivenByAnySeq(g, r, l, priority, x.Seq)
		if err == nil && p.Info.Seq != 0 {
			err = m.storedStatus(g, r, l, priority, &p, true, x)
		}
		if err != nil || x.State == StateWaiting {
			x.Seq, x.Ref, x.AcceptedMs = p.Info.Seq, p.Ref, p.AcceptedMs
			return err
		}
	}
	return m.publishedStatus(g, r, l, x)
}

// publishedStatus is the part of waitingStatus that checks the original packet, not its redriven copies.
func (m *View) publishedStatus(g *group, r *repo, l *lane, x *PacketStatus) error {
	passed := true
	for priority := range r.Priorities {
		passed = passed && (r.Priorities[priority].Count == 0 || x.Seq <= l.Cursors[priority])
	}
	if passed && !l.byKind && g.heldFromMs(r.id) == notHeld {
		return nil
	}
	h, priority, err := m.findPublished(r, x.Seq)
	stored, waits := h.Info.Seq != 0, false
	if stored && err == nil {
		waits, err = m.waitsFor(g, r, l, priority, x.Seq)
	}
	if err == nil && (waits || stored && (x.Seq <= l.Cursors[priority] || !l.byKind || m.levelCombined())) {
		err = m.storedStatus(g, r, l, priority, &h, waits, x)
	}
	switch {
	case x.State == StateWaiting || waits || !l.byKind:
	case l.unstored || stored && x.Seq > l.Cursors[priority]:
		x.State = StateNotTaken
	default:
		x.State, x.Ref, x.AcceptedMs = StatePassed, h.Ref, h.AcceptedMs
	}
	return err
}

// storedStatus sets x to the status that a stored packet will have after the lane's pending marks. The packet
// that blocks the lane does not count as waiting.
func (m *View) storedStatus(g *group, r *repo, l *lane, priority Priority, p *record.Packet, waits bool, x *PacketStatus) error {
	if l.BlockedSeq == p.Info.Seq {
		if kind, err := m.restartedBy(g, r, l, priority); kind == 0 || err != nil {
			return err
		}
	}
	if waits, skipped := m.afterMarks(g, r, l, priority, p, waits); waits {
		x.State, x.Priority, x.Skipped = StateWaiting, priority, 0
	} else if skipped != 0 {
		x.Skipped = skipped
	}
	return nil
}

// finalStatus completes x for a packet that does not wait. A result takes precedence over a dead letter,
// because the old dead letter remains when a seek delivers the packet again.
func (m *View) finalStatus(g *group, repo []byte, now int64, x *PacketStatus) error {
	if g.Walk != nil && x.Skipped == 0 {
		outcome, found, err := m.readOutcome(g.Cfg.ID, repo, x.Seq, now)
		if found && outcome.skipped == skippedBySuccessor {
			*x = PacketStatus{State: StateSuperseded, Seq: x.Seq, Successor: outcome.successor}
			return err
		}
		if found {
			x.Skipped = outcome.skipped
		}
		if err != nil || found && x.Skipped == 0 {
			x.State = StateDone
			return err
		}
	}
	dead, ok, err := m.findDeadByAnySeq(g, repo, x.Seq)
	if err != nil || ok {
		*x = PacketStatus{State: StateDead, Seq: dead.Seq, Dead: dead}
		return err
	}
	cancelled, err := m.loadCancelRecord(string(repo), x.Seq)
	if cancelled.Covers(g.Cfg.ID) && x.State != StateNotTaken {
		x.State, x.Skipped = StateCancelled, 0
	} else if x.Skipped != 0 {
		x.State = StateCancelled
	}
	return err
}

// findDeadByAnySeq finds a packet's dead letter under seq, or under a higher sequence if the packet
// was redriven and failed again.
func (m *View) findDeadByAnySeq(g *group, repo []byte, seq Seq) (x DeadLetter, ok bool, err error) {
	if x, ok, err = m.DeadLetter(g.Cfg.ID, repo, seq); err != nil || ok { // try a direct lookup first, because it is cheaper than a search
		return x, ok, err
	}
	x, err = m.searchDead(m.state.Scan, g, string(repo), seq, maxRedrivenSearched)
	return x, x.Seq != 0, err
}

// findRedrivenByAnySeq returns the newest waiting redriven packet of one priority whose current or earlier
// sequence is seq. Its sequence is 0 if there is none.
func (m *View) findRedrivenByAnySeq(g *group, r *repo, l *lane, priority Priority, seq Seq) (record.Packet, error) {
	list, err := m.listRedriven(g, r, priority, max(l.Cursors[priority], seq-1), maxRedrivenSearched) // a redrive never lowers a sequence
	for i := range slices.Backward(list) {
		if y := &list[i]; y.Seq == seq || y.RedriveOf == seq || slices.Contains(y.EarlierSeqs, seq) {
			return y.Packet(), err
		}
	}
	return record.Packet{}, err
}
