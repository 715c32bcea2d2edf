package delivery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/internal/resultcodec"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// Config is what a DeliveryService needs to know.
type Config struct {
	// WindowLanes bounds the ready lanes that are kept in memory, for each group,
	// partition and priority.
	WindowLanes int
	// GrantBytes bounds the packets of one grant; a bigger packet makes one alone.
	GrantBytes uint32
	// TakeBytes bounds what one Take or ReadPackets returns; likewise.
	TakeBytes int
	// MaxCredit bounds the packets that one session holds.
	MaxCredit int
	// RenewEvery is the least time between two rounds in which a partition
	// confirms renewals.
	RenewEvery time.Duration
	// MaintainEvery is how often a leader looks for what has expired.
	MaintainEvery time.Duration
	// MaintainItems bounds what one entry of maintenance or backfill works on.
	MaintainItems uint32
	// SettleWait is the longest that a unary settlement waits for the packets before its
	// own; then it is answered UNAVAILABLE, and takes effect with them.
	SettleWait time.Duration
	// MaxWait bounds how long a Pull may wait.
	MaxWait time.Duration
	// StopVariant has a group's variant get nothing any more, if it is still the one of
	// that run, and returns once that is decided. why is shown with the group's
	// settings. nil: a variant that fails is stopped on this node alone.
	StopVariant func(ctx context.Context, group string, run uint64, why string) error
	// Groups lists the cluster's consumer groups, so that each has its metrics on every node. It may be nil.
	Groups func() []string
	// Workers returns the workers of all nodes by group, to explain why a repository waits. The result is not changed.
	// nil: only this node's sessions are considered.
	Workers func(ctx context.Context) map[string][]diagnosis.Worker
	// NowMs is the log's time source in Unix milliseconds; nil: the wall clock.
	NowMs func() int64
	// Mono is the monotonic clock by which leases expire. It should not count pauses of this process, in which
	// no worker could renew or settle; nil: the time since NewDelivery.
	Mono func() time.Duration
}

// DefaultConfig returns the contract's defaults.
func DefaultConfig() Config {
	return Config{
		WindowLanes: 1024, GrantBytes: 4 << 20, TakeBytes: 4 << 20, MaxCredit: 16_384,
		RenewEvery: 50 * time.Millisecond, MaintainEvery: time.Second, MaintainItems: 1000,
		SettleWait: 5 * time.Second, MaxWait: time.Minute,
	}
}

// Validate joins everything that is wrong with c.
func (c *Config) Validate() error {
	var errs []error
	for _, v := range []struct {
		name  string
		value int
	}{
		{"window lanes", c.WindowLanes},
		{"grant bytes", int(c.GrantBytes)},
		{"take bytes", c.TakeBytes},
		{"largest credit", c.MaxCredit},
		{"renewal round", int(c.RenewEvery)},
		{"maintenance interval", int(c.MaintainEvery)},
		{"maintenance items", int(c.MaintainItems)},
		{"settle wait", int(c.SettleWait)},
		{"longest wait", int(c.MaxWait)},
	} {
		if v.value <= 0 {
			errs = append(errs, fmt.Errorf("%s: %d, must be positive", v.name, v.value))
		}
	}
	return errors.Join(errs...)
}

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

// Delivery is one packet under a lease, as a worker gets it.
type Delivery struct {
	Repo  string
	Seq   repository.Seq
	Token repository.Token
	// Attempt counts from 1.
	Attempt uint32
	// LeaseMs is the lease's length.
	LeaseMs uint32
	// ExpiresMs is the wall-clock time until which the lease is promised.
	ExpiresMs int64
	// AcceptedMs is the log time of acceptance.
	AcceptedMs int64
	// Redelivered: an open grant that is handed to the same worker again.
	Redelivered bool
	// RedriveOf is the dead letter that it was before it was redriven; 0: none.
	RedriveOf repository.Seq
	// FirstSeq is the number under which a redriven packet was published; 0: it was never redriven.
	FirstSeq repository.Seq
	// Suspect: each attempt before ended without a word of its worker.
	Suspect bool
	// Packet is the packet's protobuf bytes as sent. The receiver owns them.
	Packet []byte
}

// Outcome is what a worker says of one packet.
type Outcome uint8

// The outcomes, with the values of the public enum.
const (
	OutcomeDone  Outcome = 1
	OutcomeRetry Outcome = 2
	OutcomeDead  Outcome = 3
	// OutcomeRelease gives the packet back, and those behind it under the lease. Nothing is charged.
	OutcomeRelease Outcome = 4
)

// Settlement ends one delivery.
type Settlement struct {
	Repo    string
	Seq     repository.Seq
	Token   repository.Token
	Outcome Outcome
	// Error, at most 4 KiB, is kept with a retry or a dead letter.
	Error string
	// Result, at most 1 MiB, is kept with what is done. It must not be changed
	// until the settlement is answered.
	Result []byte
	// RetryAfterMs is the least delay of a retry, in milliseconds, a day at most;
	// the group's back-off counts where it is longer. 0: that alone.
	RetryAfterMs uint32
	// Uncharged, with a retry: the attempt does not count, as the packet was not at fault. It does count until the
	// partition's feature level is repository.Level6.
	Uncharged bool
}

