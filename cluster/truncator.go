package cluster

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync/atomic"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/distance"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/space"
)

// truncator keeps the logs short. It works in rounds that cover several groups, so that they share
// one flush of the state. A round has four steps: spill (in the apply loop), flush the state,
// verify that applied index and spill are durable, truncate.
//
// There are two kinds of rounds. Settled entries are truncated early, while most of their records
// are still in the memtable; if workers keep up, no payload is written twice. Unsettled entries
// stay in the log until it nears its limit (logfill.go), and are then detached (detach.go), because
// spilling them is a second write.
// Rounds are triggered by the logs' growth, and by time (timedcheck.go).
type truncator struct {
	engine           *Engine
	wakeup           chan struct{}
	nextSettledCheck int64 // the totalBytes at which to look for settled entries again
	nextFlush        int64 // the totalBytes at which to flush the state even if nothing can be truncated
	diskFull         atomic.Bool
	lastFill         atomic.Uint64 // the value of Engine.LogFill, as math.Float64bits
	timed            *timedCheck
}

func newTruncator(e *Engine) *truncator {
	t := &truncator{engine: e, wakeup: make(chan struct{}, 1)}
	t.nextSettledCheck, t.timed = t.settledInterval(), newTimedCheck(t)
	return t
}

// wake makes the truncator check the logs' sizes. It does not block.
func (t *truncator) wake() { cadence.Wake(t.wakeup) }

// ReclaimSpace truncates the settled entries now and makes the log release the disk space that it
// keeps for speed. Call it repeatedly while the disk is full: other rounds are less frequent, and
// spare the newest entries. It does not block.
func (e *Engine) ReclaimSpace() {
	e.truncator.diskFull.Store(true)
	e.truncator.wake()
}

func (t *truncator) loop() {
	defer t.timed.timer.Stop()
	for woken(t.engine.ctx, t.wakeup) {
		if t.diskFull.Load() { // also frees the space that the previous round truncated
			t.retryTruncations()
			_ = t.engine.cfg.Log.ReclaimSpace() // the log reports its own failures as fatal
			t.engine.collector.hurry()
		}
		for t.runRound() {
			// The logs may have grown enough for another round.
		}
	}
}

// retryTruncations repeats the truncations that a lagging replica prevented. The replica may have
// caught up, and without new entries nothing else would trigger them.
func (t *truncator) retryTruncations() {
	for _, g := range t.engine.allGroups() {
		t.retry(g)
	}
}

func (t *truncator) retry(g *raftGroup) {
	if upTo, s := g.truncateTo.Load(), g.status.Load(); s != nil && upTo >= s.First && g.failure.Load() == nil {
		t.truncate(g, upTo)
	}
}

// truncate asks the driver to truncate g's log up to upTo. The state must be durable up to that
// index.
func (t *truncator) truncate(g *raftGroup, upTo uint64) {
	if g.logPinned.Load() {
		return // unpinLog retries
	}
	if g.viewBlocksTruncation(upTo) {
		return
	}
	var floor uint64
	if hold := t.holdLimit(g); t.heldBytes(g) > hold {
		floor = g.sizes.floor(hold)
	}
	floor = max(floor, g.scrubFloor.Load(), g.giveUpOnStuckReplicas())
	g.post(func(in *groupInput) {
		in.truncateTo, in.truncateFloor = max(in.truncateTo, upTo), max(in.truncateFloor, floor)
	})
}

// unpinLog is called after a snapshot was sent. It retries the truncation that raftGroup.logPinned
// prevented.
func (t *truncator) unpinLog(g *raftGroup) {
	g.logPinned.Store(false)
	t.retry(g)
}

// truncation is a planned truncation of one group's log.
type truncation struct {
	group       *raftGroup
	upTo        uint64
	settledOnly bool // only as far as the entries are almost entirely settled
	// canWait means that the log has space for entries that may be settled soon.
	canWait bool
	// skipSurvey means that the entries up to upTo are known to be almost entirely settled.
	skipSurvey bool
	// givesWay lets a spill of unsettled entries run in the background.
	givesWay bool
}

// settledInterval returns how much the logs may grow before the next check for settled entries. The
// logs of all nodes grow at the same rate, so the interval has jitter to keep the nodes from
// flushing at the same time.
func (t *truncator) settledInterval() int64 {
	most := t.engine.cfg.SettledLogBytes
	return most - rand.Int64N(most/4+1)
}

