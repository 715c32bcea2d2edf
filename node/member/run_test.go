package member

import (
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/cluster/transport"
	"github.com/waystation/waystation/internal/bubble"
	"github.com/waystation/waystation/storage"
)

func TestStartIsRecordedDespiteFailures(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for before, want := range map[meta.NodeState]meta.NodeState{meta.NodeJoining: meta.NodeActive, meta.NodeDraining: meta.NodeDraining} {
			f := newFixture(t, 2).among(2)
			if before == meta.NodeDraining {
				f.failures = 3
				f.activate()
				equal(t, "state after three failures", f.current().Nodes[1].State, meta.NodeActive)
				f.apply(&meta.SetNodeState{Node: nodeID(2), State: before})
			}
			f.cfg.Identity.Boot, f.failures = 6, 3
			f.recordStart()
			n := f.current().Nodes[1]
			equal(t, "boot, state, announced, woken, ended", []any{n.Boot, n.State, f.startRecorded.Load(), rung(f.mapChanged), f.ended()}, []any{uint64(6), want, true, true, nil})
		}
		f := newFixture(t, 2).among(2)
		f.failures = math.MaxInt
		time.AfterFunc(time.Minute, f.cancel)
		f.recordStart()
		f.activate()
		equal(t, "announced without a quorum", f.startRecorded.Load(), false)
	})
}

func TestRefusedStart(t *testing.T) {
	for cause, boot := range map[error]uint64{meta.ErrCopy: 1005, meta.ErrRemoved: 5} {
		f := newFixture(t, 2).among(2)
		must(t, identity.Save(f.cfg.Log, f.cfg.Identity))
		f.cfg.Identity.Life++
		if errors.Is(cause, meta.ErrRemoved) {
			f.removeNode(2)
		}
		f.recordStart()
		wantError(t, "ended", f.ended(), cause)
		id, err := identity.Load(f.cfg.Log)
		equal(t, "boot, announced", []any{id.Boot, f.startRecorded.Load(), err}, []any{boot, false, nil})
	}
}

func TestReplicasWaitForEveryHello(t *testing.T) {
	f := newFixture(t, 1).among(5).open()
	f.removeNode(5)
	f.apply(&meta.SetNodeState{Node: nodeID(3), State: meta.NodeActive}, &meta.SetNodeState{Node: nodeID(3), State: meta.NodeDraining})
	called := map[identity.NodeID]bool{}
	for i, want := range []string{"[n2 n3 n4] true", "[n3 n4] true", "[n4] true"} {
		equal(t, "unasked", fmt.Sprint(f.nodesWithoutHello(f.p.Engine, f.p.Meta, called)), want)
		acked := []replica.Acked{{Replica: 2, Term: 7, Index: uint64(10 + i%2)}}
		f.onHello(transport.Hello{Node: nodeID(byte(i + 2)), Acked: string(cluster.AppendAcked(nil, acked))})
	}
	equal(t, "nodes dialled", len(f.transport.Peers()), 3)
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

func TestSignalsWakeTheirLoops(t *testing.T) {
	f := newFixture(t, 1).open()
	for range 2 { // a second signal does not block
		f.notifyMapChanged()
		f.NotifyLeaderChanged(1)
		f.NotifyResigned()
	}
	equal(t, "signals", []bool{rung(f.mapChanged), rung(f.leaderChanged), rung(f.resigning)}, []bool{true, true, true})
	f.keepJoining(nil)
	f.cancel()
	f.Run(f.p.Callbacks)
	f.Stop(t.Context()) // no loop takes the signals any more
	rung(f.mapChanged)
	f.among(1)
	equal(t, "signals after a change of the map", []bool{rung(f.mapChanged), rung(f.leaderChanged)}, []bool{true, true})
}
