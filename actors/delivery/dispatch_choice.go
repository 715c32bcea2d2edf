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

// priorityTurns are a group's turns of the priorities, for all of its sessions. Its
// lock is taken once a round that has lanes of several priorities, and held for well
// under a microsecond.
type priorityTurns struct {
	mu    sync.Mutex
	turns lease.Turns
}

// split says of which priorities the next lanes are, up to want of them.
func (g *consumers) split(want int, dst []lease.Portion) []lease.Portion {
	var ready [repository.Ranks]int
	some, only := 0, repository.Rank(0)
	for r := range repository.Rank(repository.Ranks) {
		if ready[r] = int(g.ranks[r].Load()); ready[r] > 0 {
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

// unserved gives the turns of lanes back that were picked and not granted.
func (g *consumers) unserved(r repository.Rank) {
	g.turns.mu.Lock()
	defer g.turns.mu.Unlock()
	g.turns.turns.Return(r)
}

// choose says which of the sessions that wait gets what turned ready. It looks at a few
// of them only, those that wait for longest or a random stretch: who is woken is no
// promise, and this is done for nearly every packet. The caller holds g.mu.
func (g *consumers) choose() int {
	strategy, most := g.cfg.Load().Strategy, 4
	if strategy == repository.RoundRobin || len(g.hungry) == 1 {
		return 0
	}
	if strategy == repository.Weighted || strategy == repository.Random {
		most = 64
	}
	first, random := 0, rand.Uint64()
	if len(g.hungry) > most {
		first = int(random>>32) % (len(g.hungry) - most + 1)
	}
	var buf [64]lease.Candidate
	list := buf[:0]
	for _, s := range g.hungry[first:min(first+most, len(g.hungry))] {
		list = append(list, s.candidate())
	}
	return first + lease.Choose(strategy, list, random&math.MaxUint32)
}

func (s *session) candidate() lease.Candidate {
	s.mu.Lock()
	defer s.mu.Unlock()
	return lease.Candidate{Held: s.credit.Held(), Weight: s.weight}
}

// crew is the sessions that are attached, for groups whose repositories stay with their
// workers. It does not change.
type crew struct {
	sessions []*session
	marks    []uint64
}

// owner is whose of the crew a repository is.
func (c *crew) owner(repo string) *session {
	if i := lease.Owner(c.marks, xxhash.Sum64String(repo)); i >= 0 {
		return c.sessions[i]
	}
	return nil
}

// sticky returns the group's crew, or nil where the strategy is another one.
func (g *consumers) sticky() *crew {
	if g.cfg.Load().Strategy != repository.Sticky {
		return nil
	}
	if c := g.crew.Load(); c != nil {
		return c
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	c := &crew{}
	for name, s := range g.sessions {
		if s.attached() && !s.varied() { // a variant's has repositories of its own
			c.sessions, c.marks = append(c.sessions, s), append(c.marks, xxhash.Sum64String(name))
		}
	}
	g.crew.Store(c)
	return c
}

// crewChanged has the crew be made anew when it is needed. It is called after a session
// was attached or detached.
func (g *consumers) crewChanged() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.crew.Store(nil)
}

// wakeFor wakes n sessions for lanes of events: where repositories stay with their
// workers, those that they belong to, if these wait.
func (g *consumers) wakeFor(events []repository.LaneEvent, n int) {
	c := g.sticky()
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
		if at := slices.Index(g.hungry, owner); at >= 0 {
			g.rouse(at)
			n--
		}
		g.mu.Unlock()
	}
	g.wake(n)
}

// next takes a lane of a priority, if there is one: of the next few rather one that
// belongs to the session.
func (ws *workset) next(w *laneWindow, r repository.Rank) (*lease.Lane, bool) {
	if ws.mine == nil {
		return w.Take(r)
	}
	return w.TakeFor(r, ws.mine)
}

// favour has the next lanes be picked for s.
func (ws *workset) favour(s *session) {
	ws.mine = nil
	if c := s.g.sticky(); c != nil {
		ws.mine = func(repo string) bool { return c.owner(repo) == s }
	}
}

// pick takes up to want lanes: of each priority its share, from the partitions in
// turn. Whose turn it is goes by turn.
func (g *consumers) pick(ws *workset, turn, want int) {
	ws.picks = ws.picks[:0]
	ws.portions = g.split(want, ws.portions[:0])
	for _, x := range ws.portions {
		ws.counts = ws.counts[:0]
		for i := range g.windows {
			n := 0
			if w := g.windows[i].Load(); w != nil {
				n = int(w.ready[x.Rank].Load())
			}
			ws.counts = append(ws.counts, n)
		}
		ws.shares = lease.Plan(ws.counts, x.Lanes, turn, ws.shares[:0])
		for _, sh := range ws.shares {
			g.d.keepers[sh.Partition].take(g, x.Rank, sh.Lanes, ws)
		}
	}
}
