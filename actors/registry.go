package actors

import (
	"strconv"
	"sync"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/hashtable"
)

// registryShards spread the lock. A partition's registry is one of many already.
const registryShards = 8

// actorRegistry finds a partition's residents by repository. Actors are not found by
// their names: a name belongs to one incarnation, so that no message and no
// restart can reach the next one.
type actorRegistry struct {
	partition *Partition
	shards    [registryShards]registryShard
}

type registryShard struct {
	mu         sync.Mutex
	open       bool
	repos      hashtable.Table[activeRepo]
	parked     map[string]*refuse.Refusal
	filterLost map[string]bool // unparked, and not started yet
}

func (g *actorRegistry) shard(hash uint64) *registryShard {
	return &g.shards[hash%registryShards] // the high bits have chosen the partition
}

// find returns the repository's resident and starts its actor if there is none.
// The error is why there can be none.
func (g *actorRegistry) find(hash uint64, repo []byte) (*activeRepo, *refuse.Refusal) {
	s, place := g.shard(hash), hashtable.Hash(repo)
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.repos.Find(place, func(r *activeRepo) bool { return string(r.name) == string(repo) }); r != nil {
		r.lookups++
		return r, nil
	}
	switch {
	case !s.open:
		return nil, refuse.NotLeader
	case s.parked[string(repo)] != nil:
		return nil, s.parked[string(repo)]
	}
	relay := g.partition.relay
	if relay.activeActors.Load() >= int64(relay.cfg.MaxActors)+int64(relay.cfg.MaxActors/4)+1 {
		relay.requestPassivation()
		return nil, refusedTooManyActors.WithRetryAfter(relay.actorRetryDelay())
	}
	r := g.activate(s, string(repo), hash)
	r.lookups++
	r.tableHash = place
	s.repos.Put(place, r)
	relay.lru.add(r)
	if relay.activeActors.Add(1) > int64(relay.cfg.MaxActors) {
		relay.requestPassivation()
	}
	return r, nil
}

// activate makes a repository active, by an actor that is spare or by a new one.
func (g *actorRegistry) activate(s *registryShard, repo string, hash uint64) *activeRepo {
	blind := s.filterLost[repo]
	if blind {
		delete(s.filterLost, repo)
	} else if r := g.partition.relay.spareActors.take(); r != nil {
		r.reassign(g.partition, repo, hash)
		return r
	}
	return g.spawn(repo, hash, blind)
}

// spawn starts an actor. Its name is a number: it may have several repositories in its life.
func (g *actorRegistry) spawn(repo string, hash uint64, blind bool) *activeRepo {
	relay := g.partition.relay
	x := &actorMemory{repo: activeRepo{
		relay: relay, partition: g.partition, name: nocopy.Bytes(repo), hash: hash, filterLost: blind, done: make(chan struct{}),
	}}
	r := &x.repo
	r.mailbox.init(relay.cfg.MailboxPackets, relay.cfg.MailboxBytes)
	r.mailbox.memory = x
	r.usedAt.Store(int64(relay.now()))
	props := x.props.Configure(
		actor.WithProducer(x.produce), actor.WithMailbox(func() actor.Mailbox { return &r.mailbox }), relay.withDispatcher,
	)
	pid, err := relay.root.SpawnNamed(props, strconv.FormatUint(relay.lastActorID.Add(1), 10))
	if err != nil {
		panic("actors: incarnation is not unique: " + err.Error()) // the counter would have to repeat itself
	}
	r.pid = pid
	return r
}

// remove forgets a resident whose actor has stopped, and lets a new one be made.
func (g *actorRegistry) remove(r *activeRepo) {
	r.endPassivation() // it closed its mailbox with the request in it
	s := g.shard(r.hash)
	s.mu.Lock()
	if s.repos.Delete(r.tableHash, r) {
		g.partition.relay.activeActors.Add(-1)
		g.partition.relay.removedActors.Add(1)
	}
	s.mu.Unlock()
	close(r.done)
}

// each visits the residents; a shard's lock is held during a visit.
func (g *actorRegistry) each(visit func(r *activeRepo)) {
	for i := range g.shards {
		s := &g.shards[i]
		s.mu.Lock()
		for r := range s.repos.All() {
			visit(r)
		}
		s.mu.Unlock()
	}
}

func (g *actorRegistry) openAll() {
	for i := range g.shards {
		s := &g.shards[i]
		s.mu.Lock()
		s.open = true
		s.mu.Unlock()
	}
}

// stopAll lets no actor start any more, answers what waits in the mailboxes with
// refusal, and returns once all actors are gone.
func (g *actorRegistry) stopAll(refusal *refuse.Refusal) {
	var all []*activeRepo
	for i := range g.shards {
		s := &g.shards[i]
		s.mu.Lock()
		s.open = false
		for r := range s.repos.All() {
			all = append(all, r)
		}
		s.mu.Unlock()
	}
	for _, r := range all {
		r.stop(refusal)
	}
	for _, r := range all {
		<-r.done
	}
}

// park stops a repository's actor until Unpark.
func (g *actorRegistry) park(r *activeRepo) {
	s := g.shard(r.hash)
	s.mu.Lock()
	if s.parked == nil {
		s.parked = make(map[string]*refuse.Refusal)
	}
	s.parked[string(r.name)] = refusedParked
	s.mu.Unlock()
	r.stop(refusedParked)
}

func (g *actorRegistry) unpark(repo string) bool {
	s := g.shard(hashRepo(g.partition.relay.cfg.HashSeed, []byte(repo)))
	s.mu.Lock()
	defer s.mu.Unlock()
	_, was := s.parked[repo]
	delete(s.parked, repo)
	if was { // what it had queued when it was parked may still be on its way
		if s.filterLost == nil {
			s.filterLost = make(map[string]bool)
		}
		s.filterLost[repo] = true
	}
	return was
}

func (g *actorRegistry) isParked(repo []byte) bool {
	s := g.shard(hashRepo(g.partition.relay.cfg.HashSeed, repo))
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.parked[string(repo)] != nil
}

func (g *actorRegistry) listParked(dst []string) []string {
	for i := range g.shards {
		s := &g.shards[i]
		s.mu.Lock()
		for repo := range s.parked {
			dst = append(dst, repo)
		}
		s.mu.Unlock()
	}
	return dst
}
