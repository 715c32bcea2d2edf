package actors

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/messages/wire"
	"github.com/waystation/waystation/storage"
)

func TestFailedBackfillIsRetried(t *testing.T) {
	atDesk(t, func(s *deskSettings) { s.relay.Partitions, s.delivery.MaintainEvery = 1, time.Hour }, func(t *testing.T, d *desk) {
		d.send("r", 1)
		d.group("late", nil)
		d.proposer.dropNext(1)
		w := d.open(SessionConfig{Group: "late"})
		pass(retrySoon)
		equal(t, "delivered", seqs(w.atOnce()), "[1]")
	})
}

func TestMaintenanceGoesOnAfterAFailedRead(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		d.publish(packet(wire.PacketFields{RepoID: "r", Content: []byte("x"), TimeToLive: time.Second}))
		d.tap("r").failViews(storage.ErrUnavailable)
		pass(3 * time.Second)
		d.tap("r").failViews(nil)
		pass(time.Second)
		d.nothingDue()
	})
}

func TestPullThatEndsEarlyReturnsWhatItHas(t *testing.T) {
	for _, stop := range []bool{false, true} {
		atDesk(t, nil, func(t *testing.T, d *desk) {
			d.send("r", 1)
			d.send("日本/コード", 1) // in the other partition
			defer d.taps[1].holdGrants()()
			ctx, end := context.WithCancel(t.Context())
			defer end()
			if stop {
				end = d.stop
			}
			began := time.Now()
			time.AfterFunc(time.Second, end)
			got, err := d.service.Pull(ctx, PullConfig{Group: "g", WaitMs: 9000})
			equal(t, "packets, error, time", []any{len(got), err, time.Since(began)}, []any{1, nil, time.Second})
		})
	}
}

func TestPullIsRefusedWhileItsLeasesAreUnconfirmed(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		d.send("r", 1)
		q := PullConfig{Group: "g", Worker: "w"}
		equal(t, "first pull", len(must(d.service.Pull(t.Context(), q))), 1)
		defer d.tap("r").holdBarriers()(nil)
		equal(t, "second pull", verdictOf(errOf(d.service.Pull(t.Context(), q))), CodeUnavailable)
	})
}

func TestDeadOrderEndsWithItsContext(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		defer d.taps[0].holdCommands()()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		o := DeadOrder{Action: repository.DeadDiscard, DeadQuery: DeadQuery{Group: "g"}}
		equal(t, "error", errOf(d.service.EndDead(ctx, o)), context.DeadlineExceeded)
	})
}

func TestStopCancelsTheStopOfAVariant(t *testing.T) {
	hang := func(ctx context.Context, _ string, _ uint64, _ string) error { <-ctx.Done(); return ctx.Err() }
	atDesk(t, func(s *deskSettings) { s.delivery.StopVariant = hang }, func(t *testing.T, d *desk) {
		d.open(SessionConfig{}).s.g.variants.stop(&repository.Variant{}, "why")
		pass(0)
		began := time.Now()
		d.stop()
		equal(t, "waited", time.Since(began), 0)
	})
}

func TestResultIsKeptThoughItsPacketIsUnreadable(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		d.send("r", 1)
		w := d.open(SessionConfig{})
		x := done(&w.take(1)[0])
		x.Result = []byte("result")
		d.tap("r").failPayloads(storage.ErrUnavailable)
		w.settle(x).want("OK")
		equal(t, "result", must(d.service.Result(t.Context(), ResultQuery{Group: "g", Repo: "r", Seq: 1})).Result, x.Result)
		equal(t, "a damaged result", verdictOf(errOf(d.service.unpacked(&repository.Result{Packed: true, Data: x.Result}))), CodeInternal)
	})
}

func TestSettlementThatApplyRefusesFreesTheLane(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDesk(t, nil)
		w := d.open(SessionConfig{})
		d.send("r", 1)
		x, p := w.take(1)[0], d.partition("r")
		d.proposer.hold(p.group, true)
		p.Command(func(e *repository.EntryBuilder) { e.AddPark(1) }, func(*repository.Results, error) {})
		synctest.Wait()
		v := w.settle(dead(&x, "why"))
		synctest.Wait()
		p.mu.Lock()
		p.settles.peek(0).settle.Failed = 99 // not in the lease
		p.mu.Unlock()
		d.proposer.hold(p.group, false)
		v.want(CodeInternal)
		equal(t, "attempt", w.want(1, "[1]")[0].Attempt, 1)
	})
}

func TestFollowerRefusesWatchesAndBadEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t, nil)
		p := h.partition("r")
		h.proposer.resign(p.group)
		synctest.Wait()
		equal(t, "watch", verdictOf(errOf(p.Watch(1, "r", repository.RankNormal, 1))), CodeUnavailable)
		equal(t, "a gap in the log is refused", errOf(p.Apply(storage.Entry{Index: 99, Term: 1})) != nil, true)
	})
}

func TestDamagedRepositoryRefusesPackets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t, nil)
		p := h.partition("r")
		h.publish(packet(wire.PacketFields{RepoID: "r", PacketID: "some id"}))
		b := h.state.NewBatchSize(64)
		equal(t, "scan", h.state.Scan(p.lower, p.upper, func(k, _ []byte) bool {
			if k[2] == 0x07 { // the table of ids
				b.Set(k, []byte{0xff})
			}
			return true
		}), nil)
		equal(t, "damage", b.Commit(), nil)
		time.Sleep(2 * time.Minute) // the actor is passivated
		equal(t, "resend", h.publish(packet(wire.PacketFields{RepoID: "r", PacketID: "some id"}))[0].code(), CodeInternal)
	})
}

// failingRegistry refuses its n-th collector.
type failingRegistry struct {
	*prometheus.Registry
	n int
}

func (r *failingRegistry) Register(c prometheus.Collector) error {
	if r.n--; r.n == 0 {
		return errors.ErrUnsupported
	}
	return r.Registry.Register(c)
}

func TestConstructorsReportFaults(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	for n := 1; ; n++ {
		reg := &failingRegistry{prometheus.NewRegistry(), n}
		_, err := NewDelivery(DefaultDeliveryConfig(), nil, nil, nil, log, reg)
		if reg.n > 0 {
			break
		}
		equal(t, fmt.Sprint("delivery fails with collector ", n), errors.Is(err, errors.ErrUnsupported), true)
	}
	reg := &failingRegistry{prometheus.NewRegistry(), 6}
	equal(t, "relay fails", errors.Is(errOf(NewRelay(testConfig(), nil, newState(), log, reg)), errors.ErrUnsupported), true)
	equal(t, "metrics left", len(must(reg.Gather())), 0)
	equal(t, "relay refuses its settings", errOf(NewRelay(Config{}, nil, newState(), log, reg)) != nil, true)
	equal(t, "delivery refuses its settings", errOf(NewDelivery(DeliveryConfig{HotResultBytes: 1 << 20}, nil, nil, nil, log, reg)) != nil, true)
}

func TestHungVariantWorkerIsReplaced(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		d.vary(all)
		hung := d.open(SessionConfig{Variant: "canary", Credit: 1, LeaseMs: 2000})
		stable := d.open(SessionConfig{})
		d.send("a", 1)
		hung.take(1)
		pass(10 * time.Second)
		stable.allDone(stable.take(1))
		hung.Close()
		next := d.open(SessionConfig{Variant: "canary"})
		pass(time.Minute)
		d.send("b", 1)
		equal(t, "delivered to the new worker", len(next.atOnce()), 1)
	})
}
