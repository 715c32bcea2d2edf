package actors

import (
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/hashtable"
)

// resident is an active repository: its actor, and what the actor shares with the
// rest of the partition. Where there are more repositories than actors it is one after
// another: see spares.
type resident struct {
	relay     *Relay // stays, where the partition is another one with another repository
	partition *Partition
	repo      []byte // its bytes are never changed
	hash      uint64 // of repo
	place     uint64 // hashtable's
	mailbox   Mailbox
	pid       *actor.PID
	done      chan struct{} // closed when the actor is gone and a new one may be made
	found     int           // offers for which it was found; guarded by the registry's shard

	flow     intake.Flow[packetRef]    // guarded by the partition's lock
	room     room                      // the partition's loop's
	holding  intake.Holding            // guarded by the relay's budget
	attached atomic.Int32              // resends that wait in the actor's filter
	flying   atomic.Int32              // packets that were queued for an entry and have no answer
	used     atomic.Int64              // when a message was last offered, on the relay's clock
	age      lease.Deadline[*resident] // in the relay's ages, whose lock guards it
	inRow    bool                      // likewise
	passing  atomic.Bool               // the sweeper has asked it to go
	blind    bool                      // an earlier filter was lost with packets in flight; the actor's
}

// incarnation is a resident with what belongs to it from its first to its last moment, in one piece of
// memory: where there are very many repositories, actors come and go with nearly each packet.
type incarnation struct {
	resident resident
	actor    repositoryActor // the first one; after a failure there is another
	filter   intake.Filter[waiter]
	props    actor.Props
}

// produce is called when the actor starts, and again after each failure.
func (x *incarnation) produce() actor.Actor {
	r := &x.resident
	if x.actor.r != nil {
		return newRepositoryActor(r)
	}
	x.filter.Init(r.partition.relay.cfg.InFlight, r.blind)
	x.actor = repositoryActor{r: r, filter: &x.filter}
	return &x.actor
}

// registryShards spread the lock. A partition's registry is one of many already.
const registryShards = 8

// registry finds a partition's residents by repository. Actors are not found by
// their names: a name belongs to one incarnation, so that no message and no
// restart can reach the next one.
type registry struct {
	partition *Partition
	shards    [registryShards]registryShard
}

type registryShard struct {
	mu        sync.Mutex
	open      bool
	residents hashtable.Table[resident]
	parked    map[string]*refuse.Refusal
	blind     map[string]bool // unparked, and not started yet
}

func (g *registry) shard(hash uint64) *registryShard {
	return &g.shards[hash%registryShards] // the high bits have chosen the partition
}

// find returns the repository's resident and starts its actor if there is none.
// The error is why there can be none.
func (g *registry) find(hash uint64, repo []byte) (*resident, *refuse.Refusal) {
	s, place := g.shard(hash), hashtable.Hash(repo)
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.residents.Find(place, func(r *resident) bool { return string(r.repo) == string(repo) }); r != nil {
		r.found++
		return r, nil
	}
	switch {
	case !s.open:
		return nil, refuse.NotLeader
	case s.parked[string(repo)] != nil:
		return nil, s.parked[string(repo)]
	}
	relay := g.partition.relay
	if relay.active.Load() >= int64(relay.cfg.MaxActors)+int64(relay.cfg.MaxActors/4)+1 {
		relay.sweepSoon()
		return nil, refusedActors.WithRetryAfter(relay.retryActor())
	}
	r := g.start(s, string(repo), hash)
	r.found++
	r.place = place
	s.residents.Put(place, r)
	relay.ages.add(r)
	if relay.active.Add(1) > int64(relay.cfg.MaxActors) {
		relay.sweepSoon()
	}
	return r, nil
}

// start makes a repository active, by an actor that is spare or by a new one.
func (g *registry) start(s *registryShard, repo string, hash uint64) *resident {
	blind := s.blind[repo]
	if blind {
		delete(s.blind, repo)
	} else if r := g.partition.relay.spares.take(); r != nil {
		r.begin(g.partition, repo, hash)
		return r
	}
	return g.spawn(repo, hash, blind)
}

