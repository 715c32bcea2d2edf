package cluster

import (
	"math"
	"time"
)

// The logs' fill is their unspilled size as a fraction of their limit. It selects one of four
// stages:
//
//	up to earlySpillFill   unsettled entries stay in the log
//	up to pressureFill     the oldest entries are detached, or else spilled in the background
//	up to 1                the spill runs at full speed, and publishing slows down in proportion
//	above 1                oversizeTruncations cuts the logs in larger steps
//
// Detaching copies nothing, so the last two stages are normally reached only while Config.MayDetach forbids it.
const (
	earlySpillFill = 0.75
	pressureFill   = 0.875
	// maxSpillPressure is the pressure at which publishing slows down no further.
	maxSpillPressure = 2
)

// earlyStepsPerLog is how many early truncations would empty a log at its limit.
const earlyStepsPerLog = 16

// canSpill reports whether a spill of g's entries would let its log be truncated now.
func (g *raftGroup) canSpill() bool { return g.failure.Load() == nil && !g.logPinned.Load() }

// fill returns the fill of the longest log or of all logs together, whichever is higher. It counts
// only what a spill can remove, and is 0 if the disk has no space for a spill. step is how many
// bytes of each log one early truncation may cover.
func (t *truncator) fill() (fill float64, step int64) {
	cfg, groups := &t.engine.cfg, t.engine.allGroups()
	var retained, total, longest int64
	for _, g := range groups {
		retained += g.sizes.retained()
		if g.canSpill() {
			n := g.sizes.bytesAfter(g.spilledTo.Load())
			total, longest = total+n, max(longest, n)
		}
	}
	share, limit, maxSpill := t.limits(retained)
	if maxSpill == 0 || total == 0 {
		return 0, 0
	}
	step = min(cfg.GroupLogBytes/earlyStepsPerLog, longest/2, maxSpill/int64(len(groups)))
	return max(float64(longest)/float64(share), float64(total)/float64(limit)), step
}

// updatePressure recomputes the values of Engine.LogFill and Engine.SpillPressure.
func (t *truncator) updatePressure() {
	fill, _ := t.fill()
	t.lastFill.Store(math.Float64bits(fill))
}

// LogFill returns how full the logs are, relative to their limit. It does not block.
func (e *Engine) LogFill() float64 { return math.Float64frombits(e.truncator.lastFill.Load()) }

// SpillPressure returns how far the spill is behind the logs' growth: 0 while the logs have space,
// 1 at their limit, and at most 2. Proposers of packets should slow down as it rises. It changes in
// small steps, and does not block.
func (e *Engine) SpillPressure() float64 {
	return min(max(e.LogFill()-pressureFill, 0)/(1-pressureFill), maxSpillPressure)
}

// earlyTruncations plans a short truncation of the node's oldest entries, if the logs are fuller
// than earlySpillFill. It cuts all logs at the same age, however small they are: the groups share
// the log's files, and a file is deleted only when no group has an entry in it.
func (t *truncator) earlyTruncations() (truncations []truncation) {
	fill, step := t.fill()
	if fill <= earlySpillFill {
		return nil
	}
	groups := t.engine.allGroups()
	var until time.Time
	for _, g := range groups {
		if at, ok := g.sizes.stepEnd(g.spilledTo.Load(), step); ok && g.canSpill() && (until.IsZero() || at.Before(until)) {
			until = at
		}
	}
	for _, g := range groups {
		if upTo := g.sizes.indexAt(until, g.spilledTo.Load(), step); upTo > 0 && g.canSpill() {
			truncations = append(truncations, truncation{group: g, upTo: upTo, givesWay: true})
		}
	}
	return truncations
}
