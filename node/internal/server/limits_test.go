package server_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/waystation/waystation/cli/apply"
	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/protocol/nsmeta"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestLimitsHoldOnThreeNodes(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)

	limitsApply(nodes, "{tier: small, packets_per_second: 200, bytes_per_second: 2MiB, burst: 100ms, groups: 2}", &waystationv1.Limits{
		PacketsPerSecond: new(uint64(200)), BytesPerSecond: new(uint64(2 << 20)), Burst: durationpb.New(100 * time.Millisecond),
		Connections: new(uint64(50)), Requests: new(uint64(100)), Groups: new(uint64(2)),
	})
	// Usually nine are refused. During an election, some fail in another way.
	if refused := limitsCreateGroups(t, nodes[0], "a", 10); refused < 4 || refused == 10 {
		t.Errorf("%d of 10 groups were refused, with room for one", refused)
	}
	limitsPace(t, nodes[1], 200, 100*time.Millisecond)

	limitsApply(nodes, "{tier: unlimited, connections: 1}", &waystationv1.Limits{Connections: new(uint64(1))})
	limitsConnections(t, nodes)

	limitsApply(nodes, "{tier: unlimited}", nil)
	if limitsCreateGroups(t, nodes[0], "b", 1) != 0 {
		t.Error("a group is refused after the limit was removed")
	}
}

// limitsCreateGroups creates groups at the same moment, and returns how many the limit has refused.
func limitsCreateGroups(t *testing.T, n *node, prefix string, groups int) int64 {
	c := limitsDial(t, n, "team")
	defer c.conn.Close()
	var refused atomic.Int64
	var creating sync.WaitGroup
	for i := range groups {
		creating.Go(func() {
			err := n.operate(func(ctx context.Context) error {
				_, err := c.CreateGroup(ctx, &waystationv1.CreateGroupRequest{Name: prefix + strconv.Itoa(i)})
				return err
			})
			if status.Code(err) == codes.ResourceExhausted && strings.Contains(err.Error(), "--max-groups") {
				refused.Add(1)
			}
		})
	}
	creating.Wait()
	return refused.Load()
}

// limitsDial returns a client in a namespace, with a connection of its own.
func limitsDial(t testing.TB, n *node, namespace string) limitsClient {
	conn, err := grpc.NewClient(n.Addresses.GRPC, append(nsmeta.DialOptions(namespace), grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	testkit.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return limitsClient{waystationv1.NewWaystationClient(conn), conn}
}

type limitsClient struct {
	waystationv1.WaystationClient
	conn *grpc.ClientConn
}

// limitsApply applies a file in which the namespace "team" has these limits. Then a further plan must be
// empty, and every node must enforce want.
func limitsApply(nodes [3]*node, limits string, want *waystationv1.Limits) {
	n := nodes[0]
	n.t.Helper()
	c := limitsDial(n.t, n, "")
	defer c.conn.Close() // it counts in the namespace
	file, err := apply.Parse("limits.yaml", []byte("namespaces: {team: {limits: "+limits+", groups: {ci: {}}}}"), apply.Sources{})
	testkit.NoError(n.t, err)
	var plan *apply.Plan
	await(n.t, "a plan without changes", func() bool {
		err := n.operate(func(ctx context.Context) (err error) {
			if plan, err = apply.NewPlan(ctx, c, file); err != nil {
				return err
			}
			return plan.Apply(ctx, func(*apply.Change) {})
		})
		if err != nil {
			n.t.Logf("apply: %v", err) // the next plan has what remains
		}
		return err == nil && len(plan.Changes) == 0
	})
	for _, n := range nodes {
		await(n.t, fmt.Sprintf("the limits {%v}", want), func() bool {
			list, _ := n.rpc.ListNamespaces(n.t.Context(), &waystationv1.ListNamespacesRequest{}) // empty after an error
			return slices.ContainsFunc(list.GetNamespaces(), func(x *waystationv1.Namespace) bool {
				return x.GetName() == "team" && proto.Equal(x.GetSettings().GetLimits(), want)
			})
		})
	}
}

// limitsPace publishes to one repository as fast as the client can, and requires every packet in order.
func limitsPace(t *testing.T, n *node, perSecond int, burst time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	c, err := client.Dial(ctx, n.Addresses.GRPC, client.WithNamespace("team"))
	testkit.NoError(t, err)
	defer c.Close()
	packets, begin := perSecond, time.Now()
	for i := range packets {
		err := c.PublishAsync(ctx, &client.Packet{RepoID: "acme/api", Content: []byte(strconv.Itoa(i + 1))}, func(_ client.Receipt, err error) {
			if err != nil {
				t.Errorf("packet %d: %v", i+1, err)
			}
		})
		testkit.NoError(t, err)
	}
	testkit.NoError(t, c.Flush(ctx))
	// A client that changes nodes may use the burst of each.
	if took := time.Since(begin); took < time.Second-4*burst {
		t.Errorf("%d packets took only %v", packets, took)
	}
	var last atomic.Uint64
	err = c.Work(ctx, "ci", func(_ context.Context, d *client.Delivery) error {
		if string(d.Content) != fmt.Sprint(d.Sequence) || d.Sequence > last.Load()+1 { // a packet may be delivered again
			t.Errorf("after packet %d: packet %d with %q", last.Load(), d.Sequence, d.Content)
		}
		if last.Store(max(last.Load(), d.Sequence)); d.Sequence == uint64(packets) {
			cancel()
		}
		return nil
	})
	if last.Load() != uint64(packets) {
		t.Errorf("got %d of %d packets: %v", last.Load(), packets, err)
	}
}

// limitsConnections requires that the namespace's only connection, to one node, counts on another. A node
// that is slow may miss a report and admit one, so each attempt has a new connection.
func limitsConnections(t *testing.T, nodes [3]*node) {
	call := func(c limitsClient) error {
		_, err := c.ListGroups(t.Context(), &waystationv1.ListGroupsRequest{})
		return err
	}
	holder := limitsDial(t, nodes[1], "team")
	await(t, "the only connection", func() bool { return call(holder) == nil })
	await(t, "a refusal by another node", func() bool {
		c := limitsDial(t, nodes[2], "team")
		defer c.conn.Close()
		err := call(c)
		return status.Code(err) == codes.ResourceExhausted && strings.Contains(err.Error(), "limit of 1 connections")
	})
	holder.conn.Close()
	next := limitsDial(t, nodes[2], "team")
	await(t, "the slot to be free again", func() bool { return call(next) == nil })
	next.conn.Close()
}
