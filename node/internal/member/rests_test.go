package member

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/cluster/meta"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
)

// pingedNode runs node 3, and counts the pings that it answers. It sends none, because it knows no address.
type pingedNode struct {
	*fixture
	pongs atomic.Int32
}

// pingedBy returns node 3, and node 2 with a connection to it. Only these two of the members run.
func pingedBy(n *memoryNetwork, members int, place func(*fixture)) (f *fixture, other *pingedNode) {
	other = &pingedNode{fixture: n.node(3)}
	other.cfg.Headroom = func() int64 { return int64(other.pongs.Add(1)) }
	other.in(testNode(3, "")).open()
	var nodes []meta.Node
	for i := range members {
		nodes = append(nodes, testNode(byte(i+1), ""))
	}
	nodes[2] = testNode(3, other.Addresses().Peer)
	f = n.node(2).in(nodes...).open()
	place(f)
	f.reconcile()
	pass(5 * time.Second)
	other.pongs.Store(0)
	return f, other
}

func TestOnlyUnneededLinksOfALargeClusterRest(t *testing.T) {
	for name, c := range map[string]struct {
		members int
		place   func(*fixture)
		pings   int32 // in 20 s
	}{
		"a small cluster":     {32, func(*fixture) {}, 40},
		"a large cluster":     {66, func(*fixture) {}, 10},
		"twice as large":      {130, func(*fixture) {}, 5},
		"a common partition":  {66, func(f *fixture) { f.wish(1, meta.Voter, 2, 3) }, 40},
		"another's partition": {66, func(f *fixture) { f.wish(1, meta.Voter, 3, 4) }, 10},
		"a voter of meta":     {66, func(f *fixture) { f.wish(meta.MetaGroup, meta.Voter, 3, 4) }, 40},
	} {
		inMemory(t, func(t *testing.T, n *memoryNetwork) {
			_, other := pingedBy(n, c.members, c.place)
			pass(20 * time.Second)
			testkit.Equal(t, name, other.pongs.Load(), c.pings)
		})
	}
}

func TestRestEndsWhenSomethingDependsOnTheLink(t *testing.T) {
	for name, c := range map[string]struct {
		event func(context.Context, *fixture, peerv1.PeerClient)
		pings bool
	}{
		"nothing":           {func(context.Context, *fixture, peerv1.PeerClient) {}, false},
		"a replaced leader": {func(_ context.Context, f *fixture, _ peerv1.PeerClient) { f.giveUpIfSilent(nodeID(3)) }, true},
		"a call without an answer": {func(ctx context.Context, _ *fixture, peer peerv1.PeerClient) {
			_, _ = peer.Info(ctx, &peerv1.InfoRequest{}) // the node serves no calls
		}, true},
	} {
		inMemory(t, func(t *testing.T, n *memoryNetwork) {
			f, other := pingedBy(n, 250, func(*fixture) {})
			c.event(within(t, time.Second), f, testkit.Must(f.Client(nodeID(3))))
			pass(time.Second)
			testkit.Equal(t, name, other.pongs.Load() > 0, c.pings)
		})
	}
}
