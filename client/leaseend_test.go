package client

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// When a paused process resumes, its handlers may run before its overdue timers. To simulate this, the test
// disables the expiry timer and opens no stream. The worker must notice from the clock that the lease has ended.
func TestNothingStartsAfterTheLeaseEvenIfTheTimerIsLate(t *testing.T) {
	for name, result := range map[string]error{"next packet": nil, "fallback": errors.New("failed")} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				var calls recorder[string]
				cfg := defaultWorkConfig("g")
				WithFallback(func(context.Context, *Delivery) error {
					calls.add("fallback")
					return nil
				})(&cfg)
				cfg.applyDefaults()
				w := newWorker(t.Context(), offlineClient(t, "a:1"), cfg, asBatchHandler(func(_ context.Context, d *Delivery) error {
					calls.add(fmt.Sprint("packet ", d.Sequence))
					if d.Sequence == 1 {
						time.Sleep(time.Minute)
					}
					return result
				}))
				defer w.stop()
				w.expiryTimer = time.AfterFunc(time.Hour, func() {})
				var resp workResponse
				testkit.Equal(t, "parse", resp.parse(encoded(t, new(waystationv1.WorkResponse), grantOf("r", 1), grantOf("r", 2))), nil)
				w.handleResponse(&resp)
				elapse(time.Minute)
				calls.expect(t, "calls", "packet 1")
			})
		})
	}
}

// A worker finishes a lease's first packet while a renewal is unanswered. The lease's next packet arrives
// after the expiry, followed by the answer to the old renewal. That answer must not let the packet start.
func TestOldRenewalDoesNotConfirmALateDelivery(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		w := s.worker()
		expiry := fmt.Sprintf(`lease_expires_at{seconds:%d}`, time.Now().Unix()+60)
		w.send(grantOf("r", 1, expiry))
		elapse(30 * time.Second)
		w.starts("r").finish(nil)
		w.says(renewalOf("r"), doneOf("r", 1))
		w.send(answerOf("r", 1))
		elapse(2 * time.Minute)
		w.send(grantOf("r", 2, expiry))
		w.send(renewalOf("r"))
		w.started.expect(t, "started after the lease")
	})
}
