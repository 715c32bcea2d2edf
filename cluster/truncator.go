package cluster

import (
	"fmt"
	"math"
	"math/rand/v2"
	"sync/atomic"

	"github.com/waystation/waystation/storage"
)

// truncator keeps the logs short. A round takes every group that is worth it,
// so that they share one flush of the state: spill (by the apply loop), flush,
// look whether applied index and spill are durable, then truncate.
//
// There are two kinds of rounds. What is settled anyway is truncated soon, while
// most of it never left the memtable: workers that keep up cost no second write.
// What is not settled stays in the log as long as there is room, because spilling
// it is a second write.
type truncator struct {
	engine           *Engine
	wakeup           chan struct{}
	nextSettledCheck int64 // bytes ever counted, of all groups, when settled entries are next looked for
	nextFlush        int64 // and when the state is next flushed, though nothing can be truncated
	diskFull         atomic.Bool
}

func newTruncator(e *Engine) *truncator {
	t := &truncator{engine: e, wakeup: make(chan struct{}, 1)}
	t.nextSettledCheck = t.settledInterval()
	return t
}

// wake asks for a look at the logs' sizes. It does not block.
func (t *truncator) wake() {
	select {
	case t.wakeup <- struct{}{}:
	default:
	}
}

// MakeRoom has what is settled truncated now, and what the log keeps to be faster given
// back. It is for a disk without room, and to be called again as long as there is none: when
// nothing is published the logs hardly grow, and it is their growth that they are otherwise
// truncated by. It does not block.
func (e *Engine) MakeRoom() {
	e.truncator.diskFull.Store(true)
	e.truncator.wake()
}

func (t *truncator) loop() {
	for {
		select {
		case <-t.engine.quit:
			return
		case <-t.wakeup:
		}
		if t.diskFull.Load() { // for what the round before has truncated
			t.retryTruncations()
			_ = t.engine.cfg.Log.MakeRoom() // a failure is the log's, which tells the process
		}
		for t.runRound() {
			// What came in meanwhile may be worth another one.
		}
	}
}

// retryTruncations has truncated what could go before but for a replica that lacked it: it may have
// caught up since then, and without new entries nobody else would ask.
func (t *truncator) retryTruncations() {
	for _, g := range t.engine.allGroups() {
		if upTo, s := g.truncateTo.Load(), g.status.Load(); s != nil && upTo >= s.First && g.failure.Load() == nil {
			t.truncate(g, upTo)
		}
	}
}

// truncate asks for a truncation up to an index up to which the state is durable.
func (t *truncator) truncate(g *group, upTo uint64) {
	if g.logPinned.Load() {
		return // let goes on with it
	}
	var floor uint64
	if hold := t.holdLimit(g); t.heldBytes(g) > hold {
		floor = g.sizes.floor(hold)
	}
	g.post(func(in *groupInput) {
		in.truncate, in.floor = max(in.truncate, upTo), max(in.floor, floor)
	})
}

// unpinLog has truncated what could not go while a snapshot was sent, see group.held.
func (t *truncator) unpinLog(g *group) {
	g.logPinned.Store(false)
	if upTo, s := g.truncateTo.Load(), g.status.Load(); upTo >= s.First && g.failure.Load() == nil {
		t.truncate(g, upTo)
	}
}

// truncation is a truncation in the making.
type truncation struct {
	group *group
	upTo  uint64
	cheap bool // only as far as spilling costs next to nothing
	// canWait says that there is room for what may be settled soon.
	canWait bool
}

// settledInterval is how much the logs may grow until settled entries are looked for. The nodes'
// logs grow alike: that no two steps are the same keeps their flushes from coming at
// the same moments.
func (t *truncator) settledInterval() int64 {
	most := t.engine.cfg.SettledLogBytes
	return most - rand.Int64N(most/4+1)
}

// totalBytes is how many bytes the logs ever took in.
func (t *truncator) totalBytes() (n int64) {
	for _, g := range t.engine.allGroups() {
		n += g.sizes.totalBytes()
	}
	return n
}

// idleFlushIntervals is how many times the logs grow by SettledLogBytes until the state is flushed though nothing
// can be truncated: so much is applied again after a crash. Each flush leaves a table, and many small ones
// are merged again and again.
const idleFlushIntervals = 2

