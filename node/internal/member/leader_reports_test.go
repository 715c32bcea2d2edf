package member

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/waystation/waystation/cluster/meta"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
)

// reporter is a peer port that reports the leaders in its feed, and counts the calls and the messages of streams.
type reporter struct {
	peerv1.UnimplementedPeerServer
	Member
	addr     string
	messages atomic.Int64
	server   *grpc.Server
}

func (n *memoryNetwork) reporter() *reporter {
	l := n.listen(n.newAddress())
	r := &reporter{addr: l.Addr().String(), server: grpc.NewServer()}
	peerv1.RegisterPeerServer(r.server, r)
	go r.server.Serve(l)
	n.t.Cleanup(r.server.Stop)
	return r
}

// says makes node 1, which has replica 2, the leader of partition 0.
func (r *reporter) says(term uint64) {
	r.ownLeaders.set([]*peerv1.GroupReport{{Group: 1, Leader: 2, Term: term}})
}

func (r *reporter) Report(context.Context, *peerv1.ReportRequest) (*peerv1.ReportResponse, error) {
	r.messages.Add(1)
	groups, _ := r.ownLeaders.current()
	return &peerv1.ReportResponse{Groups: groups}, nil
}

func (r *reporter) WatchLeaders(q *peerv1.WatchLeadersRequest, s grpc.ServerStreamingServer[peerv1.WatchLeadersResponse]) error {
	return r.Service().WatchLeaders(q, countedStream{s, &r.messages})
}

type countedStream struct {
	grpc.ServerStreamingServer[peerv1.WatchLeadersResponse]
	messages *atomic.Int64
}

func (s countedStream) Send(r *peerv1.WatchLeadersResponse) error {
	s.messages.Add(1)
	return s.ServerStreamingServer.Send(r)
}

// watcherOf returns a node without replicas. The reporters are nodes 1 and up, and node 1 has the replicas of both partitions.
func (n *memoryNetwork) watcherOf(reporters ...*reporter) *fixture {
	var nodes []meta.Node
	for i, r := range reporters {
		nodes = append(nodes, testNode(byte(i+1), r.addr))
	}
	return n.node(255).in(append(nodes, testNode(255, ""))...).open()
}

func wantLeader(t *testing.T, what string, f *fixture, partition uint16, node byte, term uint64) {
	t.Helper()
	testkit.Equal(t, what, fmt.Sprint(f.LeaderIn(partition)), fmt.Sprint(nodeID(node), term, node != 0))
}

func TestLeaderQueriesDoNotGrowWithTheCluster(t *testing.T) {
	for _, others := range []int{29, 249} {
		inMemory(t, func(t *testing.T, n *memoryNetwork) {
			var reporters []*reporter
			for range others {
				r := n.reporter()
				r.says(3)
				reporters = append(reporters, r)
			}
			f := n.watcherOf(reporters...)
			f.wish(1, meta.Voter, 2, 3)
			f.tasks.Go(f.leaderTableLoop)
			pass(8 * time.Second)
			wantLeader(t, "leader", f, 0, 1, 3)
			var messages int64
			for _, r := range reporters {
				messages += r.messages.Load()
			}
			testkit.Equal(t, "messages: one from each node with a replica", messages, 3)
		})
	}
}

func TestWatchFollowsItsNode(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memoryNetwork) {
		r, moved := n.reporter(), n.reporter()
		r.says(3)
		moved.says(5)
		f := n.watcherOf(r)
		f.tasks.Go(f.leaderTableLoop)
		pass(time.Second)
		f.dropCalls(nodeID(1))
		pass(firstWatchRetry)
		wantLeader(t, "after a broken connection", f, 0, 1, 3)

		restarted := testNode(1, moved.addr)
		restarted.Boot++
		testkit.NoError(t, f.p.Calls.StartNode(t.Context(), restarted))
		pass(leaderRefreshInterval)
		wantLeader(t, "at another address", f, 0, 1, 5)

		moved.server.Stop()
		pass(0)
		wantLeader(t, "after the node's exit", f, 0, 0, 0)
	})
}

// watchedVoters returns three nodes that run partition 0, and a fourth without a replica. Node 1 leads, and never changes its report.
func watchedVoters(n *memoryNetwork) (voters []*fixture, watcher *fixture) {
	voters = threeVotersOf(1, n, func(*fixture) {})
	var nodes []meta.Node
	for _, f := range voters {
		nodes = append(nodes, testNode(f.Self().ID[0], f.Addresses().Peer))
		f.serve(f.p)
	}
	voters[0].ownLeaders.set(leadersOfReplicas(voters[0].p.Engine))
	watcher = n.node(4).open().in(nodes...) // not a member, so that its map has the same replica ids
	testkit.NoError(n.t, watcher.transport.SetCluster(watcher.Membership().Cluster))
	watcher.wish(1, meta.Voter, 2, 3)
	watcher.tasks.Go(watcher.leaderTableLoop)
	return voters, watcher
}

func TestNewLeaderIsKnownAtOnce(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memoryNetwork) {
		voters, watcher := watchedVoters(n)
		for _, f := range voters[1:] {
			f.tasks.Go(f.leaderTableLoop)
		}
		pass(time.Second)
		wantLeader(t, "first leader", watcher, 0, 1, voters[0].p.Engine.Status(1).Term)
		changed := watcher.LeadersChanged()
		testkit.NoError(t, voters[0].p.Engine.Stop(t.Context()))
		for range 10_000 {
			pass(time.Millisecond)
			for _, f := range voters[1:] {
				if st := f.p.Engine.Status(1); st.Leads {
					wantLeader(t, "new leader", watcher, 0, f.Self().ID[0], st.Term)
					wantLeader(t, "on the leader", f, 0, f.Self().ID[0], st.Term)
					testkit.Equal(t, "woken", rung(changed), true)
					return
				}
			}
		}
		t.Error("no election")
	})
}

func TestSilentNodeIsNoLeader(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memoryNetwork) {
		voters, watcher := watchedVoters(n)
		watcher.transport.Connect(nodeID(1))
		pass(3 * time.Second)
		term := voters[0].p.Engine.Status(1).Term
		wantLeader(t, "while it answers pings", watcher, 0, 1, term)
		testkit.NoError(t, voters[0].transport.Stop(t.Context())) // the stream stays open
		pass(ReportTimeout + leaderRefreshInterval)
		wantLeader(t, "when it is silent", watcher, 0, 0, 0)
		voters[0].ownLeaders.set([]*peerv1.GroupReport{{Group: 1, Leader: 2, Term: term + 1}})
		pass(0)
		wantLeader(t, "after a new message", watcher, 0, 1, term+1)
	})
}

func TestLeaderTableFollowsASplit(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memoryNetwork) {
		r := n.reporter()
		r.says(3)
		f := n.watcherOf(r)
		f.tasks.Go(f.leaderTableLoop)
		pass(time.Second)
		changed := f.LeadersChanged()
		f.apply(&meta.Split{Parent: 0})
		pass(leaderRefreshInterval)
		wantLeader(t, "parent", f, 0, 0, 0)
		testkit.Equal(t, "woken", rung(changed), true)
		const upperChild = 3
		g := meta.RaftGroupOf(uint16(upperChild))
		id, _ := f.current().ReplicaOn(g, nodeID(1))
		r.ownLeaders.set([]*peerv1.GroupReport{{Group: uint32(g), Leader: uint64(id), Term: 4}})
		pass(0)
		wantLeader(t, "child", f, upperChild, 1, 4)
		wantLeader(t, "an id that is not used yet", f, upperChild+1, 0, 0)
	})
}
