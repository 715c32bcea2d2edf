package member

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/cluster/transport"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/internal/member/peers"
	"github.com/waystation/waystation/storage"
)

func TestStartIsRecordedDespiteFailures(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		for before, want := range map[meta.NodeState]meta.NodeState{meta.NodeJoining: meta.NodeActive, meta.NodeDraining: meta.NodeDraining} {
			f := newFixture(t, 2).among(2)
			if before == meta.NodeDraining {
				f.failures = 3
				f.activate()
				testkit.Equal(t, "state after three failures", f.current().Nodes[1].State, meta.NodeActive)
				f.apply(&meta.SetNodeState{Node: nodeID(2), State: before})
			}
			f.cfg.Identity.Boot, f.failures = 6, 3
			f.recordStart()
			n := f.current().Nodes[1]
			testkit.Equal(t, "boot, state, announced, woken, ended", []any{n.Boot, n.State, f.startRecorded.Load(), rung(f.mapChanged), f.ended()}, []any{uint64(6), want, true, true, nil})
		}
		f := newFixture(t, 2).among(2)
		f.failures = math.MaxInt
		time.AfterFunc(time.Minute, f.cancel)
		f.recordStart()
		f.activate()
		testkit.Equal(t, "announced without a quorum", f.startRecorded.Load(), false)
	})
}

func TestRefusedStart(t *testing.T) {
	for cause, boot := range map[error]uint64{meta.ErrCopy: 1005, meta.ErrRemoved: 5} {
		f := newFixture(t, 2).among(2)
		testkit.NoError(t, identity.Save(f.cfg.Log, f.cfg.Identity))
		f.cfg.Identity.Life++
		if errors.Is(cause, meta.ErrRemoved) {
			f.removeNode(2)
		}
		f.recordStart()
		wantError(t, "ended", f.ended(), cause)
		id, err := identity.Load(f.cfg.Log)
		testkit.Equal(t, "boot, announced", []any{id.Boot, f.startRecorded.Load(), err}, []any{boot, false, nil})
	}
}

func TestReplicasWaitForEveryHello(t *testing.T) {
	f := newFixture(t, 1).among(5).open()
	f.removeNode(5)
	f.apply(&meta.SetNodeState{Node: nodeID(3), State: meta.NodeActive}, &meta.SetNodeState{Node: nodeID(3), State: meta.NodeDraining})
	called := map[identity.NodeID]bool{}
	for i, want := range []string{"[n2 n3 n4] true", "[n3 n4] true", "[n4] true"} {
		testkit.Equal(t, "unasked", fmt.Sprint(f.nodesWithoutHello(f.p.Engine, f.p.Meta, called)), want)
		acked := []replica.Acked{{Replica: 2, Term: 7, Index: uint64(10 + i%2)}}
		f.onHello(transport.Hello{Node: nodeID(byte(i + 2)), Acked: string(cluster.AppendAcked(nil, acked))})
	}
	testkit.Equal(t, "nodes dialled", len(f.transport.Peers()), 3)
	f.Attach(f.p.Engine, f.p.Meta, f.p.Calls)
	eventually(t, "admission", func() bool { return f.startupHoldEnded.Load() && rung(f.mapChanged) })
}

// A hello reaches the engine whether it arrives before or after the engine is attached.
func TestHelloQuarantinesARolledBackReplica(t *testing.T) {
	f := newFixture(t, 2).among(2).open()
	hello := func(id storage.ReplicaID) {
		f.onHello(transport.Hello{Node: nodeID(1), Acked: string(cluster.AppendAcked(nil, []replica.Acked{{Replica: id, Term: 7, Index: 100}}))})
	}
	hello(11)
	hello(12)
	f.forwardPendingAcks(f.p.Engine)
	hello(13)
	for g := storage.RaftGroupID(1); g <= 3; g++ {
		_ = f.startReplica(f.p, g, storage.ReplicaID(10+g)) // the status has the error
		eventually(t, "quarantine", func() bool { return errors.Is(f.p.Engine.Status(g).Err, cluster.ErrQuarantined) })
	}
}

func TestRunStartsEveryLoop(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memoryNetwork) {
		f := n.node(1).in(testNode(1, ""), testNode(2, n.newAddress().String())).open()
		f.apply(&meta.SetNodeState{Node: nodeID(2), State: meta.NodeActive})
		registered, callbacks := false, f.p.Callbacks
		callbacks.RegisterServices = func(s *grpc.Server) { registered = true; f.registerAlone(s) }
		f.keepJoining([]string{n.announce(nil, gossip.Meta{Node: nodeID(3), Cluster: meta.ClusterID{8}})})
		f.Attach(f.p.Engine, f.p.Meta, f.p.Calls)
		f.Run(callbacks)
		pass(7 * time.Second)
		client, err := f.pool.Peer(nodeID(1).String(), f.Addresses().Peer)
		testkit.NoError(t, err)
		_, err = client.Info(within(t, time.Second), &peerv1.InfoRequest{})
		testkit.Equal(t, "services", []any{registered, err}, []any{true, nil})
		client, err = f.pool.Peer(nodeID(2).String(), f.Addresses().Peer)
		testkit.NoError(t, err)
		testkit.Equal(t, "a call for another node", codeOf(client.Info(within(t, time.Second), &peerv1.InfoRequest{})), codes.Unavailable)
		testkit.Equal(t, "start recorded", f.startRecorded.Load(), true)
		wantError(t, "seed of another cluster", f.ended(), nil)
		testkit.Equal(t, "replicas", f.p.Engine.Groups(), []storage.RaftGroupID{0, 1, 2})
		testkit.Equal(t, "learners of meta", f.p.Engine.Status(0).Conf.Learners, []storage.ReplicaID{4})
		for text, level := range map[string]slog.Level{
			`msg=partitions led_here=2 voters_here=2 learners_here=0 without_leader=0 of=2`: slog.LevelInfo,
			`another cluster runs beside this one`:                                          slog.LevelError,
			`n1 has heard nothing from it for 5s`:                                           slog.LevelWarn,
		} {
			testkit.Equal(t, text, f.logged(level, text), 1)
		}
		testkit.Equal(t, "the map was updated", f.logged(slog.LevelInfo, "placement map updated") > 0, true)
		f.Stop(t.Context())
		_, err = f.pool.Peer("", "")
		wantError(t, "calls after Stop", err, peers.ErrClosed)
		testkit.Equal(t, "ports after Stop", []bool{n.port(f.Addresses().Peer) == nil, n.port(f.Addresses().Gossip) == nil}, []bool{true, true})
		wantError(t, "the closed peer port", f.ended(), nil)
		wantError(t, "the server", f.server.Serve(n.listen(n.newAddress())), grpc.ErrServerStopped)
	})
}

func TestClosedPeerPortStopsTheNode(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memoryNetwork) {
		f := n.node(1).open()
		f.serve(f.p)
		testkit.NoError(t, f.listeners.listener.Close())
		synctest.Wait()
		wantText(t, "ended", f.ended(), "serve peers: ")
	})
}

func TestOthersSeeAStoppedNodeLeave(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memoryNetwork) {
		f, other := n.node(1).open(), n.node(2).open()
		f.meet(other)
		f.Stop(t.Context())
		for _, after := range []time.Duration{0, time.Second} {
			pass(after)
			testkit.Equal(t, "members that stay", slices.ContainsFunc(other.gossip.Members(), func(m gossip.Member) bool { return !m.Self && m.State != gossip.Leaving }), false)
		}
	})
}
