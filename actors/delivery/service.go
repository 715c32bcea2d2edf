package delivery

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/internal/partitionset"
	"github.com/waystation/waystation/actors/internal/resultcodec"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/actors/timing"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/partition"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// GroupSource provides the cluster's consumer groups.
type GroupSource interface {
	// AwaitGroup returns the group once all partitions have applied it. It refuses a missing group as Missing does.
	AwaitGroup(ctx context.Context, name string) (repository.GroupConfig, error)
	// Group returns an active group.
	Group(name string) (repository.GroupConfig, bool)
	// Missing returns nil if the group exists, active or not. Otherwise it returns NOT_FOUND, or
	// UNAVAILABLE while this node does not know all groups yet.
	Missing(name string) *refuse.Refusal
}

// Partition is what delivery needs from a partition; *actors.Partition implements it.
type Partition interface {
	ID() repository.PartitionID
	View(f func(m *repository.View) error) error
	Settle(s *repository.Settle, done func(repository.SettleOutcome, error))
	Grant(g *repository.Grant, done func(*repository.GrantResult, error))
	Command(add func(*repository.EntryBuilder), done func(*repository.Results, error))
	Barrier(done func(error))
	NodePublishedBytes() int64
	StoredPayload(ref repository.Ref, dst []byte) ([]byte, error)
	PayloadSpan(refs []repository.Ref, dst []byte) ([]byte, bool)
	CachedSpan(refs []repository.Ref) (entry []byte, ok bool)
	PrepareNext(repo string, packets []*waystationv1.CodePacket, from actors.Inheritance, x *repository.SettleResult) *refuse.Refusal
	CheckNextIDs(repo string, earlier, next []repository.PublishPacket) *refuse.Refusal
	WorkersRefusal(bytes int) *refuse.Refusal
	KeyScope(repo string, payload repository.Ref) uint64
	Committed(ref repository.Ref) (timing.Committed, bool)
	CountMovedAsDead(group string, n int)
}

// Service delivers the packets of the partitions that this node leads. It picks ready lanes,
// proposes their grants, tracks the leases, and proposes their settlements. It is safe for
// concurrent use.
//
// Its state is only a cache: a new leader rebuilds it from the applied state.
type Service struct {
	cfg         Config
	leaders     partitionset.Set[partitionLeader]
	layout      func() partition.Layout
	hash        func(repo []byte) repository.PartitionID
	groupSource GroupSource
	log         *slog.Logger
	metrics     deliveryMetrics
	compressor  *resultcodec.Compressor
	workers     *workerRegistry
	backlog     backlogTurns
	monoZeroMs  int64 // the log time at which the monotonic clock was 0

	schedulerLocks [256]sync.Mutex // see schedulerLock

	forgetMu sync.Mutex // held throughout ForgetGroup, and taken before mu

	mu         sync.Mutex
	groupsByID map[repository.GroupID]*consumerGroup
	closed     bool

	ledPartitions    atomic.Int64
	payloadReaders   atomic.Int64 // goroutines that read beside the callers of Take
	nextVariantCheck atomic.Int64 // on the monotonic clock

	batchPool, grantPool, settlePool, readerPool sync.Pool

	ctx        context.Context // canceled by Stop
	cancel     context.CancelFunc
	goroutines sync.WaitGroup
}

// New returns a Service for a node's partitions. It follows their splits.
// The Service must become the partitions' listener before they are led.
func New[P Partition](cfg Config, partitions partitionset.Source[P], groups GroupSource, logger *slog.Logger, reg prometheus.Registerer) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("validate delivery settings: %w", err)
	}
	if cfg.NowMs == nil {
		cfg.NowMs = func() int64 { return time.Now().UnixMilli() }
	}
	if cfg.Mono == nil {
		start := time.Now()
		cfg.Mono = func() time.Duration { return time.Since(start) }
	}
	d := &Service{
		cfg: cfg, layout: partitions.Layout, hash: partitions.PartitionOf, groupSource: groups, log: logger,
		groupsByID: map[repository.GroupID]*consumerGroup{},
	}
	d.backlog.turn = make(chan struct{}, cfg.BacklogTurns)
	d.ctx, d.cancel = context.WithCancel(context.Background())
	d.workers = newWorkerRegistry(d.mono)
	d.monoZeroMs = cfg.NowMs() - d.mono().Milliseconds()
	var err error
	if d.compressor, err = resultcodec.NewCompressor(); err != nil {
		return nil, err
	}
	d.leaders.Create = func(id repository.PartitionID) *partitionLeader {
		return newPartitionLeader(d, partitions.Partition(id))
	}
	if err := d.registerMetrics(reg); err != nil {
		return nil, err
	}
	return d, nil
}

// Stop ends all connections and waits for the service's goroutines. Leases stay open, so that
// workers can reconnect to this node or another. Stop may be called more than once.
func (d *Service) Stop(ctx context.Context) error {
	d.mu.Lock()
	d.closed = true
	d.cancel()
	groups := d.allGroupsLocked()
	d.mu.Unlock()
	for _, g := range groups {
		g.endSessions(refuse.Stopping)
	}
	ended := make(chan struct{})
	go func() {
		d.goroutines.Wait()
		close(ended)
	}()
	if !cadence.Receive(ctx, ended) {
		return fmt.Errorf("stop delivery: %w", ctx.Err())
	}
	return nil
}

// Stopping is closed when Stop is called.
func (d *Service) Stopping() <-chan struct{} { return d.ctx.Done() }

// spawn runs f in a goroutine that Stop waits for. After Stop it returns false without running f.
func (d *Service) spawn(f func()) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.spawnLocked(f)
}

// spawnLocked is spawn for a caller that holds d.mu.
func (d *Service) spawnLocked(f func()) bool {
	if d.closed {
		return false
	}
	d.goroutines.Go(f)
	return true
}

// mono reads the monotonic clock, the only clock by which leases expire.
func (d *Service) mono() time.Duration { return d.cfg.Mono() }

// unsteppedNowMs returns the log time, without the steps forward that it has made since this node started.
func (d *Service) unsteppedNowMs() int64 {
	return min(d.cfg.NowMs(), d.monoZeroMs+d.mono().Milliseconds())
}

// ledFraction is this node's share of a cluster-wide limit: the fraction of the partitions that it
// leads. It is never 0, so that a throttled session always gets a finite wait.
func (d *Service) ledFraction() float64 {
	return float64(max(d.ledPartitions.Load(), 1)) / float64(d.layout().Count())
}

func (d *Service) newBatch() *commandBatch {
	cb, _ := d.batchPool.Get().(*commandBatch)
	if cb == nil {
		cb = &commandBatch{service: d}
	}
	return cb
}

func (d *Service) newGrantOp() *grantOp {
	op, _ := d.grantPool.Get().(*grantOp)
	if op == nil {
		op = &grantOp{}
		op.onDone = op.done // once, so that a grant does not allocate it
	}
	return op
}

func (d *Service) newSettleOp() *settleOp {
	op, _ := d.settlePool.Get().(*settleOp)
	if op == nil {
		op = &settleOp{}
		op.onDone = op.done // once, so that a settlement does not allocate it
	}
	return op
}
