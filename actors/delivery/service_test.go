package delivery

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakeraft"
	"github.com/waystation/waystation/storage"
)

func TestDeletedGroupIsForgotten(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.open(SessionConfig{Worker: "gone"}).Close()
		w, other := d.open(SessionConfig{Worker: "w", Credit: 1}), d.open(SessionConfig{Group: "h", Worker: "o"})
		d.spread(2)
		held, g := w.take(1), w.s.g
		d.service.ForgetGroup(g.id, false)
		d.service.ForgetGroup(g.id, false)
		g.ensureWindows()
		testkit.Equal(t, "session", actorstest.CodeOf(w.Err()), "NOT_FOUND group")
		testkit.Equal(t, "session of another group", other.Err(), nil)
		testkit.Equal(t, "groups", len(d.service.allGroups()), 1)
		testkit.Equal(t, "windows and new sessions", g.windows.Load(0) == nil && g.windows.Load(1) == nil && g.acquireSession("x", true) == nil, true)
		list, _ := d.service.Workers(WorkerQuery{Limit: 9})
		testkit.Equal(t, "workers", len(list), 1)
		for _, p := range d.relay.Partitions() {
			d.command(p, func(e *repository.EntryBuilder) { e.AddDropGroup(g.id) })
		}
		w.settle(done(&held[0])).want(refuse.CodeStaleLease)
		actorstest.Pass(3 * time.Second)
		d.nothingDue()
		testkit.Equal(t, "not made again", actorstest.CodeOf(testkit.ErrorOf(d.service.Open(t.Context(), SessionConfig{Group: "x", KnownGroup: true}))), "NOT_FOUND group")
	})
}

func (d *deliveryHarness) nothingDue() {
	d.t.Helper()
	for _, p := range d.relay.Partitions() {
		_ = p.View(func(m *repository.View) error {
			testkit.Equal(d.t, "maintenance", testkit.Must(m.MaintenanceDue(time.Now().UnixMilli())), repository.MaintenanceDue{})
			return nil
		})
	}
}

// Maintenance has one command under way, survives its loss, and works off a backlog without waiting between commands.
func TestMaintenanceCatchesUp(t *testing.T) {
	withDelivery(t, func(s *harnessSettings) { s.delivery.MaintainItems = 2 }, func(t *testing.T, d *deliveryHarness) {
		d.configure(func(c *repository.Config) { c.DedupWindowMs, c.DeadRetentionMs = 60_000, 60_000 })
		for i := range 20 {
			d.publish(actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: fmt.Sprint(i), Content: []byte("x"), TimeToLive: time.Second}))
		}
		p := d.tap("r")
		release := p.holdCommands()
		actorstest.Pass(5 * time.Second)
		p.mu.Lock()
		testkit.Equal(t, "commands under way", len(p.commands.calls), 1)
		p.mu.Unlock()
		d.proposer.DropNext(1)
		release()
		actorstest.Pass(time.Second)
		testkit.Equal(t, "expired", actorstest.Gather(t, d.registry)["waystation_dead_letters_total group=g namespace=default reason=expired"], 20)
		actorstest.Pass(3 * time.Minute)
		d.nothingDue()
	})
}

func TestOnlyNewerSettingsAreFollowed(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		g := d.open(SessionConfig{}).s.g
		for name, tell := range map[string]func(repository.GroupConfig){
			"update":      d.service.UpdateGroup,
			"maintenance": func(c repository.GroupConfig) { d.service.updateSettings([]repository.GroupConfig{c}) },
			"request":     func(c repository.GroupConfig) { d.service.groupFor(c) },
		} {
			old := *g.cfg.Load()
			next := old
			next.Version, next.RateLimit = old.Version+1, old.RateLimit+10
			tell(next)
			tell(old)
			testkit.Equal(t, name, []uint64{g.cfg.Load().Version, g.limiter.limit.Load()}, []uint64{next.Version, next.RateLimit})
		}
	})
}

