package meta

import (
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/memstore"
)

func node(n byte, boot, life uint64) Node {
	return Node{
		ID: identity.NodeID{n}, Name: string(rune('a' + n - 1)), Boot: boot, Life: life, Features: Features{Min: 1, Max: 2},
	}
}

func initCommand() *Init {
	return &Init{
		Cluster: ClusterID{9}, Name: "dev", Partitions: 4, HashSeed: 77, FeatureLevel: 1, Node: node(1, 1, 11),
	}
}

// commandRunner applies commands to an initially empty view, and keeps the producers in a map.
type commandRunner struct {
	t      *testing.T
	view   *View
	epochs map[string]uint64
	nowMs  int64
	stored map[string][]byte
	forged bool // the test changed the view directly, without records
}

func newRunner(t *testing.T) *commandRunner {
	return &commandRunner{t: t, view: &View{}, epochs: map[string]uint64{}, stored: map[string][]byte{}}
}

func (r *commandRunner) apply(c Command) Result {
	r.t.Helper()
	r.nowMs++
	before := r.view
	look := len(before.Nodes)+len(before.Operations) < 100 || r.nowMs%100 == 0
	if look {
		before = clone(before)
	}
	out, err := Apply(r.view, c, ApplyContext{TimeMs: r.nowMs}, func(name string) (uint64, error) { return r.epochs[name], nil })
	testkit.NoError(r.t, err)
	if look && !reflect.DeepEqual(before, r.view) {
		r.t.Fatal("the old view was changed")
	}
	if out.Result.Err != nil && (len(out.Records) > 0 || out.View != r.view) {
		r.t.Fatalf("a refusal changed the state: %v", out.Result.Err)
	}
	if p, ok := c.(*OpenProducer); ok && out.Result.Err == nil {
		r.epochs[p.Name] = out.Result.Epoch
	}
	r.view = out.View
	r.store(out.Records)
	return out.Result
}

// clone copies a view with all of its slices.
func clone(v *View) *View {
	next := *v
	next.Nodes, next.Replicas, next.Placements = slices.Clone(v.Nodes), slices.Clone(v.Replicas), slices.Clone(v.Placements)
	next.Groups, next.Operations = slices.Clone(v.Groups), slices.Clone(v.Operations)
	next.Namespaces = slices.Clone(v.Namespaces)
	next.Access.List = slices.Clone(v.Access.List)
	for i, r := range next.Access.List {
		next.Access.List[i] = new(*r)
	}
	next.groupsByName, next.namespacesByName = slices.Clone(v.groupsByName), slices.Clone(v.namespacesByName)
	return &next
}

// store keeps the records, and checks that they match the view.
func (r *commandRunner) store(records []Record) {
	r.t.Helper()
	for _, rec := range records {
		if rec.Value == nil {
			delete(r.stored, string(rec.Key))
			continue
		}
		r.stored[string(rec.Key)] = rec.Value
	}
	if r.forged || len(r.stored) > 200 && r.nowMs%100 != 0 {
		return
	}
	kv := memstore.New()
	defer func() { _ = kv.Close() }()
	state := storage.NewState(kv, slog.New(slog.DiscardHandler))
	b := state.NewBatch()
	for k, v := range r.stored {
		b.Set([]byte(k), v)
	}
	testkit.NoError(r.t, b.Commit())
	got, err := readView(state)
	testkit.NoError(r.t, err)
	if !reflect.DeepEqual(normal(got), normal(r.view)) {
		r.t.Fatalf("read back\n%.2000v\nwant\n%.2000v", fmt.Sprint(got), fmt.Sprint(r.view))
	}
}

// normal makes empty slices nil.
func normal(v *View) *View {
	v = clone(v)
	for _, empty := range []func(){
		func() { v.Nodes = orNil(v.Nodes) }, func() { v.Replicas = orNil(v.Replicas) },
		func() { v.Placements = orNil(v.Placements) }, func() { v.Groups = orNil(v.Groups) },
		func() { v.Operations = orNil(v.Operations) },
	} {
		empty()
	}
	for i := range v.Groups {
		v.Groups[i].Settings = orNil(v.Groups[i].Settings)
	}
	for i := range v.Placements {
		v.Placements[i].Voters = orNil(v.Placements[i].Voters)
	}
	return v
}

func orNil[T any](s []T) []T {
	if len(s) == 0 {
		return nil
	}
	return s
}

func (r *commandRunner) must(c Command) Result {
	r.t.Helper()
	res := r.apply(c)
	if res.Err != nil {
		r.t.Fatal(res.Err)
	}
	return res
}

