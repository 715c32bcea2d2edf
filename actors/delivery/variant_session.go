package delivery

import (
	"time"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/repository"
)

// setVariant makes the session one of a variant, or a stable one. The caller holds no lock.
func (s *session) setVariant(h *Connection, variant string) {
	if old := s.variant.Load(); old == nil && variant != "" || old != nil && *old != variant {
		s.g.removeWaiting(s)
		s.variant.Store(nil)
		if variant != "" {
			s.variant.Store(&variant)
		}
	}
	if h.variant = variant; variant != "" {
		s.g.variants.connect(variant)
	}
}

// markSilent notes that a lease ran out in the hands of a variant's worker. Its
// repositories do not wait for one that hangs. The caller holds no lock.
func (s *session) markSilent() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := s.conn; h != nil && h.variant != "" && !h.silent {
		h.silent = true
		s.g.variants.addSilent(h.variant, 1)
	}
}

// markResponsiveLocked ends that. The caller holds s.mu.
func (s *session) markResponsiveLocked() {
	s.credit.Alive()
	if h := s.conn; h != nil && h.silent {
		h.silent = false
		s.g.variants.addSilent(h.variant, -1)
	}
}

// leaveVariant ends what vary began.
func (h *Connection) leaveVariant() {
	if h.variant == "" {
		return
	}
	s, away := h.s, variantGrace
	s.mu.Lock()
	if h.silent {
		h.silent = false
		s.g.variants.addSilent(h.variant, -1)
	}
	switch {
	case h.released:
		away = 0
	case s.leases != nil:
		away = max(away, time.Duration(s.leaseMs)*time.Millisecond)
	}
	s.mu.Unlock()
	s.g.variants.disconnect(h.variant, away)
}

func (s *session) inVariant() bool { return s.variant.Load() != nil }

// inActiveVariant says whether the session is of the variant that gets lanes.
func (s *session) inActiveVariant() bool {
	name, r := s.variant.Load(), s.g.variants.route.Load()
	return name != nil && r != nil && r.Name == *name
}

// readyLanes is how many lanes there are for the session, or more.
func (s *session) readyLanes() int64 {
	switch {
	case !s.inVariant():
		return s.g.readyLanes.Load()
	case s.inActiveVariant():
		return s.g.variants.readyLanes.Load()
	}
	return 0
}

// pickLanes takes up to want lanes that are for the session.
func (s *session) pickLanes(cb *commandBatch, turn, want int) {
	switch {
	case !s.inVariant():
		s.g.pickLanes(cb, turn, want)
		s.g.variants.wake(1) // for those that it left to them
	case s.inActiveVariant():
		s.g.variants.pickLanes(cb, turn, want)
	default:
		cb.picked = cb.picked[:0]
	}
}

// addWaiting puts the session behind those that wait for the same lanes.
func (s *session) addWaiting() {
	if !s.inVariant() {
		s.g.addWaiting(s)
		return
	}
	g := s.g
	g.mu.Lock()
	defer g.mu.Unlock()
	if !s.waiting && !g.stopped && s.isConnected() {
		s.waiting = true
		g.variants.waiting = append(g.variants.waiting, s)
		g.variants.waitingCount.Store(int32(len(g.variants.waiting)))
	}
}

// returnTurn gives the turn of a lane back that was picked and not granted. A variant's
// lanes have had none.
func (s *session) returnTurn(r repository.Rank) {
	if !s.inVariant() {
		s.g.returnTurn(r)
	}
}

// reroute says that a lane is not for the session that has looked at it, and gives it to
// those whose it is.
func (s *session) reroute(p *pickedLane, x *lanePreview) bool {
	v := s.g.variants
	if v.route.Load() == nil && !s.inVariant() {
		return false
	}
	if x.matched {
		v.addMatched(p.lane.Repo)
	}
	if v.routes(p.lane.Repo) == s.inVariant() {
		return false
	}
	if s.inVariant() {
		p.k.finishLane(p.w, p.lane, keepLane, 0)
		return true
	}
	p.k.mu.Lock()
	diverted, grown := p.w.divertToVariant(p.lane), 0
	if p.k.windows[s.g.id] == p.w {
		grown = p.w.updateCounts()
	}
	p.k.mu.Unlock()
	s.g.wake(grown)
	return diverted
}

// laneChangedVariant says that the lane, which the session is about to go on with, is for others
// now.
func (s *session) laneChangedVariant(l *openLease) bool {
	v := s.g.variants
	r := v.route.Load()
	if r == nil {
		return s.inVariant()
	}
	if r.MatchName != "" && !v.isMatched(l.repo) {
		matched := false
		err := l.k.p.View(func(m *repository.Machine) (err error) {
			matched, err = m.Matched(s.g.id, nocopy.Bytes(l.repo))
			return err
		})
		if err != nil {
			return true // whoever takes the lane next tells of it
		}
		if matched {
			v.addMatched(l.repo)
		}
	}
	return v.routes(l.repo) != s.inVariant()
}
