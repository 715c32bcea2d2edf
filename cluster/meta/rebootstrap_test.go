package meta

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

// records returns the runner's stored records.
func (r *commandRunner) records() (out []Record) {
	for k, v := range r.stored {
		out = append(out, Record{Key: []byte(k), Value: v})
	}
	return out
}

// refounded returns a runner on the output of Rebootstrap.
func refounded(t *testing.T, old *commandRunner, how RebootstrapOptions) (*commandRunner, RebootstrapResult) {
	t.Helper()
	made, err := Rebootstrap(old.records(), how)
	testkit.NoError(t, err)
	next := newRunner(t)
	next.forged = true
	v := &View{Cluster: made.Cluster}
	for i, x := range made.Records {
		if i > 0 && string(made.Records[i-1].Key) >= string(x.Key) {
			t.Errorf("record %x is not behind %x", x.Key, made.Records[i-1].Key)
		}
		next.stored[string(x.Key)] = x.Value
		var err error
		switch x.Key[2] {
		case tableNode:
			var n Node
			n, err = parseNode(x.Key, x.Value)
			v.Nodes = append(v.Nodes, n)
		case tableGroup:
			var g ConsumerGroup
			g, err = parseGroup(x.Key, x.Value)
			v.Groups = append(v.Groups, g)
		case tableNamespace:
			var n Namespace
			n, err = parseNamespace(x.Key, x.Value)
			v.Namespaces = append(v.Namespaces, n)
		case tableOperation:
			var o Operation
			o, err = parseOperation(x.Key, x.Value)
			v.Operations = append(v.Operations, o)
		case tableProducer:
			next.epochs[string(x.Key[3:])], err = parseNumber(x.Key, x.Value)
		}
		testkit.NoError(t, err)
	}
	v.indexNames()
	next.view = v
	return next, made
}

// A partition may not have applied a group's deletion yet. That group must not return, or take the place of a newer one of its name.
func TestRefoundKeepsDeletedGroupsDeleted(t *testing.T) {
	r := newRunner(t)
	r.must(initCommand())
	deleted, replaced := r.must(&EnsureGroup{"deleted", nil}).Group, r.must(&EnsureGroup{"replaced", nil}).Group
	r.must(&DropGroup{ID: deleted.ID})
	r.must(&DropGroup{ID: replaced.ID})
	newer := ConsumerGroup{ID: r.view.Cluster.NextGroup, Name: "replaced", Version: 1}
	next, _ := refounded(t, r, RebootstrapOptions{Node: r.view.Nodes[0], Groups: []ConsumerGroup{deleted, replaced, newer}})
	testkit.Prints(t, "deleted", "true true false", next.view.GroupDeleted(deleted.ID), next.view.GroupDeleted(replaced.ID), next.view.GroupDeleted(newer.ID))
}

