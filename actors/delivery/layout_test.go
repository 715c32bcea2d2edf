package delivery

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// withSplits runs f with two partitions that may be split, and a group "g" with the given settings.
func withSplits(t *testing.T, settings func(*repository.GroupConfig), f func(t *testing.T, d *deliveryHarness)) {
	t.Helper()
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.update(settings)
		f(t, d)
	})
}

func noLimits(*repository.GroupConfig) {}

// divide seals the next parent and replaces it by its children, which have no leader yet.
func (d *deliveryHarness) divide() (children [2]*partitionTap) {
	d.t.Helper()
	l := d.relay.Layout()
	parent := d.relay.Partition(l.NextParent())
	testkit.NoError(d.t, parent.Seal(d.t.Context()))
	actorstest.Pass(0)
	snapshot, batch := d.state.Snapshot(), d.state.NewBatch()
	defer snapshot.Close()
	records := &repository.SpilledView{Partition: parent.ID(), State: applied.Reader(snapshot), Read: d.proposer.EntryReader(parent)}
	testkit.NoError(d.t, repository.Split{Layout: l, Parent: parent.ID()}.Divide(records, func(_ int, key, value []byte) error {
		batch.Set(bytes.Clone(key), bytes.Clone(value))
		return nil
	}))
	testkit.NoError(d.t, batch.Commit())
	seal, _ := parent.Sealed()
	for i, id := range l.Children(parent.ID()) {
		children[i] = &partitionTap{Partition: d.relay.Partition(id)}
		d.taps = append(d.taps, children[i])
		testkit.NoError(d.t, children[i].Installed())
		d.proposer.StartLogAt(children[i].Group(), seal.Index)
		d.proposer.Attach(children[i].Partition)
	}
	testkit.NoError(d.t, d.relay.SetLayout(l.AfterSplit()))
	return children
}

// split splits the next parent. No time passes.
func (d *deliveryHarness) split() {
	d.t.Helper()
	for _, p := range d.divide() {
		d.proposer.Lead(p.Group())
	}
	actorstest.Pass(0)
}

// firstDeliveries removes the deliveries that a new leader has repeated.
func firstDeliveries(log []timedDelivery) []timedDelivery {
	seen := map[string]bool{}
	return slices.DeleteFunc(log, func(x timedDelivery) (again bool) {
		key := fmt.Sprint(x.Repo, " ", x.Seq)
		again, seen[key] = seen[key], true
		return again
	})
}

func TestSessionKeepsItsLeasesAcrossSplits(t *testing.T) {
	withSplits(t, noLimits, func(t *testing.T, d *deliveryHarness) {
		w := d.open(SessionConfig{Worker: "w", Credit: 40})
		d.fill(40, 1)
		held := w.take(40)
		for range 5 {
			d.split()
			for _, x := range w.atOnce() {
				testkit.Equal(t, "redelivered, attempt", []any{x.Redelivered, x.Attempt}, []any{true, uint32(1)})
			}
		}
		for _, x := range held {
			replies := testkit.Must(d.service.Renew(t.Context(), "g", []LeaseRef{refOf(&x)}))
			testkit.Equal(t, "refusal of a renewal", replies[0].Refusal, nil)
		}
		w.allDone(held)
		d.fill(40, 1)
		held = w.take(40) // the whole credit is free again
		for _, x := range held {
			testkit.Equal(t, "sequence, attempt", []any{x.Seq, x.Attempt}, []any{repository.Seq(2), uint32(1)})
		}
		w.allDone(held)
		w.Close()
		actorstest.Pass(time.Second)
		idle, _ := d.service.UnusedFor(1)
		testkit.Equal(t, "no lease of a retired partition keeps the session", idle > 0, true)
	})
}

func TestRateLimitIsExactAcrossSplits(t *testing.T) {
	const limit, periods = 50, 8
	for name, settings := range map[string]func(*repository.GroupConfig){
		"group":  perMinute(limit),
		"tenant": tenantLimit("*", repository.ResourcePackets, limit, 60_000),
	} {
		t.Run(name, func(t *testing.T) {
			withSplits(t, settings, func(t *testing.T, d *deliveryHarness) {
				d.sendEach(40, 20, wire.PacketFields{RepoID: "acme/"})
				w := d.open(SessionConfig{Credit: 1000})
				var log []timedDelivery
				var worker sync.WaitGroup
				worker.Go(func() { log = firstDeliveries(w.workFor(periods * time.Minute)) })
				for range 3 { // each time twice, so that an heir is split before it has reported
					actorstest.Pass(80 * time.Second)
					d.split()
					d.split()
				}
				worker.Wait()
				testkit.Equal(t, "the most in a minute", busiestWindow(log, time.Minute), limit)
				if len(log) < periods*limit*97/100 { // a charge counts for 62 s
					t.Errorf("only %d packets", len(log))
				}
			})
		})
	}
}

