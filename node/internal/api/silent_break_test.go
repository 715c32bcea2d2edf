package api

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/internal/testkit"
)

func TestWorkerWithoutHeartbeatsGetsABreakWhenItAbandonsSeveralLeases(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		w := newPipedWorker(t, `{"open":{"group":"g","large_messages":true,"credit":7}}`)
		deliver := func(repos ...string) {
			for _, repo := range repos {
				w.put(delivery.Delivery{Repo: repo, Seq: 1, Token: 11, LeaseMs: 8000, ExpiresMs: time.Now().UnixMilli() + 8000})
			}
			synctest.Wait()
			w.takeCalls()
		}
		deliver("a")
		testkit.Equal(t, "after one abandoned lease", w.callsDuring(time.Minute), "")
		for _, pause := range []time.Duration{32 * time.Second, 64 * time.Second} {
			deliver("a", "b")
			testkit.Equal(t, "while the leases run", w.callsDuring(6*time.Second), "")
			testkit.Equal(t, "before they expire", w.callsDuring(time.Second), "credit 1")
			testkit.Equal(t, "during the break", w.callsDuring(pause-time.Second), "")
			testkit.Equal(t, "at its end", w.callsDuring(time.Second), "credit 7")
		}
		deliver("a", "b")
		testkit.Equal(t, "the third break", w.callsDuring(20*time.Second), "credit 1")
		w.request(`{}`)
		testkit.Equal(t, "a request ends it", w.takeCalls(), "credit 7, credit 0")
		testkit.Equal(t, "afterwards", w.callsDuring(time.Hour), "")
	})
}
