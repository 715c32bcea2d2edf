package delivery

import (
	"time"

	"github.com/waystation/waystation/actors/fair"
	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/repository"
)

// setVariant assigns the session to a variant, or makes it stable. The caller holds no lock.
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

// markSilent records that a lease of a variant's worker has expired, so that the variant's
// repositories do not wait for a hung worker. The caller holds no lock.
func (s *session) markSilent() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := s.conn; h != nil && h.variant != "" && !h.silent {
		h.silent = true
		s.g.variants.addSilent(h.variant, 1)
	}
}

// markResponsiveLocked undoes markSilent, and frees the credit of expired leases. The caller holds
// s.mu.
func (s *session) markResponsiveLocked() {
	s.credit.ReleaseExpired()
	if h := s.conn; h != nil && h.silent {
		h.silent = false
		s.g.variants.addSilent(h.variant, -1)
	}
}

// leaveVariant is called when the connection ends. A worker that holds leases keeps its variant
// present for one lease length, because a worker that pulls is disconnected while it works.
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
		away = max(away, time.Duration(s.leaseMs())*time.Millisecond)
	}
	s.mu.Unlock()
	s.g.variants.disconnect(h.variant, away)
}

func (s *session) inVariant() bool { return s.variant.Load() != nil }

// inActiveVariant reports whether the session belongs to the variant that currently gets lanes.
func (s *session) inActiveVariant() bool {
	name, r := s.variant.Load(), s.g.variants.route.Load()
	return name != nil && r != nil && r.Name == *name
}

// readyLanes returns an upper bound of the lanes that the session could pick.
func (s *session) readyLanes() int64 {
	switch {
	case s.g.isPaused():
		return 0
	case !s.inVariant():
		return s.g.readyLanes.Load()
	case s.inActiveVariant():
		return s.g.variants.readyLanes.Load()
	}
	return 0
}

// pickLanes picks up to want lanes from the stable workers' lanes or the variant's.
func (s *session) pickLanes(cb *commandBatch, want int) {
	cb.picked = cb.picked[:0]
	if s.readyLanes() > 0 {
		now := s.g.service.now()
		cb.want.Lanes, cb.want.Variant = want, s.inVariant()
		s.g.schedule(func() { cb.picked = s.g.scheduler.Pick(cb.want, cb.picked, now) })
	}
}

// addWaiting adds a connected session to a list of sessions that wait for lanes. The stable workers and the variant
// have separate lists.
func (s *session) addWaiting() {
	g := s.g
	g.mu.Lock()
	defer g.mu.Unlock()
	if s.waiting || g.stopped || !s.isConnected() {
		return
	}
	s.waiting = true
	if !s.inVariant() {
		g.waiting = append(g.waiting, s)
		return
	}
	g.variants.waiting = append(g.variants.waiting, s)
	g.variants.waitingCount.Store(int32(len(g.variants.waiting)))
}

// reroute checks a picked lane against its preview. If the lane is for the other kind of worker, it
// hands the lane over and returns true.
func (s *session) reroute(p fair.Pick, x *fair.Preview) bool {
	v := s.g.variants
	if v.route.Load() == nil && !s.inVariant() {
		return false
	}
	if x.Matched {
		v.addMatched(p.Lane.Repo)
	}
	if v.Routes(p.Lane.Repo) == s.inVariant() {
		return false
	}
	s.g.lock()
	defer s.g.unlock()
	if s.inVariant() {
		p.PutBack()
		return true
	}
	return p.Divert()
}

// laneChangedVariant reports whether the lane of l now belongs to the other kind of worker.
func (s *session) laneChangedVariant(l *openLease) bool {
	v := s.g.variants
	r := v.route.Load()
	if r == nil {
		return s.inVariant()
	}
	if r.MatchName != "" && !v.isMatched(l.repo) {
		matched := false
		err := l.leader.partition.View(func(m *repository.View) (err error) {
			matched, err = m.MatchesVariant(s.g.id, nocopy.Bytes(l.repo))
			return err
		})
		if err != nil {
			return true // the next preview of the lane gets the same error
		}
		if matched {
			v.addMatched(l.repo)
		}
	}
	return v.Routes(l.repo) != s.inVariant()
}
