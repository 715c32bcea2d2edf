package delivery

import (
	"testing"

	"github.com/waystation/waystation/actors/repository"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

func TestPullReadsAndLeasesFewMoreLargeStatesThanItReturns(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		const repos = 100
		d.group("s", func(c *repository.GroupConfig) { c.Stateful, c.OrderPolicy = true, repository.OrderBlock })
		d.fill(repos, 1)
		id, reads := testkit.Must(d.service.GroupID("s")), 0
		for _, repo := range numbered(repos) {
			testkit.Must(d.queries.ChangeState(t.Context(), &peerv1.ChangeStateRequest{Group: uint32(id), Repo: []byte(repo), State: make([]byte, wire.MaxStateBytes)}))
			d.tap(repo).onRead = func(payloads int) { reads += payloads }
		}
		fitting := d.service.cfg.TakeBytes / wire.MaxStateBytes
		first := testkit.Must(d.service.Pull(t.Context(), PullConfig{Group: "s", Max: maxPull}))
		if len(first) < fitting-1 || reads > fitting+1 {
			t.Errorf("the first pull has returned %d packets, and read %d", len(first), reads)
		}
		h := testkit.Must(d.service.connect(t.Context(), SessionConfig{Group: "s"}, true))
		defer h.Close()
		testkit.Equal(t, "the credit of later pulls", h.pullCredit(maxPull), uint32(fitting+1))
	})
}
