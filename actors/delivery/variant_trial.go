package delivery

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/waystation/waystation/actors/internal/metric"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/event"
)

// trialSettlements is over how many settlements, that this node saw, a variant's
// failures are measured.
const trialSettlements = 100

// minSettlementsForDead is from how many settlements on a variant is stopped early that has packets made dead letters: a single one may
// be right.
const minSettlementsForDead = 5

// trialOutcome is how a settlement of a variant's worker ended.
type trialOutcome uint8

const (
	settledDone        trialOutcome = iota
	settledFailed                   // the packet is tried again
	settledLastAttempt              // it is tried again for the last time
	settledDead                     // it is a dead letter
)

// variantTrial remembers how the last settlements of a variant's workers ended.
type variantTrial struct {
	run      uint64 // of the variant
	ended    bool   // it failed
	outcomes [trialSettlements]bool
	seen     int
	failures int
}

// failed says whether the variant did in that run.
func (t *variantTrial) failed(run uint64) bool { return t.ended && t.run == run }

// record adds n settlements, and says, once for each run, whether the variant is to be stopped. That is as soon as more have
// failed than most allows of trialSettlements, in hundredths of a percent, however few there were. Where a packet would be
// lost to the variant, it is earlier: once more than half of what it did has failed.
func (t *variantTrial) record(run uint64, n int, o trialOutcome, most uint64) bool {
	if t.run != run {
		*t = variantTrial{run: run}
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
	t.ended = uint64(t.failures)*repository.Whole > most*trialSettlements || t.losesPackets(o, most)
	return t.ended
}

// losesPackets says whether the variant costs packets that stable workers might have done.
func (t *variantTrial) losesPackets(o trialOutcome, most uint64) bool {
	if o != settledLastAttempt && (o != settledDead || t.seen < minSettlementsForDead) {
		return false
	}
	return uint64(t.failures)*repository.Whole > max(most, repository.Whole/2)*uint64(t.sampleSize())
}

// sampleSize is of how many settlements failures are.
func (t *variantTrial) sampleSize() int { return min(t.seen, trialSettlements) }

// countForVariant counts settlements of the session's worker, and how long it had the packets,
// and stops a variant that fails too often. attempt is that of the packet that failed.
// No lock may be held.
func (s *session) countForVariant(settled int, kind repository.SettleKind, attempt uint32, t *metric.Tally) {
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
		how = settledLastAttempt
	}
	done := max(settled-failed, 0)
	if c := v.countersOf(s.inVariant()); c != nil {
		c.done.Add(float64(done))
		c.failed.Add(float64(failed))
		c.processed.Add(t)
	}
	if !s.inActiveVariant() {
		return
	}
	v.mu.Lock()
	stop := v.trial.record(cfg.Run, done, settledDone, cfg.MaxFailures)
	stop = v.trial.record(cfg.Run, failed, how, cfg.MaxFailures) || stop
	failures, judged := v.trial.failures, v.trial.sampleSize()
	v.mu.Unlock()
	if stop {
		v.stop(cfg, fmt.Sprintf("%d of %d settlements failed", failures, judged))
	}
}

// stop has the stable workers get everything again: here at once, elsewhere as soon as
// the group's settings say so.
func (v *variantRouter) stop(cfg *repository.Variant, why string) {
	d, group := v.g.d, v.g.cfg.Load().Name
	d.log.Warn("variant stopped", slog.String("group", group), slog.String("variant", cfg.Name),
		event.VariantStopped.Of(group, fmt.Sprintf("variant %q of group %q: %s; the stable workers get its repositories", cfg.Name, group, why)))
	d.metrics.variantStops.WithLabelValues(group).Inc()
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

// stableLabel is what those without a variant are labelled.
const stableLabel = "stable"

// countersOf returns the counters of the group's workers; nil without a variant.
func (v *variantRouter) countersOf(varied bool) *variantCounters {
	cfg := v.g.cfg.Load()
	v.mu.Lock()
	defer v.mu.Unlock()
	if name := cfg.Variant.Name; v.countersName != name {
		v.countersName, v.counters = name, [2]*variantCounters{}
		if name != "" {
			v.counters = [2]*variantCounters{v.g.d.metrics.variantCounters(cfg.Name, stableLabel), v.g.d.metrics.variantCounters(cfg.Name, name)}
		}
	}
	if varied {
		return v.counters[1]
	}
	return v.counters[0]
}
