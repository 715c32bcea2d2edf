package server

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// killLeaderOf stops the leader of a partition without a handover, and returns the other nodes.
func killLeaderOf(t *testing.T, nodes []*fixture, partition int) []*fixture {
	i := slices.IndexFunc(nodes, func(f *fixture) bool { return slices.Contains(f.led(), f.relay.Partitions()[partition]) })
	nodes[i].stopLoops()
	testkit.NoError(t, nodes[i].engine.Stop(t.Context()))
	return slices.Delete(slices.Clone(nodes), i, i+1)
}

// survivorsOf returns the nodes that do not lead a partition.
func survivorsOf(nodes []*fixture, partition int) []*fixture {
	return slices.DeleteFunc(slices.Clone(nodes), func(f *fixture) bool { return slices.Contains(f.led(), f.relay.Partitions()[partition]) })
}

func TestSharedLimitIsExactWhenALeaderIsKilled(t *testing.T) {
	for partition := range 3 { // one of them is the limit's home
		withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
			f := survivorsOf(nodes, partition)[0]
			f.postOK("/v1/limits", `{"name":"provider","rate_limit":"5/m"}`)
			f.postOK("/v1/groups", `{"name":"g","limit":"provider"}`)
			f.postOK("/v1/groups", `{"name":"h","limit":"provider"}`)
			nodes[2].postOK("/v1/limits/provider", `{"rate_limit":"20/m,96/h"}`)
			repos := f.spreadRepos(2)
			f.sendCosts(1, 20, repos...)
			var p provider
			for i, f := range survivorsOf(nodes, partition) {
				p.serveGroup(f, []string{"g", "h"}[i], 4, takes(time.Second))
			}
			advance(30 * time.Second)
			wantWaitsFor(nodes, repos[0], "rate_limited", "shared_rate_limit")
			advance(33 * time.Second)
			killLeaderOf(t, nodes, partition)
			advance(140 * time.Second)
			wantBetween(t, "calls", len(p.log()), 49, 53) // the hour's burst, and what is released after it
			wantBetween(t, "the most in a minute", p.busiest(time.Minute), 19, 20)
		})
	}
}

func TestTenantRateIsExactWhenALeaderIsKilled(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f := survivorsOf(nodes, 0)[0]
		f.postOK("/v1/groups", `{"name":"g","fair_by":"owner","tenant_rate_limit":"20/m"}`)
		repos := f.spreadReposWithPrefix("acme/", 2)
		f.sendCosts(1, 20, repos...)
		var p provider
		for _, f := range survivorsOf(nodes, 0) {
			p.serve(f, takes(time.Second))
		}
		advance(30 * time.Second)
		wantWaitsFor(nodes, repos[0], "rate_limited", "tenant_rate_limit")
		status := testkit.Must(f.rpc.GetRepository(f.ctx, &waystationv1.GetRepositoryRequest{RepoId: repos[0]})).GetGroups()[0].GetStatus()
		testkit.Equal(t, "status", []string{status.GetText(), status.GetRemedy()},
			[]string{`tenant "acme": its rate limit of 20/m is used up`, "group set g --tenant-rate-limit acme=40/m"})
		advance(33 * time.Second)
		killLeaderOf(t, nodes, 0)
		advance(100 * time.Second)
		testkit.Equal(t, "calls, and the most in a minute", []int{len(p.log()), p.busiest(time.Minute)}, []int{60, 20})
	})
}

func TestTenantMaxInFlightHoldsForAllNodes(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		nodes[0].postOK("/v1/groups", `{"name":"g","fair_by":"owner","tenant_max_in_flight":2}`)
		nodes[0].sendCosts(1, 4, nodes[0].spreadReposWithPrefix("acme/", 2)...)
		var p provider
		for _, f := range nodes {
			p.serve(f, takes(time.Second))
		}
		advance(15 * time.Second)
		testkit.Equal(t, "calls, and the most at once", []int{len(p.log()), p.peak}, []int{24, 2})
	})
}

func TestPullsWithoutWaitWorkOffALimitedTenant(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f := nodes[0]
		f.postOK("/v1/groups", `{"name":"g","fair_by":"owner","tenant_max_in_flight":{"acme":1}}`)
		f.sendCosts(1, 1, f.spreadReposWithPrefix("acme/", 2)...)
		for range 6 {
			list, _ := f.postOK("/v1/groups/g/pull", `{}`)["deliveries"].([]any)
			if len(list) != 1 {
				t.Fatalf("pulled %v", list)
			}
			d, _ := list[0].(map[string]any)
			f.postOK("/v1/groups/g/settle", fmt.Sprintf(`{"settlements":[{"repo_id":%q,"sequence":%q,"lease_token":%q,"outcome":"done"}]}`, d["repo_id"], d["sequence"], d["lease_token"]))
		}
	})
}

func TestSharedLimitsAreManagedByName(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f := nodes[0]
		f.postRefused("/v1/groups", `{"name":"g","limit":"provider"}`, http.StatusNotFound, "limit create")
		f.postRefused("/v1/limits", `{"name":"provider","budget":"5/m,6/min"}`, http.StatusBadRequest, "the same period")
		f.postOK("/v1/limits", `{"name":"provider","budget":"1M/d, 40,000/m","max_in_flight":3}`)
		nodes[1].postRefused("/v1/limits", `{"name":"provider"}`, http.StatusBadRequest, "limit set")
		nodes[1].postOK("/v1/groups", `{"name":"g","limit":"provider"}`)
		nodes[2].postOK("/v1/limits/provider", `{"rate_limit":7}`)
		settings, _, _ := strings.Cut(f.get("/v1/limits/provider").Body.String(), `,"use":`)
		testkit.Equal(t, "the limit", settings, `{"name":"provider","version":2,"rate_limit":"7/s","budget":"40000/m,1000000/d","max_in_flight":3,"groups":["g"]`)
		remove := &waystationv1.DeleteSharedLimitRequest{Name: "provider"}
		if _, err := f.rpc.DeleteSharedLimit(f.ctx, remove); !strings.Contains(fmt.Sprint(err), "groups still use this limit (g)") {
			t.Errorf("deleting a limit in use: %v", err)
		}
		f.postOK("/v1/groups/g", `{"limit":""}`)
		testkit.Must(f.rpc.DeleteSharedLimit(f.ctx, remove))
		nodes[1].getRefused("/v1/limits/provider", http.StatusNotFound, "no shared limit")
	})
}
