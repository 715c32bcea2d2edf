package server

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestSpentTenantIsToldItsWaitAndWakesOnAllLeaders(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		c := team{fixture: nodes[1]}
		c.do("POST /v1/groups", `{"name":"g","fair_by":"owner","rate_limit":"500/m","tenant_budget":{"*":"1500/d"}}`, nil)
		c.send("acme/costly", 2, "Waystation-Cost", "1000")
		for i := range 400 {
			c.send(fmt.Sprint("t", i, "/jobs"), 2, "Waystation-Cost", "1000")
		}
		for range 401 {
			c.attempt("g", succeed)
		}
		advance(65 * time.Second)
		for i := range nodes {
			nodes[i].shutDown()
			nodes[i] = nodes[i].startAgain()
			awaitCopies(t, nodes)
		}
		c.fixture = nodes[1]
		advanceUntil(t, "leaders on several nodes", func() bool {
			return !slices.ContainsFunc(nodes, func(f *fixture) bool { return len(f.led()) == len(f.relay.Partitions()) })
		})
		c.sendToTenants("beta")
		testkit.Equal(t, "served after a restart", c.workFor(2*time.Second, always(succeed)), map[string]int{"beta": 12})
		c.sendToTenants("acme")
		testkit.Equal(t, "served behind the costly packet", c.workFor(3*time.Second, always(succeed)), map[string]int{})

		repos := []string{"acme/costly"}
		for i := range 12 {
			repos = append(repos, fmt.Sprint("acme/r", i))
		}
		for _, repo := range repos {
			status := testkit.Must(c.rpc.GetRepository(c.ctx, &waystationv1.GetRepositoryRequest{RepoId: repo})).GetGroups()[0].GetStatus()
			position := testkit.Must(c.rpc.GetPosition(c.ctx, &waystationv1.GetPositionRequest{Group: "g", RepoId: repo}))
			testkit.Prints(t, repo, "budget 24h0m0s 24h0m0s",
				status.GetReason(), time.Until(status.GetUntil().AsTime()).Round(time.Hour), position.GetWait().AsDuration().Round(time.Hour))
		}
		testkit.Equal(t, "the tenant's wait", time.Until(c.tenant("acme").GetStatus().GetUntil().AsTime()).Round(time.Hour), 24*time.Hour)

		testkit.Must(c.rpc.CancelPacket(c.ctx, &waystationv1.CancelPacketRequest{RepoId: "acme/costly", Sequence: 2}))
		testkit.Equal(t, "served after a cancel", c.workFor(5*time.Second, always(succeed)), map[string]int{"acme": 12})
	}, withOneCopy)
}