// SettleReply answers one settlement.
type SettleReply struct {
	// Index is its place in the slice that was given to Settle.
	Index int
	Repo  string
	Seq   repository.Seq
	// Refusal is why it did not take effect; nil: it did, durably.
	Refusal *refuse.Refusal
	// Dead says that the settlement made the packet a dead letter.
	Dead bool
}

// LeaseRef names a lease.
type LeaseRef struct {
	Repo  string
	Token repository.Token
}

// RenewReply answers one renewal.
type RenewReply struct {
	// Index is its place in the slice that was given to Renew.
	Index int
	Repo  string
	Token repository.Token
	// ExpiresMs is the wall-clock time until which the lease is promised now.
	ExpiresMs int64
	// Refusal is why the lease was not renewed; nil: it was.
	Refusal *refuse.Refusal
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

// mono is the monotonic clock of leases, which never use another one.
func (d *Service) mono() time.Duration { return d.cfg.Mono() }

func (d *Service) leaderOf(repo string) *partitionLeader {
	return d.leaders[int(d.hash(nocopy.Bytes(repo)))%len(d.leaders)]
}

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

// allGroups lists the groups that the service knows.
func (d *Service) allGroups() []*consumerGroup {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.allGroupsLocked()
}

// allGroupsLocked is all for a caller that holds d.mu.
func (d *Service) allGroupsLocked() []*consumerGroup {
	out := make([]*consumerGroup, 0, len(d.groupsByID))
	for _, g := range d.groupsByID {
		out = append(out, g)
	}
	return out
}

// ensureGroup returns the group, made if need be.
func (d *Service) ensureGroup(ctx context.Context, name string) (*consumerGroup, error) {
	if err := checkGroup(name); err != nil {
		return nil, err
	}
	cfg, err := d.groupSource.EnsureGroup(ctx, name)
	if err != nil {
		return nil, err
	}
	g := d.groupFor(cfg)
	if g == nil {
		return nil, refuse.Stopping
	}
	return g, nil
}

var refusedInactive = &refuse.Refusal{
	Code: refuse.CodeUnavailable, Field: "group", RetryAfter: 100 * time.Millisecond,
	Message: "the group is not active on this node yet; send again",
}

// activeGroup returns a group that is there.
func (d *Service) activeGroup(name string) (*consumerGroup, error) {
	if err := checkGroup(name); err != nil {
		return nil, err
	}
	cfg, ok := d.groupSource.Group(name)
	if !ok {
		if why := d.groupSource.Missing(name); why != nil {
			return nil, why
		}
		return nil, refusedInactive
	}
	g := d.groupFor(cfg)
	if g == nil {
		return nil, refuse.Stopping
	}
	return g, nil
}

// groupFor returns the group's sessions; nil once the service is stopped.
func (d *Service) groupFor(cfg repository.GroupConfig) *consumerGroup {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return nil
	}
	g := d.groupsByID[cfg.ID]
	if g == nil {
		g = newConsumerGroup(d, cfg)
		d.groupsByID[cfg.ID] = g
	}
	if old := g.cfg.Load(); old.Version < cfg.Version {
		g.setConfig(&cfg)
	}
	return g
}

// updateSettings has the groups that are served here go by their newest settings.
func (d *Service) updateSettings(list []repository.GroupConfig) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, c := range list {
		if g := d.groupsByID[c.ID]; g != nil && g.cfg.Load().Version < c.Version {
			g.setConfig(&c)
		}
	}
}

// Forget ends the sessions of a group that was deleted. What they hold is refused as
// stale.
func (d *Service) Forget(id repository.GroupID) {
	d.mu.Lock()
	g := d.groupsByID[id]
	delete(d.groupsByID, id)
	d.mu.Unlock()
	if g == nil {
		return
	}
	for _, pl := range d.leaders {
		pl.mu.Lock()
		if w := pl.windows[id]; w != nil {
			pl.closeWindowLocked(w)
		}
		pl.mu.Unlock()
	}
	g.endSessions(refusedDeleted)
	d.workers.removeGroup(id)
}

// LeaderStarted is called when this node leads a partition from now on. It does
// not block.
func (d *Service) LeaderStarted(p *actors.Partition, term uint64) {
	d.leaders[p.ID()].beginTerm(term)
}

// LeaderStopped is called when this node leads a partition no more. It does not
// block.
func (d *Service) LeaderStopped(p *actors.Partition, term uint64) {
	d.leaders[p.ID()].endTerm(term)
}

// Lanes is called with the lanes that turned runnable. It keeps nothing of
// events but their repositories' names, and does not block.
func (d *Service) Lanes(p *actors.Partition, events []repository.LaneEvent) {
	d.leaders[p.ID()].addLanes(events)
}

// Stopping is closed when Stop is called.
func (d *Service) Stopping() <-chan struct{} { return d.stopping }
