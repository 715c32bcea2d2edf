package api

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/internal/testkit"
)

func TestStreamRecordsWhatItsWorkerHolds(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		w := newPipedWorker(t, largeOpen)
		held := func() int { return len(w.cfg.Handouts.TakeBackRequest("g", "w").GetHandedOut()) }
		w.put(aDelivery())
		synctest.Wait()
		testkit.Equal(t, "leases after a delivery", held(), 1)
		w.request(`{"settlements":[{"repo_id":"acme/api","sequence":7,"lease_token":11,"outcome":"DONE"}]}`)
		testkit.Equal(t, "leases after its settlement", held(), 0)
		testkit.Equal(t, "in doubt", w.cfg.Handouts.InDoubt(), false)

		w.failing = w.sends + 1
		w.put(aDelivery())
		synctest.Wait()
		testkit.Equal(t, "leases after a failed send", held(), 0)
		testkit.Equal(t, "in doubt after a failed send", w.cfg.Handouts.InDoubt(), true)
		w.cancel()
	})
}

// The fake session renews only the token 11, so that lease outlives its returns.
func TestReturnIsRepeatedUntilItsLeaseHasEnded(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		w := newPipedWorker(t, largeOpen)
		w.losesReturns = true
		w.takeCalls()
		w.request(`{"returns":[{"repo_id":"a","lease_token":11},{"repo_id":"b","lease_token":12}]}`)
		testkit.Equal(t, "responses before the check", len(w.responses()), 0)
		<-time.After(2 * returnCheckDelay)
		testkit.Equal(t, "responses", w.responses(), []string{"returned=1"})
		testkit.Equal(t, "calls", w.takeCalls(), "return 2, renew 2, return 1")
		w.closeSend()
		testkit.Equal(t, "ended, and left to the take-back", []bool{w.ended, w.cfg.Handouts.InDoubt()}, []bool{true, true})
	})
}

func TestWorkerThatLeavesBeforeItsAnswersHoldsNoLease(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		w := newPipedWorker(t, largeOpen)
		w.onSettle = func([]delivery.Settlement, func([]delivery.SettleReply)) {} // there is no leader
		w.put(aDelivery())
		synctest.Wait()
		w.request(`{"drain":true,"settlements":[{"repo_id":"acme/api","sequence":7,"lease_token":11,"outcome":"RELEASE"}]}`)
		w.closeSend()
		w.cancel()
		synctest.Wait()
		testkit.Equal(t, "leases", len(w.cfg.Handouts.TakeBackRequest("g", "w").GetHandedOut()), 0)
		testkit.Equal(t, "in doubt", w.cfg.Handouts.InDoubt(), true)
	})
}
