package actors

import (
	"sync"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/prefetch"
)

// spareActors are actors without a repository. Where there are more repositories than actors,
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
type spareActors struct {
	mu   sync.Mutex
	list []spareActor
}

type spareActor struct {
	repo   *activeRepo
	memory *actorMemory // what it lies in
}

func (s *spareActors) put(r *activeRepo) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = append(s.list, spareActor{r, r.mailbox.memory})
}

// take returns the actor that became spare last, of which most is still at hand, or nil.
func (s *spareActors) take() *activeRepo {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(s.list)
	if n == 0 {
		return nil
	}
	r := s.list[n-1].repo
	s.list[n-1] = spareActor{}
	s.list = s.list[:n-1]
	if n > 1 {
		prefetch.Object(s.list[n-2].memory) // who is next
	}
	return r
}

// stopAll stops all spare actors.
func (s *spareActors) stopAll() {
	for r := s.take(); r != nil; r = s.take() {
		r.stop(refuse.Stopping) // nothing waits there
	}
}

// manyActors says that more than half of the actors that there may be have a repository.
func (r *Relay) manyActors() bool { return r.activeActors.Load() > int64(r.cfg.MaxActors/2) }

// recycle makes an actor spare that has nothing to do. It is called by the actor itself, which
// may touch nothing of its own afterwards: it may have the next repository already. It answers
// false if the actor must stop instead, or has something to do.
func (g *actorRegistry) recycle(r *activeRepo) bool {
	relay := g.partition.relay
	if r.filterLost || r.packetsInFlight.Load() != 0 || !relay.manyActors() {
		return false
	}
	s := g.shard(r.hash)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.open || !r.mailbox.closeForReuse(r.lookups) {
		return false
	}
	g.makeSpare(s, r)
	return true
}

// makeSpare takes a repository from its actor, which is spare then.
func (g *actorRegistry) makeSpare(s *registryShard, r *activeRepo) {
	relay := g.partition.relay
	s.repos.Delete(r.tableHash, r)
	relay.activeActors.Add(-1)
	relay.removedActors.Add(1)
	relay.spareActors.put(r)
}

// nearActorLimit says that there is hardly room for more live actors.
func (r *Relay) nearActorLimit() bool { return r.activeActors.Load() > int64(r.cfg.MaxActors/4*3) }

// recycleAfterEntry is retire for an actor that had one offer only, whose packets get their outcomes now: where there
// are very many repositories, hardly one is wanted again before another one needs the room. The actor rests,
// and does not learn of it; n packets and flights, a chain, are all that it has. It answers false if it has
// more, or is wanted, and leaves all as it is.
func (g *actorRegistry) recycleAfterEntry(r *activeRepo, n int32, flights *packetFlight) bool {
	s := g.shard(r.hash)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.open || r.lookups != 1 || r.packetsInFlight.Load() != n || !r.closeIdleMailbox(flights) {
		return false
	}
	r.packetsInFlight.Store(0)
	g.makeSpare(s, r)
	return true
}
