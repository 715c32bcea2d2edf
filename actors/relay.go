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
	"github.com/waystation/waystation/actors/internal/partitionset"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/storage"
)

// Proposer is what the relay needs from replication. The cluster's raft engine implements it.
type Proposer interface {
	// Propose appends one entry to a raft group's log, and fills in its envelope. done is called
	// once, with the result of Apply or an error. The Proposer owns data until then, and forever
	// after an error.
	Propose(g storage.RaftGroupID, term uint64, data []byte, done func(result any, err error))
	// ReadIndex calls done once a majority has confirmed this leader, and all entries that were
	// committed before the call are applied here.
	ReadIndex(g storage.RaftGroupID, done func(index uint64, err error))
	// ReadAt appends n bytes of an entry, from offset off, to dst. It returns storage.ErrCompacted
	// for a truncated entry.
	ReadAt(g storage.RaftGroupID, index uint64, off, n int, dst []byte) ([]byte, error)
}

// Relay is the way into one node. It admits packets from streams, and sends their receipts once
// they are durable. It is safe for concurrent use.
type Relay struct {
	cfg            Config
	proposer       Proposer
	logger         *slog.Logger
	metrics        *relayMetrics
	started        time.Time
	state          *storage.State
	partitions     partitionset.Set[Partition]
	splits         atomic.Int32 // written under layoutMu
	intake         intakeBudget
	sharedBeat     beatClock
	soleLeaderBeat beatClock // while this node leads all partitions
	noFollowerBeat beatClock
	farBeat        beatClock    // the beat for partitions with a long round trip to their majority
	bytesInFlight  atomic.Int64 // the total size of all partitions' entries in flight
	ledPartitions  atomic.Int32
	beatTimer      *beatTimer // nil if there are no beats

	layoutMu sync.Mutex   // guards withLoop, and the start of the drain
	withLoop []*Partition // the partitions whose loops were started

	system            *actor.ActorSystem
	root              *actor.RootContext
	supervisor        *supervisor
	lastActorID       atomic.Uint64
	activeActors      atomic.Int64
	removedActors     atomic.Int64 // total since the start
	passivatingActors atomic.Int64 // with a pending passivateRequest
	spareActors       spareActors
	lru               actorLRU
	full              fullRepos
	actorRetries      struct { // spreads the retries of repositories that were refused for MaxActors
		sync.Mutex
		intake.RetrySchedule
	}
	partitionListener atomic.Pointer[PartitionListener]

	framePool    sync.Pool // *inboundFrame
	handlerPool  sync.Pool // *batchHandler
	entryBuffers sync.Pool // *[]byte

	// onPacket is called in the actor for each packet. Tests set it, before the first packet, to
	// make an actor panic.
	onPacket func(repo string, p any)

	tooManyActors chan struct{} // wakes runPassivation
	idLoadWanted  chan struct{} // wakes runIDLoader
	stopOnce      sync.Once
	draining      atomic.Bool
	stopping      chan struct{}
	loops         sync.WaitGroup
}

// NewRelay opens the partitions in state and starts their loops. The caller gives each Partition to
// the raft engine. A partition refuses packets until the engine calls its LeaderStart. The caller
// must call Stop.
func NewRelay(cfg Config, proposer Proposer, state *storage.State, logger *slog.Logger, reg prometheus.Registerer) (*Relay, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("open relay: %w", err)
	}
	r := &Relay{
		cfg: cfg, proposer: proposer, state: state, logger: logger, metrics: newRelayMetrics(cfg.Namespaces), started: time.Now(),
		tooManyActors: make(chan struct{}, 1), idLoadWanted: make(chan struct{}, 1), stopping: make(chan struct{}),
	}
	r.intake.budget = intake.NewBudget(cfg.IntakeBytes)
	r.sharedBeat.period, r.sharedBeat.wallOffset = cfg.Beat, time.Duration(r.started.UnixNano())
	r.soleLeaderBeat.period, r.soleLeaderBeat.wallOffset = cfg.SoleLeaderBeat, r.sharedBeat.wallOffset
	r.noFollowerBeat.period, r.noFollowerBeat.wallOffset = cfg.NoFollowerBeat, r.sharedBeat.wallOffset
	r.farBeat.period, r.farBeat.wallOffset = cfg.FarBeat, r.sharedBeat.wallOffset
	r.noFollowerBeat.minPackets = noFollowerFlowPackets
	r.splits.Store(int32(cfg.Splits))
	r.partitions.Create = r.createPartition
	for _, p := range r.Partitions() {
		if err := p.Load(); err != nil {
			return nil, fmt.Errorf("open relay: %w", err)
		}
	}
	if err := r.registerMetrics(reg); err != nil {
		return nil, err
	}
	if max(cfg.Beat, cfg.SoleLeaderBeat, cfg.NoFollowerBeat, cfg.FarBeat) > 0 {
		m, err := newBeatTimer(r)
		if err != nil {
			return nil, fmt.Errorf("open relay: %w", err)
		}
		r.beatTimer = m
		r.loops.Go(m.run)
	}
	r.supervisor = newSupervisor(r)
	r.system = actor.NewActorSystem(
		actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger {
			return slog.New(warningsOnlyHandler{logger.Handler()}) // the supervisor logs failures in more detail
		}),
		// Each interval starts a goroutine that cannot be waited for. With a short interval it ends
		// before the relay does.
		actor.WithDeadLetterThrottleCount(1), actor.WithDeadLetterThrottleInterval(10*time.Millisecond),
	)
	shrinkProcessRegistry(r.system)
	r.root = r.system.Root.Copy().WithGuardian(r.supervisor)
	for _, p := range r.Partitions() {
		r.startLoop(p)
	}
	r.loops.Go(r.runPassivation)
	r.loops.Go(r.runIDLoader)
	return r, nil
}

