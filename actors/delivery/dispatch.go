package delivery

import (
	"math"
	"math/rand/v2"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

// removeWaiting removes a session from all waiting lists.
func (g *consumerGroup) removeWaiting(s *session) {
	g.limiter.remove(s)
	g.mu.Lock()
	defer g.mu.Unlock()
	if s.waiting {
		s.waiting = false
		g.waiting = slices.DeleteFunc(g.waiting, func(x *session) bool { return x == s })
		g.variants.removeWaiting(s)
	}
}

// wakeOwners wakes n sessions for the lanes in events. Under the sticky strategy it wakes the
// lanes' owners first, if they are waiting.
func (g *consumerGroup) wakeOwners(events []repository.LaneEvent, n int) {
	c := g.stickySessions()
	if c == nil {
		g.wake(n)
		return
	}
	for i := range events {
		if events[i].Group != g.id || n == 0 {
			continue
		}
		owner := c.owner(events[i].Repo)
		g.mu.Lock()
		if at := slices.Index(g.waiting, owner); at >= 0 {
			g.wakeOneLocked(at)
			n--
		}
		g.mu.Unlock()
	}
	g.wake(n)
}

// wakeAll is the argument of wake that wakes every waiting session.
const wakeAll = 1 << 30

// wake wakes up to n waiting sessions, chosen by the group's strategy, so that they pick lanes.
func (g *consumerGroup) wake(n int) {
	g.variants.wake(n)
	if n <= 0 {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if n >= len(g.waiting) {
		for _, s := range g.waiting {
			s.waiting = false
			s.wake()
		}
		clear(g.waiting)
		g.waiting = g.waiting[:0]
		return
	}
	for range n {
		g.wakeOneLocked(g.chooseWaiting())
	}
}

// wakeOneLocked wakes g.waiting[i]. The caller holds g.mu.
func (g *consumerGroup) wakeOneLocked(i int) {
	s := g.waiting[i]
	g.waiting = slices.Delete(g.waiting, i, i+1)
	s.waiting = false
	s.wake()
}

// chooseWaiting decides which worker gets a ready repository. It returns the index in g.waiting
// that the group's strategy selects. It runs for nearly every packet, so it compares only a random
// range of the waiting sessions; the choice is a preference, not a guarantee. The caller holds
// g.mu.
func (g *consumerGroup) chooseWaiting() int {
	strategy, most := g.cfg.Load().Strategy, 4
	if strategy == repository.RoundRobin || len(g.waiting) == 1 {
		return 0
	}
	if strategy == repository.Weighted || strategy == repository.Random {
		most = 64
	}
	first, random := 0, rand.Uint64()
	if len(g.waiting) > most {
		first = int(random>>32) % (len(g.waiting) - most + 1)
	}
	var buf [64]lease.Candidate
	list := buf[:0]
	for _, s := range g.waiting[first:min(first+most, len(g.waiting))] {
		list = append(list, s.candidate())
	}
	return first + lease.ChooseWorker(strategy, list, random&math.MaxUint32)
}

func (s *session) candidate() lease.Candidate {
	s.mu.Lock()
	defer s.mu.Unlock()
	return lease.Candidate{Held: s.credit.Held(), Weight: s.weight}
}

// stickyWorkers is an immutable list of the connected stable sessions, for the sticky strategy.
type stickyWorkers struct {
	sessions   []*session
	nameHashes []uint64
}

// owner returns the session that a repository is assigned to, or nil if there is no session.
func (c *stickyWorkers) owner(repo string) *session {
	if i := lease.StickyOwner(c.nameHashes, xxhash.Sum64String(repo)); i >= 0 {
		return c.sessions[i]
	}
	return nil
}

// stickySessions returns the current list, or nil if the group's strategy is not sticky.
func (g *consumerGroup) stickySessions() *stickyWorkers {
	if g.cfg.Load().Strategy != repository.Sticky {
		return nil
	}
	if c := g.stickySet.Load(); c != nil {
		return c
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	c := &stickyWorkers{}
	for name, s := range g.sessions {
		if s.isConnected() && !s.inVariant() { // a variant has its own repositories
			c.sessions, c.nameHashes = append(c.sessions, s), append(c.nameHashes, xxhash.Sum64String(name))
		}
	}
	g.stickySet.Store(c)
	return c
}

// resetStickySessions discards the list after a session has connected or disconnected.
func (g *consumerGroup) resetStickySessions() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.stickySet.Store(nil)
}
