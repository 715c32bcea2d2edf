package delivery

import (
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

// A node's stream breaks after its ask was reserved and before the grant is proposed. The next stream gets the packet,
// marked as redelivered since that stream did not ask for it.
func TestGrantOfABrokenStreamReachesTheNext(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.send("r", 1)
		open := func() *Connection {
			h, err := d.service.Open(t.Context(), SessionConfig{Group: "g", Worker: "w", OnDemand: true})
			if err != nil {
				t.Fatal(err)
			}
			return h
		}
		first := open()
		synctest.Wait()

		s := first.s
		ws := d.service.newBatch()
		s.mu.Lock()
		s.onDemand.open = 1
		s.mu.Unlock()
		k, filled := d.service.leaderOf("r"), make(chan struct{})
		k.mu.Lock() // blocks requestGrants where it picks a lane
		go func() {
			defer close(filled)
			s.requestGrants(ws)
		}()
		for first.Held() == 0 {
			runtime.Gosched()
		}
		first.Close()
		k.mu.Unlock()
		<-filled

		second := open()
		defer second.Close()
		ws.submit()
		synctest.Wait()
		if got := second.Take(10, nil); len(got) != 1 || !got[0].Redelivered || got[0].Attempt != 1 {
			t.Errorf("the next stream got %+v", got)
		}
	})
}

func TestReconnectedWorkerHasItsNewSettingsAndItsOldPackets(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.send("old", 2)
		d.open(SessionConfig{Worker: "w", LeaseMs: 2000, MaxBatch: 2, Credit: 2}).take(2)
		d.send("new", 9)
		w := d.open(SessionConfig{Worker: "w", LeaseMs: 3000, MaxBatch: 5, Credit: 40})
		got := map[string]int{}
		for _, x := range w.atOnce() {
			got[fmt.Sprint(x.Repo, " ", x.LeaseMs, " ", x.Redelivered)]++
		}
		testkit.Equal(t, "deliveries, redelivered", []any{got, w.Redelivered()}, []any{map[string]int{"old 2000 true": 2, "new 3000 false": 5}, 2})
	})
}

// The worker disconnects while a grant is in flight. It never received the packets, so they are released without counting an attempt.
func TestGrantOfAWorkerThatHasLeftIsReleased(t *testing.T) {
	for name, leave := range map[string]func(*testWorker){
		"anonymous and closed":      func(w *testWorker) { w.Close() },
		"drained":                   func(w *testWorker) { w.Drain() },
		"drained after a reconnect": func(w *testWorker) { w.d.open(SessionConfig{Worker: "w"}).Drain() },
	} {
		withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
			d.send("r", 1)
			release := d.tap("r").holdGrants()
			w := d.open(SessionConfig{Worker: "w", Anonymous: true})
			actorstest.Pass(0)
			leave(w)
			release()
			got := d.open(SessionConfig{}).atOnce()
			testkit.Equal(t, name, []any{seqs(got), got[0].Attempt}, []any{"[1]", uint32(1)})
		})
	}
}

func TestPullReportsWhyItsLeasesAreNotConfirmed(t *testing.T) {
	for err, want := range map[error]*refuse.Refusal{refuse.Unknown: refuse.Unknown, storage.ErrUnavailable: refuse.NotLeader} {
		withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
			d.send("r", 1)
			d.pull(PullConfig{Worker: "w"})
			release := d.tap("r").holdBarriers()
			time.AfterFunc(time.Millisecond, func() { release(err) })
			testkit.Equal(t, "refusal", actorstest.RefusalIn(testkit.ErrorOf(d.service.Pull(t.Context(), PullConfig{Group: "g", Worker: "w"}))), want)
		})
	}
}

func TestSettledLeaseIsNotRedeliveredAfterItsBarrier(t *testing.T) {
	withDelivery(t, nil, func(_ *testing.T, d *deliveryHarness) {
		d.send("r", 1)
		held := d.open(SessionConfig{Worker: "w"}).take(1)
		confirm, commit := d.tap("r").holdBarriers(), d.tap("r").holdNextSettle()
		w := d.open(SessionConfig{Worker: "w"})
		v := w.settle(dones(held)...)
		confirm(nil)
		w.nothing()
		commit()
		v.want("OK")
	})
}