func TestUnusedCountsFromTheLastWorker(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		unused := func(want string) {
			t.Helper()
			idle, ok := d.service.UnusedFor(1)
			testkit.Equal(t, "unused", fmt.Sprint(idle.Round(time.Second), ok), want)
		}
		unused("0s false")
		d.dead(query.DeadLetterQuery{Group: "g"})
		unused("0s false")
		d.pull(PullConfig{Group: "g"})
		actorstest.Pass(999 * time.Millisecond)
		unused("1s true")
		w := d.open(SessionConfig{})
		actorstest.Pass(10 * time.Second)
		unused("0s true")
		w.Close()
		actorstest.Pass(3 * time.Second)
		unused("3s true")
	})
}

// inactiveGroups has no active group, and gives why as the reason.
type inactiveGroups struct {
	GroupSource
	why *refuse.Refusal
}

func (inactiveGroups) Group(string) (c repository.GroupConfig, ok bool) { return c, false }

func (g inactiveGroups) Missing(string) *refuse.Refusal { return g.why }

func TestInactiveGroupIsNotMissing(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.service.groupSource = inactiveGroups{}
		began := time.Now()
		testkit.Equal(t, "result", actorstest.CodeOf(testkit.ErrorOf(d.queries.Result(t.Context(), query.ResultQuery{Group: "g", Repo: "r", Seq: 1, WaitMs: 9000}))), "UNAVAILABLE group")
		testkit.Equal(t, "waited", time.Since(began), 5*time.Second)
		d.service.groupSource = inactiveGroups{why: refuse.Loading}
		testkit.Equal(t, "open", actorstest.RefusalIn(testkit.ErrorOf(d.service.Open(t.Context(), SessionConfig{Group: "g", KnownGroup: true}))), refuse.Loading)
	})
}

// Every call that waits ends with its context, and with the service.
func TestWaitingCallsEnd(t *testing.T) {
	for _, want := range []string{"context canceled", refuse.CodeUnavailable} {
		withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
			d.send("r", 2)
			held, s := d.open(SessionConfig{}).take(2), d.service
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			calls := []func() error{
				func() error {
					return testkit.ErrorOf(d.queries.Result(ctx, query.ResultQuery{Group: "g", Repo: "r", Seq: 1, WaitMs: 9000}))
				},
				func() error {
					return testkit.ErrorOf(d.queries.Result(ctx, query.ResultQuery{Group: "h", Repo: "r", Seq: 1, WaitMs: 9000}))
				},
				func() error { return testkit.ErrorOf(s.Pull(ctx, PullConfig{Group: "g", WaitMs: 9000})) },
				func() error { return testkit.ErrorOf(s.Settle(ctx, "g", []Settlement{dead(&held[1], "no")})) },
				func() error {
					d.tap("r").holdBarriers()
					return testkit.ErrorOf(s.Renew(ctx, "g", []LeaseRef{refOf(&held[0])}))
				},
			}
			got := make(chan string, len(calls))
			for _, call := range calls {
				go func() { got <- actorstest.CodeOf(call()) }()
				actorstest.Pass(0)
			}
			if want == refuse.CodeUnavailable {
				d.stop()
			} else {
				cancel()
			}
			actorstest.Pass(0)
			testkit.Equal(t, "calls that ended", len(got), len(calls))
			for range calls {
				testkit.Equal(t, "answer", actorstest.Receive(t, got), want)
			}
			testkit.Equal(t, "watches", d.watching(), 0)
		})
	}
}

