package server_test

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/host"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
)

var stuckAmong = flag.Int("stuck.among", 0, "the number of repositories for TestOneStuckRepositoryAmongMany; 0 skips it")

// workUnlessStuck runs a worker of the group "g". It settles packets as done, unless the repository's name begins with "blocked", "parked" or "failing".
func (n *node) workUnlessStuck(ctx context.Context, batch *atomic.Uint32) {
	for cadence.Sleep(ctx, 20*time.Millisecond) {
		pulled, _ := n.rpc.Pull(ctx, &waystationv1.PullRequest{Group: "g", Max: batch.Load(), WaitMs: 5000, LeaseMs: 3000})
		q := &waystationv1.SettleRequest{Group: "g"}
		for _, d := range pulled.GetDeliveries() {
			s := &waystationv1.Settlement{RepoId: d.GetPacket().GetRepoId(), Sequence: d.GetSequence(), LeaseToken: d.GetLeaseToken(), Outcome: waystationv1.Outcome_DONE}
			if strings.HasPrefix(s.RepoId, "blocked") || strings.HasPrefix(s.RepoId, "parked") {
				s.Outcome = waystationv1.Outcome_DEAD
			}
			if !strings.HasPrefix(s.RepoId, "failing") {
				q.Settlements = append(q.Settlements, s)
			}
		}
		n.rpc.Settle(ctx, q)
	}
}

// timeFinding sends a delayed packet and a second packet, both of high priority. It logs how long it takes until a finding names their repository.
func (n *node) timeFinding(kind, repo, delay string) {
	packet := fmt.Sprintf(`{"repo_id":%q,"priority":"high"`, repo)
	n.must("POST /v1/packets", fmt.Sprintf(`{"packets":[%s,"deliver_after":%q},%s}]}`, packet, delay, packet), nil)
	n.timeUntil(kind, func(f *waystationv1.Finding) bool { return f.GetRepoId() == repo })
}

func (n *node) timeUntil(kind string, names func(*waystationv1.Finding) bool) {
	began, slowest := time.Now(), time.Duration(0)
	await(n.t, kind, func() bool {
		asked := time.Now()
		got := testkit.Must(n.rpc.ListFindings(n.t.Context(), &waystationv1.ListFindingsRequest{}))
		slowest = max(slowest, time.Since(asked))
		return slices.ContainsFunc(got.GetFindings(), func(f *waystationv1.Finding) bool { return f.GetKind() == kind && names(f) })
	})
	n.t.Logf("  %-20s found after %4.1f s; the slowest answer took %v", kind, time.Since(began).Seconds(), slowest.Round(time.Millisecond))
}

func (n *node) timeCauses(others string) {
	n.t.Logf("the others %s:", others)
	n.timeFinding("repository_failing", "failing-"+others, "0s") // the measured time includes the lease of 3 s
	n.must("DELETE /v1/repos/failing-"+others+"/packets/1?by=sequence", "", nil)
	n.must("DELETE /v1/repos/failing-"+others+"/packets/2?by=sequence", "", nil)
	n.timeFinding("repository_delayed", "delayed-"+others, "1h")
	n.must("DELETE /v1/repos/delayed-"+others+"/packets/1?by=sequence", "", nil)
	for _, x := range [][2]string{{"block", "blocked"}, {"park", "parked"}} {
		n.must("POST /v1/groups/g", `{"accept_loss":true,"order_policy":"`+x[0]+`"}`, nil)
		n.timeFinding("repository_"+x[1], x[1]+"-"+others, "0s")
		n.must("DELETE /v1/repos/"+x[1]+"-"+others+"/packets/2?by=sequence&erase=true", "", nil)
		n.must("POST /v1/groups/g/dead/discard", `{"all":true}`, nil)
	}
}

// logCostOfAsking logs the process's CPU time in two cases: while ten clients poll every two seconds, and while no client polls.
func (n *node) logCostOfAsking() {
	const rounds = 10
	var percent [2]float64
	for i, pages := range []int{0, 10} {
		before := host.CPUTime()
		for range rounds {
			for range pages {
				for _, path := range []string{"/v1/findings", "/v1/groups/g/stuck", "/v1/figures?since=" + time.Now().Add(-15*time.Second).UTC().Format(time.RFC3339)} {
					n.must("GET "+path, "", nil)
				}
			}
			cadence.Sleep(n.t.Context(), 2*time.Second)
		}
		percent[i] = 100 * (host.CPUTime() - before).Seconds() / (2 * rounds)
	}
	n.t.Logf("  CPU of one core: %.2f%% without pages, %.2f%% with ten and their HTTP client", percent[0], percent[1])
}

// This test measures how quickly a stuck repository is found. Run it with `make stuck`.
func TestOneStuckRepositoryAmongMany(t *testing.T) {
	if *stuckAmong == 0 {
		t.Skip("needs -stuck.among")
	}
	n := start(t, dataDir(t), func(c *config.Config) { c.Partitions, c.MemoryLimit = config.Default().Partitions, 2*config.GiB })
	for from := 0; from < *stuckAmong; from += 1000 {
		var packets []string
		for i := from; i < from+1000; i++ {
			packets = append(packets, fmt.Sprintf(`{"repo_id":"r%d"}`, i))
		}
		n.must("POST /v1/packets", `{"packets":[`+strings.Join(packets, ",")+`]}`, nil)
	}
	n.must("POST /v1/groups", `{"name":"g"}`, nil)
	t.Logf("%d repositories wait for a new group:", *stuckAmong)
	n.timeUntil("no_worker", func(f *waystationv1.Finding) bool { return f.GetRepoId() != "" })
	n.logCostOfAsking()

	ctx, stop := context.WithCancel(t.Context())
	var working sync.WaitGroup
	var batch atomic.Uint32
	defer working.Wait()
	defer stop()
	batch.Store(1)
	working.Go(func() { n.workUnlessStuck(ctx, &batch) })
	n.timeCauses("wait")
	batch.Store(uint32(min(*stuckAmong/1000, 1000)))
	n.timeCauses("flow")
	batch.Store(1000)
	testkit.Until(t, time.Hour, time.Second, "the end of the backlog", func() bool {
		return n.metric(`waystation_queue_depth{group="g",namespace="default",priority="normal"}`) == "0"
	})
	n.timeCauses("idle")
	n.must("POST /v1/groups", `{"name":"new"}`, nil)
	n.timeFinding("no_worker", "lonely", "0s")
	n.logCostOfAsking()
}
