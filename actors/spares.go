package actors

import (
	"slices"
	"sync"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/prefetch"
)

// spareActors is the pool of actors without a repository. With more repositories than actors,
// nearly every packet evicts one actor and needs another. Stopping and starting an actor costs more
// than handling the packet. An evicted actor therefore keeps its mailbox, its PID and its memory,
// and serves the next repository of any partition.
//
// An actor may be reused only when its old repository is finished: no sender is between lookup and
// post, no entry has one of its packets, and it has never panicked, which would have lost track of
// its flights. Otherwise the actor stops, so that a late message finds a closed mailbox and not
// another repository.
//
// A new actor starts only when none is spare, so the pool does not raise the total number of
// actors.
type spareActors struct {
	mu   sync.Mutex
	list []spareActor
	// unused is the number of actors at the start of the list that were not taken since the last stopUnused.
	unused int
}

type spareActor struct {
	repo   *activeRepo
	memory *actorMemory // for prefetching
}

func (s *spareActors) put(r *activeRepo) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = append(s.list, spareActor{r, r.mailbox.memory})
}

// take returns the newest spare actor, which is most likely in the CPU cache, or nil.
func (s *spareActors) take() *activeRepo {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(s.list)
	if n == 0 {
		return nil
	}
	r := s.list[n-1].repo
	s.list[n-1] = spareActor{}
	s.list, s.unused = s.list[:n-1], min(s.unused, n-1)
	if n > 1 {
		prefetch.Object(s.list[n-2].memory) // for the next call
	}
	return r
}

// stopAll stops all spare actors.
func (s *spareActors) stopAll() {
	for r := s.take(); r != nil; r = s.take() {
		r.stop(refuse.Stopping) // its mailbox is empty
	}
}

// stopUnused stops the actors that have been spare since its previous call.
func (s *spareActors) stopUnused() {
	s.mu.Lock()
	unused := slices.Clone(s.list[:s.unused])
	s.list = slices.Delete(s.list, 0, s.unused)
	s.unused = len(s.list)
	s.mu.Unlock()
	for _, x := range unused {
		x.repo.stop(refuse.Stopping)
	}
}

// manyActors reports whether more than half of MaxActors are active.
func (r *Relay) manyActors() bool { return r.activeActors.Load() > int64(r.cfg.MaxActors/2) }

// recycle makes an idle actor spare. The actor calls it, and must not touch its own state after a
// success, because it may serve the next repository already. recycle returns false if the actor is
// busy or must stop instead.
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

// makeSpare moves r from the registry to the pool. The caller holds s.mu.
func (g *actorRegistry) makeSpare(s *registryShard, r *activeRepo) {
	relay := g.partition.relay
	s.repos.Delete(r.tableHash, r)
	relay.activeActors.Add(-1)
	relay.removedActors.Add(1)
	relay.spareActors.put(r)
}

// nearActorLimit reports whether more than three quarters of MaxActors are active.
func (r *Relay) nearActorLimit() bool { return r.activeActors.Load() > int64(r.cfg.MaxActors/4*3) }

// recycleAfterEntry recycles an actor without waking it, when the only batch that it ever got is
// answered. With very many repositories, few are used again before their actor is evicted, and an unordered
// packet's repository hardly ever is. n is the number of answered packets, and flights their chain. If the
// actor has any other work, recycleAfterEntry changes nothing and returns false.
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
