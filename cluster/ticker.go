package cluster

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/event"
)

// ticker drives the raft clocks of all groups and watches for a hung log writer.
//
// While every group can defer its ticks, the ticker is idle: it wakes only when heartbeats are due,
// and then counts the ticks in between at once. Heartbeats are due at the same wall-clock times on
// all nodes, so an idle node wakes once for its own heartbeats and those of its peers. When a group
// misses its leader, the ticker fires every tick again, with a random phase per node, because nodes
// that campaign at the same time split the vote.
type ticker struct {
	engine *Engine
	phase  time.Duration // random delay of the first tick after an idle period
	count  atomic.Uint64
	idle   atomic.Bool
	wakeup chan struct{} // capacity 1; ends an idle period

	quietUntil time.Duration // awakeClock time before which a slow disk is not logged again
}

func newTicker(e *Engine) *ticker {
	return &ticker{engine: e, phase: rand.N(e.cfg.Tick), wakeup: make(chan struct{}, 1)}
}

func (t *ticker) loop() {
	every := t.engine.cfg.Tick
	last, ticks := t.engine.sinceOpen(), 1 // the number of ticks to count when the timer fires
	timer := time.NewTimer(every)
	defer timer.Stop()
	for {
		select {
		case <-t.engine.ctx.Done():
			return
		case <-t.wakeup:
			ticks = min(ticks, int((t.engine.sinceOpen()-last)/every)+1)
			timer.Reset(t.phase)
			continue
		case <-timer.C:
		}
		if paused := t.engine.awake.advance(); paused > longPause {
			t.logPause(paused)
		}
		t.checkLogWriter()
		for range ticks { // a stall adds no ticks: this node could not receive heartbeats during it
			t.tickGroups()
		}
		last, ticks = t.engine.sinceOpen(), 1
		wait := every
		if t.tryIdle() {
			ticks, wait = t.untilHeartbeat()
		}
		timer.Reset(wait)
	}
}

// longPause is the length of a pause that is logged. By then the other nodes have elected new
// leaders.
const longPause = 2 * time.Second

func (t *ticker) logPause(paused time.Duration) {
	gap := (paused + t.engine.awake.maxGap).Round(time.Second)
	t.engine.cfg.Logger.Warn("this process was paused, with its host or by a signal", slog.Duration("for", paused.Round(time.Millisecond)),
		event.NodePaused.Because(fmt.Sprintf("the process did not run for %v: it was stopped by a signal, or its host was suspended or overloaded", gap)))
}

// tryIdle enters the idle state, unless a group needs every tick.
func (t *ticker) tryIdle() bool {
	t.idle.Store(true) // set before the checks, so that a later call of leaveIdle is not lost
	for _, g := range t.engine.allGroups() {
		if !g.deferTicks.Load() && !g.status.Load().Alone && g.failure.Load() == nil {
			t.idle.Store(false)
			return false
		}
	}
	return true
}

// untilHeartbeat returns the number of ticks until the next heartbeats, and the time until the
// nearest wall-clock moment that all nodes use for them.
func (t *ticker) untilHeartbeat() (ticks int, wait time.Duration) {
	period := t.engine.cfg.HeartbeatTicks
	ticks = period - int((t.count.Load()+1)%uint64(period))
	every, interval := t.engine.cfg.Tick, time.Duration(period)*t.engine.cfg.Tick
	if wait = cadence.Until(time.Now(), interval); wait < time.Duration(ticks)*every-interval/2 {
		wait += interval
	}
	return ticks, wait
}

func (t *ticker) leaveIdle() {
	if t.idle.CompareAndSwap(true, false) {
		cadence.Wake(t.wakeup)
	}
}

