package delivery

import (
	"slices"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

// Expect grants packets in the entry that brings them, if workers wait for some and nothing else of their repositories
// is to be done: they are delivered a round earlier. It calls grant, from this call, for each of them.
func (d *Service) Expect(p *actors.Partition, term uint64, arrivals []actors.Arrival, grant actors.GrantFunc) {
	k := d.keepers[p.ID()]
	k.early = k.early[:0]
	k.mu.Lock()
	if k.serving && k.term == term {
		for _, w := range k.windows {
			if w.Idle() && w.g.expects() {
				k.early = append(k.early, w)
			}
		}
	}
	k.mu.Unlock()
	if len(k.early) == 0 {
		return
	}
	ws := d.workset()
	for _, w := range k.early {
		k.expect(ws, w, term, arrivals)
	}
	clear(k.early)
	for i, op := range ws.grants {
		ws.grants[i] = nil
		grant(&op.cmd, op.fn)
	}
	ws.grants = ws.grants[:0]
	ws.submit()
}

// expects says whether there are workers that wait, and each may have any lane at once. Those without credit of their own
// are asked for it first, and must not come after the others for that.
func (g *consumers) expects() bool {
	c := g.cfg.Load()
	if _, paced := c.WorkerRates(); paced > 0 || c.RateLimit > 0 || c.Strategy == repository.Sticky {
		return false
	}
	if g.asking.Load() > 0 || g.ready.Load() > 0 || g.variants.route.Load() != nil {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.hungry) > 0
}

// expect prepares the grants of a group's lanes that have nothing to do until the arrivals are there.
func (k *keeper) expect(ws *workset, w *laneWindow, term uint64, arrivals []actors.Arrival) {
	var idle uint64 // a bit for each
	err := k.p.View(func(m *repository.Machine) error {
		for i := range arrivals {
			info, err := m.Lane(w.g.id, arrivals[i].Repo)
			if err != nil {
				return err
			}
			if !info.Waiting && info.Blocked == 0 && !info.Parking { // what is leased waits as well
				idle |= 1 << i
			}
		}
		return nil
	})
	if err != nil {
		return // whoever needs the lanes is told of it
	}
	for i := range arrivals {
		if idle&(1<<i) == 0 {
			continue
		}
		lane, ok := k.claimAhead(w, string(arrivals[i].Repo))
		if !ok {
			continue
		}
		s, by, n, leaseMs := w.g.offer(arrivals[i].Packets)
		if s == nil {
			k.laneDone(w, lane, laneDropped, 0)
			return
		}
		s.order(ws, &pick{k, w, lane, term}, by, n, leaseMs, n > 1)
	}
}

func (k *keeper) claimAhead(w *laneWindow, repo string) (*lease.Lane, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if w.gone {
		return nil, false
	}
	return w.ClaimAhead(repo, repository.RankNormal)
}

// offer reserves credit for up to n packets of one of the sessions that wait, as the group's strategy chooses. It counts as
// one more grant of that, with a reference. Without credit a session waits no more: its pump sees to that once it has some.
func (g *consumers) offer(n int) (s *session, by *Connection, got int, leaseMs uint32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for len(g.hungry) > 0 {
		i := g.choose()
		s = g.hungry[i]
		var more bool
		got, more, by, leaseMs = s.spend(n)
		g.hungry = slices.Delete(g.hungry, i, i+1)
		if s.hungry = more; more {
			g.hungry = append(g.hungry, s) // behind the others
		}
		switch {
		case got > 0:
			return s, by, got, leaseMs
		case more: // it began to ask meanwhile, or to work for a variant
			return nil, nil, 0, 0
		}
	}
	return nil, nil, 0, 0
}

// spend reserves credit for a grant of up to n packets, and says whether there is more.
func (s *session) spend(n int) (got int, more bool, by *Connection, leaseMs uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.asking.on || s.varied() {
		return 0, true, nil, 0
	}
	if s.handle == nil || s.draining {
		return 0, false, nil, 0
	}
	if got = s.credit.Reserve(min(n, int(s.batch()))); got > 0 {
		s.refs.Add(1)
		s.reserved += got
		s.inflight++
	}
	return got, s.credit.Free() > 0, s.handle, s.leaseMs
}
