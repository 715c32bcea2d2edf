package client

import (
	"context"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/waystation/waystation/client/internal/fakerelay"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// settledAfterStart returns the settlements without the releases of unstarted packets.
func settledAfterStart(r *fakerelay.Relay) []*waystationv1.Settlement {
	return slices.DeleteFunc(r.Settled(), func(s *waystationv1.Settlement) bool {
		return s.GetOutcome() == waystationv1.Outcome_RELEASE && !s.GetStarted()
	})
}

func TestDeliveryThatCrossesTheCloseIsReleasedOnTheNextStream(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		w := s.worker()
		w.stop()
		w.says(`drain:true`)
		w.send(grantOf("r", 1))
		w.reconnect()
		w.says(`drain:true`, releaseOf("r", 1), renewalOf("r"))
		w.result.expect(t, "result before the answer")
		w.send(answerOf("r", 1))
		elapse(2 * time.Second)
		w.result.expect(t, "result", nil)
	})
}

func TestWorkErrorsNameTheGroup(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		c := offlineClient(t, "a:1")
		testkit.Equal(t, "option", fmt.Sprint(c.Work(t.Context(), "g", succeed, WithCredit(-1))), "work g: credit: -1 is negative")
		testkit.Equal(t, "warm-up", fmt.Sprint(c.Work(t.Context(), "g", succeed, WithWarmUp(func(context.Context) error { return io.EOF }))), "work g: warm up: EOF")
	})
}

func TestWorkersAreSpreadOverConnections(t *testing.T) {
	withScript(t, "a:1,b:1", func(t *testing.T, s *scriptedClient) {
		s.discovering.Store(true) // discovery would take a turn too
		for _, addr := range []string{"b:1", "a:1"} {
			go s.Work(t.Context(), "g", succeed)
			s.next(addr, 0)
		}
	}, WithConnections(2))
}