// spawn starts an actor. Its name is a number: it may have several repositories in its life.
func (g *registry) spawn(repo string, hash uint64, blind bool) *resident {
	relay := g.partition.relay
	x := &incarnation{resident: resident{
		relay: relay, partition: g.partition, repo: nocopy.Bytes(repo), hash: hash, blind: blind, done: make(chan struct{}),
	}}
	r := &x.resident
	r.mailbox.init(relay.cfg.MailboxPackets, relay.cfg.MailboxBytes)
	r.mailbox.home = x
	r.used.Store(int64(relay.now()))
	props := x.props.Configure(
		actor.WithProducer(x.produce), actor.WithMailbox(func() actor.Mailbox { return &r.mailbox }), relay.dispatched,
	)
	pid, err := relay.root.SpawnNamed(props, strconv.FormatUint(relay.incarnation.Add(1), 10))
	if err != nil {
		panic("actors: incarnation is not unique: " + err.Error()) // the counter would have to repeat itself
	}
	r.pid = pid
	return r
}

// remove forgets a resident whose actor has stopped, and lets a new one be made.
func (g *registry) remove(r *resident) {
	r.answerLeave() // it closed its mailbox with the request in it
	s := g.shard(r.hash)
	s.mu.Lock()
	if s.residents.Delete(r.place, r) {
		g.partition.relay.active.Add(-1)
		g.partition.relay.gone.Add(1)
	}
	s.mu.Unlock()
	close(r.done)
}

// each visits the residents; a shard's lock is held during a visit.
func (g *registry) each(visit func(r *resident)) {
	for i := range g.shards {
		s := &g.shards[i]
		s.mu.Lock()
		for r := range s.residents.All() {
			visit(r)
		}
		s.mu.Unlock()
	}
}

func (g *registry) openAll() {
	for i := range g.shards {
		s := &g.shards[i]
		s.mu.Lock()
		s.open = true
		s.mu.Unlock()
	}
}

// stopAll lets no actor start any more, answers what waits in the mailboxes with
// refusal, and returns once all actors are gone.
func (g *registry) stopAll(refusal *refuse.Refusal) {
	var all []*resident
	for i := range g.shards {
		s := &g.shards[i]
		s.mu.Lock()
		s.open = false
		for r := range s.residents.All() {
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

// stop closes the mailbox, answers what waited in it, and stops the actor. What
// is in hand is answered by the actor itself.
func (r *resident) stop(refusal *refuse.Refusal) {
	for _, message := range r.mailbox.Close() {
		if o, ok := message.(*offer); ok {
			o.refuse(refusal)
		}
	}
	r.partition.relay.root.Stop(r.pid)
}

// park stops a repository's actor until Unpark.
func (g *registry) park(r *resident) {
	s := g.shard(r.hash)
	s.mu.Lock()
	if s.parked == nil {
		s.parked = make(map[string]*refuse.Refusal)
	}
	s.parked[string(r.repo)] = refusedParked
	s.mu.Unlock()
	r.stop(refusedParked)
}

func (g *registry) unpark(repo string) bool {
	s := g.shard(hashRepo(g.partition.relay.cfg.HashSeed, []byte(repo)))
	s.mu.Lock()
	defer s.mu.Unlock()
	_, was := s.parked[repo]
	delete(s.parked, repo)
	if was { // what it had queued when it was parked may still be on its way
		if s.blind == nil {
			s.blind = make(map[string]bool)
		}
		s.blind[repo] = true
	}
	return was
}

func (g *registry) isParked(repo []byte) bool {
	s := g.shard(hashRepo(g.partition.relay.cfg.HashSeed, repo))
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.parked[string(repo)] != nil
}

func (g *registry) listParked(dst []string) []string {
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
