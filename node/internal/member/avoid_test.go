package member

import (
	"slices"
	"testing"
	"time"

	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/transport"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

func TestWhoCannotLeadNow(t *testing.T) {
	node := func(b byte) identity.NodeID { return identity.NodeID{b} }
	member := func(b byte, s gossip.State) gossip.Member {
		return gossip.Member{Meta: gossip.Meta{Node: node(b), State: s}}
	}
	members := []gossip.Member{
		member(1, gossip.Serving), member(2, gossip.Starting), member(3, gossip.Draining),
		member(4, gossip.Serving), member(5, gossip.Serving), member(6, gossip.Serving),
	}
	var peers []transport.PeerStatus
	for b := range byte(7) {
		peers = append(peers, transport.PeerStatus{Node: node(b + 1), Connected: b+1 != 4, SinceHeard: 50 * time.Millisecond})
	}
	peers[4].SinceHeard = 2 * time.Second
	peers[5].SinceHeard = -1
	// 7 serves, as far as is known: gossip has lost it, raft has not.
	want := []identity.NodeID{node(2), node(3), node(4), node(5), node(6)}
	if got := unavailableNodes(members, peers); !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

// A voter and a non-voter whose clocks are far from the voters' median are skewed. With too few
// known clocks, no node is.
func TestWhoseClockIsAstray(t *testing.T) {
	node := func(b byte) identity.NodeID { return identity.NodeID{b} }
	v := &meta.View{}
	for b := range byte(4) {
		v.Nodes = append(v.Nodes, meta.Node{ID: node(b + 1)})
		role := meta.Voter
		if b == 3 {
			role = meta.Learner
		}
		v.Replicas = append(v.Replicas, meta.Replica{Group: meta.MetaGroup, ID: storage.ReplicaID(b + 1), Node: node(b + 1), Role: role, State: meta.ReplicaWanted})
	}
	now := time.Now().UnixNano()
	off := now + int64(2*time.Second)
	for _, x := range []struct {
		walls map[identity.NodeID]int64
		want  []identity.NodeID
	}{
		{map[identity.NodeID]int64{node(1): now, node(2): now + int64(time.Second)/2, node(3): now, node(4): now}, nil},
		{map[identity.NodeID]int64{node(1): off, node(2): now, node(3): now, node(4): now}, []identity.NodeID{node(1)}},
		{map[identity.NodeID]int64{node(1): now, node(2): now, node(3): now, node(4): off}, []identity.NodeID{node(4)}},
		{map[identity.NodeID]int64{node(1): now, node(2): now, node(4): off}, []identity.NodeID{node(4)}}, // two of three voters agree
		{map[identity.NodeID]int64{node(1): now, node(2): off}, nil},
	} {
		var got []identity.NodeID
		for _, n := range v.Nodes {
			if isClockSkewed(n.ID, v, func(n identity.NodeID) (int64, bool) { wall, ok := x.walls[n]; return wall, ok }) {
				got = append(got, n.ID)
			}
		}
		if !slices.Equal(got, x.want) {
			t.Errorf("%v: %v, want %v", x.walls, got, x.want)
		}
	}
}

func TestOldReportOfAFullDiskIsIgnored(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memoryNetwork) {
		full := n.node(2).among(2)
		full.cfg.Headroom = func() int64 { return DiskFull }
		f := n.node(1).in(testNode(1, ""), testNode(2, full.open().Addresses().Peer)).open()
		f.meet(full)
		f.transport.Connect(nodeID(2))
		pass(time.Second)
		testkit.Equal(t, "while it reports", f.unhealthyNodes(f.current()), []identity.NodeID{{2}})
		full.Stop(t.Context())
		pass(30 * time.Second)
		testkit.Equal(t, "long after its last report", f.unhealthyNodes(f.current()), nil)
	})
}

func TestNodeThatWasSilentIsUnsteadyWhileAZoneIsPreferred(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memoryNetwork) {
		other := n.node(2).among(3).open()
		f := n.node(1).in(testNode(1, ""), testNode(2, other.Addresses().Peer), testNode(3, n.newAddress().String())).open()
		f.reconcile()
		afterASecond := func() []identity.NodeID {
			f.unsteadyNodes(f.current())
			pass(time.Second)
			return f.unsteadyNodes(f.current())
		}
		testkit.Equal(t, "without settings", len(afterASecond()), 0)
		prefer := f.current().PutZones(meta.ZoneSettings{Preferred: []string{"a"}})
		f.apply(&prefer)
		testkit.Equal(t, "with a preference", afterASecond(), []identity.NodeID{{3}})
	})
}
