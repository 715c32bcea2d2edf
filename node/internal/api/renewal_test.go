package api

import (
	"context"
	"testing"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// clusterWithOldNode cannot raise its feature level.
type clusterWithOldNode struct {
	fakeCluster
	Levels
}

func (clusterWithOldNode) EnableLevel(context.Context, uint32, string) error {
	return refuse.Invalid("", "first update node b")
}

func TestRenewalWithALengthNeverReachesAnOldNode(t *testing.T) {
	c := newFixture().calls
	c.cluster = clusterWithOldNode{}
	q := &waystationv1.RenewRequest{Group: "g", Leases: []*waystationv1.LeaseRef{{RepoId: "r", LeaseToken: 11, LeaseMs: new(uint32(0))}}}
	_, err := c.Renew(t.Context(), q)
	testkit.Equal(t, "error", ErrorOf(err).Message, "first update node b")

	testkit.Bubble(t, func(t *testing.T) {
		w := newPipedWorker(t, largeOpen)
		w.api.cluster = clusterWithOldNode{}
		w.takeCalls()
		w.request(`{"renewals":[{"repo_id":"r","lease_token":11,"lease_ms":0}]}`)
		testkit.Equal(t, "calls, responses", []any{w.takeCalls(), w.responses()}, []any{"", []string{"renewals=1"}})
		w.request(`{"renewals":[{"repo_id":"r","lease_token":11}]}`)
		testkit.Equal(t, "calls for a plain renewal", w.takeCalls(), "renew 1")
	})
}
