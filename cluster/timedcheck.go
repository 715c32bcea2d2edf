package cluster

import (
	"sync/atomic"
	"time"
)

// timedCheckInterval is the time between two timed checks. A check truncates only entries that the
// previous one has seen, so workers have at least this long to settle a packet before it is copied.
const timedCheckInterval = 5 * time.Second

// The thresholds of a timed check, as fractions of Config.SettledLogBytes.
const (
	quietGrowthDivisor = 1024 // logs that grow less between two checks are quiet
	minDrainDivisor    = 8    // a backlog counts as draining if it shrinks by this fraction between two checks
	minTimedLogDivisor = 4    // smaller logs are not worth a flush of the state
)

// timedCheck starts a round of the truncator when the logs grow too slowly to trigger one: a
// backlog is being worked off, or the node has become idle. Its timer runs only after an entry was
// applied, and until nothing is left to free.
type timedCheck struct {
	truncator *truncator
	timer     *time.Timer
	armed     atomic.Bool // the timer runs, or the check is due
	due       atomic.Bool

	// draining is set while the backlog shrinks by more bytes than are written.
	draining atomic.Bool

	previous logCensus // used by the truncator's loop only
}

// logCensus describes the logs of all running replicas at one check.
type logCensus struct {
	applied map[*raftGroup]uint64
	// marked is set if each log has a mark at its end, so that a truncation there is counted exactly.
	marked bool

	written, retained int64 // bytes
	// live estimates how many of the retained bytes are still needed.
	live int64
	// backlog is the uncompressed size of all retained packets. It can exceed the size of the logs.
	backlog int64
	// held is set if a truncation waits for a lagging replica or a snapshot.
	held bool
}

func newTimedCheck(t *truncator) *timedCheck {
	c := &timedCheck{truncator: t}
	c.timer = time.AfterFunc(time.Hour, func() { c.due.Store(true); t.wake() })
	c.timer.Stop()
	return c
}

// arm schedules a check, unless one is scheduled. It is cheap enough to be called for each entry.
func (c *timedCheck) arm() {
	if !c.armed.Load() && c.armed.CompareAndSwap(false, true) {
		c.timer.Reset(timedCheckInterval)
	}
}

// run runs the check if it is due. It returns the truncations to try, and the bytes that their
// spills may copy.
func (c *timedCheck) run() (truncations []truncation, budget *int64) {
	if !c.due.Swap(false) {
		return nil, nil
	}
	c.armed.Store(false) // before the census, so that no entry is missed
	t, cfg := c.truncator, &c.truncator.engine.cfg
	before, now := c.previous, c.takeCensus()
	c.previous = now
	c.draining.Store(before.backlog-now.backlog > max(now.written-before.written, cfg.SettledLogBytes/minDrainDivisor))
	if now.held {
		t.retryTruncations()
	}
	if now.held || now.differsFrom(&before) {
		c.arm()
	}
	quiet := now.written-before.written <= cfg.SettledLogBytes/quietGrowthDivisor
	t.engine.scrubber.wake()  // an entry may have erased content
	t.engine.collector.wake() // a commit may have retired a segment
	if cfg.OnTimedCheck != nil {
		cfg.OnTimedCheck(quiet)
	}
	if truncations = t.truncationsForStuckReplicas(); len(truncations) > 0 {
		return truncations, t.cheapSpillBudget(true)
	}
	// While workers keep up with a steady load, the rounds that its growth triggers are enough.
	if !now.marked || !before.marked || !quiet && now.retained <= 2*cfg.SettledLogBytes {
		return nil, nil
	}
	return c.plan(&before, &now)
}

func (c *timedCheck) takeCensus() logCensus {
	e := c.truncator.engine
	n := logCensus{applied: map[*raftGroup]uint64{}}
	for _, g := range e.allGroups() {
		if g.failure.Load() != nil {
			continue
		}
		retained := g.sizes.retained()
		n.applied[g] = g.applied.Load()
		n.written, n.retained = n.written+g.sizes.totalBytes(), n.retained+retained
		n.held = n.held || g.truncateTo.Load() >= max(g.status.Load().First, 1)
		if p, ok := g.sm.(SpillPlanner); ok {
			live := p.LiveBytes()
			retained, n.backlog = min(retained, live), n.backlog+live
		}
		n.live += retained
	}
	if n.marked = n.retained > e.cfg.SettledLogBytes/minTimedLogDivisor; n.marked {
		for g, applied := range n.applied {
			n.applied[g] = max(applied, g.sizes.markEnd())
		}
	}
	return n
}

// differsFrom reports whether an entry was applied between two checks.
func (n *logCensus) differsFrom(before *logCensus) bool {
	for g, applied := range n.applied {
		if applied != before.applied[g] {
			return true
		}
	}
	return false
}

// plan returns the log truncations that this check should make, and how many bytes of unsettled packets they may copy to the state.
//
// While workers are reducing the backlog, little or nothing is copied, because the remaining packets will soon be settled. After the
// workers have stopped, the packets that are still needed are copied if they fill at most an eighth of the log. This is done for all
// groups. The groups share the log's files, so even one small untruncated log would prevent freeing those files.
func (c *timedCheck) plan(before, now *logCensus) (truncations []truncation, budget *int64) {
	t := c.truncator
	budget = t.cheapSpillBudget(false)
	steady := !c.draining.Load() && now.live >= before.live-before.live/8
	if steady {
		*budget = min(*t.cheapSpillBudget(true), max(*budget, now.retained/4))
	}
	for _, g := range t.engine.allGroups() {
		upTo := before.applied[g]
		if upTo > g.truncateTo.Load() && upTo >= g.status.Load().First && g.failure.Load() == nil {
			truncations = append(truncations, truncation{
				group: g, upTo: upTo, settledOnly: true, canWait: true, skipSurvey: steady && now.live <= now.retained/8,
			})
		}
	}
	return truncations, budget
}

// PaceBackground blocks until background work outside the engine may read or write that many bytes
// on the disk, at most about 1 MiB. It returns false if the engine stops first.
func (e *Engine) PaceBackground(bytes int) bool { return e.background.wait(bytes) }
