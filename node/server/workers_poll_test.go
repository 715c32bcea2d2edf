package server

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/diagnosis"
)

func TestCensusListsEveryWorkerOnce(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Hooks{})
	want := map[string]diagnosis.Worker{}
	for i := range 1002 { // more than a page
		cfg := delivery.SessionConfig{Group: "g", Worker: fmt.Sprint("w", i), OnDemand: true}
		w := diagnosis.Worker{ID: cfg.Worker}
		if i > 0 { // the first is connected to another node
			cfg.Description = &delivery.WorkerDescription{HeartbeatMs: 600_000}
			w.Known, w.Connected, w.HeartbeatMs = true, true, 600_000
		}
		if i == 1 {
			cfg.Variant, w.Variant = "canary", "canary"
		}
		s, err := f.delivery.Open(f.ctx, cfg)
		must(t, err)
		t.Cleanup(s.Close)
		want[w.ID] = w
	}
	census := func() []diagnosis.Worker { return (&workerPoller{node: f.node}).workers(f.ctx)["g"] }
	for _, w := range census() {
		w.SilentMs = 0
		equal(t, "worker", w, want[w.ID])
		delete(want, w.ID)
	}
	equal(t, "missing workers", len(want), 0)
	eventually(t, "a time of silence", func() bool { return census()[0].SilentMs > 0 })
}

func TestOnlyARecentLateCensusIsReused(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Hooks{})
	c := &workerPoller{node: f.node}
	ended, cancel := context.WithCancel(f.ctx)
	cancel()
	c.workers(ended)
	equal(t, "kept after the caller gave up", c.timedOut.Load(), nil)
	old := map[string][]diagnosis.Worker{"g": {{ID: "gone"}}}
	c.timedOut.Store(&timedOutPoll{old, time.Now().Add(time.Hour)})
	equal(t, "recent", c.workers(f.ctx), old)
	c.timedOut.Store(&timedOutPoll{old, time.Now().Add(-5 * time.Second)})
	equal(t, "groups after 5 s", len(c.workers(f.ctx)), 0)
}
