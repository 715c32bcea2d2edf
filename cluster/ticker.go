package cluster

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/event"
)

// ticker drives the clocks of all groups and watches the log writer.
//
// While all groups are calm it wakes with the heartbeats only, and the ticks before
// them pass at once. Heartbeats are due at the same moments of the wall clock on all
// nodes, so that a node which does nothing else wakes once for its own and those of
// the others. A group that misses its leader has each tick again, and these come at
// a moment of the node's own: nodes that campaign in step would split the votes.
type ticker struct {
	engine *Engine
	phase  time.Duration // of the ticks while something waits for each
	count  atomic.Uint64
	idle   atomic.Bool
	wakeup chan struct{} // a group wants each tick again, one place

	quietUntil time.Duration // a slow disk is not logged again before this awake time
}

func newTicker(e *Engine) *ticker {
	return &ticker{engine: e, phase: rand.N(e.cfg.Tick), wakeup: make(chan struct{}, 1)}
}

func (t *ticker) loop() {
	every := t.engine.cfg.Tick
	last, ticks := t.engine.now(), 1 // so many have passed when the timer fires
	timer := time.NewTimer(every)
	defer timer.Stop()
	for {
		select {
		case <-t.engine.quit:
			return
		case <-t.wakeup:
			ticks = min(ticks, int((t.engine.now()-last)/every)+1)
			timer.Reset(t.phase)
			continue
		case <-timer.C:
		}
		if paused := t.engine.awake.advance(); paused > longPause {
			t.logPause(paused)
		}
		t.checkLogWriter()
		for range ticks { // not more after a stall: that was no time for anybody
			t.tickGroups()
		}
		last, ticks = t.engine.now(), 1
		wait := every
		if t.tryIdle() {
			ticks, wait = t.untilHeartbeat()
		}
		timer.Reset(wait)
	}
}

// longPause is worth a line of the log: the other nodes have elected new leaders by then.
const longPause = 2 * time.Second

func (t *ticker) logPause(paused time.Duration) {
	gap := (paused + t.engine.awake.maxGap).Round(time.Second)
	t.engine.cfg.Logger.Warn("this process was paused, with its host or by a signal", slog.Duration("for", paused.Round(time.Millisecond)),
		event.NodePaused.Because(fmt.Sprintf("the process did not run for %v: it was stopped by a signal, or its host was suspended or overloaded", gap)))
}

// tryIdle says whether nothing waits for the next tick by itself.
func (t *ticker) tryIdle() bool {
	t.idle.Store(true) // before the groups are looked at: who stirs later sees it
	for _, g := range t.engine.allGroups() {
		if !g.deferTicks.Load() && !g.status.Load().Alone && g.failure.Load() == nil {
			t.idle.Store(false)
			return false
		}
	}
	return true
}

// untilHeartbeat returns how many ticks from now the next heartbeats are due with, and
// when: at the nearest moment that all nodes have in common.
func (t *ticker) untilHeartbeat() (ticks int, wait time.Duration) {
	period := t.engine.cfg.HeartbeatTicks
	ticks = period - int((t.count.Load()+1)%uint64(period))
	every, interval := t.engine.cfg.Tick, time.Duration(period)*t.engine.cfg.Tick
	if wait = cadence.Until(time.Now(), interval); wait < time.Duration(ticks)*every-interval/2 {
		wait += interval
	}
	return ticks, wait
}

// leaveIdle ends a doze.
func (t *ticker) leaveIdle() {
	if t.idle.CompareAndSwap(true, false) {
		select {
		case t.wakeup <- struct{}{}:
		default:
		}
	}
}

// tickGroups has a tick tickGroups in all groups, and then wakes the workers of those for
// which something is due.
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

// checkLogWriter ends a process whose disk hangs; time in which the process was paused does not count. Its heartbeats would go on, and with
// them a leadership under which nothing can be acknowledged: so first, after a
// much shorter time, the leaderships go to whoever can take them.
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

// handOver asks the most advanced of each group's other voters to take over.
// The others have what this node proposed: it is sent before it is written.
// It returns the number of these groups.
func (t *ticker) handOver() (groups int) {
	for _, g := range t.engine.allGroups() {
		if g.leaderTerm.Load() != 0 && !g.status.Load().SoleVoter {
			g.post(func(in *groupInput) { in.handover = true })
			groups++
		}
	}
	return groups
}

// logSlowDiskEvery is the least time between two log lines about a slow disk.
const logSlowDiskEvery = 10 * time.Second

func (t *ticker) logSlowDisk(stuck time.Duration, handedOver int) {
	now := t.engine.awake.now()
	if now < t.quietUntil {
		return
	}
	t.quietUntil = now + logSlowDiskEvery
	subject, cause := "", fmt.Sprintf("a write to the log has not finished after %v", stuck.Round(10*time.Millisecond))
	if handedOver > 0 { // a subject of its own, so that later slow writes do not replace it
		subject, cause = "handover", cause+": the node hands its leaderships over"
	}
	t.engine.cfg.Logger.Warn("the disk is slow", slog.Int("leaderships", handedOver), event.DiskSlow.Of(subject, cause))
}

// tick lets one tick pass. The only replica of a group, when it leads, has
// nobody to send a heartbeat to and nobody who could depose it: it is left
// asleep. So is a calm one until its ticks matter: with a leader's heartbeats,
// or when a follower should have heard one.
func (g *group) tick(heartbeatDue bool) {
	leads := g.leaderTerm.Load() != 0
	if leads && g.status.Load().Alone {
		return
	}
	deferred := g.deferTicks.Load() && (!leads || !heartbeatDue)
	b := &g.inbox
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return
	}
	b.in.ticks++
	if !b.scheduled && (!deferred || b.in.ticks >= g.engine.maxDeferredTicks()) {
		b.scheduled = true
		g.driver.scheduleQuietly(g)
	}
}

// maxDeferredTicks is how many ticks wait for a calm follower to have other input: with
// more of them it should have heard its leader.
func (e *Engine) maxDeferredTicks() int { return max(1, e.cfg.ElectionTicks/2) }

// updateDeferTicks notes after a run whether the group's next ticks may wait.
func (g *group) updateDeferTicks() {
	leads := g.leaderTerm.Load()
	deferred := g.core.Calm() && (leads == 0 || leads == g.alignedTerm)
	g.deferTicks.Store(deferred)
	if !deferred {
		g.engine.ticker.leaveIdle()
	}
}

// alignTicks says how many of n ticks a group is to count. Raft counts from when a
// replica became leader; a new leader waits a tick or two, so that the heartbeats
// of all groups of this node come with the same tick, in one frame a peer.
func (t *ticker) alignTicks(g *group, n int) int {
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
