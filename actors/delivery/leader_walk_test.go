package delivery

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// withFilters runs f at the feature level that allows filters. It creates no group.
func withFilters(t *testing.T, f func(t *testing.T, d *deliveryHarness)) {
	t.Helper()
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, func(s *harnessSettings) { s.delivery.MaintainItems = 16 })
		d.configure(func(c *repository.Config) { c.BacklogPackets = 5 })
		actorstest.Pass(time.Millisecond)
		f(t, d)
	})
}

func (d *deliveryHarness) sendOfKinds(repo string, kinds ...string) {
	d.t.Helper()
	for _, kind := range kinds {
		if a := d.publish(actorstest.Packet(wire.PacketFields{RepoID: repo, Kind: kind}))[0]; a.refusal != nil {
			d.t.Fatalf("publish: %v", a.refusal)
		}
	}
}

func (d *deliveryHarness) groupOfKinds(name string, kinds ...string) {
	d.group(name, func(c *repository.GroupConfig) { c.Filter.Kinds = kinds })
}

func (d *deliveryHarness) inAllPartitions(add func(*repository.EntryBuilder)) {
	for _, p := range d.relay.Partitions() {
		d.command(p, add)
	}
}

func (d *deliveryHarness) storedPackets() (sum uint64) {
	for _, p := range d.relay.Partitions() {
		_ = p.View(func(m *repository.View) error {
			n, _ := m.Retained()
			sum += n
			return nil
		})
	}
	return sum
}

// The walk of a new group begins at once, and needs no worker.
func TestNewGroupFindsItsKinds(t *testing.T) {
	withFilters(t, func(t *testing.T, d *deliveryHarness) {
		for i := range 40 {
			d.sendOfKinds(fmt.Sprint("r", i), "push", "release")
		}
		d.groupOfKinds("g", "release")
		actorstest.Pass(d.service.cfg.MaintainEvery / 2)
		w := d.open(SessionConfig{Credit: 100})
		actorstest.Pass(0)
		got := w.Take(100, nil)
		testkit.Equal(t, "deliveries", len(got), 40)
		w.allDone(got)
		w.nothing()
		testkit.Equal(t, "packets that nobody takes", d.storedPackets(), 40)
	})
}

func TestWalkRetriesReadsAndPassesDamage(t *testing.T) {
	withFilters(t, func(t *testing.T, d *deliveryHarness) {
		d.sendOfKinds("r", "push", "release")
		d.tap("r").failPayloads(errors.New("the disk is busy"))
		d.groupOfKinds("g", "release")
		actorstest.Pass(3 * time.Second)
		d.statusReason("r", diagnosis.Moving, "has not reached this repository")
		d.tap("r").failPayloads(nil)
		d.open(SessionConfig{Credit: 10}).want(1, "[2]")

		d.tap("r").failPayloads(applied.ErrDamaged)
		d.groupOfKinds("h", "hotfix")
		actorstest.Pass(time.Second)
		d.tap("r").failPayloads(nil)
		d.open(SessionConfig{Group: "h", Credit: 10}).want(2, "[1 2]")
	})
}

func TestSeekDeliversKeptPacketsAgain(t *testing.T) {
	withFilters(t, func(t *testing.T, d *deliveryHarness) {
		keep := repository.NamespaceConfig{Version: 1, Limits: repository.Limits{KeepMs: 10_000}}
		d.inAllPartitions(func(e *repository.EntryBuilder) { e.AddSetNamespace(&keep) })
		d.groupOfKinds("g", "a")
		w := d.open(SessionConfig{Credit: 10})
		d.sendOfKinds("r", "a", "b")
		w.allDone(w.want(1, "[1]"))
		d.sendOfKinds("r", "a")
		held := w.want(1, "[3]")
		d.inAllPartitions(func(e *repository.EntryBuilder) {
			e.AddMark(&repository.Mark{Group: 1, Request: 1, Kind: repository.MarkSeek})
		})
		again := w.want(2, "[1 3]")
		testkit.Equal(t, "new token, attempt", []any{again[1].Token > held[0].Token, again[1].Attempt}, []any{true, uint32(1)})
		w.allDone(again)
		actorstest.Pass(8 * time.Second)
		testkit.Equal(t, "kept", d.storedPackets(), 3)
		actorstest.Pass(5 * time.Second)
		testkit.Equal(t, "after the keep", d.storedPackets(), 1)
	})
}

