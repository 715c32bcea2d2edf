package due

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/metric"
)

// Config has what a Runner needs from its node.
type Config struct {
	// Offer publishes packets to any partition, like actors.Relay.Offer.
	Offer func(*actors.Frame, actors.Sink)
	// TimersHeld reports whether no timer may fire. It may be nil.
	TimersHeld func() bool
	// NowMs returns log time.
	NowMs  func() int64
	Logger *slog.Logger
}

// Runner works on the timers and sends of the partitions that this node leads. It is safe for concurrent use.
type Runner struct {
	cfg                  Config
	fired, sent, refused prometheus.Counter
	firing               atomic.Int64 // the partitions that are firing timers
	sending, holds       atomic.Int64 // the rounds of sends that are running, and the calls of HoldSends that are in force

	mu      sync.Mutex
	terms   map[*actors.Partition]context.CancelFunc
	stopped bool
	tasks   sync.WaitGroup
}

// round limits what one entry fires, and what one partition has in flight to its targets.
var round = repository.Round{Packets: 1024, Bytes: 512 << 10}

// retryMs is the delay after a round that has failed.
const retryMs = 100

// New returns a Runner, and registers its metrics.
func New(cfg Config, reg prometheus.Registerer) (*Runner, error) {
	var s metric.Set
	r := &Runner{
		cfg: cfg, terms: map[*actors.Partition]context.CancelFunc{},
		fired:   s.Counter("waystation_due_timers_total", "Timers that have fired on this node."),
		sent:    s.Counter("waystation_due_sends_total", "Sends from this node's partitions that have reached their targets."),
		refused: s.Counter("waystation_due_refusals_total", "Tries to publish waiting sends that were refused. They are repeated."),
	}
	return r, s.Register(reg)
}

// Lead starts the work on a partition, until Follow or Stop. It does not block.
func (r *Runner) Lead(p *actors.Partition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	r.terms[p] = cancel
	timerSet, sendQueued := p.DueChanged()
	r.tasks.Go(func() { r.repeat(ctx, p, timerSet, r.fireTimers) })
	r.tasks.Go(func() { r.repeat(ctx, p, sendQueued, r.publishSends) })
}

// Follow ends the work on a partition. It does not block.
func (r *Runner) Follow(p *actors.Partition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if cancel := r.terms[p]; cancel != nil {
		cancel()
		delete(r.terms, p)
	}
}

// Stop ends all work, and waits for it.
func (r *Runner) Stop() {
	r.mu.Lock()
	r.stopped = true
	for _, cancel := range r.terms {
		cancel()
	}
	r.mu.Unlock()
	r.tasks.Wait()
}

// repeat runs rounds until ctx ends. A round returns the log time of the next one, or 0 to continue at once.
func (r *Runner) repeat(ctx context.Context, p *actors.Partition, changed <-chan struct{}, run func(context.Context, *actors.Partition) (nextMs int64, err error)) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for ctx.Err() == nil {
		nextMs, err := run(ctx, p)
		wake := changed
		if err != nil {
			if _, passing := errors.AsType[*refuse.Refusal](err); !passing && ctx.Err() == nil {
				r.cfg.Logger.Error("timers or sends could not be read", slog.Any("partition", p.ID()), slog.Any("error", err))
			}
			nextMs, wake = r.cfg.NowMs()+retryMs, nil
		}
		if waitMs := nextMs - r.cfg.NowMs(); waitMs > 0 {
			timer.Reset(time.Duration(waitMs) * time.Millisecond)
			select {
			case <-timer.C:
			case <-wake:
			case <-ctx.Done():
			}
		}
	}
}