func TestMaxInFlightIsExactAcrossSplits(t *testing.T) {
	withSplits(t, func(c *repository.GroupConfig) { c.MaxInFlight, c.LeaseMs = 10, 3_600_000 }, func(t *testing.T, d *deliveryHarness) {
		w := d.open(SessionConfig{Worker: "w", Credit: 1000})
		d.fill(200, 1)
		held := map[string]Delivery{}
		wantFull := func(when string) {
			t.Helper()
			for range 10 {
				actorstest.Pass(300 * time.Millisecond)
				for _, x := range w.atOnce() {
					held[x.Repo] = x
				}
			}
			testkit.Equal(t, "in flight "+when, len(held), 10)
		}
		for range 6 {
			wantFull("before the split")
			children := d.divide()
			for _, p := range children { // one after the other, because the home must wait for both
				d.proposer.Lead(p.Group())
				wantFull("during the split")
			}
			for _, x := range held {
				w.allDone([]Delivery{x})
			}
			clear(held)
		}
	})
}

func TestHoldOutlastsASplit(t *testing.T) {
	withSplits(t, noLimits, func(t *testing.T, d *deliveryHarness) {
		w, repo := d.open(SessionConfig{Credit: 1000}), d.reposIn(1, 1)[0]
		d.fill(40, 1)
		w.allDone(w.take(40))
		d.send(repo, 1)
		s := retry(&w.take(1)[0], "429")
		s.HoldGroup, s.RetryAfterMs = true, 60_000
		testkit.NoError(t, d.relay.Partition(0).Seal(t.Context())) // so that only its heirs can receive the hold
		w.settle(s).want("OK")
		actorstest.Pass(time.Second)
		d.split()
		actorstest.Pass(time.Second)
		d.fill(40, 1)
		w.nothing()
		d.split()
		actorstest.Pass(55 * time.Second)
		w.nothing()
		testkit.Equal(t, "packets after the hold", len(w.workFor(30*time.Second)), 41)
	})
}

func TestPeersMayNameRetiredAndUnknownPartitions(t *testing.T) {
	withSplits(t, perMinute(5), func(t *testing.T, d *deliveryHarness) {
		d.split()
		loan := new(repository.Loan).Append(nil)
		for _, p := range []uint32{0, 4, 1<<16 + 1} {
			_, borrowErr := d.service.Borrow(t.Context(), &peerv1.BorrowRequest{Group: 1, Partition: p, Loan: loan})
			_, notifyErr := d.service.NotifyBorrower(t.Context(), &peerv1.NotifyBorrowerRequest{Group: 1, Partition: p, Loan: loan})
			testkit.Equal(t, "errors", []error{borrowErr, notifyErr}, []error{refuse.NotLeader, refuse.NotLeader})
			use := testkit.Must(d.service.TenantUse(t.Context(), &peerv1.TenantUseRequest{Group: 1, Partitions: []uint32{p, 2}}))
			testkit.Equal(t, "partitions that answer", use.GetPartitions(), []uint32{2})
		}
		_, _, err := d.queries.DeadLetters(t.Context(), query.DeadLetterQuery{Group: "g", Cursor: "4."})
		testkit.Equal(t, "cursor of the next split", err, error(refuse.NotLeader))
	})
}

func TestCursorOfDeadLettersContinuesInTheHeirs(t *testing.T) {
	withSplits(t, noLimits, func(t *testing.T, d *deliveryHarness) {
		w := d.open(SessionConfig{Credit: 60})
		d.fill(60, 1)
		for _, x := range w.take(60) {
			w.settle(dead(&x, "why")).want("OK")
		}
		var repos []string
		for q := (query.DeadLetterQuery{Group: "g", Limit: 5}); len(repos) == 0 || q.Cursor != ""; d.split() {
			page, next, err := d.queries.DeadLetters(t.Context(), q)
			testkit.NoError(t, err)
			for _, x := range page {
				repos = append(repos, x.GetRepoId())
			}
			q.Cursor = next
		}
		testkit.Equal(t, "repositories", slices.Sorted(slices.Values(repos)), slices.Sorted(slices.Values(numbered(60))))
	})
}

func TestWaitForAPacketFollowsASplit(t *testing.T) {
	withSplits(t, noLimits, func(t *testing.T, d *deliveryHarness) {
		repo, ended := d.reposIn(0, 1)[0], make(chan error, 1)
		go func() { ended <- d.queries.AwaitPacket(t.Context(), repo, 1, time.Hour) }()
		actorstest.Pass(time.Second)
		d.split()
		d.send(repo, 1)
		testkit.NoError(t, actorstest.Receive(t, ended))
	})
}
