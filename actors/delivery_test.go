package actors

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/messages/wire"
)

func TestDeletedGroupIsForgotten(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		d.open(SessionConfig{Worker: "gone"}).Close()
		w, other := d.open(SessionConfig{Worker: "w", Credit: 1}), d.open(SessionConfig{Group: "h", Worker: "o"})
		d.spread(2)
		held, g := w.take(1), w.s.g
		d.service.Forget(g.id)
		d.service.Forget(g.id)
		g.watch()
		equal(t, "session", verdictOf(w.Err()), "NOT_FOUND group")
		equal(t, "session of another group", other.Err(), nil)
		equal(t, "groups", len(d.service.all()), 1)
		equal(t, "windows and new sessions", g.windows[0].Load() == nil && g.windows[1].Load() == nil && g.session("x", true) == nil, true)
		list, _ := d.service.Workers(WorkerQuery{Limit: 9})
		equal(t, "workers", len(list), 1)
		for _, p := range d.relay.Partitions() {
			d.command(p, func(e *repository.EntryBuilder) { e.AddDropGroup(g.id) })
		}
		w.settle(done(&held[0])).want(CodeStaleLease)
		pass(3 * time.Second)
		d.nothingDue()
		equal(t, "not made again", verdictOf(errOf(d.service.Open(t.Context(), SessionConfig{Group: "x", Existing: true}))), "NOT_FOUND group")
	})
}

func (d *desk) nothingDue() {
	d.t.Helper()
	for _, p := range d.relay.Partitions() {
		_ = p.View(func(m *repository.Machine) error {
			equal(d.t, "maintenance", must(m.Due(time.Now().UnixMilli())), repository.Due{})
			return nil
		})
	}
}

// Maintenance has one command under way, survives its loss, and works off a backlog without waiting between commands.
func TestMaintenanceCatchesUp(t *testing.T) {
	atDesk(t, func(s *deskSettings) { s.delivery.MaintainItems = 2 }, func(t *testing.T, d *desk) {
		d.configure(func(c *repository.Config) { c.DedupWindowMs, c.DeadRetentionMs = 60_000, 60_000 })
		for i := range 20 {
			d.publish(packet(wire.PacketFields{RepoID: "r", PacketID: fmt.Sprint(i), Content: []byte("x"), TimeToLive: time.Second}))
		}
		p := d.tap("r")
		release := p.holdCommands()
		pass(5 * time.Second)
		p.mu.Lock()
		equal(t, "commands under way", len(p.commands.calls), 1)
		p.mu.Unlock()
		d.proposer.dropNext(1)
		release()
		pass(time.Second)
		equal(t, "expired", gather(t, d.registry)["waystation_dead_letters_total group=g reason=expired"], 20)
		pass(3 * time.Minute)
		d.nothingDue()
	})
}

func TestOnlyNewerSettingsAreFollowed(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		g := d.open(SessionConfig{}).s.g
		for name, tell := range map[string]func(repository.GroupConfig){
			"update":      d.service.Update,
			"maintenance": func(c repository.GroupConfig) { d.service.learn([]repository.GroupConfig{c}) },
			"request":     func(c repository.GroupConfig) { d.service.consumers(c) },
		} {
			old := *g.cfg.Load()
			next := old
			next.Version, next.RateLimit = old.Version+1, old.RateLimit+10
			tell(next)
			tell(old)
			equal(t, name, []uint64{g.cfg.Load().Version, g.pace.limit.Load()}, []uint64{next.Version, next.RateLimit})
		}
	})
}

func TestUnusedCountsFromTheLastWorker(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		unused := func(want string) {
			t.Helper()
			idle, ok := d.service.Unused(1)
			equal(t, "unused", fmt.Sprint(idle.Round(time.Second), ok), want)
		}
		unused("0s false")
		d.dead(DeadQuery{Group: "g"})
		unused("0s false")
		d.pull(PullConfig{Group: "g"})
		pass(999 * time.Millisecond)
		unused("1s true")
		w := d.open(SessionConfig{})
		pass(10 * time.Second)
		unused("0s true")
		w.Close()
		pass(3 * time.Second)
		unused("3s true")
	})
}

// inactiveGroups has no active group, and gives why as the reason.
type inactiveGroups struct {
	GroupSource
	why *Refusal
}

func (inactiveGroups) Group(string) (c repository.GroupConfig, ok bool) { return c, false }
func (g inactiveGroups) Missing(string) *Refusal                        { return g.why }