// settledTruncations looks at all groups once their logs have grown by some bytes together.
func (t *truncator) settledTruncations() []truncation {
	written, groups, diskFull := t.totalBytes(), t.engine.allGroups(), t.diskFull.Load()
	if written < t.nextSettledCheck && !diskFull {
		return nil
	}
	t.nextSettledCheck = written + t.settledInterval()
	var truncations []truncation
	for _, g := range groups {
		// Workers that keep up still have some of what came last, which would be spilled for
		// the moment until they settle it. A full disk does not wait for them.
		c := truncation{group: g, upTo: g.applied.Load(), cheap: true}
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

// runRound truncates what is due, and says whether there was anything.
func (t *truncator) runRound() bool {
	truncations := t.oversizeTruncations()
	for _, c := range truncations {
		c.group.sizes.markRequested(c.upTo)
	}
	if len(truncations) == 0 {
		truncations = t.settledTruncations()
	}
	if len(truncations) == 0 {
		return false
	}
	diskFull := t.diskFull.Swap(false)
	written := t.totalBytes()
	if truncations = t.spill(truncations, diskFull); truncations == nil || len(truncations) == 0 && (diskFull || written < t.nextFlush) {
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
			t.engine.cfg.Logger.Error("log not truncated: a flushed state is not durable", "group", c.group.id, "index", c.upTo)
			continue
		}
		c.group.truncateTo.Store(c.upTo)
		t.truncate(c.group, c.upTo)
	}
	t.engine.metrics.truncations.Add(float64(len(truncations)))
	return len(truncations) > 0
}

// holdLimit is how much of a group's log may be kept for replicas that lack it: more for one
// that is being sent a snapshot, which would be for nothing if it came too late.
func (t *truncator) holdLimit(g *group) int64 {
	cfg, groups := &t.engine.cfg, t.engine.allGroups()
	groupCount := int64(max(1, len(groups)))
	if g.snapshotSends.Load() == 0 {
		return min(cfg.HoldBytes, cfg.GroupLogBytes, cfg.TotalLogBytes/groupCount)
	}
	var retained int64
	for _, x := range groups {
		retained += x.sizes.retained()
	}
	_, total, _ := t.limits(retained)
	return total / groupCount
}

// heldBytes is how much of a group's log replicas lack at most: what came since the snapshot
// that is being sent was taken, or all of it.
func (t *truncator) heldBytes(g *group) int64 {
	if g.snapshotSends.Load() == 0 {
		return g.sizes.retained()
	}
	return max(g.sizes.totalBytes()-g.bytesAtSnapshot.Load(), 0)
}

// holdPressure is how near to its limit the log is that g, as its leader, keeps for
// replicas which are being sent a snapshot: 0 up to strainFrom of the limit, 1 at
// it and beyond, where they will need another snapshot. 0 without any.
//
// Nothing else holds the log: a backup and a long read have all that they need
// spilled before they begin.
func (t *truncator) holdPressure(g *group) float64 {
	if g.snapshotSends.Load() == 0 || g.leaderTerm.Load() == 0 {
		return 0
	}
	share := float64(t.heldBytes(g)) / float64(t.holdLimit(g))
	return min(max(share-holdPressureFrom, 0)/(1-holdPressureFrom), 1)
}

// holdPressureFrom is the share of the hold from which on it is said to be strained.
const holdPressureFrom = 0.5

// Strain says how near the log of group g is to what may be kept of it for replicas
// that are being sent a snapshot: from 0, far or not at all, to 1, at it. Whoever
// proposes should slow down with it, or they never catch up.
func (e *Engine) Strain(g storage.GroupID) float64 {
	if gr := e.group(g); gr != nil {
		return e.truncator.holdPressure(gr)
	}
	return 0
}

// maxHoldPressure is the greatest strain of all groups.
func (e *Engine) maxHoldPressure() (most float64) {
	for _, g := range e.allGroups() {
		most = max(most, e.truncator.holdPressure(g))
	}
	return most
}

// limits is how much one group's log may hold, and all of them together, which hold
// retained bytes now; and how much may be spilled at once.
func (t *truncator) limits(retained int64) (group, total, maxSpill int64) {
	cfg := &t.engine.cfg
	group, total, maxSpill = cfg.GroupLogBytes, cfg.TotalLogBytes, math.MaxInt64
	if cfg.Free == nil {
		return group, total, maxSpill
	}
	free, known := cfg.Free()
	if !known {
		return group, total, maxSpill
	}
	free = max(free, 0)
	if now := min((free+retained)/freeSpaceDivisor, cfg.MaxLogBytes); now > total {
		group, total = max(group, now/2), now
	}
	return group, total, free / 2
}

// freeSpaceDivisor of what is free may become log.
const freeSpaceDivisor = 4

// oversizeTruncations picks the cuts of a round, as far as they were not asked for. A group's share
// is its own limit, or an equal part of the total when that is exceeded; half of the
// share is left. Where there are too many entries, half of an equal part of their
// number is, whatever their size. Of a log that is hardly too long no more is cut at
// once than is spilled soon: until then nothing of it makes room.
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
		if upTo > 0 && g.failure.Load() == nil && !g.logPinned.Load() {
			truncations = append(truncations, truncation{group: g, upTo: upTo})
		}
	}
	return truncations
}

// cheapSpillBudget is how many bytes may be copied of what is as good as settled: few packets may be large. Where room
// is scarce, that is all that is spare; else it should not be much beside what is cut.
func (t *truncator) cheapSpillBudget(diskFull bool) *int64 {
	limit := int64(math.MaxInt64)
	if spare := t.engine.cfg.Spare; spare != nil {
		limit = spare()
	}
	if !diskFull {
		limit = min(limit, t.engine.cfg.SettledLogBytes/4)
	}
	return &limit
}

// spill has the apply loop copy what the cuts would lose, and returns the cuts
// for which that went well, or nil when the engine ends.
func (t *truncator) spill(truncations []truncation, diskFull bool) []truncation {
	done := make(chan spillResult, len(truncations))
	limit := t.cheapSpillBudget(diskFull)
	for _, c := range truncations {
		req := &spillRequest{group: c.group, upTo: c.upTo, done: done}
		if c.cheap {
			req.upTo, req.cheapUpTo, req.canWait, req.bytesLeft = 0, c.upTo, c.canWait, limit
		}
		t.engine.applier.requestSpill(req)
	}
	spilled := truncations[:0:0]
	for range truncations {
		select {
		case <-t.engine.quit:
			return nil
		case d := <-done:
			if d.err == nil && d.request.upTo > d.request.group.truncateTo.Load() {
				spilled = append(spilled, truncation{group: d.request.group, upTo: d.request.upTo})
			}
		}
	}
	return spilled
}