// totalBytes returns the bytes ever applied, over all groups.
func (t *truncator) totalBytes() (n int64) {
	for _, g := range t.engine.allGroups() {
		n += g.sizes.totalBytes()
	}
	return n
}

// idleFlushIntervals is how much the logs may grow, in multiples of Config.SettledLogBytes, before
// the state is flushed although nothing can be truncated. It limits the replay after a crash. A
// lower value would create many small tables, which are compacted repeatedly.
const idleFlushIntervals = 2

// settledTruncations plans a cheap truncation for every group, if the logs have grown by
// settledInterval or the disk is full.
func (t *truncator) settledTruncations() []truncation {
	written, groups, diskFull := t.totalBytes(), t.engine.allGroups(), t.diskFull.Load()
	if written < t.nextSettledCheck && !diskFull {
		return nil
	}
	t.nextSettledCheck = written + t.settledInterval()
	var truncations []truncation
	for _, g := range groups {
		// Keep the newest entries: workers are still handling them, and a spill would copy payloads
		// that are about to be settled. On a full disk, do not wait for that.
		c := truncation{group: g, upTo: g.applied.Load(), settledOnly: true}
		if !diskFull {
			c.upTo = g.sizes.indexLeaving(t.engine.cfg.SettledLogBytes / 2 / int64(len(groups)))
			c.canWait = g.sizes.retained() < t.engine.cfg.GroupLogBytes
		}
		if c.upTo > g.truncateTo.Load() && g.failure.Load() == nil {
			truncations = append(truncations, c)
		}
	}
	return truncations
}

// runRound runs the most urgent round that has anything to truncate, and reports whether there was
// one.
func (t *truncator) runRound() bool {
	t.updatePressure()
	return t.runTruncations(t.oversizeTruncations(), nil) || t.runTruncations(t.timed.run()) ||
		t.runTruncations(t.settledTruncations(), nil) || t.runTruncations(t.scrubTruncations()) ||
		t.runTruncations(t.earlyTruncations(), nil)
}

// runTruncations runs one round and reports whether it had anything to truncate. budget limits its
// cheap spills; nil means cheapSpillBudget.
func (t *truncator) runTruncations(truncations []truncation, budget *int64) bool {
	if len(truncations) == 0 {
		return false
	}
	for _, c := range truncations {
		if !c.settledOnly {
			c.group.sizes.markRequested(c.upTo)
		}
	}
	diskFull := budget == nil && t.diskFull.Swap(false)
	if budget == nil {
		budget = t.cheapSpillBudget(diskFull)
	}
	written := t.totalBytes()
	if truncations = t.spill(truncations, budget, diskFull); truncations == nil || len(truncations) == 0 && (diskFull || written < t.nextFlush) {
		return false
	}
	t.nextFlush = written + idleFlushIntervals*t.engine.cfg.SettledLogBytes
	if err := t.engine.cfg.State.Flush(); err != nil {
		t.engine.fatal(fmt.Errorf("truncate raft logs: %w", err))
		return false
	}
	reader, release := t.engine.cfg.State.Durable()
	defer release()
	for _, c := range truncations {
		var durable bool
		err := catchPanic(func() (err error) {
			durable, err = c.group.sm.Durable(reader, c.upTo)
			return err
		})
		if err != nil {
			c.group.fail(fmt.Errorf("look for entry %d in the durable state: %w", c.upTo, err))
			continue
		}
		if !durable {
			if c.group.failure.Load() == nil { // a replica that was removed during the flush has no state
				t.engine.cfg.Logger.Error("log not truncated: a flushed state is not durable", "group", c.group.id, "index", c.upTo)
			}
			continue
		}
		c.group.truncateTo.Store(c.upTo)
		t.truncate(c.group, c.upTo)
		t.timed.arm()
	}
	t.engine.metrics.truncations.Add(float64(len(truncations)))
	return len(truncations) > 0
}