func TestInit(t *testing.T) {
	r := newRunner(t)
	if err := r.apply(&StartNode{node(1, 1, 1)}).Err; !errors.Is(err, ErrNotCreated) {
		t.Fatalf("before init: %v", err)
	}
	r.must(initCommand())
	r.must(initCommand()) // the outcome of the first was unknown
	if id, ok := r.view.ReplicaOn(MetaGroup, identity.NodeID{1}); !ok || id != FirstReplica {
		t.Fatalf("meta's replica: %d", id)
	}
	seen := map[uint64]bool{}
	for p := range uint16(4) {
		id, ok := r.view.ReplicaOn(RaftGroupOf(p), identity.NodeID{1})
		if !ok || seen[uint64(id)] {
			t.Fatalf("partition %d: replica %d", p, id)
		}
		seen[uint64(id)] = true
	}
	if r.view.Cluster.NextReplica != 6 || len(r.view.Replicas) != 5 {
		t.Fatalf("%+v", r.view)
	}
	other := initCommand()
	other.Cluster = ClusterID{8}
	if err := r.apply(other).Err; !errors.Is(err, ErrAlreadyCreated) {
		t.Fatalf("second cluster: %v", err)
	}
}

func TestBootCounterRefusesCopies(t *testing.T) {
	r := newRunner(t)
	r.must(initCommand())
	for _, s := range []struct {
		name string
		node Node
		want error
	}{
		{"the same start again", node(1, 1, 11), nil},
		{"next start", node(1, 2, 12), nil},
		{"a copy that started at the same time", node(1, 2, 99), ErrCopy},
		{"a copy with a lower life", node(1, 2, 5), ErrCopy},
		{"rolled back", node(1, 1, 13), ErrCopy},
		{"the first life, late", node(1, 1, 11), ErrCopy},
		{"a gap: starts that never reached meta", node(1, 9, 14), nil},
		{"no member", node(2, 1, 15), ErrNoNode},
	} {
		if err := r.apply(&StartNode{s.node}).Err; !errors.Is(err, s.want) {
			t.Errorf("%s: %v, want %v", s.name, err, s.want)
		}
	}
	if n, ok := r.view.Node(identity.NodeID{1}); !ok || n.Boot != 9 {
		t.Errorf("recorded %+v", n)
	}
}

func TestProducersAndGroups(t *testing.T) {
	r := newRunner(t)
	r.must(initCommand())
	for want := uint64(1); want <= 3; want++ {
		if got := r.must(&OpenProducer{"ci"}).Epoch; got != want {
			t.Fatalf("epoch %d, want %d", got, want)
		}
	}
	if got := r.must(&OpenProducer{"other"}).Epoch; got != 1 || r.view.Cluster.Producers != 2 {
		t.Fatalf("epoch %d, %d producers", got, r.view.Cluster.Producers)
	}
	a := r.must(&EnsureGroup{"ci", []byte("one")}).Group
	b := r.must(&EnsureGroup{"ci", []byte("two")}).Group
	c := r.must(&EnsureGroup{"review", nil}).Group
	if a.ID != 1 || !reflect.DeepEqual(a, b) || string(b.Settings) != "one" || c.ID != 2 || a.Version != 1 {
		t.Fatalf("%+v %+v %+v", a, b, c)
	}
}

// A deleted group's id is never reused, but its name may be.
func TestGroupIsDeleted(t *testing.T) {
	r := newRunner(t)
	r.must(initCommand())
	a := r.must(&EnsureGroup{"a", nil}).Group
	b := r.must(&EnsureGroup{"b", nil}).Group
	if err := r.apply(&DropGroup{b.ID + 1}).Err; !errors.Is(err, ErrNoGroup) {
		t.Errorf("a group that there never was: %v", err)
	}
	for range 2 { // a retry changes nothing
		r.must(&DropGroup{b.ID})
	}
	if _, ok := r.view.Group("b"); ok || !r.view.GroupDeleted(b.ID) || r.view.GroupDeleted(a.ID) || r.view.GroupDeleted(b.ID+1) {
		t.Errorf("groups %+v", r.view.Groups)
	}
	again := r.must(&EnsureGroup{"b", nil}).Group
	r.must(&DropGroup{b.ID}) // late
	if g, ok := r.view.Group("b"); !ok || g.ID != again.ID || again.ID <= b.ID {
		t.Errorf("the name made %+v after %+v", again, b)
	}
}

func TestGroupSettings(t *testing.T) {
	r := newRunner(t)
	r.must(initCommand())
	made := r.must(&SetGroup{"ci", 0, []byte("one")}).Group
	for _, c := range []struct {
		set  *SetGroup
		want error
	}{
		{&SetGroup{"ci", 0, []byte("one")}, nil}, // proposed again
		{&SetGroup{"ci", 0, []byte("two")}, ErrGroupExists},
		{&SetGroup{"cd", 1, []byte("two")}, ErrNoGroup},
		{&SetGroup{"ci", 2, []byte("two")}, ErrGroupChanged},
		{&SetGroup{"ci", 1, []byte("two")}, nil},
		{&SetGroup{"ci", 1, []byte("two")}, nil}, // proposed again
		{&SetGroup{"ci", 1, []byte("three")}, ErrGroupChanged},
		{&SetGroup{"ci", 2, []byte("three")}, nil},
	} {
		if err := r.apply(c.set).Err; !errors.Is(err, c.want) || (err == nil) != (c.want == nil) {
			t.Errorf("%+v: %v, want %v", c.set, err, c.want)
		}
	}
	g, _ := r.view.Group("ci")
	if g.ID != made.ID || g.Version != 3 || string(g.Settings) != "three" || len(r.view.Groups) != 1 {
		t.Errorf("group %+v of %+v", g, r.view.Groups)
	}
	if e := r.must(&EnsureGroup{"ci", nil}).Group; e.Version != 3 {
		t.Errorf("ensured %+v", e)
	}
}