func TestInactiveGroupIsNotMissing(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		d.service.source = inactiveGroups{}
		began := time.Now()
		equal(t, "result", verdictOf(errOf(d.service.Result(t.Context(), ResultQuery{Group: "g", Repo: "r", Seq: 1, WaitMs: 9000}))), "UNAVAILABLE group")
		equal(t, "waited", time.Since(began), 5*time.Second)
		d.service.source = inactiveGroups{why: refusedLoading}
		equal(t, "open", refusalIn(errOf(d.service.Open(t.Context(), SessionConfig{Group: "g", Existing: true}))), refusedLoading)
	})
}

// Every call that waits ends with its context, and with the service.
func TestWaitingCallsEnd(t *testing.T) {
	for _, want := range []string{"context canceled", CodeUnavailable} {
		atDesk(t, nil, func(t *testing.T, d *desk) {
			d.send("r", 2)
			held, s := d.open(SessionConfig{}).take(2), d.service
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			calls := []func() error{
				func() error { return errOf(s.Result(ctx, ResultQuery{Group: "g", Repo: "r", Seq: 1, WaitMs: 9000})) },
				func() error { return errOf(s.Result(ctx, ResultQuery{Group: "h", Repo: "r", Seq: 1, WaitMs: 9000})) },
				func() error { return errOf(s.Pull(ctx, PullConfig{Group: "g", WaitMs: 9000})) },
				func() error { return errOf(s.Settle(ctx, "g", dones(held[1:]))) },
				func() error { d.tap("r").holdBarriers(); return errOf(s.Renew(ctx, "g", []LeaseRef{refOf(&held[0])})) },
			}
			got := make(chan string, len(calls))
			for _, call := range calls {
				go func() { got <- verdictOf(call()) }()
				pass(0)
			}
			if want == CodeUnavailable {
				d.stop()
			} else {
				cancel()
			}
			pass(0)
			equal(t, "calls that ended", len(got), len(calls))
			for range calls {
				equal(t, "answer", waitFor(t, got), want)
			}
			equal(t, "watches", d.watching(), 0)
		})
	}
}

func TestDemandAndDepthAsMetrics(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		repos, began := d.spread(2), float64(time.Now().UnixMilli())
		metrics := func(want ...float64) {
			t.Helper()
			m := gather(t, d.registry)
			equal(t, "depth, demand, delayed, next", []float64{
				m["waystation_queue_depth group=g priority=normal"], m["waystation_actors_demand_repositories group=g"],
				m["waystation_actors_delayed_partitions group=g"], m["waystation_actors_next_ready_timestamp_seconds group=g"],
			}, want)
		}
		metrics(2, 2, 0, 0)
		w := d.open(SessionConfig{})
		var list []Settlement
		for _, x := range w.atOnce() {
			list = append(list, Settlement{Repo: x.Repo, Seq: x.Seq, Token: x.Token, Outcome: OutcomeRetry, RetryAfterMs: 10_000 << d.partition(x.Repo).id})
		}
		w.settle(list...).want("OK", "OK")
		pass(0)
		metrics(2, 0, 2, (began+10_000)/1000)
		m := gather(t, d.registry)
		equal(t, "durations", []float64{m["waystation_delivery_duration_seconds group=g"], m["waystation_process_duration_seconds group=g"]}, []float64{2, 2})
		_, early := m["waystation_dead_letters_total group=g reason=parked"]
		equal(t, "a series before its first dead letter", early, true)
		d.proposer.resign(1)
		pass(0)
		metrics(1, 0, 1, (began+20_000)/1000)
		for _, repo := range repos {
			equal(t, "unpark needs the leader", errOf(d.relay.Unpark(t.Context(), repo)) == nil, d.partition(repo).id == 1)
		}
	})
}

func TestNamelessSeriesEndWithTheFirstGroup(t *testing.T) {
	bubble(t, func(t *testing.T) {
		d := newDesk(t, nil)
		for _, want := range []bool{true, false} {
			m := gather(t, d.registry)
			for _, name := range []string{
				"queue_depth group= priority=low", "dead_letters_total group= reason=attempts", "delivery_duration_seconds group=", "process_duration_seconds group=",
			} {
				_, there := m["waystation_"+name]
				equal(t, name, there, want)
			}
			d.open(SessionConfig{})
		}
	})
}
