package actors

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/messages/partition"
	"github.com/waystation/waystation/storage"
)

// Proposer is what the relay needs of replication; the cluster's engine has it.
type Proposer interface {
	// Propose appends one entry to a group's log. The engine fills in the envelope,
	// and owns data until done is called, and for good if that is with an error. done
	// is called once: with what Apply returned, or with an error.
	Propose(g storage.GroupID, term uint64, data []byte, done func(result any, err error))
	// ReadIndex calls done once what was committed before the call is applied here,
	// as a quorum has confirmed.
	ReadIndex(g storage.GroupID, done func(index uint64, err error))
	// ReadAt appends n bytes of an entry, from offset off, to dst; a truncated entry
	// gives storage.ErrCompacted.
	ReadAt(g storage.GroupID, index uint64, off, n int, dst []byte) ([]byte, error)
}

// Relay is the way in of one node: it takes packets from streams and answers them
// once they are durable.
type Relay struct {
	cfg            Config
	proposer       Proposer
	logger         *slog.Logger
	metrics        *relayMetrics
	started        time.Time
	partitions     []*Partition
	intake         intakeBudget
	sharedBeat     beatClock
	soleLeaderBeat beatClock    // while this node leads all partitions
	noFollowerBeat beatClock    // of partitions that nobody else has
	ledPartitions  atomic.Int32 // partitions that this node leads
	beatTimer      *beatTimer   // nil if there are no beats

	system            *actor.ActorSystem
	root              *actor.RootContext
	supervisor        *supervisor
	dispatcher        *actorDispatcher
	withDispatcher    actor.PropsOption // by the dispatcher
	lastActorID       atomic.Uint64
	activeActors      atomic.Int64
	removedActors     atomic.Int64 // actors that ever went
	passivatingActors atomic.Int64 // actors that were asked to go and have not answered
	spareActors       spareActors
	reusedIDLog       logThrottle
	lru               actorLRU
	actorRetries      struct { // for repositories that found too many active
		sync.Mutex
		intake.Turns
	}
	partitionListener atomic.Pointer[PartitionListener]

	framePool    sync.Pool // *inbound
	handlerPool  sync.Pool // *turn
	entryBuffers sync.Pool // *[]byte, for entries

	// onPacket, when set before the first packet, is called for each in its actor:
	// how a test makes an actor fail.
	onPacket func(repo string, p any)

	tooManyActors chan struct{} // more actors than there should be
	idLoadWanted  chan struct{} // a partition has ids to learn
	stopOnce      sync.Once
	draining      atomic.Bool
	stopping      chan struct{}
	stopped       chan struct{}
	loops         sync.WaitGroup
}

// NewRelay opens the partitions from the state and starts their loops. The node
// hands each Partition to its engine; packets are refused until that has made this
// node the partition's leader. Stop must be called.
func NewRelay(cfg Config, proposer Proposer, state *storage.State, logger *slog.Logger, reg prometheus.Registerer) (*Relay, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("open relay: %w", err)
	}
	r := &Relay{
		cfg: cfg, proposer: proposer, logger: logger, metrics: newRelayMetrics(), started: time.Now(),
		tooManyActors: make(chan struct{}, 1), idLoadWanted: make(chan struct{}, 1), stopping: make(chan struct{}), stopped: make(chan struct{}),
	}
	r.intake.init(cfg.IntakeBytes)
	r.sharedBeat.period, r.sharedBeat.wallOffset = cfg.Beat, time.Duration(r.started.UnixNano())
	r.soleLeaderBeat.period, r.soleLeaderBeat.wallOffset = cfg.SoleBeat, r.sharedBeat.wallOffset
	r.noFollowerBeat.period, r.noFollowerBeat.wallOffset = cfg.OwnBeat, r.sharedBeat.wallOffset
	for id := range cfg.Partitions {
		p, err := newPartition(r, repository.PartitionID(id), state)
		if err != nil {
			return nil, fmt.Errorf("open relay: %w", err)
		}
		r.partitions = append(r.partitions, p)
	}
	if err := r.registerMetrics(reg); err != nil {
		return nil, fmt.Errorf("register metrics: %w", err)
	}
	if max(cfg.Beat, cfg.SoleBeat, cfg.OwnBeat) > 0 {
		m, err := newBeatTimer(r)
		if err != nil {
			return nil, fmt.Errorf("open relay: %w", err)
		}
		r.beatTimer = m
		r.loops.Add(1)
		go m.run()
	}
	r.supervisor, r.dispatcher = newSupervisor(r), newActorDispatcher()
	r.withDispatcher = actor.WithDispatcher(r.dispatcher)
	r.system = actor.NewActorSystem(
		actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger {
			return slog.New(warningsOnlyHandler{logger.Handler()}) // it has its say for each failure; ours says more
		}),
		// Each interval costs a goroutine that nobody waits for: a short one is gone
		// before the relay is.
		actor.WithDeadLetterThrottleCount(1), actor.WithDeadLetterThrottleInterval(10*time.Millisecond),
	)
	shrinkProcessRegistry(r.system)
	r.root = r.system.Root.Copy().WithGuardian(r.supervisor)
	for _, p := range r.partitions {
		r.loops.Add(1)
		go p.run()
	}
	r.loops.Add(2)
	go r.runPassivation()
	go r.runIDLoader()
	return r, nil
}

// Listen names who is told of leaderships and runnable lanes. It must be called
// before the engine starts.
func (r *Relay) Listen(l PartitionListener) { r.partitionListener.Store(&l) }

func (r *Relay) listener() PartitionListener {
	if l := r.partitionListener.Load(); l != nil {
		return *l
	}
	return nil
}

