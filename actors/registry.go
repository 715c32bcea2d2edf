package actors

import (
	"maps"
	"slices"
	"strconv"
	"sync"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/hashtable"
)

// registryShards is the number of locks in a registry. It is small because each partition has its
// own registry.
const registryShards = 8

// actorRegistry maps a partition's repositories to their actors. It does not use protoactor's
// names: each spawned actor gets a unique name, so that no late message or restart can reach its
// successor.
type actorRegistry struct {
	partition *Partition
	shards    [registryShards]registryShard
}

type registryShard struct {
	mu         sync.Mutex
	open       bool
	repos      hashtable.Table[activeRepo]
	parked     map[string]*refuse.Refusal
	filterLost map[string]bool // unparked repositories whose actor has not started yet
}

func (g *actorRegistry) shard(hash uint64) *registryShard {
	return &g.shards[hash%registryShards] // the high bits select the partition
}

// find returns the repository's actor, starting one if necessary, or a refusal. The caller must end
// the lookup with a successful TryPost or with skipPost.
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
		if why := g.partition.PacketRefusal(); why != nil && why.Reason == refuse.ReasonDisk {
			return nil, why // a new leader cannot open while full disks keep it from committing its first entry
		}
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

// activate gives a repository a spare actor or a new one.
func (g *actorRegistry) activate(s *registryShard, repo string, hash uint64) *activeRepo {
	filterLost := s.filterLost[repo]
	if filterLost {
		delete(s.filterLost, repo)
	} else if r := g.partition.relay.spareActors.take(); r != nil {
		r.reassign(g.partition, repo, hash)
		return r
	}
	return g.spawn(repo, hash, filterLost)
}

// spawn starts an actor. Its name is a number, because it may serve several repositories in turn.
func (g *actorRegistry) spawn(repo string, hash uint64, filterLost bool) *activeRepo {
	relay := g.partition.relay
	x := &actorMemory{repo: activeRepo{
		relay: relay, partition: g.partition, name: nocopy.Bytes(repo), hash: hash, filterLost: filterLost, done: make(chan struct{}),
	}}
	r := &x.repo
	r.mailbox.init(relay.cfg.MailboxPackets, relay.cfg.MailboxBytes)
	r.mailbox.memory = x
	r.mailbox.ours.Store(g.partition.dispatcher)
	r.usedAt.Store(int64(relay.now()))
	props := x.props.Configure(
		actor.WithProducer(x.produce), actor.WithMailbox(func() actor.Mailbox { return &r.mailbox }), g.partition.withDispatcher,
	)
	pid, err := relay.root.SpawnNamed(props, strconv.FormatUint(relay.lastActorID.Add(1), 10))
	if err != nil {
		panic("actors: actor name is not unique: " + err.Error()) // only if the counter repeated
	}
	r.pid = pid
	return r
}

// remove deletes a stopped actor, so that a new one may start for its repository.
func (g *actorRegistry) remove(r *activeRepo) {
	r.endPassivation() // a request may have been dropped when the mailbox closed
	s := g.shard(r.hash)
	s.mu.Lock()
	if s.repos.Delete(r.tableHash, r) {
		g.partition.relay.activeActors.Add(-1)
		g.partition.relay.removedActors.Add(1)
	}
	s.mu.Unlock()
	close(r.done)
}

// each calls visit for each active repository, under the lock of its shard.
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

// stopAll prevents new actors from starting, refuses the batches in all mailboxes, and waits until
// all actors have stopped.
func (g *actorRegistry) stopAll(refusal *refuse.Refusal) {
	var all []*activeRepo
	for i := range g.shards {
		s := &g.shards[i]
		s.mu.Lock()
		s.open = false
		all = slices.AppendSeq(all, s.repos.All())
		s.mu.Unlock()
	}
	for _, r := range all {
		r.stop(refusal)
	}
	for _, r := range all {
		<-r.done
	}
}

// release frees the memory of a registry whose actors have all stopped.
func (g *actorRegistry) release() {
	for i := range g.shards {
		s := &g.shards[i]
		s.mu.Lock()
		s.repos, s.parked, s.filterLost = hashtable.Table[activeRepo]{}, nil, nil
		s.mu.Unlock()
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
	if was { // packets from before the parking may still be in flight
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
		dst = slices.AppendSeq(dst, maps.Keys(s.parked))
		s.mu.Unlock()
	}
	return dst
}