// holdLimit returns how many bytes of g's log may be kept for lagging replicas. The limit is higher
// while a snapshot is being sent, because the snapshot is useless if the entries after it are
// truncated.
func (t *truncator) holdLimit(g *raftGroup) int64 {
	cfg, groups := &t.engine.cfg, t.engine.allGroups()
	groupCount := int64(max(1, len(groups)))
	if g.snapshotSends.Load() == 0 {
		return min(cfg.HoldBytes, cfg.GroupLogBytes, cfg.TotalLogBytes/groupCount)
	}
	var retained, sending int64
	for _, x := range groups {
		retained += x.sizes.retained()
		sending += int64(x.snapshotSends.Load())
	}
	group, total, _ := t.limits(retained)
	total = max(total, cfg.TotalLogBytes) // also on a small disk, because the receiver would need another snapshot
	if g.snapshotGoesFar() {              // publishers are not slowed for a far receiver, so more log must be kept
		return max(total/groupCount, group/2/max(1, sending))
	}
	return total / groupCount
}

// snapshotGoesFar reports whether g's newest snapshot is sent over a slow link. A link is slow if its round trip is long, or if it is
// congested and leads to another zone. Congestion within a zone does not count, because it cannot be distinguished from a busy node.
func (g *raftGroup) snapshotGoesFar() bool {
	e, to := g.engine, storage.ReplicaID(g.snapshotTo.Load())
	if e.links.Window(g.id, to) == 0 {
		return false
	}
	roundTrip, _ := e.links.RoundTripTo(g.id, to)
	return distance.Far(roundTrip) || e.cfg.Zone != nil && e.cfg.Zone(g.id, to) != e.cfg.Zone(g.id, g.replica)
}

// outrunsFarReceiver reports whether g's log has grown by more than holdLimit since a snapshot was taken for a far replica.
func (t *truncator) outrunsFarReceiver(g *raftGroup) bool {
	return g.snapshotGoesFar() && t.heldBytes(g) > t.holdLimit(g)
}

// heldBytes returns the most that a lagging replica can need of g's log: the entries after the
// snapshot that is being sent, as far as they are unacknowledged, or else the whole log.
func (t *truncator) heldBytes(g *raftGroup) int64 {
	if g.snapshotSends.Load() == 0 {
		return g.sizes.retained()
	}
	held := max(g.sizes.totalBytes()-g.bytesAtSnapshot.Load(), 0)
	if progress := g.status.Load().progress; len(progress) > 0 {
		slowest := slices.MinFunc(progress, func(a, b replica.Progress) int { return cmp.Compare(a.Match, b.Match) })
		held = min(held, g.sizes.bytesAfter(slowest.Match))
	}
	return held
}

// holdPressure measures how much log the leader keeps for a snapshot's receiver, on a scale from 0 to 1. The result is 0 up to
// holdPressureFrom * holdLimit, and reaches 1 at holdLimit. Beyond that limit the receiver will need another snapshot. The
// result is 0 if no snapshot is being sent. It is also 0 for a far receiver, so that a slow link does not slow the other zones.
//
// Only snapshots hold the log. Backups and other long reads that need payloads spill them first.
func (t *truncator) holdPressure(g *raftGroup) float64 {
	if g.snapshotSends.Load() == 0 || g.leaderTerm.Load() == 0 || g.snapshotGoesFar() {
		return 0
	}
	share := float64(t.heldBytes(g)) / float64(t.holdLimit(g))
	return min(max(share-holdPressureFrom, 0)/(1-holdPressureFrom), 1)
}

// holdPressureFrom is the fraction of holdLimit at which the pressure starts to rise.
const holdPressureFrom = 0.5

// LogHoldPressure returns how close group g's log is to the limit of what is kept for replicas that
// are receiving a snapshot: from 0 (far from it, or no snapshot) to 1 (at the limit). Proposers
// should slow down in proportion, or those replicas never catch up.
func (e *Engine) LogHoldPressure(g storage.RaftGroupID) float64 {
	if gr := e.group(g); gr != nil {
		return e.truncator.holdPressure(gr)
	}
	return 0
}

func (e *Engine) maxHoldPressure() (most float64) {
	for _, g := range e.allGroups() {
		most = max(most, e.truncator.holdPressure(g))
	}
	return most
}

