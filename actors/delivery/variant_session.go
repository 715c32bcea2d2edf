package delivery

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/repository"
)

// vary makes the session one of a variant, or a stable one. The caller holds no lock.
func (s *session) vary(h *Connection, variant string) {
	if old := s.variant.Load(); old == nil && variant != "" || old != nil && *old != variant {
		s.g.leave(s)
		s.variant.Store(nil)
		if variant != "" {
			s.variant.Store(&variant)
		}
	}
	if h.variant = variant; variant != "" {
		s.g.variants.enter(variant)
	}
}

// fallSilent notes that a lease ran out in the hands of a variant's worker. Its
// repositories do not wait for one that hangs. The caller holds no lock.
func (s *session) fallSilent() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := s.handle; h != nil && h.variant != "" && !h.silent {
		h.silent = true
		s.g.variants.silence(h.variant, 1)
	}
}

// speaks ends that. The caller holds s.mu.
func (s *session) speaks() {
	s.credit.Alive()
	if h := s.handle; h != nil && h.silent {
		h.silent = false
		s.g.variants.silence(h.variant, -1)
	}
}

// unvary ends what vary began.
func (h *Connection) unvary() {
	if h.variant == "" {
		return
	}
	s, away := h.s, variantGrace
	s.mu.Lock()
	if h.silent {
		h.silent = false
		s.g.variants.silence(h.variant, -1)
	}
	switch {
	case h.left:
		away = 0
	case s.leases != nil:
		away = max(away, time.Duration(s.leaseMs)*time.Millisecond)
	}
	s.mu.Unlock()
	s.g.variants.exit(h.variant, away)
}

func (s *session) varied() bool { return s.variant.Load() != nil }

// entitled says whether the session is of the variant that gets lanes.
func (s *session) entitled() bool {
	name, r := s.variant.Load(), s.g.variants.route.Load()
	return name != nil && r != nil && r.Name == *name
}

// lanes is how many lanes there are for the session, or more.
func (s *session) lanes() int64 {
	switch {
	case !s.varied():
		return s.g.ready.Load()
	case s.entitled():
		return s.g.variants.ready.Load()
	}
	return 0
}

// pick takes up to want lanes that are for the session.
func (s *session) pick(ws *workset, turn, want int) {
	switch {
	case !s.varied():
		s.g.pick(ws, turn, want)
		s.g.variants.wake(1) // for those that it left to them
	case s.entitled():
		s.g.variants.pick(ws, turn, want)
	default:
		ws.picks = ws.picks[:0]
	}
}

// wait puts the session behind those that wait for the same lanes.
func (s *session) wait() {
	if !s.varied() {
		s.g.wait(s)
		return
	}
	g := s.g
	g.mu.Lock()
	defer g.mu.Unlock()
	if !s.hungry && !g.stopped && s.attached() {
		s.hungry = true
		g.variants.hungry = append(g.variants.hungry, s)
		g.variants.idle.Store(int32(len(g.variants.hungry)))
	}
}

// leave takes a session off those that wait. The caller holds g.mu.
func (v *variants) leave(s *session) {
	v.hungry = slices.DeleteFunc(v.hungry, func(x *session) bool { return x == s })
	v.idle.Store(int32(len(v.hungry)))
}

// unserved gives the turn of a lane back that was picked and not granted. A variant's
// lanes have had none.
func (s *session) unserved(r repository.Rank) {
	if !s.varied() {
		s.g.unserved(r)
	}
}

// strays says that a lane is not for the session that has looked at it, and gives it to
// those whose it is.
func (s *session) strays(p *pick, x *look) bool {
	v := s.g.variants
	if v.route.Load() == nil && !s.varied() {
		return false
	}
	if x.matched {
		v.learn(p.lane.Repo)
	}
	if v.wants(p.lane.Repo) == s.varied() {
		return false
	}
	if s.varied() {
		p.k.laneDone(p.w, p.lane, laneKept, 0)
		return true
	}
	p.k.mu.Lock()
	diverted, grown := p.w.divert(p.lane), 0
	if p.k.windows[s.g.id] == p.w {
		grown = p.w.publish()
	}
	p.k.mu.Unlock()
	s.g.wake(grown)
	return diverted
}

// outgrew says that the lane, which the session is about to go on with, is for others
// now.
func (s *session) outgrew(l *openLease) bool {
	v := s.g.variants
	r := v.route.Load()
	if r == nil {
		return s.varied()
	}
	if r.MatchName != "" && !v.knows(l.repo) {
		matched := false
		err := l.k.p.View(func(m *repository.Machine) (err error) {
			matched, err = m.Matched(s.g.id, nocopy.Bytes(l.repo))
			return err
		})
		if err != nil {
			return true // whoever takes the lane next tells of it
		}
		if matched {
			v.learn(l.repo)
		}
	}
	return v.wants(l.repo) != s.varied()
}
