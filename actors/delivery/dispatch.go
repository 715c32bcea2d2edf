package delivery

import (
	"math"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

// addWaiting puts a session behind those that wait for lanes.
func (g *consumerGroup) addWaiting(s *session) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !s.waiting && !g.stopped && s.isConnected() {
		s.waiting = true
		g.waiting = append(g.waiting, s)
	}
}

// removeWaiting takes a session off those that wait for lanes.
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

// wakeOwners wakes n sessions for lanes of events: where repositories stay with their
// workers, those that they belong to, if these wait.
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

// wake lets up to n sessions look for lanes again: those that the group's strategy
// chooses.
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

// wakeOneLocked lets one of the sessions that wait look for lanes. The caller holds g.mu.
func (g *consumerGroup) wakeOneLocked(i int) {
	s := g.waiting[i]
	g.waiting = slices.Delete(g.waiting, i, i+1)
	s.waiting = false
	s.wake()
}

// chooseWaiting says which of the sessions that wait gets what turned ready. It looks at a few
// of them only, those that wait for longest or a random stretch: who is woken is no
// promise, and this is done for nearly every packet. The caller holds g.mu.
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
	return first + lease.Choose(strategy, list, random&math.MaxUint32)
}

func (s *session) candidate() lease.Candidate {
	s.mu.Lock()
	defer s.mu.Unlock()
	return lease.Candidate{Held: s.credit.Held(), Weight: s.weight}
}

// pickLanes takes up to want lanes: of each priority its share, from the partitions in
// turn. Whose turn it is goes by turn.
func (g *consumerGroup) pickLanes(cb *commandBatch, turn, want int) {
	cb.picked = cb.picked[:0]
	cb.portions = g.splitByPriority(want, cb.portions[:0])
	for _, x := range cb.portions {
		cb.counts = cb.counts[:0]
		for i := range g.windows {
			n := 0
			if w := g.windows[i].Load(); w != nil {
				n = int(w.ready[x.Rank].Load())
			}
			cb.counts = append(cb.counts, n)
		}
		cb.shares = lease.Plan(cb.counts, x.Lanes, turn, cb.shares[:0])
		for _, sh := range cb.shares {
			g.d.leaders[sh.Partition].takeLanes(g, x.Rank, sh.Lanes, cb)
		}
	}
}

// priorityTurns are a group's turns of the priorities, for all of its sessions. Its
// lock is taken once a round that has lanes of several priorities, and held for well
// under a microsecond.
type priorityTurns struct {
	mu    sync.Mutex
	turns lease.Turns
}

// splitByPriority says of which priorities the next lanes are, up to want of them.
func (g *consumerGroup) splitByPriority(want int, dst []lease.Portion) []lease.Portion {
	var ready [repository.Ranks]int
	some, only := 0, repository.Rank(0)
	for r := range repository.Rank(repository.Ranks) {
		if ready[r] = int(g.readyByRank[r].Load()); ready[r] > 0 {
			some, only = some+1, r
		}
	}
	switch some {
	case 0:
		return dst
	case 1:
		return append(dst, lease.Portion{Rank: only, Lanes: min(want, ready[only])})
	}
	g.turns.mu.Lock()
	defer g.turns.mu.Unlock()
	return g.turns.turns.Split(ready, want, dst)
}

// returnTurn gives the turns of lanes back that were picked and not granted.
func (g *consumerGroup) returnTurn(r repository.Rank) {
	g.turns.mu.Lock()
	defer g.turns.mu.Unlock()
	g.turns.turns.Return(r)
}

// stickyWorkers is the sessions that are attached, for groups whose repositories stay with their
// workers. It does not change.
type stickyWorkers struct {
	sessions   []*session
	nameHashes []uint64
}

// owner is whose of the crew a repository is.
func (c *stickyWorkers) owner(repo string) *session {
	if i := lease.Owner(c.nameHashes, xxhash.Sum64String(repo)); i >= 0 {
		return c.sessions[i]
	}
	return nil
}

// stickySessions returns the group's crew, or nil where the strategy is another one.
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
		if s.isConnected() && !s.inVariant() { // a variant's has repositories of its own
			c.sessions, c.nameHashes = append(c.sessions, s), append(c.nameHashes, xxhash.Sum64String(name))
		}
	}
	g.stickySet.Store(c)
	return c
}

// resetStickySessions has the crew be made anew when it is needed. It is called after a session
// was attached or detached.
func (g *consumerGroup) resetStickySessions() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.stickySet.Store(nil)
}