// limits returns the size limits of one group's log and of all logs together, given their current
// total size, and how many bytes one round may spill.
func (t *truncator) limits(retained int64) (group, total, maxSpill int64) {
	cfg := &t.engine.cfg
	group, total, maxSpill = cfg.GroupLogBytes, cfg.TotalLogBytes, math.MaxInt64
	free := t.engine.room(space.Copy)
	if free == space.Unlimited {
		return group, total, maxSpill
	}
	free = max(free, 0)
	diskShare := (free + retained) / freeSpaceDivisor
	switch now := min(diskShare, cfg.MaxLogBytes); {
	case now > total:
		group, total = max(group, now/2), now
	case t.engine.mayDetach(): // detaching is free, and only then can the collector free the files that are partly settled
		total = min(total, max(diskShare, group))
	}
	return group, total, max(t.engine.room(space.SpillBacklog), 0)
}

// The logs may use 1/freeSpaceDivisor of the free space plus their own size.
const freeSpaceDivisor = 4

// oversizeTruncations plans the truncations of logs that exceed a limit, omitting those already
// requested. A group's share is its own limit, or an equal part of the total limit if that is
// exceeded. Its log is cut to half of the share. If there are too many entries, a log is cut to
// half of an equal part of LogEntries, regardless of size. A log that is only slightly too long is
// cut in steps that are quick to spill, because no space is freed until the spill has ended.
func (t *truncator) oversizeTruncations() []truncation {
	cfg := &t.engine.cfg
	groups := t.engine.allGroups()
	var total, longest int64
	var entries uint64
	for _, g := range groups {
		n := g.sizes.retained()
		total, longest = total+n, max(longest, n)
		entries += g.appliedEntries()
	}
	share, limit, maxSpill := t.limits(total)
	tooLarge, tooMany := longest > share || total > limit, entries > cfg.LogEntries
	if !tooLarge && !tooMany || maxSpill == 0 {
		return nil
	}
	groupCount := int64(len(groups))
	if total > limit {
		share = min(share, limit/groupCount)
	}
	quickSpill := min(cfg.GroupLogBytes, cfg.TotalLogBytes/groupCount) / 2
	var truncations []truncation
	for _, g := range groups {
		keep, below := int64(math.MaxInt64), uint64(0)
		if tooLarge {
			keep = share / 2
		}
		if most := cfg.LogEntries / uint64(groupCount); tooMany && g.appliedEntries() > most {
			below = g.applied.Load() - most/2
		}
		upTo := g.sizes.truncationTarget(keep, below, min(max(quickSpill, g.sizes.retained()-share), maxSpill/groupCount))
		if upTo > 0 && g.canSpill() {
			truncations = append(truncations, truncation{group: g, upTo: upTo, givesWay: !tooLarge && entries <= cfg.LogEntries+cfg.LogEntries/4})
		}
	}
	return truncations
}

// cheapSpillBudget returns how many bytes one round may copy out of mostly settled parts of the log, in order to
// truncate them. A few unsettled packets can be large, so the budget is at most the room of space.SpillRest. Unless the disk is
// full, the budget is also small compared with the truncated bytes. While a backlog shrinks, the budget is 0, because
// the oldest packets will soon be settled, and copying them delays receipts.
func (t *truncator) cheapSpillBudget(diskFull bool) *int64 {
	if t.timed.draining.Load() && !diskFull {
		return new(int64)
	}
	limit := t.engine.room(space.SpillRest)
	if !diskFull {
		limit = min(limit, t.engine.cfg.SettledLogBytes/4)
	}
	return &limit
}

// spill has the spiller copy the entries to be truncated, after it has detached the unsettled ones. It returns the truncations whose
// spill succeeded, or nil if the engine stops.
func (t *truncator) spill(truncations []truncation, limit *int64, diskFull bool) []truncation {
	done := make(chan spillResult, len(truncations))
	for _, c := range truncations {
		req := &spillRequest{group: c.group, upTo: c.upTo, done: done, givesWay: (c.givesWay || c.settledOnly) && !diskFull}
		if c.settledOnly {
			req.upTo, req.cheapUpTo, req.canWait, req.bytesLeft = 0, c.upTo, c.canWait, limit
			req.skipSurvey = c.skipSurvey
		} else {
			c.group.detach(c.upTo)
		}
		t.engine.spiller.requests.push(req)
	}
	spilled := truncations[:0:0]
	for range truncations {
		select {
		case <-t.engine.ctx.Done():
			return nil
		case d := <-done:
			if d.err == nil && d.request.upTo > d.request.group.truncateTo.Load() {
				spilled = append(spilled, truncation{group: d.request.group, upTo: d.request.upTo})
			}
		}
	}
	return spilled
}
