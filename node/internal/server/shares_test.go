package server

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
)

func wantEqualShares(t *testing.T, what string, total int, got ...int) {
	t.Helper()
	t.Log(what, got)
	for _, n := range got {
		if d := n*len(got) - total; max(d, -d)*10 > total {
			t.Errorf("%s: %v, want equal parts of %d within a tenth", what, got, total)
			return
		}
	}
}

func byOwner(calls []providerCall) map[string]int {
	counts := map[string]int{}
	for _, call := range calls {
		tenant, _, _ := strings.Cut(call.repo, "/")
		counts[tenant]++
	}
	return counts
}

// The flood has repositories on all nodes, and the other tenant has one.
func TestTenantWithOneRepositorySharesBusyWorkers(t *testing.T) {
	for entry := range 3 {
		inBubble(t, func(t *testing.T) {
			nodes := startTimedCluster(t, 3, func(in *instance) { in.cfg.Replication = 1 }) // otherwise one idle node leads everything
			f := nodes[0]
			advance(30 * time.Second)
			testkit.Equal(t, "one node leads all", slices.ContainsFunc(nodes, func(f *fixture) bool { return len(f.led()) == 3 }), false)
			f.postOK("/v1/groups", `{"name":"g","fair_by":"owner","max_batch":1}`)
			f.sendCosts(1, 10, f.spreadReposWithPrefix("flood/", 10)...)
			f.sendCosts(1, 200, "one/a")
			var p provider
			p.serveGroup(nodes[entry], "g", 2, takes(time.Second), client.WithCredit(2))
			advance(time.Minute)
			got := byOwner(p.log())
			wantEqualShares(t, fmt.Sprint("through node ", entry), 120, got["flood"], got["one"])
		})
	}
}

func TestFloodedGroupNamesNoTimeForItsNextRelease(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		f.postOK("/v1/groups", `{"name":"g","rate_limit":"200/d"}`)
		f.sendCosts(1, 200, "r")
		var p provider
		p.serve(f, takes(0))
		advance(time.Minute)
		status := f.get("/v1/repos/r").Body.String()
		testkit.Equal(t, status, []bool{strings.Contains(status, "200/d has no burst left"), strings.Contains(status, `"until"`)}, []bool{true, false})
	})
}

func TestTenantsShareARateLimitOnThreeNodes(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f := nodes[0]
		f.postOK("/v1/groups", `{"name":"g","fair_by":"owner","rate_limit":"50/m"}`)
		f.sendCosts(1, 4, f.spreadReposWithPrefix("flood/", 10)...)
		f.sendCosts(1, 40, "three/a", "three/b", "three/c")
		f.sendCosts(1, 100, "one/a")
		var p provider
		for _, f := range nodes {
			p.serveWith(f, 8, takes(time.Second))
		}
		advance(time.Minute) // shares hold only after the burst
		before := len(p.log())
		advance(124 * time.Second)
		got := byOwner(p.log()[before:])
		wantEqualShares(t, "two windows", 97, got["flood"], got["three"], got["one"])
		wantBetween(t, "the most in a minute", p.busiest(time.Minute), 48, 50)
	})
}

func TestGroupsShareARateLimitOnThreeNodes(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f := nodes[0]
		f.postOK("/v1/limits", `{"name":"provider","rate_limit":"20/m"}`)
		f.postOK("/v1/groups", `{"name":"g","limit":"provider"}`)
		f.postOK("/v1/groups", `{"name":"h","limit":"provider"}`)
		f.sendCosts(1, 5, f.spreadRepos(10)...)
		var p provider
		var fast atomic.Int32
		p.serveGroup(nodes[1], "g", 32, func(*client.Delivery) error { fast.Add(1); return nil })
		p.serveGroup(nodes[2], "h", 1, takes(2*time.Second))
		advance(time.Minute) // shares hold only after the burst
		all := len(p.log())
		fast.Store(0)
		advance(124 * time.Second)
		wantEqualShares(t, "two windows", 40, int(fast.Load()), len(p.log())-all-int(fast.Load()))
		wantBetween(t, "the most in a minute", p.busiest(time.Minute), 19, 20)
	})
}
