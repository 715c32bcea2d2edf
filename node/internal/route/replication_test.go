package route

import (
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/internal/testkit/fakeraft"
	"github.com/waystation/waystation/storage"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// replication is the fake raft layer of the test nodes. It also signals its state changes.
type replication struct {
	*fakeraft.Raft
	mu      sync.Mutex
	nodes   []*testNode
	changed chan struct{} // closed when a leader changes

	reading [3]sync.RWMutex // by node: locked while its payloads cannot be read
}

// gatedProposer passes one node's proposals to the fake raft layer.
type gatedProposer struct {
	*fakeraft.Node
	reading *sync.RWMutex
}

// ReadAt implements actors.Proposer.
func (p gatedProposer) ReadAt(g storage.RaftGroupID, index uint64, off, n int, dst []byte) ([]byte, error) {
	p.reading.RLock()
	defer p.reading.RUnlock()
	return p.Node.ReadAt(g, index, off, n, dst)
}

func raftGroup(p repository.PartitionID) storage.RaftGroupID { return storage.RaftGroupID(p) + 1 }

// hold pauses or resumes applying a partition's proposals.
func (w *replication) hold(p repository.PartitionID, held bool) { w.Hold(raftGroup(p), held) }

// lead makes a node the leader of a partition, or leaves it without one for -1. The former leader's
// proposals stay in the log, but are no longer awaited.
func (w *replication) lead(p repository.PartitionID, to int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.Resign(raftGroup(p))
	if to >= 0 {
		w.Node(to).Lead(raftGroup(p))
	}
	w.tell()
}

// tell announces a change. The caller holds w.mu.
func (w *replication) tell() {
	close(w.changed)
	w.changed = make(chan struct{})
}

// clusterView is the cluster as one node sees it.
type clusterView struct {
	w  *replication
	at int
}

// Leader implements Cluster.
func (s *clusterView) Leader(p repository.PartitionID) (Leader, bool) {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	at, term, ok := s.w.Leader(raftGroup(p))
	if !ok {
		return Leader{}, false
	}
	return Leader{Node: nodeName(at), Term: term, Local: at == s.at}, true
}

// Self implements Cluster.
func (s *clusterView) Self() Node {
	return Node{ID: nodeName(s.at), GRPCAddr: "public-" + nodeName(s.at) + ":1"}
}

// Nodes implements Cluster.
func (s *clusterView) Nodes() (list []Node) {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	for _, n := range s.w.nodes {
		if n.at != s.at && !n.gone {
			list = append(list, Node{ID: nodeName(n.at), PeerAddr: n.addr, GRPCAddr: "public-" + nodeName(n.at) + ":1"})
		}
	}
	return list
}

// Changed implements Cluster.
func (s *clusterView) Changed() <-chan struct{} {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	return s.w.changed
}

// OnlyCopyDamaged implements Cluster.
func (s *clusterView) OnlyCopyDamaged(repository.PartitionID) bool { return false }

// FeatureLevel implements Cluster.

func nodeName(at int) string { return string(rune('a' + at)) }

// groupRegistry has the consumer groups that all nodes share.
type groupRegistry struct {
	w      *replication
	mu     sync.Mutex
	byName map[string]repository.GroupConfig
}

// Layout implements Cluster.
func (s *clusterView) Layout() partition.Layout { return partition.Layout{Initial: testPartitions} }
