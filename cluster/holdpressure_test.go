package cluster_test

import (
	"errors"
	"sync"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

// The log kept for a snapshot in progress approaches its limit as entries arrive, and the leader
// reports that until the snapshot is installed. The snapshot reads the log, so nothing is truncated
// until then.
func TestStrainOfASnapshot(t *testing.T) {
	c := newTestCluster(t, smallLogs, func(cfg *cluster.Config) { cfg.HoldBytes = 16 << 10 }).growToThree()
	c.propose(500)
	disk := c.close(3).(*crashableFS)
	c.truncatePast(3)
	k, _ := c.leader()
	if s := c.nodes[k].engine.LogHoldPressure(0); s != 0 {
		t.Errorf("strain %v without a snapshot", s)
	}
	going, stalled := make(chan struct{}), make(chan struct{})
	goOn, stall := sync.OnceFunc(func() { close(going) }), sync.OnceFunc(func() { close(stalled) })
	t.Cleanup(goOn)
	n := openStores(t, disk, append(c.changes, func(cfg *cluster.Config) {
		cfg.Transport = memTransport{c.mesh, 3}
		cfg.State = &hookedStateStore{cfg.State.(*storage.State), func(moment string) {
			if moment == "before the staging" {
				stall()
				<-going
			}
		}}
	})...)
	c.nodes[3] = n
	n.toys[0] = newToy(0, n.state)
	testkit.NoError(t, n.engine.AddGroup(0, 33, n.toys[0]))
	c.mesh.attach(3, n.engine)
	n.engine.Start()
	<-stalled
	strain := func() (most float64) {
		for _, n := range c.nodes {
			most = max(most, n.engine.LogHoldPressure(0))
		}
		return most
	}
	eventually(t, "a strain", func() bool { c.propose(1000); return strain() > 0.5 })
	first := c.nodes[k].engine.Status(0).First
	for range 200 { // twice what logs may hold
		c.propose(1000)
	}
	if now, _ := c.leader(); now != k || strain() < 1 {
		t.Fatalf("node %d leads, was %d; strain %v", now, k, strain())
	}
	if s := c.nodes[k].engine.Status(0); s.First != first {
		t.Errorf("the log is cut from %d to %d under the snapshot", first, s.First)
	}
	goOn()
	eventually(t, "no strain any more", func() bool { return strain() == 0 })
	c.agree()
}

// A follower on a full disk acknowledges nothing and does not disturb the others. It catches up
// once it has space.
func TestFullFollower(t *testing.T) {
	var full sync.Map // node → true
	c := newTestCluster(t, func(cfg *cluster.Config) {
		cfg.Room = cluster.FullWhile(func() bool { _, ok := full.Load(cfg.Log); return ok })
	}).growToThree()
	c.propose(1)
	k, _ := c.leader()
	follower := c.nodes[k%3+1]
	full.Store(follower.log, true)
	for range 20 {
		c.propose(100)
	}
	have, last := follower.engine.Status(0).Last, c.nodes[k].engine.Status(0).Last
	if have > last-15 { // entries already in transit may have arrived
		t.Errorf("the follower has %d of %d entries", have, last)
	}
	if l, _ := c.leader(); l != k {
		t.Errorf("node %d leads, was %d", l, k)
	}
	full.Delete(follower.log)
	eventually(t, "the follower to catch up", func() bool { return follower.engine.Status(0).Last >= last })
	c.agree()
}

// A leader that is elected while the other disks are full cannot commit its first entry, although its heartbeats are answered.
func TestReadFailsAtALeaderThatCannotCommit(t *testing.T) {
	var full sync.Map // node → true
	c := newTestCluster(t, func(cfg *cluster.Config) {
		cfg.Room = cluster.FullWhile(func() bool { _, ok := full.Load(cfg.Log); return ok })
	}).growToThree()
	c.propose(1)
	c.agree()
	k, _ := c.leader()
	next := k%3 + 1
	full.Store(c.nodes[k].log, true)
	full.Store(c.nodes[next%3+1].log, true)
	eventually(t, "the node with room to be elected", func() bool {
		for _, n := range c.nodes {
			_ = n.engine.TransferLeader(0, c.ids[next]) // only the leader accepts this
		}
		return c.nodes[next].engine.Status(0).Leader == c.ids[next]
	})
	if r := c.nodes[next].readIndex(0); !errors.Is(r.err, cluster.ErrNotLeader) {
		t.Errorf("read: %v", r.err)
	}
	full.Clear()
	eventually(t, "a read", func() bool { k, _ := c.leader(); return c.nodes[k].readIndex(0).err == nil })
}

// Reports of lost messages are accepted at any time and for any replica.
func TestUnreachable(t *testing.T) {
	var gate cluster.Gate
	gate.ReportUnreachable(0, 22)
	c := newTestCluster(t).growToThree()
	c.propose(1)
	for k, n := range c.nodes {
		if k == 1 {
			gate.Open(n.engine)
			gate.ReportUnreachable(0, 22)
		}
		for _, id := range []storage.ReplicaID{11, 22, 33, 99} {
			n.engine.ReportUnreachable(0, id)
			n.engine.ReportUnreachable(7, id)
		}
		n.engine.Receive(0, []*pb.Message{})
	}
	for range 10 {
		c.propose(10)
	}
	c.agree()
}
