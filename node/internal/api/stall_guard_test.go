package api

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

// stallingWorker returns a worker with a stall limit of one minute. The worker holds packets 1 and 2 under a lease of 8 s.
func stallingWorker(t *testing.T) *pipedWorker {
	w := newPipedWorker(t, `{"open":{"group":"g","large_messages":true,"credit":7,"stall_ms":60000}}`)
	w.deliverLease()
	w.takeCalls()
	return w
}

func (w *pipedWorker) deliverLease() {
	for seq := range repository.Seq(2) {
		w.put(delivery.Delivery{Repo: "r", Seq: seq + 1, Token: 11, LeaseMs: 8000, ExpiresMs: time.Now().UnixMilli() + 8000})
	}
	synctest.Wait()
}

// callsDuring returns the calls that reach the session within the given time.
func (w *pipedWorker) callsDuring(d time.Duration) string {
	<-time.After(d)
	synctest.Wait()
	return w.takeCalls()
}

func TestStalledWorkerKeepsItsLeaseUntilTheLimit(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		w := stallingWorker(t)
		testkit.Equal(t, "in the first half of the lease", w.callsDuring(3*time.Second), "")
		testkit.Equal(t, "at its half", w.callsDuring(time.Second), "credit 1, renew 1")
		testkit.Equal(t, "renewals until the limit", strings.Count(w.callsDuring(56*time.Second), "renew"), 14)
		testkit.Equal(t, "after the limit", w.callsDuring(time.Hour), "")
		w.request(`{}`)
		testkit.Equal(t, "after a heartbeat", w.takeCalls(), "credit 7, credit 0")

		<-time.After(time.Hour)
		w.deliverLease()
		testkit.Equal(t, "a lease for a worker that was idle", w.callsDuring(4*time.Second), "credit 1, renew 1")
	})
}

func TestNodeRenewsOnlyLeasesThatAWorkerHolds(t *testing.T) {
	const first, second = `{"repo_id":"r","lease_token":11,"sequence":1,"outcome":"DONE"}`, `{"repo_id":"r","lease_token":11,"sequence":2,"outcome":"DONE"}`
	for request, renewed := range map[string]bool{
		`{"settlements":[` + first + `]}`:                                      true,
		`{"settlements":[` + second + `]}`:                                     true,
		`{"settlements":[` + second + `,` + first + `]}`:                       false,
		`{"settlements":[` + first + `,` + second + `]}`:                       false,
		`{"settlements":[` + strings.Replace(second, ":11", ":9", 1) + `]}`:    true,
		`{"settlements":[` + strings.Replace(first, "DONE", "RETRY", 1) + `]}`: false,
		`{"returns":[{"repo_id":"r","lease_token":11}]}`:                       false,
		`{"renewals":[{"repo_id":"r","lease_token":11}]}`:                      true,
		`{"renewals":[{"repo_id":"r","lease_token":11,"lease_ms":6000}]}`:      false,
	} {
		testkit.Bubble(t, func(t *testing.T) {
			w := stallingWorker(t)
			w.request(request)
			w.callsDuring(returnCheckDelay)
			testkit.Equal(t, request, strings.Contains(w.callsDuring(5*time.Second), "renew"), renewed)
		})
	}
}

func TestLeaseThatALiveWorkerDroppedIsNotRenewedForEver(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		w := stallingWorker(t)
		for range 7 {
			w.callsDuring(10 * time.Second)
			w.request(`{}`)
		}
		w.takeCalls()
		testkit.Equal(t, "renewals", strings.Count(w.callsDuring(30*time.Second), "renew"), 0)
	})
}

func TestWorkerThatSendsRequestsRenewsItsOwnLeases(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		w := stallingWorker(t)
		for range 40 {
			w.request(`{}`)
			testkit.Equal(t, "calls", w.callsDuring(500*time.Millisecond), "credit 0")
		}
	})
}

func TestWorkerCountsAsFrozenAfterTheGroupsCurrentLease(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		w := newPipedWorker(t, `{"open":{"group":"g","large_messages":true,"credit":7,"stall_ms":60000}}`)
		w.request(`{"pulse":true}`)
		w.takeCalls()
		w.groupLeaseMs.Store(20_000)
		testkit.Equal(t, "within the new lease", w.callsDuring(19*time.Second), "")
		testkit.Equal(t, "after it", w.callsDuring(2*time.Second), "credit 1")
	})
}

func TestBusyWorkerMayPulseLessOftenThanAShortenedLease(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		s, listing := &loggedSession{fakeSession: newFakeSession()}, new(delivery.WorkerLiveness)
		s.groupLeaseMs.Store(600_000)
		g := newStallGuard(t.Context(), s.asSession(), &delivery.SessionConfig{Description: &delivery.WorkerDescription{Liveness: listing}}, time.Minute, false)
		defer g.Close()
		s.groupLeaseMs.Store(1000)
		s.put(delivery.Delivery{Repo: "r", Seq: 1, Token: 11, LeaseMs: 1000, ExpiresMs: time.Now().UnixMilli() + 1000})
		g.Take(1, nil)
		for range 2 {
			g.notePulse()
			<-time.After(maxPulseInterval + 200*time.Millisecond)
			synctest.Wait()
		}
		state, _ := listing.State()
		testkit.Equal(t, "state", state, busy)
		testkit.Equal(t, "renewals, one in each half of the lease", strings.Count(s.takeCalls(), "renew"), 20)
	})
}
