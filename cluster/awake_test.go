package cluster

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// A write that spans a pause of the process does not count as hung. A write that takes as long
// while the process runs does.
func TestPauseIsNoDiskTime(t *testing.T) {
	const every, limit = 150 * time.Millisecond, 20 * time.Second
	e, _ := idleEngine()
	e.cfg.SyncLimit, e.cfg.HandoverAfter, e.cfg.Logger = limit, time.Second, slog.New(slog.DiscardHandler)
	e.groups.Store(&groupSet{})
	var died error
	e.cfg.Fatal = func(err error) { died = err }
	e.stopWorking = func() {}
	var real time.Duration
	e.awake = newAwakeClock(func() time.Duration { return real }, every)
	pass := func(d time.Duration) (paused time.Duration) {
		real += d
		before := e.UnpausedTime()
		paused = e.awake.advance()
		if now := e.UnpausedTime(); now != before {
			t.Errorf("a beat changes the clock from %v to %v", before, now)
		}
		e.ticker.checkLogWriter()
		return paused
	}
	e.writer.writeStart.Store(int64(e.awake.now()) + 1)
	if paused := pass(time.Hour); paused < time.Hour-time.Second {
		t.Errorf("%v of a pause of an hour were noticed", paused)
	}
	if stuck := e.writer.currentWriteTime(); died != nil || stuck > e.cfg.HandoverAfter {
		t.Fatalf("after a pause the disk seems to hang for %v: %v", stuck, died)
	}
	for range limit / every {
		if paused := pass(every); paused != 0 {
			t.Fatalf("a pause of %v was seen", paused)
		}
	}
	if died == nil {
		t.Errorf("a write of %v went unnoticed", e.writer.currentWriteTime())
	}
}

func TestSlowHeartbeatsAreNoPause(t *testing.T) {
	withRig(t, func(r *engineRig) {
		c := r.cfg
		c.Registerer, c.Tick, c.HeartbeatTicks = prometheus.NewRegistry(), time.Second, 2
		e, err := Open(c)
		r.must(err)
		time.Sleep(time.Minute)
		r.equal("three heartbeat intervals", e.UnpausedTime(), "6s")
		r.must(e.Stop(context.Background()))
	})
}
