package actors

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/testkit"
)

func TestStopCancelsRestarts(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		h := newHarness(t, nil)
		restart := func() { t.Error("restarted after Stop") }
		h.relay.supervisor.restartAfter(time.Second, restart)
		h.relay.supervisor.restartAfter(2*time.Second, restart)
		h.close()
		h.relay.supervisor.restartAfter(time.Second, restart)
		time.Sleep(time.Minute)
	})
}

func TestStopLeavesNoSpareActor(t *testing.T) {
	withRelay(t, func(c *Config) { c.MaxActors = 1 }, func(t *testing.T, h *relayHarness) {
		p := h.partition("r")
		x := p.registry.spawn("r", 1, false)
		h.relay.spareActors.put(x)
		h.close()
		select {
		case <-x.done:
		default:
			t.Error("the spare actor has not stopped")
		}
		testkit.Equal(t, "the actor system has stopped", h.relay.system.IsStopped(), true)
	})
}

func TestStopWaitsForGoroutines(t *testing.T) {
	type stopper interface{ Stop(context.Context) error }
	for name, start := range map[string]func(*relayHarness, func()) stopper{
		"loop":  func(h *relayHarness, f func()) stopper { h.relay.loops.Go(f); return h.relay },
		"actor": func(h *relayHarness, f func()) stopper { h.relay.Partition(0).dispatcher.Schedule(f); return h.relay },
	} {
		testkit.Bubble(t, func(t *testing.T) {
			var ended atomic.Bool
			s := start(newHarness(t, nil), func() { time.Sleep(time.Second); ended.Store(true) })
			testkit.Equal(t, name, s.Stop(t.Context()), nil)
			testkit.Equal(t, name+" has ended", ended.Load(), true)
			time.Sleep(time.Second)
		})
	}
}

func TestStopWaitsForTheEntriesOfEveryPartition(t *testing.T) {
	for _, repo := range []string{"r", "日本/コード"} {
		withRelay(t, nil, func(t *testing.T, h *relayHarness) {
			g, sink, began := h.partition(repo).Group(), newSink(t), time.Now()
			h.proposer.Hold(g, true)
			h.offer(sink, 0, actorstest.PlainPacket(repo, "x"))
			actorstest.Pass(0)
			time.AfterFunc(time.Second, func() { h.proposer.Hold(g, false) })
			testkit.Equal(t, "error, waited", []any{h.relay.Stop(t.Context()), time.Since(began)}, []any{nil, time.Second})
			h.offer(sink, 1, actorstest.PlainPacket(repo, "x"))
			testkit.Equal(t, "answers", []any{sink.got[0].code(), sink.got[1].refusal}, []any{"OK", refuse.Stopping})
		})
	}
}
