package repository

import (
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// A packet can be done although it is not the first of its lane. It is then "done ahead" if its lease is open, and "done late" if its
// lease has ended. In both cases it leaves the lane like a packet that is cancelled in one group (gap.go), so that no later lease
// includes it.

// settleAhead settles the packets in s.Ahead under the open lease. If no packet of the lease is left, it moves the
// cursor to the lease's end.
func (m *Machine) settleAhead(g *state.Group, r *state.Repo, l *state.Lane, s *Settle) error {
	priority := l.LeasePriority
	var list []record.Packet
	for _, seq := range s.Ahead {
		if seq <= l.Cursors[priority] {
			continue
		}
		p, err := m.state.NextWaiting(g, r, l, priority, seq-1)
		if err != nil {
			return err
		}
		if p.Info.Seq == seq { // otherwise the settlement is a repeat
			list = append(list, p)
		}
	}
	if len(list) > 0 {
		if err := m.takeDone(g, r, l, priority, list, s); err != nil {
			return err
		}
		l.DoneAhead = l.DoneAhead.With(l.Token, s.settled.ahead)
	}
	if l.DoneAhead.Of(l.Token) == nil {
		return nil
	}
	head, err := m.state.NextWaiting(g, r, l, priority, l.Cursors[priority])
	if err != nil || head.Info.Seq != 0 && head.Info.Seq <= l.LeaseLast {
		return err
	}
	return m.advanceCursor(g, r, l, priority, l.LeaseLast)
}

// returnAhead records that the worker has given up the packets from s.Failed on, while it still has earlier ones. A new
// leader would otherwise wait for them, and the lease's expiry would count an attempt. If only such packets are left,
// or they were withdrawn, the settlement becomes a release.
func (m *Machine) returnAhead(g *state.Group, r *state.Repo, l *state.Lane, s *Settle) error {
	if s.Failed != 0 && (l.ReturnedFrom == 0 || s.Failed < l.ReturnedFrom) {
		l.ReturnedFrom, l.Dirty = s.Failed, true
		m.touchLane(g, r, l)
	}
	head, err := m.state.NextWaiting(g, r, l, l.LeasePriority, l.Cursors[l.LeasePriority])
	if head.Info.Seq >= l.ReturnedFrom || head.Info.Seq == 0 && !m.state.Replays(legacy.UnstableReturns) {
		s.Kind = SettleRelease
	}
	return err
}

// releaseIfWithdrawn turns the failure of a returned packet into a release, if the packet has left the lane since it was returned.
// The leader reports that failure only when the earlier packets are done, and does not know of the packet's removal.
func (m *Machine) releaseIfWithdrawn(g *state.Group, r *state.Repo, l *state.Lane, s *Settle, through Seq) error {
	if !s.Kind.IsFailure() || !m.state.IsReturned(l, s.Failed) || s.Failed <= through || s.Failed > l.LeaseLast {
		return nil
	}
	next, err := m.state.NextWaiting(g, r, l, l.LeasePriority, through)
	if next.Info.Seq == 0 || next.Info.Seq > s.Failed {
		s.Kind, s.Failed = SettleRelease, 0
	}
	return err
}

// takeDone stores the results of waiting packets, and takes the packets from their lane. The list must be sorted, and not empty.
func (m *Machine) takeDone(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, list []record.Packet, s *Settle) error {
	l.HandedOut[priority], l.Dirty = max(l.HandedOut[priority], list[len(list)-1].Info.Seq), true
	m.touchLane(g, r, l)
	for i := range list {
		p := &list[i]
		s.settled.ahead = append(s.settled.ahead, p.Info.Seq)
		m.wakeCallers(g, r, p.Info.Seq)
		if err := m.storeOutcome(g, r, l, priority, p, s.Results); err != nil {
			return err
		}
		if err := m.noteDone(g, r, l, p.Seqs()); err != nil {
			return err
		}
	}
	published := list[:0]
	for _, p := range list {
		if p.RedriveOf == 0 {
			published = append(published, p)
			continue
		}
		if err := m.takeRedriven(g, r, l, priority, p.Info.Seq); err != nil {
			return err
		}
	}
	if len(published) == 0 {
		return nil
	}
	return m.takeFromLane(g, r, l, priority, published)
}

// storeOutcome stores a packet's result, if it has one. A redriven packet first loses its old outcomes: see forgetOutcomesOfRedriven.
func (m *Machine) storeOutcome(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, p *record.Packet, results []SettleResult) error {
	if p.RedriveOf != 0 {
		if err := m.forgetOutcomesOf(g, r, p); err != nil {
			return err
		}
	}
	at := slices.IndexFunc(results, func(x SettleResult) bool { return x.Seq == p.Info.Seq })
	if at < 0 || len(results[at].Result) == 0 {
		return nil
	}
	return m.storeResult(g, r, priority, l, &results[at])
}

// takeRedriven removes a waiting redriven packet from any place in its lane.
func (m *Machine) takeRedriven(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, seq Seq) error {
	head, err := m.state.NextWaiting(g, r, l, priority, l.Cursors[priority])
	if err != nil {
		return err
	}
	if head.Info.Seq == seq {
		return m.advanceCursor(g, r, l, priority, seq)
	}
	x, err := m.state.LoadRedriven(g, r, priority, seq)
	if x != nil {
		m.deleteRedriven(g, r, l, priority, x)
		m.subtractWaiting(g, priority, 1)
		m.touchLane(g, r, l)
	}
	return err
}

// rememberLease is called when a lease has ended. It keeps what repeated and late settlements need, and drops the rest.
func rememberLease(g *state.Group, l *state.Lane) {
	l.DoneAhead = l.DoneAhead.Trimmed(&l.Ended)
	last := &l.HandedOut[l.LeasePriority]
	if g.Cfg.LateDone {
		*last = max(*last, l.LeaseLast)
	}
	if *last <= l.Cursors[l.LeasePriority] {
		*last = 0
	}
}

// repeatsAhead reports whether all packets in s.Ahead were done under the ended lease.
func (s *Settle) repeatsAhead(l *state.Lane, e *record.EndedLease) bool {
	return !slices.ContainsFunc(s.Ahead, func(seq Seq) bool { return seq > e.Through && !l.DoneAhead.Has(e.Token, seq) })
}

// settleLate decides a late settlement in a group with LateDone. The checks keep a made-up settlement from dropping a
// packet that no worker has received. For a packet that is settled already they are weaker, because the settlement
// changes nothing, and the lane may be forgotten.
func (m *Machine) settleLate(g *state.Group, r *state.Repo, l *state.Lane, s *Settle) (Code, error) {
	seq := s.Ahead[0]
	forgotten := r.LastSeq == 0 && uint64(seq) <= m.state.ForgottenSeq
	if s.Token == 0 || uint64(s.Token) >= m.index || seq > r.LastSeq && !forgotten {
		return Stale, nil
	}
	p, priority, err := m.state.FindWaiting(g, r, l, seq)
	if err != nil || p.Info.Seq == 0 || l.BlockedSeq == seq { // a packet that blocks its lane is a dead letter
		return OK, err
	}
	if waits, _ := m.state.AfterMarks(g, r, l, priority, &p, true); !waits {
		return OK, nil
	}
	sought := m.state.SeekEndsParking(g, r) || g.Walk != nil && uint64(s.Token) <= g.Walk.SoughtIndex // a seek asks for a new run
	if sought || seq > l.HandedOut[priority] || m.endedBefore(l, s.Token, &p) || !l.Ended.MayInclude(s.Token) {
		return Stale, nil
	}
	revoked := len(m.eff.Results.Revoked)
	if m.state.IsInFlight(l, priority, seq) {
		if err := m.revokeLease(g, r, l, RevokedByLateDone, seq); err != nil {
			return Stale, err
		}
	}
	if err := m.takeDone(g, r, l, priority, []record.Packet{p}, s); err != nil {
		return Stale, err
	}
	return OK, m.supersedeRevoked(r, m.eff.Results.Revoked[revoked:])
}

// endedBefore reports whether a token is too old for a packet. A lease that grows also has packets that were published after its grant.
// So a token that the lane still remembers is never too old.
func (m *Machine) endedBefore(l *state.Lane, token Token, p *record.Packet) bool {
	remembered := slices.ContainsFunc(l.Ended[:], func(x record.EndedLease) bool { return x.Token == token })
	return uint64(token) < p.Ref.Index && (!remembered || m.state.Replays(legacy.UnguardedLateDone))
}