// Config is what the relay was made with.
func (r *Relay) Config() Config { return r.cfg }

// Partitions lists all partitions by id. The slice must not be changed.
func (r *Relay) Partitions() []*Partition { return r.partitions }

// Partition returns a partition of this node.
func (r *Relay) Partition(id repository.PartitionID) *Partition {
	return r.partitions[id]
}

// PartitionOf is the partition that a repository belongs to.
func (r *Relay) PartitionOf(repo []byte) repository.PartitionID {
	return PartitionOf(r.cfg.HashSeed, r.cfg.Partitions, repo)
}

// PartitionOf is the range of xxHash64 with seed, of n equal ones, that repo falls
// into. It is part of the storage format.
func PartitionOf(seed uint64, n int, repo []byte) repository.PartitionID {
	return partitionOfHash(hashRepo(seed, repo), n)
}

func partitionOfHash(hash uint64, n int) repository.PartitionID {
	return repository.PartitionID(partition.At(hash, n))
}

func hashRepo(seed uint64, repo []byte) uint64 { return partition.Hash(seed, repo) }

// now is the relay's monotonic clock.
func (r *Relay) now() time.Duration { return time.Since(r.started) }

// hasNoFollowers says that nobody else has a group's entries.
func (r *Relay) hasNoFollowers(g storage.GroupID) bool { return r.cfg.Alone == nil || r.cfg.Alone(g) }

// Depths sums what waits by group name and priority, in the partitions that this
// node leads.
// It includes partitions without a leader for which this node stands in.
func (r *Relay) Depths() map[string][repository.Ranks]uint64 {
	sum := make(map[string][repository.Ranks]uint64)
	for _, p := range r.partitions {
		if _, ok := p.Leading(); !ok && (r.cfg.StandsIn == nil || !r.cfg.StandsIn(p.Group())) {
			continue
		}
		_ = p.View(func(m *repository.Machine) error { // the callback has no error
			m.Depths(func(g *repository.GroupConfig, waiting [repository.Ranks]uint64, _ uint64) {
				total := sum[g.Name]
				for i := range total {
					total[i] += waiting[i]
				}
				sum[g.Name] = total
			})
			return nil
		})
	}
	return sum
}

// Parked says whether a repository's actor kept failing and is stopped.
func (r *Relay) Parked(repo string) bool {
	return r.Partition(r.PartitionOf([]byte(repo))).registry.isParked([]byte(repo))
}

// ParkedRepositories lists them, in no order.
func (r *Relay) ParkedRepositories() (repos []string) {
	for _, p := range r.partitions {
		repos = p.registry.listParked(repos)
	}
	return repos
}

// Unpark lets a parked repository's actor start again, on the node that leads its
// partition. It answers whether it was parked, and does not block.
func (r *Relay) Unpark(_ context.Context, repo string) (was bool, err error) {
	if err := refuse.CheckRepository(repo); err != nil {
		return false, err
	}
	p := r.Partition(r.PartitionOf([]byte(repo)))
	if _, leads := p.Leading(); !leads {
		return false, refuse.NotLeader
	}
	if was = p.registry.unpark(repo); was {
		r.logger.Info("repository unparked", "repository", repo)
	}
	return was, nil
}

func (r *Relay) notProposed(err error) bool {
	return r.cfg.NotProposed != nil && r.cfg.NotProposed(err)
}

// proposerRefusal maps an error of the Proposer.
func (r *Relay) proposerRefusal(err error) *refuse.Refusal {
	if r.notProposed(err) {
		return refuse.NotLeader
	}
	return refuse.Unknown
}

// Stop refuses what is new, waits until what was taken in is answered or ctx ends,
// and then stops everything; whoever still waits is told that the outcome is
// unknown. It must be called before the engine stops. A second call waits for the
// first.
func (r *Relay) Stop(ctx context.Context) error {
	err := error(nil)
	r.stopOnce.Do(func() {
		defer close(r.stopped)
		r.draining.Store(true)
		for _, p := range r.partitions {
			p.beginDrain()
		}
		err = r.awaitDrained(ctx)
		close(r.stopping)
		for _, p := range r.partitions {
			close(p.quit)
		}
		if r.beatTimer != nil {
			_ = r.beatTimer.alarm.Close() // it was open, so there is no error
		}
		r.loops.Wait()
		r.spareActors.stopAll()
		r.supervisor.close()
		r.dispatcher.close()
		r.system.Shutdown()
	})
	<-r.stopped
	return err
}

func (r *Relay) awaitDrained(ctx context.Context) error {
	for _, p := range r.partitions {
		select {
		case <-p.drained:
		case <-ctx.Done():
			return fmt.Errorf("drain relay: %w", context.Cause(ctx))
		}
	}
	return nil
}

// runIDLoader has the partitions learn which ids the state knows from before this process, so that one
// that comes need not be looked up there: one partition after the other, two thirds of the time at
// most. Until it is through, each new id costs a read for each bucket of the window.
func (r *Relay) runIDLoader() {
	defer r.loops.Done()
	for {
		begin, ids := time.Now(), 0
		for _, p := range r.partitions {
			ids += p.LoadIDs(r.stopping, r.logger)
		}
		if ids > 0 {
			r.logger.Info("packet ids of earlier are known", "ids", ids, "took", time.Since(begin).Round(time.Millisecond))
		}
		select {
		case <-r.stopping:
			return
		case <-r.idLoadWanted:
		}
	}
}

// requestIDLoad is called when a partition's machine was made anew.
func (r *Relay) requestIDLoad() {
	select {
	case r.idLoadWanted <- struct{}{}:
	default:
	}
}
