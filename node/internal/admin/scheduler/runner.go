package scheduler

import (
	"context"
	"log/slog"
	"maps"
	"math"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/metric"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/partition"
)

// Partition is a partition on this node. *actors.Partition implements it.
type Partition interface {
	ID() repository.PartitionID
	Leading() (term uint64, ok bool)
	View(f func(*repository.View) error) error
	Command(add func(*repository.EntryBuilder), done func(*repository.Results, error))
	PacketRefusal() *refuse.Refusal
	CountPacket(repo, kind []byte)
}

// RunnerConfig has what a Runner needs from its node.
type RunnerConfig struct {
	// Layout returns the cluster's partitions, and Partition this node's object for one of them.
	Layout    func() partition.Layout
	Partition func(repository.PartitionID) Partition
	// View returns this node's view of meta, which may be outdated.
	View func() *meta.View
	// HandOver is meta.Calls.HandOverSchedule.
	HandOver func(context.Context, meta.HandOverSchedule) error
	// Fence and LastTimes are as in [Cluster].
	Fence     func(ctx context.Context, revision uint64) error
	LastTimes func(ctx context.Context, list []*meta.Schedule) map[uint64]repository.ScheduleTime
	// NowMs returns log time.
	NowMs func() int64
	// NamespaceName names a namespace in the log.
	NamespaceName func(namespace.ID) string
	Logger        *slog.Logger
}

// Runner publishes the packets of the schedules whose partitions this node leads.
type Runner struct {
	cfg     RunnerConfig
	changed chan struct{}

	published, missed, refused prometheus.Counter
}

const (
	never = math.MaxInt64
	// maxSleep limits one wait, because log time may jump ahead of the timer's clock.
	maxSleep = 10 * time.Second
)

// NewRunner returns a Runner, and registers its metrics.
func NewRunner(cfg RunnerConfig, reg prometheus.Registerer) (*Runner, error) {
	var s metric.Set
	r := &Runner{
		cfg: cfg, changed: make(chan struct{}, 1),
		published: s.Counter("waystation_scheduler_packets_total", "Packets that schedules have published through this node."),
		missed:    s.Counter("waystation_scheduler_missed_times_total", "Times of schedules that got no packet, because a later time was already due."),
		refused:   s.Counter("waystation_scheduler_refusals_total", "Attempts to publish a schedule's packet that were refused. They are repeated."),
	}
	return r, s.Register(reg)
}

// Notify must be called when meta's view has changed, and when this node starts to lead a partition.
// It does not block.
func (r *Runner) Notify() {
	cadence.Wake(r.changed)
}

// Run publishes until ctx ends.
//
// It sleeps on one timer until the earliest time of any schedule, or until it is notified. It then
// starts a pass for each partition that has work (partitionRunner.pass). A pass has its own
// goroutine, so that a partition without a majority delays no other. It owns the partition's state
// until it reports back.
func (r *Runner) Run(ctx context.Context) {
	var passes sync.WaitGroup
	defer passes.Wait()
	idle, finished := map[*partitionRunner]bool{}, make(chan *partitionRunner, 2*partition.MaxCount)
	var unknown repository.PartitionID // the lowest id without a partitionRunner
	timer := time.NewTimer(maxSleep)
	defer timer.Stop()
	for ctx.Err() == nil {
		layout := r.cfg.Layout()
		for unknown = max(unknown, layout.NextParent()); unknown < layout.End(); unknown++ {
			idle[&partitionRunner{Runner: r, partition: r.cfg.Partition(unknown)}] = true
		}
		maps.DeleteFunc(idle, func(p *partitionRunner, _ bool) bool { return layout.IsRetired(p.partition.ID()) })
		schedules, nowMs, wakeMs := &r.cfg.View().Schedules, r.cfg.NowMs(), int64(never)
		for p := range idle {
			switch term, leads := p.partition.Leading(); {
			case !leads || schedules.Revision == 0:
				p.forget()
			case term != p.term || schedules.Revision != p.revision || p.wakeMs <= nowMs:
				delete(idle, p)
				passes.Go(func() { p.pass(ctx, term, schedules); finished <- p })
			default:
				wakeMs = min(wakeMs, p.wakeMs)
			}
		}
		if timer.Stop(); wakeMs != never {
			timer.Reset(time.Duration(min(wakeMs-nowMs, maxSleep.Milliseconds())) * time.Millisecond)
		}
		select {
		case p := <-finished:
			idle[p] = true
			for range len(finished) {
				idle[<-finished] = true
			}
		case <-r.changed:
		case <-timer.C:
		case <-ctx.Done():
		}
	}
}