// Listen sets the listener of all partitions. It must be called before the raft engine starts.
func (r *Relay) Listen(l PartitionListener) { r.partitionListener.Store(&l) }

func (r *Relay) listener() PartitionListener {
	if l := r.partitionListener.Load(); l != nil {
		return *l
	}
	return nil
}

// PartitionOf returns the partition of repo among n that have not been split. The space of xxHash64 with seed is divided
// into n equal ranges. This is part of the storage format.
func PartitionOf(seed uint64, n int, repo []byte) repository.PartitionID {
	return repository.PartitionID(partition.ForHash(hashRepo(seed, repo), n))
}

func hashRepo(seed uint64, repo []byte) uint64 { return partition.Hash(seed, repo) }

// now is the relay's monotonic clock.
func (r *Relay) now() time.Duration { return time.Since(r.started) }

func (r *Relay) hasNoFollowers(g storage.RaftGroupID) bool {
	return r.cfg.HasNoFollowers == nil || r.cfg.HasNoFollowers(g)
}

// Depths returns the waiting packets by stored group name and priority. It sums over the partitions that
// this node leads, and the leaderless ones that it reports for (see Config.ReportsForLeaderless).
// Outside the default namespace it may omit groups without packets.
func (r *Relay) Depths() map[string][repository.Priorities]uint64 {
	return r.sumDepths(func(m *repository.View, visit depthVisitor) {
		m.Demands(func(g *repository.GroupConfig, waiting [repository.Priorities]uint64, _ bool) { visit(g, waiting, 0) })
	})
}

// depthVisitor receives one group's numbers of waiting packets and dead letters.
type depthVisitor = func(g *repository.GroupConfig, waiting [repository.Priorities]uint64, dead uint64)

// sumDepths is Depths for the groups that each visits.
func (r *Relay) sumDepths(each func(*repository.View, depthVisitor)) map[string][repository.Priorities]uint64 {
	sum := make(map[string][repository.Priorities]uint64)
	r.viewReported(func(m *repository.View) {
		each(m, func(g *repository.GroupConfig, waiting [repository.Priorities]uint64, _ uint64) {
			total := sum[g.Name]
			for i := range total {
				total[i] += waiting[i]
			}
			sum[g.Name] = total
		})
	})
	return sum
}

// viewReported calls view with the state of each partition that this node leads or reports for.
func (r *Relay) viewReported(view func(*repository.View)) {
	for _, p := range r.Partitions() {
		if _, leads := p.Leading(); leads || r.cfg.ReportsForLeaderless != nil && r.cfg.ReportsForLeaderless(p.Group()) {
			p.Read(view)
		}
	}
}

// Parked reports whether a repository is parked because its actor kept panicking.
func (r *Relay) Parked(repo string) bool {
	return r.Partition(r.PartitionOf([]byte(repo))).registry.isParked([]byte(repo))
}

// ParkedRepositories lists the parked repositories, in no order.
func (r *Relay) ParkedRepositories() (repos []string) {
	for _, p := range r.Partitions() {
		repos = p.registry.listParked(repos)
	}
	return repos
}

// Unpark lets a parked repository's actor start again, and reports whether it was parked. This node
// must lead the repository's partition. Unpark does not block.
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

// proposerRefusal maps an error of the Proposer to a refusal.
func (r *Relay) proposerRefusal(err error) *refuse.Refusal {
	if r.notProposed(err) {
		return refuse.NotLeader
	}
	return refuse.Unknown
}

// Stop refuses new requests, waits until the admitted ones are answered or ctx ends, and then stops
// all goroutines. An entry that is still in flight is answered with an unknown outcome. Stop must
// be called before the raft engine stops. A second call waits for the first.
func (r *Relay) Stop(ctx context.Context) (err error) {
	r.stopOnce.Do(func() {
		r.layoutMu.Lock()
		r.draining.Store(true) // withLoop does not change any more
		r.layoutMu.Unlock()
		for _, p := range r.withLoop {
			p.beginDrain()
		}
		err = r.awaitDrained(ctx)
		close(r.stopping)
		for _, p := range r.withLoop {
			close(p.quit)
		}
		if r.beatTimer != nil {
			_ = r.beatTimer.alarm.Close() // cannot fail: the alarm is open
		}
		r.loops.Wait()
		r.spareActors.stopAll()
		r.supervisor.close()
		for _, p := range r.withLoop {
			p.dispatcher.close()
		}
		r.system.Shutdown()
	})
	return err
}

func (r *Relay) awaitDrained(ctx context.Context) error {
	for _, p := range r.withLoop {
		if !cadence.Receive(ctx, p.drained) {
			return fmt.Errorf("drain relay: %w", context.Cause(ctx))
		}
	}
	return nil
}

// runIDLoader loads the stored packet ids of one partition after the other; see
// applied.State.LoadIDs. It runs at the start and after each requestIDLoad.
func (r *Relay) runIDLoader() {
	for {
		begin, ids := time.Now(), 0
		for _, p := range r.Partitions() {
			ids += p.LoadIDs(r.stopping, r.logger)
		}
		if ids > 0 {
			r.logger.Info("stored packet ids are loaded", "ids", ids, "took", time.Since(begin).Round(time.Millisecond))
		}
		select {
		case <-r.stopping:
			return
		case <-r.idLoadWanted:
		}
	}
}

// requestIDLoad is called when a partition's core was rebuilt, or one of its filters is stale.
func (r *Relay) requestIDLoad() { cadence.Wake(r.idLoadWanted) }
