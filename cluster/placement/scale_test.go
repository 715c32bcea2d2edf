package placement

import (
	"bytes"
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/storage"
)

var (
	nodesFlag      = flag.Int("nodes", 30, "TestLostZoneAtScale: nodes, in three zones")
	partitionsFlag = flag.Int("partitions", 64, "TestLostZoneAtScale: partitions")
)

// largeCluster returns a cluster whose groups are all on its first node. Nodes beyond meta.MaxNodes are added
// directly to the view, because meta would refuse them.
func largeCluster(t *testing.T, nodes, partitions int) *testCluster {
	w := newWorld(t, uint16(partitions), "b")
	for n := 2; n <= nodes; n++ {
		zone := string(rune('a' + n%3))
		if n <= meta.MaxNodes {
			w.join(n, zone)
			continue
		}
		x := w.member(n, zone)
		x.State, x.JoinedMs = meta.NodeActive, w.nowMs+int64(n)
		w.view.Nodes = append(w.view.Nodes, x)
	}
	slices.SortFunc(w.view.Nodes, func(a, b meta.Node) int { return bytes.Compare(a.ID[:], b.ID[:]) })
	return w
}

// A settling records the work needed to reach the target placement. In each round, one new map is applied and the
// changed groups report to meta.
type settling struct {
	rounds, leaders, replicas int
	// rescued is the round after which no partition has a replica on a lost node.
	rescued int
	next    []time.Duration
}

func (w *testCluster) measure(what string) (s settling) {
	for {
		w.settleMoving()
		before, began := w.view, time.Now()
		r := w.next()
		s.next = append(s.next, time.Since(began))
		if len(r.Groups) == 0 {
			break
		}
		w.apply(&meta.SetMap{Generation: before.Cluster.Generation, Groups: r.Groups})
		s.rounds++
		for _, x := range w.view.Replicas {
			old, existed := before.Replica(x.Group, x.ID)
			if !existed {
				s.replicas++
			}
			if x.Leader && !old.Leader {
				s.leaders++
			}
			if x.Group != meta.MetaGroup && old.State == meta.ReplicaWanted && slices.Contains(w.lost, x.Node) {
				s.rescued = s.rounds
			}
		}
	}
	slices.Sort(s.next)
	if testing.Verbose() {
		fmt.Printf("%-34s %6d %8d %8d %8d %10v %10v\n", what, s.rounds, s.rescued, s.leaders, s.replicas,
			s.next[len(s.next)/2].Round(10*time.Microsecond), s.next[len(s.next)-1].Round(10*time.Microsecond))
	}
	return s
}

// settleMoving completes the pending moves: each moving group reports, and all nodes except the lost ones delete their retired replicas.
func (w *testCluster) settleMoving() {
	w.term++
	for _, p := range w.view.Placements {
		if p.Moving() {
			w.report(p)
		}
	}
	for _, r := range w.view.Replicas {
		if !r.State.Runs() && !slices.Contains(w.lost, r.Node) {
			w.apply(&meta.ReplicaGone{Group: r.Group, Replica: r.ID})
		}
	}
}

// In TestLostZoneAtScale the preferred zone fails, its replicas are replaced, and the zone recovers. `make
// sim-placement` runs the test with 300 nodes and 1,024 partitions, and prints the measurements.
func TestLostZoneAtScale(t *testing.T) {
	w := largeCluster(t, *nodesFlag, *partitionsFlag)
	if testing.Verbose() {
		fmt.Printf("%d nodes, %d partitions\n%-34s %6s %8s %8s %8s %10s %10s\n", *nodesFlag, *partitionsFlag, "", "rounds", "rescued", "leaders", "replicas", "Next p50", "Next max")
	}
	w.in.MaxMoves = *partitionsFlag + 1
	w.measure("all nodes join, all moves at once")
	w.in.MaxMoves = DefaultMaxMoves
	w.measure("at rest")
	var home map[replicaLocation]bool
	var zoneA []identity.NodeID
	for _, n := range w.view.Nodes {
		if n.Zone == "a" {
			zoneA = append(zoneA, n.ID)
		}
	}
	for _, phase := range []struct {
		what         string
		change       func()
		leadIn       string
		mostReplicas int
	}{
		{"zones prefer a b", func() { w.setZones("a b", "") }, "a", *partitionsFlag / 2},
		{"zone a is down", func() { w.unfit, home = zoneA, places(w.view) }, "b", 0},
		{"zone a is replaced", func() { w.lost, w.unfit = zoneA, nil }, "b", *partitionsFlag * 3 / 2},
		{"zone a is back", func() { w.lost = nil }, "a", *partitionsFlag * 3 / 2},
	} {
		phase.change()
		if s := w.measure(phase.what); s.replicas > phase.mostReplicas {
			t.Errorf("%s: %d replicas moved, want at most %d", phase.what, s.replicas, phase.mostReplicas)
		}
		led := map[storage.RaftGroupID]bool{}
		for _, r := range w.view.Replicas {
			if r.Leader && w.zoneOf(r.Node) == phase.leadIn {
				led[r.Group] = true
			}
		}
		if len(led) != *partitionsFlag+1 {
			t.Errorf("%s: zone %s leads %d groups", phase.what, phase.leadIn, len(led))
		}
	}
	if now := places(w.view); common(home, now) != len(home) {
		t.Errorf("%d of %d replicas are back on their nodes", common(home, now), len(home))
	}
}