func TestDemandAndDepthAsMetrics(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		repos, began := d.spread(2), float64(time.Now().UnixMilli())
		metrics := func(want ...float64) {
			t.Helper()
			m := actorstest.Gather(t, d.registry)
			testkit.Equal(t, "depth, demand, delayed, next", []float64{
				m["waystation_queue_depth group=g namespace=default priority=normal"], m["waystation_actors_demand_repositories group=g namespace=default"],
				m["waystation_actors_delayed_partitions group=g namespace=default"], m["waystation_actors_next_ready_timestamp_seconds group=g namespace=default"],
			}, want)
		}
		metrics(2, 2, 0, 0)
		w := d.open(SessionConfig{})
		var list []Settlement
		for _, x := range w.atOnce() {
			list = append(list, Settlement{Repo: x.Repo, Seq: x.Seq, Token: x.Token, Outcome: OutcomeRetry, RetryAfterMs: 10_000 << d.partition(x.Repo).ID()})
		}
		w.settle(list...).want("OK", "OK")
		actorstest.Pass(0)
		metrics(2, 0, 2, (began+10_000)/1000)
		m := actorstest.Gather(t, d.registry)
		testkit.Equal(t, "durations", []float64{m["waystation_delivery_duration_seconds group=g namespace=default"], m["waystation_process_duration_seconds group=g namespace=default"]}, []float64{2, 2})
		_, early := m["waystation_dead_letters_total group=g namespace=default reason=parked"]
		testkit.Equal(t, "a series before its first dead letter", early, true)
		d.proposer.Resign(1)
		actorstest.Pass(0)
		metrics(1, 0, 1, (began+20_000)/1000)
		for _, repo := range repos {
			testkit.Equal(t, "unpark needs the leader", testkit.ErrorOf(d.relay.Unpark(t.Context(), repo)) == nil, d.partition(repo).ID() == 1)
		}
	})
}

func TestNamelessSeriesEndWithTheFirstGroup(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		for _, want := range []bool{true, false} {
			m := actorstest.Gather(t, d.registry)
			for _, name := range []string{
				"queue_depth group= namespace=default priority=low", "dead_letters_total group= namespace=default reason=attempts", "delivery_duration_seconds group= namespace=default", "process_duration_seconds group= namespace=default",
			} {
				_, there := m["waystation_"+name]
				testkit.Equal(t, name, there, want)
			}
			d.open(SessionConfig{})
		}
	})
}

func TestLeaderFollowsStoredSettingsAndLogsFailedReads(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		w := d.open(SessionConfig{})
		d.group("g", func(c *repository.GroupConfig) { c.Strategy = repository.Sticky })
		actorstest.Pass(time.Second)
		testkit.Equal(t, "sticky", w.Sticky(), true)
		p := d.tap("r")
		p.failViews(storage.ErrUnavailable)
		actorstest.Pass(time.Second)
		w.settle(Settlement{Repo: "r", Seq: 1, Token: 1, Outcome: OutcomeDone}).want(refuse.CodeInternal)
		d.proposer.Lead(p.Group())
		actorstest.Pass(0)
		p.failViews(nil)
		actorstest.Pass(time.Second)
		for _, line := range []string{"check for due maintenance", "look up lease", "load leases"} {
			testkit.Equal(t, line, strings.Count(d.log.String(), line), 1)
		}
	})
}

// failingGroups cannot create a group.
type failingGroups struct {
	GroupSource
	err error
}

func (g failingGroups) AwaitGroup(context.Context, string) (c repository.GroupConfig, err error) {
	return c, g.err
}

func TestMaintenanceCommandsHaveTheirItemLimit(t *testing.T) {
	withDelivery(t, func(s *harnessSettings) { s.relay.Partitions, s.delivery.MaintainItems = 1, 2 }, func(t *testing.T, d *deliveryHarness) {
		for _, repo := range numbered(9) {
			d.publish(actorstest.Packet(wire.PacketFields{RepoID: repo, TimeToLive: 5 * time.Second}))
		}
		actorstest.Pass(4 * time.Second)
		before := d.proposer.Proposals()
		actorstest.Pass(3 * time.Second)
		testkit.Equal(t, "expired, in five entries or more", []any{d.counter("waystation_dead_letters_total"), d.proposer.Proposals()-before >= 5}, []any{9.0, true})
	})
}

func TestGroupThatIsMissingOrCannotBeCreatedIsARefusal(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		open := func(cfg SessionConfig) string {
			return actorstest.CodeOf(testkit.ErrorOf(d.service.Open(t.Context(), cfg)))
		}
		testkit.Equal(t, "its id", actorstest.CodeOf(testkit.ErrorOf(d.service.GroupID("x"))), "NOT_FOUND group")
		for err, want := range map[error]string{fakeraft.ErrLeadershipLost: refuse.CodeUnavailable, refuse.Invalid("group", "no"): "INVALID_ARGUMENT group"} {
			d.service.groupSource = failingGroups{d.service.groupSource, err}
			testkit.Equal(t, "a new group", open(SessionConfig{Group: "x"}), want)
		}
	})
}
