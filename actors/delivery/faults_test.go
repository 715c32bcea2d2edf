package delivery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

func TestFailedBackfillIsRetried(t *testing.T) {
	withDelivery(t, func(s *harnessSettings) { s.relay.Partitions, s.delivery.MaintainEvery = 1, time.Hour }, func(t *testing.T, d *deliveryHarness) {
		d.send("r", 1)
		d.group("late", nil)
		d.proposer.DropNext(1)
		w := d.open(SessionConfig{Group: "late"})
		actorstest.Pass(refuse.RetrySoon)
		testkit.Equal(t, "delivered", seqs(w.atOnce()), "[1]")
	})
}

func TestMaintenanceGoesOnAfterAFailedRead(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.publish(actorstest.Packet(wire.PacketFields{RepoID: "r", Content: []byte("x"), TimeToLive: time.Second}))
		d.tap("r").failViews(storage.ErrUnavailable)
		actorstest.Pass(3 * time.Second)
		d.tap("r").failViews(nil)
		actorstest.Pass(time.Second)
		d.nothingDue()
	})
}

func TestPullThatEndsEarlyReturnsWhatItHas(t *testing.T) {
	for _, stop := range []bool{false, true} {
		withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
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
			testkit.Equal(t, "packets, error, time", []any{len(got), err, time.Since(began)}, []any{1, nil, time.Second})
		})
	}
}

func TestPullIsRefusedWhileItsLeasesAreUnconfirmed(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.send("r", 1)
		q := PullConfig{Group: "g", Worker: "w"}
		testkit.Equal(t, "first pull", len(testkit.Must(d.service.Pull(t.Context(), q))), 1)
		defer d.tap("r").holdBarriers()(nil)
		testkit.Equal(t, "second pull", actorstest.CodeOf(testkit.ErrorOf(d.service.Pull(t.Context(), q))), refuse.CodeUnavailable)
	})
}

func TestDeadOrderEndsWithItsContext(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		defer d.taps[0].holdCommands()()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		o := query.DeadLetterCommand{Action: repository.DeadDiscard, DeadLetterQuery: query.DeadLetterQuery{Group: "g"}}
		testkit.Equal(t, "error", testkit.ErrorOf(d.queries.RedriveOrDiscard(ctx, o)), context.DeadlineExceeded)
	})
}

func TestStopCancelsTheStopOfAVariant(t *testing.T) {
	hang := func(ctx context.Context, _ string, _ uint64, _ string) error { <-ctx.Done(); return ctx.Err() }
	withDelivery(t, func(s *harnessSettings) { s.delivery.StopVariant = hang }, func(t *testing.T, d *deliveryHarness) {
		d.open(SessionConfig{}).s.g.variants.stop(&repository.Variant{}, "why")
		actorstest.Pass(0)
		began := time.Now()
		d.stop()
		testkit.Equal(t, "waited", time.Since(began), 0)
	})
}

func TestResultIsKeptThoughItsPacketIsUnreadable(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.send("r", 1)
		w := d.open(SessionConfig{})
		x := done(&w.take(1)[0])
		x.Result = []byte("result")
		d.tap("r").failPayloads(storage.ErrUnavailable)
		w.settle(x).want("OK")
		testkit.Equal(t, "result", testkit.Must(d.queries.Result(t.Context(), query.ResultQuery{Group: "g", Repo: "r", Seq: 1})).Result, x.Result)
	})
}

func TestSettlementThatApplyRefusesFreesTheLane(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		w := d.open(SessionConfig{})
		d.send("r", 1)
		x, p := w.take(1)[0], d.partition("r")
		d.proposer.Hold(p.Group(), true)
		p.Command(func(e *repository.EntryBuilder) { e.AddPark(1) }, func(*repository.Results, error) {})
		synctest.Wait()
		d.tap("r").changeNextSettle(func(s *repository.Settle) { s.Failed = 99 }) // not in the lease
		v := w.settle(dead(&x, "why"))
		synctest.Wait()
		d.proposer.Hold(p.Group(), false)
		v.want(refuse.CodeInternal)
		testkit.Equal(t, "attempt", w.want(1, "[1]")[0].Attempt, 1)
	})
}

func TestConstructorsReportFaults(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	for n := 1; ; n++ {
		reg := &actorstest.FailingRegistry{Registry: prometheus.NewRegistry(), N: n}
		_, err := New(DefaultConfig(), actorstest.Partitions[Partition]{}, nil, log, reg)
		if reg.N > 0 {
			break
		}
		testkit.Equal(t, fmt.Sprint("delivery fails with collector ", n), errors.Is(err, errors.ErrUnsupported), true)
	}
	testkit.Equal(t, "delivery refuses its settings", testkit.ErrorOf(New(Config{}, actorstest.Partitions[Partition]{}, nil, log, prometheus.NewRegistry())) != nil, true)
}

func TestHungVariantWorkerIsReplaced(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.vary(all)
		hung := d.open(SessionConfig{Variant: "canary", Credit: 1, LeaseMs: 2000})
		stable := d.open(SessionConfig{})
		d.send("a", 1)
		hung.take(1)
		actorstest.Pass(10 * time.Second)
		stable.allDone(stable.take(1))
		hung.Close()
		next := d.open(SessionConfig{Variant: "canary"})
		actorstest.Pass(time.Minute)
		d.send("b", 1)
		testkit.Equal(t, "delivered to the new worker", len(next.atOnce()), 1)
	})
}
