package actors

import (
	"sync"

	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/prefetch"
)

// spares are actors without a repository. Where there are more repositories than actors,
// nearly each packet is for one that has none, and another one must go for it. To stop an
// actor and to start the next costs more than all that it does for the packet; so one that
// goes to make room keeps its mailbox, its place in the actor system and its memory for
// whoever comes next, in whatever partition.
//
// What must hold is that nobody has anything to do with the repository before: nobody has
// found the actor and not posted to it yet, no entry has a packet of its, and it never
// failed, because what a failed one had in flight nobody knows. Where that does not hold
// the actor stops, and what is late finds a closed mailbox and memory that is nobody else's.
//
// Actors are made only when none is spare: there are never more than may be active at once.
type spares struct {
	mu   sync.Mutex
	list []spare
}

type spare struct {
	resident *resident
	home     *incarnation // what it lies in
}

func (s *spares) put(r *resident) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = append(s.list, spare{r, r.mailbox.home})
}

// take returns the actor that became spare last, of which most is still at hand, or nil.
func (s *spares) take() *resident {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(s.list)
	if n == 0 {
		return nil
	}
	r := s.list[n-1].resident
	s.list[n-1] = spare{}
	s.list = s.list[:n-1]
	if n > 1 {
		prefetch.Object(s.list[n-2].home) // who is next
	}
	return r
}

// dismiss stops all spare actors.
func (s *spares) dismiss() {
	for r := s.take(); r != nil; r = s.take() {
		r.stop(refuse.Stopping) // nothing waits there
	}
}

// isCrowded says that more than half of the actors that there may be have a repository.
func (r *Relay) isCrowded() bool { return r.active.Load() > int64(r.cfg.MaxActors/2) }

// retire makes an actor spare that has nothing to do. It is called by the actor itself, which
// may touch nothing of its own afterwards: it may have the next repository already. It answers
// false if the actor must stop instead, or has something to do.
func (g *registry) retire(r *resident) bool {
	relay := g.partition.relay
	if r.blind || r.flying.Load() != 0 || !relay.isCrowded() {
		return false
	}
	s := g.shard(r.hash)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.open || !r.mailbox.closeAfter(r.found) {
		return false
	}
	g.vacate(s, r)
	return true
}

// vacate takes a repository from its actor, which is spare then.
func (g *registry) vacate(s *registryShard, r *resident) {
	relay := g.partition.relay
	s.residents.Delete(r.place, r)
	relay.active.Add(-1)
	relay.gone.Add(1)
	relay.spares.put(r)
}

// isFull says that there is hardly room for more live actors.
func (r *Relay) isFull() bool { return r.active.Load() > int64(r.cfg.MaxActors/4*3) }

// release is retire for an actor that had one offer only, whose packets get their outcomes now: where there
// are very many repositories, hardly one is wanted again before another one needs the room. The actor rests,
// and does not learn of it; n packets and flights, a chain, are all that it has. It answers false if it has
// more, or is wanted, and leaves all as it is.
func (g *registry) release(r *resident, n int32, flights *flight) bool {
	s := g.shard(r.hash)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.open || r.found != 1 || r.flying.Load() != n || !r.rest(flights) {
		return false
	}
	r.flying.Store(0)
	g.vacate(s, r)
	return true
}

// rest closes the mailbox of an actor that does not run. Who holds the mailbox's lock then has all that is
// the actor's.
func (r *resident) rest(flights *flight) bool {
	m := &r.mailbox
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.running || m.suspended || m.system.len() > 0 || m.visits != r.found || r.blind || !m.idleLocked() {
		return false
	}
	m.closed = m.home.filter.Land(flights)
	return m.closed
}

// begin gives a spare actor its next repository.
func (r *resident) begin(p *Partition, repo string, hash uint64) {
	r.partition, r.repo, r.hash, r.found = p, nocopy.Bytes(repo), hash, 0
	r.room, r.holding = room{}, intake.Holding{}
	r.used.Store(int64(p.relay.now()))
	r.flow.Renew()
	r.mailbox.home.filter.Renew()
	r.mailbox.reopen()
}