func TestLimits(t *testing.T) {
	r := newRunner(t)
	r.must(initCommand())
	for i := range MaxGroups {
		r.must(&EnsureGroup{strings.Repeat("g", 1+i%100) + string(rune('a'+i%26)) + string(rune(0x100+i)), nil})
	}
	if err := r.apply(&EnsureGroup{"one too many", nil}).Err; !errors.Is(err, ErrTooMany) {
		t.Errorf("groups: %v", err)
	}
	full := *r.view
	full.Cluster.Producers = MaxProducers
	r.view, r.forged = &full, true
	r.epochs["old"] = 5
	if err := r.apply(&OpenProducer{"new"}).Err; !errors.Is(err, ErrTooMany) {
		t.Errorf("producers: %v", err)
	}
	if got := r.must(&OpenProducer{"old"}).Epoch; got != 6 {
		t.Errorf("known producer: %d", got)
	}
	long := strings.Repeat("x", 300)
	for name, c := range map[string]Command{
		"no cluster id": &Init{Name: "x", Partitions: 1, FeatureLevel: 1, Node: node(1, 1, 1)}, "no name": &Init{Cluster: ClusterID{1}, Partitions: 1, FeatureLevel: 1, Node: node(1, 1, 1)},
		"no partitions": &Init{Cluster: ClusterID{1}, Name: "x", FeatureLevel: 1, Node: node(1, 1, 1)},
		"partitions":    &Init{Cluster: ClusterID{1}, Name: "x", Partitions: MaxPartitions + 1, FeatureLevel: 1, Node: node(1, 1, 1)},
		"no level":      &Init{Cluster: ClusterID{1}, Name: "x", Partitions: 1, Node: node(1, 1, 1)},
		"no node":       &StartNode{Node{Name: "a", Boot: 1}}, "no boot": &StartNode{node(1, 0, 1)},
		"no node name": &JoinNode{Node{ID: identity.NodeID{1}, Boot: 1}}, "node name": &StartNode{Node{ID: identity.NodeID{1}, Name: long, Boot: 1}},
		"zone":        &JoinNode{Node{ID: identity.NodeID{2}, Name: "b", Boot: 1, Zone: long}},
		"version":     &JoinNode{Node{ID: identity.NodeID{2}, Name: "b", Boot: 1, Version: long}},
		"address":     &JoinNode{Node{ID: identity.NodeID{2}, Name: "b", Boot: 1, Addresses: Addresses{Gossip: long}}},
		"levels":      &JoinNode{Node{ID: identity.NodeID{2}, Name: "b", Boot: 1, Features: Features{2, 1}}},
		"no producer": &OpenProducer{}, "producer": &OpenProducer{long}, "no group": &EnsureGroup{}, "group": &EnsureGroup{long, nil},
		"set no group": &SetGroup{}, "set settings": &SetGroup{"g", 1, make([]byte, maxSettings+1)},
		"settings": &EnsureGroup{"g", make([]byte, maxSettings+1)}, "state": &SetNodeState{identity.NodeID{1}, NodeJoining},
		"reason": &SetMap{Generation: 1, Why: long}, "broken reason": &ReplaceReplica{1, 2, long},
		"empty report": &ReportRaftGroup{Group: 1, Version: 1, Term: 1},
		"unsorted":     &ReportRaftGroup{Group: 1, Version: 1, Term: 1, Voters: []storage.ReplicaID{2, 1}},
	} {
		if err := r.apply(c).Err; err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestFeatureLevelWaitsForEveryMember(t *testing.T) {
	for state, want := range map[NodeState]error{NodeJoining: ErrFeature, NodeActive: ErrFeature, NodeDraining: ErrFeature, NodeRemoved: nil} {
		v := &View{Nodes: []Node{{State: NodeActive, Features: Features{1, 3}}, {State: state, Features: Features{1, 2}}}}
		testkit.Prints(t, state.String(), "true", errors.Is((&RaiseFeature{3}).apply(v, ApplyContext{}).Result.Err, want))
	}
	testkit.Prints(t, "this build supports the first level and the newest", "true true", Supported().Has(feature.First), Supported().Has(feature.Newest))
	testkit.Prints(t, "it supports no level 0", "false", Supported().Has(0))
}