// Epochs, replica ids and group ids that were assigned after the records were copied are not
// assigned again, and removed nodes cannot rejoin.
func TestRefoundNeverGivesOutAgain(t *testing.T) {
	r := newRunner(t)
	r.must(initCommand())
	r.must(&JoinNode{node(2, 1, 1)})
	r.must(&OpenProducer{"ci"})
	r.must(&EnsureGroup{"known", nil})
	self := r.view.Nodes[0]
	if self.ID == (identity.NodeID{2}) {
		self = r.view.Nodes[1]
	}
	lost := ConsumerGroup{ID: r.view.Cluster.NextGroup, Name: "lost", Version: 1, Settings: []byte("s")}
	same, made := refounded(t, r, RebootstrapOptions{Node: self, Applied: 1 << 40, NowMs: 7, Groups: []ConsumerGroup{lost, r.view.Groups[0]}, Why: "recovered"})
	if made.Cluster.ID != r.view.Cluster.ID || len(made.Removed) != 1 || len(made.Replicas) != int(made.Cluster.Partitions)+1 {
		t.Errorf("made: %+v", made)
	}
	for _, id := range made.Replicas {
		if id < r.view.Cluster.NextReplica+replicaIDGap {
			t.Errorf("replica %d, %d was the next", id, r.view.Cluster.NextReplica)
		}
	}
	if len(same.view.Groups) != 2 || len(same.view.Operations) != len(r.view.Operations)+1 {
		t.Errorf("groups %+v, operations %+v", same.view.Groups, same.view.Operations)
	}
	if g := same.must(&EnsureGroup{"new", nil}).Group; g.ID <= lost.ID+1 {
		t.Errorf("a new group has id %d", g.ID)
	}
	known, unknown := same.must(&OpenProducer{"ci"}).Epoch, same.must(&OpenProducer{"lost"}).Epoch
	if known <= epochGap || unknown <= epochGap {
		t.Errorf("epochs %d, %d", known, unknown)
	}
	if n := same.view.Cluster.Producers; n != r.view.Cluster.Producers+1 {
		t.Errorf("%d producers", n)
	}
	if err := same.apply(&StartNode{node(2, 2, 2)}).Err; err == nil {
		t.Error("a node that was given up came back")
	}
	other, made := refounded(t, same, RebootstrapOptions{Cluster: ClusterID{9}, Node: self, Applied: 1 << 41, NowMs: 8})
	if made.Cluster.ID != (ClusterID{9}) || len(other.view.Nodes) != 1 || len(other.view.Operations) != 0 {
		t.Errorf("another cluster: %+v", other.view)
	}
}

func TestRebootstrapRefusesUnusableInput(t *testing.T) {
	old, self := grown(t).records(), node(1, 1, 1)
	fails := func(old []Record, n Node, want error) bool {
		out, err := Rebootstrap(old, RebootstrapOptions{Cluster: ClusterID{2}, Node: n})
		return errors.Is(err, want) && out.Records == nil
	}
	testkit.Prints(t, "no cluster", "true", fails(nil, self, ErrInvalid))
	testkit.Prints(t, "an invalid node", "true", fails(old, Node{}, ErrInvalid))
	testkit.Prints(t, "a short key", "true", fails(append(old, Record{Key: []byte{0xff, 0xff}}), self, errMalformed))
	testkit.Prints(t, "a damaged producer", "true", fails(append(old, Record{producerKey("p"), []byte{1}}), self, storage.ErrCorrupt))
}

func TestRebootstrapGivesEveryGroupToOneActiveNode(t *testing.T) {
	r, self := grown(t), node(2, 7, 7)
	r.must(&OpenProducer{"p"})
	for id, want := range map[ClusterID]string{{}: "09 [a c] [removed 50 active 50 removed 50]", {8}: "08 [] [active 50]"} {
		out, err := Rebootstrap(r.records(), RebootstrapOptions{Cluster: id, Node: self, NowMs: 50})
		s := memoryStore(t)
		putRecords(t, s, out.Records...)
		testkit.NoError(t, errors.Join(err, s.Installed()))
		v := s.View()
		var removed []string
		for _, n := range out.Removed {
			removed = append(removed, n.Name)
		}
		slices.Sort(removed)
		var states []any
		for _, n := range v.Nodes {
			states = append(states, n.State, n.ChangedMs)
		}
		testkit.Prints(t, "cluster, removed, nodes", want, v.Cluster.ID.String()[:2], removed, states)
		n, _ := v.Node(self.ID)
		epoch, _ := s.producerEpoch("p")
		testkit.Prints(t, "joined, level, epoch, groups", "50 2 4294967297 5 true", n.JoinedMs, v.Cluster.FeatureLevel, epoch, len(out.Replicas), v.Cluster == out.Cluster)
		for i, id := range out.Replicas {
			g, generation := storage.RaftGroupID(i), r.view.Cluster.Generation+1
			testkit.Prints(t, "replicas, placement", fmt.Sprint([]Replica{{id, g, self.ID, Voter, true, ReplicaWanted}}, Placement{g, generation, 0, generation, true, ids(id), nil, nil}), v.RaftGroupReplicas(g), v.Placements[g])
			testkit.Prints(t, "replica ids below the next one", fmt.Sprint(len(out.Replicas)-i), v.Cluster.NextReplica-id)
		}
	}
}
