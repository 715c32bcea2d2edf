package refuse_test

import (
	"context"
	"testing"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
)

func TestOtherErrorsBecomeUnavailable(t *testing.T) {
	for _, err := range []error{context.Canceled, context.DeadlineExceeded, refuse.NotLeader} {
		actorstest.Equal(t, "passed on", refuse.OrUnavailable(err), err)
	}
	actorstest.Equal(t, "any other error", actorstest.RefusalIn(refuse.OrUnavailable(actorstest.ErrLeadershipLost)).Retriable(), true)
}