// tickGroups counts one tick in all groups, and then wakes the drivers that have scheduled groups.
func (t *ticker) tickGroups() {
	period := uint64(t.engine.cfg.HeartbeatTicks)
	heartbeatDue := t.count.Add(1)%period == period-1
	t.engine.holdFlush()
	for _, g := range t.engine.allGroups() {
		g.tick(heartbeatDue)
	}
	for _, w := range t.engine.drivers {
		w.groups.wakeIfPending()
	}
	t.engine.releaseFlush()
	if t.count.Load()%persistAckedEveryTicks == 0 {
		t.engine.persistAcked()
	}
}

// checkLogWriter ends the process if a write to the log has hung for Config.SyncLimit. Pauses of
// the process do not count. A leader with a hung disk still sends heartbeats, so it would keep a
// leadership under which it cannot apply or acknowledge anything. It therefore transfers its
// leaderships much earlier, after Config.HandoverAfter.
func (t *ticker) checkLogWriter() {
	d := t.engine.writer.currentWriteTime()
	if d > t.engine.cfg.HandoverAfter {
		t.logSlowDisk(d, t.handOver())
	}
	if d > t.engine.cfg.SyncLimit {
		t.engine.fatal(fmt.Errorf("fsync hung: the raft log has been writing for %s, the limit is %s",
			d.Round(time.Millisecond), t.engine.cfg.SyncLimit))
	}
}

// handOver asks each group that this node leads to transfer the leadership to its most up-to-date
// voter, and returns the number of these groups. The other voters have this node's proposals,
// because entries are sent before they are written.
func (t *ticker) handOver() (groups int) {
	for _, g := range t.engine.allGroups() {
		if g.leaderTerm.Load() != 0 && !g.status.Load().SoleVoter {
			g.post(func(in *groupInput) { in.handOverLeadership = true })
			groups++
		}
	}
	return groups
}

// logSlowDiskEvery is the minimum interval between log lines about a slow disk.
const logSlowDiskEvery = 10 * time.Second

func (t *ticker) logSlowDisk(stuck time.Duration, handedOver int) {
	now := t.engine.awake.now()
	if now < t.quietUntil {
		return
	}
	t.quietUntil = now + logSlowDiskEvery
	subject, cause := "", fmt.Sprintf("a write to the log has not finished after %v", stuck.Round(10*time.Millisecond))
	if handedOver > 0 { // a separate subject, so that later slow writes do not replace this event
		subject, cause = "handover", cause+": the node hands its leaderships over"
	}
	t.engine.cfg.Logger.Warn("the disk is slow", slog.Int("leaderships", handedOver), event.DiskSlow.Of(subject, cause))
}

// measureDistance updates the core's round trip to the farthest voter, once per election timeout. The argument is
// the number of ticks that the driver is processing.
func (g *raftGroup) measureDistance(ticks int) {
	cfg := &g.engine.cfg
	if g.ticksToMeasure -= ticks; g.ticksToMeasure >= 0 {
		return
	}
	g.ticksToMeasure = cfg.ElectionTicks
	var farthest time.Duration
	conf := g.core.Conf()
	for _, id := range slices.Concat(conf.Voters, conf.Outgoing) {
		if roundTrip, known := g.engine.links.RoundTripTo(g.id, id); known {
			farthest = max(farthest, roundTrip)
		}
	}
	g.core.SetRoundTrip(farthest, cfg.Tick)
}

// maxDeferredTicks is how many ticks a follower may accumulate without other input. By then it
// should have received a heartbeat.
func (e *Engine) maxDeferredTicks() int { return max(1, e.cfg.ElectionTicks/2) }

// alignTicks returns how many of n ticks a group should count. Raft times heartbeats from the
// moment of the election. A new leader skips a tick or two, so that all groups of this node send
// heartbeats on the same tick, in one network frame per peer.
func (t *ticker) alignTicks(g *raftGroup, n int) int {
	leads := g.leaderTerm.Load()
	switch {
	case n == 0 || leads == g.alignedTerm:
		return n
	case leads != 0 && t.count.Load()%uint64(t.engine.cfg.HeartbeatTicks) != 0:
		return 0
	}
	g.alignedTerm = leads
	return n
}
