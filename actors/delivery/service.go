package delivery

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/internal/resultcodec"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// GroupSource knows the cluster's consumer groups.
type GroupSource interface {
	// EnsureGroup returns the group, made if there is none, once all partitions
	// have applied it. It blocks until then.
	EnsureGroup(ctx context.Context, name string) (repository.GroupConfig, error)
	// Group returns a group that is there.
	Group(name string) (repository.GroupConfig, bool)
	// Missing returns nil if the cluster has a group of that name, be it active or not. Else it returns the
	// refusal: NOT_FOUND, or UNAVAILABLE as long as this node does not know all groups.
	Missing(name string) *refuse.Refusal
}

// Partition is what delivery needs of a partition on this node.
type Partition interface {
	ID() repository.PartitionID
	View(f func(m *repository.Machine) error) error
	Settle(s *repository.Settle, done func(repository.SettleOutcome, error))
	Grant(g *repository.Grant, done func(*repository.GrantResult, error))
	Command(add func(*repository.EntryBuilder), done func(*repository.Results, error))
	Barrier(done func(error))
	Payload(ref repository.Ref, dst []byte) ([]byte, error)
}

// Service hands packets to workers on the partitions that this node
// leads: it picks runnable lanes, has them granted, keeps the leases and their
// settlements in order, and looks after what expires.
//
// It is a PartitionListener of each of its partitions. What it knows is soft: a
// new leader finds everything in the replicated state again.
type Service struct {
	cfg         Config
	leaders     []*partitionLeader
	hash        func(repo []byte) repository.PartitionID
	groupSource GroupSource
	log         *slog.Logger
	metrics     deliveryMetrics
	compressor  *resultcodec.Compressor
	workers     *workerRegistry

	mu         sync.Mutex
	groupsByID map[repository.GroupID]*consumerGroup
	closed     bool

	ledPartitions    atomic.Int64 // partitions that this node leads
	nextVariantCheck atomic.Int64 // when to look again which workers are there

	batchPool, grantPool, settlePool, handoutPool sync.Pool

	stopping   chan struct{}
	goroutines sync.WaitGroup // every goroutine of the service
}

// New makes the service for the given partitions, in the order of their
// ids; hash says which one a repository belongs to. The service must be made the
// partitions' listener before they lead.
func New[P Partition](cfg Config, partitions []P, hash func(repo []byte) repository.PartitionID, groups GroupSource, logger *slog.Logger, reg prometheus.Registerer) (*Service, error) {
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
		cfg: cfg, hash: hash, groupSource: groups, log: logger,
		groupsByID: map[repository.GroupID]*consumerGroup{},
		stopping:   make(chan struct{}),
	}
	d.workers = newWorkerRegistry(d.mono)
	d.workers.groups = cfg.Groups
	var err error
	if d.compressor, err = resultcodec.NewCompressor(); err != nil {
		return nil, err
	}
	if d.metrics, err = newDeliveryMetrics(reg, d.workers); err != nil {
		return nil, fmt.Errorf("register delivery metrics: %w", err)
	}
	for i, p := range partitions {
		d.leaders = append(d.leaders, newPartitionLeader(d, p, i))
	}
	if err := reg.Register(&demandCollector{
		d, prometheus.NewDesc("waystation_actors_demand_repositories",
			"Repositories of a group that can be worked on at once: they wait, or a worker has them.", []string{"group"}, nil),
		prometheus.NewDesc("waystation_actors_delayed_partitions",
			"Partitions in which a group has repositories that wait for a time, such as the end of a back-off.", []string{"group"}, nil),
		prometheus.NewDesc("waystation_actors_next_ready_timestamp_seconds",
			"When the first of the repositories that wait for a time can be worked on; absent where none waits for one.", []string{"group"}, nil),
	}); err != nil {
		return nil, fmt.Errorf("register the demand of groups: %w", err)
	}
	if err := reg.Register(&workerRateCollector{d, prometheus.NewDesc("waystation_actors_worker_rate_packets_per_second",
		"What the workers of a group may get together of the partitions that this node leads, where each has a rate.", []string{"group"}, nil)}); err != nil {
		return nil, fmt.Errorf("register the rates of workers: %w", err)
	}
	return d, nil
}

// Stop ends every session and waits for the service's goroutines. What workers
// hold stays leased: they may come back under their names, here or elsewhere.
// Stop may be called more than once.
func (d *Service) Stop(ctx context.Context) error {
	d.mu.Lock()
	if !d.closed {
		d.closed = true
		close(d.stopping)
	}
	groups := d.allGroupsLocked()
	d.mu.Unlock()
	for _, g := range groups {
		g.stop()
	}
	ended := make(chan struct{})
	go func() {
		d.goroutines.Wait()
		close(ended)
	}()
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("stop delivery: %w", ctx.Err())
	}
}

// Stopping is closed when Stop is called.
func (d *Service) Stopping() <-chan struct{} { return d.stopping }

// spawn runs f in a goroutine that Stop waits for. It answers false, and does not
// run f, once the service is stopped.
func (d *Service) spawn(f func()) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return false
	}
	d.goroutines.Add(1)
	go func() {
		defer d.goroutines.Done()
		f()
	}()
	return true
}

// mono is the monotonic clock of leases, which never use another one.
func (d *Service) mono() time.Duration { return d.cfg.Mono() }

func (d *Service) leaderOf(repo string) *partitionLeader {
	return d.leaders[int(d.hash(nocopy.Bytes(repo)))%len(d.leaders)]
}

// ledFraction is which part of a limit over the whole cluster this node hands out: that of the
// partitions that it leads. One that leads nothing has no lanes either: it must not sleep
// for ever over it.
func (d *Service) ledFraction() float64 {
	return float64(max(d.ledPartitions.Load(), 1)) / float64(len(d.leaders))
}

func (d *Service) newBatch() *commandBatch {
	cb, _ := d.batchPool.Get().(*commandBatch)
	if cb == nil {
		cb = &commandBatch{d: d}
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