func TestRepeatedRetryOfAReplayedDeadLetterIsNotCalledDead(t *testing.T) {
	withFilters(t, func(t *testing.T, d *deliveryHarness) {
		keep := repository.NamespaceConfig{Version: 1, Limits: repository.Limits{KeepMs: 3_600_000}}
		d.inAllPartitions(func(e *repository.EntryBuilder) { e.AddSetNamespace(&keep) })
		d.group("g", func(c *repository.GroupConfig) { c.MaxAttempts = 2 })
		w := d.open(SessionConfig{Credit: 10})
		d.send("r", 1)
		fail := func(dead bool) {
			x := &w.take(1)[0]
			for try := range 2 { // the first answer may be lost
				v := w.settle(retry(x, "schema"))
				v.want("OK")
				testkit.Equal(t, fmt.Sprintf("dead in answer %d of attempt %d", try+1, x.Attempt), v.got[0].Dead, dead)
			}
		}
		fail(false)
		fail(true)
		d.inAllPartitions(func(e *repository.EntryBuilder) {
			e.AddMark(&repository.Mark{Group: 1, Request: 1, Kind: repository.MarkSeek})
		})
		fail(false)
		fail(true)
	})
}

func TestAnswersRespectFilters(t *testing.T) {
	withFilters(t, func(t *testing.T, d *deliveryHarness) {
		allowed := repository.NamespaceConfig{Version: 1, Limits: repository.Limits{AllowUntaken: true}} // so that the full backlog evicts
		d.inAllPartitions(func(e *repository.EntryBuilder) { e.AddSetNamespace(&allowed) })
		d.groupOfKinds("g", "a")
		d.group("elsewhere", func(c *repository.GroupConfig) { c.Filter.Repos = []string{"other/*"} })
		d.sendOfKinds("r", "b", "a", "a", "b")
		w := d.open(SessionConfig{Credit: 10})
		w.allDone(w.want(2, "[2 3]")[:1])
		var states []string
		for seq := range repository.Seq(4) {
			for _, x := range d.lookup("r", seq+1).Groups {
				states = append(states, fmt.Sprint(seq+1, " ", x.Group, " ", x.State))
			}
		}
		testkit.Equal(t, "states", states, []string{"2 g done", "3 g leased"})
		for _, q := range []query.ResultQuery{{Group: "g", Seq: 1}, {Group: "g", Seq: 4}, {Group: "elsewhere", Seq: 3}} {
			q.Repo, q.AllowEmpty = "r", true
			_, err := d.queries.Result(t.Context(), q)
			testkit.Equal(t, fmt.Sprint(q, ": ", err), strings.Contains(fmt.Sprint(err), "filter does not take"), true)
		}
		d.sendOfKinds("r", "b", "b", "b", "b")
		info := testkit.Must(d.queries.Repository(t.Context(), "r"))
		testkit.Equal(t, "groups, waiting, full", []any{len(info.Groups), info.Groups[0].Waiting, info.Full}, []any{1, uint64(1), false})
		testkit.Equal(t, "evicted", d.counter("waystation_actors_packets_evicted_total"), 2)
	})
}

// A pull without a wait outlasts a short walk, but not a stuck one.
func TestFirstPullWaitsForTheWalk(t *testing.T) {
	withFilters(t, func(t *testing.T, d *deliveryHarness) {
		d.sendOfKinds("r", "release")
		d.tap("r").failPayloads(errors.New("the disk is busy"))
		d.groupOfKinds("h", "release")
		testkit.Equal(t, "during a stuck walk", len(d.pull(PullConfig{Group: "h"})), 0)
		d.groupOfKinds("g", "release")
		pulled := d.pulling(PullConfig{})
		actorstest.Pass(100 * time.Millisecond)
		d.tap("r").failPayloads(nil)
		d.service.WalkStarted(d.partition("r"))
		testkit.Equal(t, "after a short walk", seqs(<-pulled), "[1]")
	})
}

func TestIdleWorkerGetsNewRepositoriesAfterTheDebounceHasChanged(t *testing.T) {
	withLimits(t, time.Millisecond, func(c *repository.GroupConfig) { c.NewestBy = "kind" }, func(t *testing.T, d *deliveryHarness) {
		w := d.open(SessionConfig{})
		w.workFor(time.Minute)
		d.update(func(c *repository.GroupConfig) { c.DebounceMs = 1000 })
		d.send("new", 1)
		testkit.Equal(t, "packets", len(w.workFor(time.Minute)), 1)
	})
}
