package delivery

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors/internal/metric"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/event"
)

// trialSettlements is over how many settlements, that this node saw, a variant's
// failures are measured.
const trialSettlements = 100

// fewestDead is from how many settlements on a variant is stopped early that has packets made dead letters: a single one may
// be right.
const fewestDead = 5

// outcome is how a settlement of a variant's worker ended.
type outcome uint8

const (
	settledDone   outcome = iota
	settledFailed         // the packet is tried again
	settledLast           // it is tried again for the last time
	settledDead           // it is a dead letter
)

// trial remembers how the last settlements of a variant's workers ended.
type trial struct {
	run      uint64 // of the variant
	ended    bool   // it failed
	outcomes [trialSettlements]bool
	seen     int
	failures int
}

// failed says whether the variant did in that run.
func (t *trial) failed(run uint64) bool { return t.ended && t.run == run }

// note adds n settlements, and says, once for each run, whether the variant is to be stopped. That is as soon as more have
// failed than most allows of trialSettlements, in hundredths of a percent, however few there were. Where a packet would be
// lost to the variant, it is earlier: once more than half of what it did has failed.
func (t *trial) note(run uint64, n int, o outcome, most uint64) bool {
	if t.run != run {
		*t = trial{run: run}
	}
	failed := o != settledDone
	for range n {
		at := &t.outcomes[t.seen%trialSettlements]
		if *at {
			t.failures--
		}
		if *at = failed; failed {
			t.failures++
		}
		t.seen++
	}
	if t.ended || n == 0 || most == 0 || most >= repository.Whole {
		return false
	}
	t.ended = uint64(t.failures)*repository.Whole > most*trialSettlements || t.loses(o, most)
	return t.ended
}

// loses says whether the variant costs packets that stable workers might have done.
func (t *trial) loses(o outcome, most uint64) bool {
	if o != settledLast && (o != settledDead || t.seen < fewestDead) {
		return false
	}
	return uint64(t.failures)*repository.Whole > max(most, repository.Whole/2)*uint64(t.judged())
}

// judged is of how many settlements failures are.
func (t *trial) judged() int { return min(t.seen, trialSettlements) }

// judge counts settlements of the session's worker, and how long it had the packets,
// and stops a variant that fails too often. attempt is that of the packet that failed.
// No lock may be held.
func (s *session) judge(settled int, kind repository.SettleKind, attempt uint32, t *metric.Tally) {
	v := s.g.variants
	group := s.g.cfg.Load()
	cfg := &group.Variant
	if cfg.Name == "" {
		return
	}
	failed, how := 0, settledDone
	if kind != repository.SettleDone && kind != repository.SettleRelease {
		failed, how = 1, settledFailed
	}
	switch {
	case kind == repository.SettleDead:
		how = settledDead
	case failed > 0 && uint64(attempt)+1 >= group.MaxAttempts:
		how = settledLast
	}
	done := max(settled-failed, 0)
	if c := v.countsOf(s.varied()); c != nil {
		c.done.Add(float64(done))
		c.failed.Add(float64(failed))
		c.processed.Add(t)
	}
	if !s.entitled() {
		return
	}
	v.mu.Lock()
	stop := v.trial.note(cfg.Run, done, settledDone, cfg.MaxFailures)
	stop = v.trial.note(cfg.Run, failed, how, cfg.MaxFailures) || stop
	failures, judged := v.trial.failures, v.trial.judged()
	v.mu.Unlock()
	if stop {
		v.stop(cfg, fmt.Sprintf("%d of %d settlements failed", failures, judged))
	}
}

// stop has the stable workers get everything again: here at once, elsewhere as soon as
// the group's settings say so.
func (v *variants) stop(cfg *repository.Variant, why string) {
	d, group := v.g.d, v.g.cfg.Load().Name
	d.log.Warn("variant stopped", slog.String("group", group), slog.String("variant", cfg.Name),
		event.VariantStopped.Of(group, fmt.Sprintf("variant %q of group %q: %s; the stable workers get its repositories", cfg.Name, group, why)))
	d.metrics.stops.WithLabelValues(group).Inc()
	run := cfg.Run
	d.spawn(func() {
		v.refresh()
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		if !d.spawn(func() {
			select {
			case <-d.stopping:
				cancel()
			case <-ctx.Done():
			}
		}) {
			return // the service stops
		}
		for d.cfg.StopVariant != nil && ctx.Err() == nil {
			err := d.cfg.StopVariant(ctx, group, run, why)
			if err == nil {
				return
			}
			d.log.Warn("stop variant everywhere", "group", group, "error", err)
			select {
			case <-time.After(time.Second):
			case <-ctx.Done():
			}
		}
	})
}

// variantCounts are the counters of a group's stable workers, or of its variant's.
type variantCounts struct {
	done, failed prometheus.Counter
	processed    *metric.Durations
}

// stableWorkers is what those without a variant are labelled.
const stableWorkers = "stable"

// countsOf returns the counters of the group's workers; nil without a variant.
func (v *variants) countsOf(varied bool) *variantCounts {
	cfg := v.g.cfg.Load()
	v.mu.Lock()
	defer v.mu.Unlock()
	if name := cfg.Variant.Name; v.counted != name {
		v.counted, v.counts = name, [2]*variantCounts{}
		if name != "" {
			v.counts = [2]*variantCounts{v.g.d.metrics.variant(cfg.Name, stableWorkers), v.g.d.metrics.variant(cfg.Name, name)}
		}
	}
	if varied {
		return v.counts[1]
	}
	return v.counts[0]
}

func (m *deliveryMetrics) variant(group, name string) *variantCounts {
	m.stops.WithLabelValues(group) // an alert on growth needs the 0 before
	return &variantCounts{
		done: m.varied.WithLabelValues(group, name, "done"), failed: m.varied.WithLabelValues(group, name, "failed"),
		processed: m.variedProcess.With(group, name),
	}
}
