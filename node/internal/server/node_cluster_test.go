package server_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/server"
)

// joining makes a node join another one.
func joining(first *node, name string) func(*config.Config) {
	return func(c *config.Config) { c.Name, c.Join = name, first.Addresses.Gossip }
}

// startCluster starts three nodes named "test", "second" and "third", and waits until each has all replicas. Node
// i uses hooks[i], if given.
func startCluster(t testing.TB, hooks ...server.Hooks) (nodes [3]*node) {
	t.Helper()
	hooks = append(hooks, make([]server.Hooks, len(nodes))...)
	nodes[0] = startWith(t, dataDir(t), hooks[0])
	nodes[1] = startWith(t, dataDir(t), hooks[1], joining(nodes[0], "second"))
	nodes[2] = startWith(t, dataDir(t), hooks[2], joining(nodes[0], "third"))
	nodes[0].awaitCopies(3)
	return nodes
}

// awaitCopies waits until every partition has a leader and the given number of voters.
func (n *node) awaitCopies(want int) {
	n.t.Helper()
	await(n.t, fmt.Sprint(want, " copies"), func() bool { return replicated(n.describe(), want) })
}

// awaitWhole waits until all data has three copies, and `verify` finds no fault.
func (n *node) awaitWhole() {
	n.t.Helper()
	await(n.t, "three whole copies", func() bool { return replicated(n.describe(), 3) && len(faults(n.verify(), 3)) == 0 })
}

// member returns n's view of the named cluster member, or nil.
func (n *node) member(name string) *waystationv1.Node {
	n.t.Helper()
	for _, x := range n.describe().GetNodes() {
		if x.GetName() == name {
			return x
		}
	}
	return nil
}

func (n *node) state(name string) string { return n.member(name).GetState() }

func clusterID(n *node) string { return n.describe().GetClusterId() }

func (n *node) describe() *waystationv1.DescribeClusterResponse {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), time.Minute)
	defer cancel()
	d, err := n.rpc.DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
	testkit.NoError(n.t, err)
	return d
}

// leader is the node that leads a partition.
func (n *node) leader(partition int) (id string) {
	n.t.Helper()
	await(n.t, "a leader", func() bool {
		id = n.describe().GetPartitions()[partition].GetLeader()
		return id != ""
	})
	return id
}

// replicated says whether every partition is on want voters, and led.
func replicated(d *waystationv1.DescribeClusterResponse, want int) bool {
	for _, p := range d.GetPartitions() {
		if len(p.GetVoters()) != want || p.GetLeader() == "" || int(p.GetDurableCopies()) != want {
			return false
		}
	}
	return true
}

func (n *node) verify() *waystationv1.VerifyClusterResponse {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), 2*time.Minute)
	defer cancel()
	r, err := n.rpc.VerifyCluster(ctx, &waystationv1.VerifyClusterRequest{LimitMs: 100_000})
	testkit.NoError(n.t, err)
	return r
}

// faults says what is wrong with a comparison's replicas.
func faults(r *waystationv1.VerifyClusterResponse, replicas int) (out []string) {
	for _, g := range r.GetGroups() {
		if g.GetError() != "" || len(g.GetReplicas()) != replicas {
			out = append(out, fmt.Sprintf("meta %v partition %d: %d replicas, %q", g.GetMeta(), g.GetPartition(), len(g.GetReplicas()), g.GetError()))
		}
		for _, x := range g.GetReplicas() {
			if x.GetError() != "" || x.GetDiffers() {
				out = append(out, fmt.Sprintf("meta %v partition %d: %v", g.GetMeta(), g.GetPartition(), x))
			}
		}
	}
	return out
}

// agree repeats verify until it finds no problem. A replica may lag or briefly have no leader, but
// must never differ.
func (n *node) agree(t *testing.T, replicas int) (r *waystationv1.VerifyClusterResponse) {
	t.Helper()
	var wrong []string
	defer func() {
		if t.Failed() {
			t.Logf("replicas: %v", wrong)
		}
	}()
	await(t, "replicas that agree", func() bool {
		r = n.verify()
		for _, g := range r.GetGroups() {
			for _, x := range g.GetReplicas() {
				if x.GetDiffers() || x.GetDamaged() {
					t.Fatalf("meta %v partition %d: %v", g.GetMeta(), g.GetPartition(), x)
				}
			}
		}
		wrong = faults(r, replicas)
		return len(wrong) == 0
	})
	return r
}

func (n *node) remove(name string) {
	n.t.Helper()
	err := n.operate(func(ctx context.Context) error {
		_, err := n.rpc.RemoveNode(ctx, &waystationv1.RemoveNodeRequest{Node: name})
		return err
	})
	testkit.NoError(n.t, err)
}

// retire drains nodes, waits until they hold no partition, and removes them.
func (n *node) retire(names ...string) {
	n.t.Helper()
	for _, name := range names {
		err := n.operate(func(ctx context.Context) error {
			_, err := n.rpc.DrainNode(ctx, &waystationv1.DrainNodeRequest{Node: name})
			return err
		})
		testkit.NoError(n.t, err)
	}
	await(n.t, "drained nodes to hold nothing", func() bool {
		for _, x := range n.describe().GetNodes() {
			if slices.Contains(names, x.GetName()) && (x.GetReplicas() > 0 || x.GetState() != "draining") {
				return false
			}
		}
		return true
	})
	for _, name := range names {
		n.remove(name)
	}
}
