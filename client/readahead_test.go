package client

import (
	"slices"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestRepositoryThatArrivesBetweenTwoChecksGoesBackOnTime(t *testing.T) {
	withScript(t, "a:1", func(_ *testing.T, s *scriptedClient) {
		w := s.worker(WithConcurrency(1))
		w.send(grantOf("x", 1), grantOf("y", 1), `returnable:true`)
		w.starts("x").finish(nil)
		w.starts("y")
		w.says(doneOf("x", 1))
		w.send(answerOf("x", 1), grantOf("z", 1))
		elapse(1250 * time.Millisecond)
		w.says(returnOf("z"))
	})
}

func TestLeaseThatWaitsForTokensIsNotReturned(t *testing.T) {
	withScriptedWorker(t, func(t *testing.T, w *scriptedWorker) {
		w.send(grantOf("x", 1), grantOf("y", 1), `returnable:true`)
		w.says()
		elapse(900 * time.Millisecond)
		w.started.one(t).finish(nil)
		w.says(doneOf("x", 1))
		for range 4 {
			elapse(time.Second)
			w.says()
		}
	}, WithRateLimit(0.1, 1), WithConcurrency(1))
}

func TestLeaseIsReturnedOnlyAfterItsSettlementsAreAnswered(t *testing.T) {
	withScriptedWorker(t, func(t *testing.T, w *scriptedWorker) {
		w.send(grantOf("x", 1), `returnable:true`)
		w.send(grantOf("y", 1))
		w.started.one(t).finish(nil)
		w.send(grantOf("x", 2))
		w.says(doneOf("x", 1))
		elapse(2 * time.Second)
		w.says()
		w.send(answerOf("x", 1))
		w.says() // the next check is not due
		elapse(returnCheckInterval)
		w.says(returnOf("x"))
	}, WithConcurrency(1))
}

func TestDrainReturnsWaitingLeasesAtOnce(t *testing.T) {
	withScriptedWorker(t, func(_ *testing.T, w *scriptedWorker) {
		w.send(grantOf("x", 1), grantOf("y", 1), grantOf("late", 1, `lease_expires_at{seconds:1}`), `returnable:true`)
		w.says(renewalOf("late")) // a lease that waits for its renewal does not wait for a handler
		w.stop()
		var released []string
		for _, s := range w.received().(*waystationv1.WorkRequest).GetSettlements() {
			released = append(released, s.GetRepoId()+" "+s.GetOutcome().String())
		}
		slices.Sort(released)
		testkit.Equal(w.t, "settlements", released, []string{"late RELEASE", "y RELEASE"})
	}, WithConcurrency(1))
}
