package server_test

import (
	"context"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Nodes that join get replicas of everything, and a packet accepted by one node is on all of them.
func TestThreeNodesBecomeACluster(t *testing.T) {
	t.Parallel()
	first := start(t, dataDir(t))
	for i := range 8 {
		first.publish(fmt.Sprintf("acme/r%d", i), "before")
	}
	second := start(t, dataDir(t), joining(first, "second"))
	await(t, "learners on the second node", func() bool {
		for _, p := range first.describe().GetPartitions() {
			if len(p.GetVoters()) != 1 || len(p.GetLearners()) != 1 {
				return false
			}
		}
		return true
	})
	third := start(t, dataDir(t), joining(first, "third"))
	third.awaitCopies(3)
	cluster := clusterID(first)
	await(t, "the second node to know all of it", func() bool { return shared(second.describe(), cluster, 3) })
	anyNode(t, 8, first, second, third)
	pins(t, first, second, third)
	workersAnywhere(t, second, third)
	variantAnywhere(t, second, third)
	statusAnywhere(t, "near", first, second)
	statusAnywhere(t, "far", second, third)
}

// variantAnywhere checks that a variant's worker gets its repositories from all nodes, whichever it
// is connected to, and that the stable worker gets none of them.
func variantAnywhere(t *testing.T, canaryAt, stableAt *node) {
	t.Helper()
	_, err := stableAt.rpc.CreateGroup(t.Context(), &waystationv1.CreateGroupRequest{
		Name: "varied", Settings: &waystationv1.GroupSettings{Start: new("latest"), Variant: new("canary"), VariantShare: new(uint32(10_000))},
	})
	testkit.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 2)
	var got [2]atomic.Int32
	for i, at := range []*node{canaryAt, stableAt} {
		c := dial(t, at.Addresses.GRPC)
		variant := []string{"canary", ""}[i]
		go func() {
			ended <- c.Work(ctx, "varied", func(context.Context, *client.Delivery) error { got[i].Add(1); return nil }, client.WithVariant(variant))
		}()
		await(t, "a worker", func() bool {
			list, err := stableAt.rpc.ListWorkers(t.Context(), &waystationv1.ListWorkersRequest{Group: "varied"})
			return err == nil && len(list.GetWorkers()) == i+1
		})
	}
	const repos = 16
	for round := range 3 { // in the first one not every node may have heard of the canary
		stable := got[1].Load()
		for i := range repos {
			stableAt.publish(fmt.Sprintf("varied/r%d", i), "x")
		}
		await(t, "all packets", func() bool { return int(got[0].Load()+got[1].Load()) == (round+1)*repos })
		if round > 0 && got[1].Load() != stable {
			t.Errorf("round %d: the stable worker got %d of the canary's packets", round, got[1].Load()-stable)
		}
	}
	stop()
	for range 2 {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
}

// workersAnywhere checks that one node lists a worker that is connected to another, with its counts
// from all leaders.
func workersAnywhere(t *testing.T, at, asked *node) {
	t.Helper()
	c := dial(t, at.Addresses.GRPC)
	const packets = 8
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() {
		ended <- c.Work(ctx, "listed", func(context.Context, *client.Delivery) error { return nil }, client.WithWorkerName("w"), client.WithRepos("*"))
	}()
	for i := range packets {
		at.publish(fmt.Sprintf("listed/r%d", i), "x")
	}
	await(t, "the worker and all that it did", func() bool {
		list, err := asked.rpc.ListWorkers(t.Context(), &waystationv1.ListWorkersRequest{Group: "listed"})
		if err != nil || len(list.GetUnanswered()) > 0 || len(list.GetWorkers()) != 1 {
			return false
		}
		w := list.GetWorkers()[0]
		return w.GetName() == "w" && w.GetNode() != "" && w.GetHealthy() && w.GetDone() >= packets && w.GetHeld() == 0
	})
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// shared reports whether the given number of nodes is up, each with a replica of every partition,
// and each partition has one leader.
func shared(d *waystationv1.DescribeClusterResponse, cluster string, nodes int) bool {
	leaders := 0
	for _, n := range d.GetNodes() {
		if n.GetState() != "up" || int(n.GetReplicas()) != len(d.GetPartitions()) {
			return false
		}
		leaders += int(n.GetLeaders())
	}
	return d.GetClusterId() == cluster && len(d.GetNodes()) == nodes && leaders == len(d.GetPartitions())
}

// anyNode processes repositories over HTTP, pulling at one node, settling at a second and reading
// at a third, wherever the leaders are.
func anyNode(t *testing.T, repos int, asked, pulled, settled *node) {
	t.Helper()
	pulled.ensureGroup("plain")
	done := map[string]bool{}
	await(t, "all repositories to be worked off", func() bool {
		var out struct {
			Deliveries []delivery `json:"deliveries"`
		}
		pulled.http("POST", "/v1/groups/plain/pull", `{"max":32,"wait_ms":1000,"worker":"py"}`, &out)
		for _, d := range out.Deliveries {
			if d.settle(settled, "plain", "done", nil) == http.StatusOK {
				done[d.RepoID] = true
			}
		}
		return len(done) == repos
	})
	for repo := range done {
		await(t, repo+" to be settled", func() bool {
			var state struct {
				Backlog string `json:"backlog"`
			}
			return asked.http("GET", "/v1/repos/"+repo, "", &state) == http.StatusOK && state.Backlog == "0"
		})
	}
}

// pins publishes with the client library, given only the first node's address, until no packet is
// forwarded between nodes.
func pins(t *testing.T, nodes ...*node) {
	t.Helper()
	c := dial(t, nodes[0].Addresses.GRPC)
	forwarded := func() (sum uint64) {
		for _, n := range nodes {
			sum += number(t, n.metric("waystation_route_forwarded_packets_total"))
		}
		return sum
	}
	await(t, "packets to go to their leaders", func() bool {
		before := forwarded()
		for i := range 64 {
			testkit.NoError(t, testkit.ErrorOf(c.Publish(t.Context(), &client.Packet{RepoID: fmt.Sprintf("pinned/r%d", i)})))
		}
		return forwarded() == before
	})
}

// A node without --name picks a unique name and keeps it.
func TestNamesOfOneMachine(t *testing.T) {
	t.Parallel()
	first := start(t, dataDir(t))
	dir := dataDir(t)
	for range 2 {
		second := start(t, dir, joining(first, "test"))
		if second.Name != "test-2" {
			t.Errorf("the second node is called %q", second.Name)
		}
		second.stop()
	}
}
