package expect

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
)

// The model has nodes 1 to k, each of which expects three. A sent message may be delivered at any
// time, any number of times, or never. A node may see any gossip view that contains itself. It may
// crash before its promise is durable, between that and sending, or before it has created the
// cluster. Every state that is reachable with a few crashes is visited once.

type modelNode struct {
	e       *Machine
	record  *Proposal // durable
	joined  meta.ClusterID
	pending *Proposal // told to create this cluster, and has not yet
}

type clusterModel struct {
	nodes   []modelNode
	net     map[string]Message // every message ever sent
	made    []meta.ClusterID
	crashes int
}

const expected = 3

func nodeID(i int) identity.NodeID { return identity.NodeID{byte(i + 1)} }

func newModel(k, crashes int) *clusterModel {
	m := &clusterModel{nodes: make([]modelNode, k), net: map[string]Message{}, crashes: crashes}
	for i := range m.nodes {
		m.nodes[i].e = New(nodeID(i), expected, nil)
	}
	return m
}

func (m *clusterModel) clone() *clusterModel {
	c := &clusterModel{nodes: slices.Clone(m.nodes), net: maps.Clone(m.net), made: slices.Clone(m.made), crashes: m.crashes}
	for i := range c.nodes {
		e := *c.nodes[i].e
		e.promisesFrom = maps.Clone(e.promisesFrom)
		c.nodes[i].e = &e
	}
	return c
}

// crashPoint is where a node crashes while it executes effects.
type crashPoint int

const (
	whole crashPoint = iota
	beforeRecord
	afterRecord
	beforeMake
)

func (m *clusterModel) carryOut(i int, out Effects, f crashPoint) {
	n := &m.nodes[i]
	if f == beforeRecord {
		m.crash(i)
		return
	}
	if out.SavePromise != nil {
		n.record = out.SavePromise
	}
	if f == afterRecord {
		m.crash(i)
		return
	}
	for _, msg := range out.Send {
		m.net[string(msg.Encode())] = msg
	}
	if out.Create != nil {
		n.pending = out.Create
	}
	if f == beforeMake {
		m.crash(i)
		return
	}
	if n.pending != nil {
		n.joined, n.pending = n.pending.Cluster, nil
		if !slices.Contains(m.made, n.joined) {
			m.made = append(m.made, n.joined)
		}
	}
	if !out.Join.IsZero() {
		n.joined = out.Join
	}
}

func (m *clusterModel) crash(i int) {
	m.crashes--
	n := &m.nodes[i]
	n.pending = nil
	n.e = New(nodeID(i), expected, n.record)
}

// key is equal for equivalent states.
func (m *clusterModel) key() string {
	var b bytes.Buffer
	for i := range m.nodes {
		n := &m.nodes[i]
		writeProposal(&b, n.record)
		writeProposal(&b, n.e.proposed)
		for j := range m.nodes {
			b.WriteByte(map[bool]byte{true: 1}[n.e.promisesFrom[nodeID(j)]])
		}
		b.WriteByte(map[bool]byte{true: 1}[n.e.err != nil])
		b.WriteByte(map[bool]byte{true: 1}[n.e.decided])
		b.Write(n.joined[:4])
	}
	for _, k := range slices.Sorted(maps.Keys(m.net)) {
		b.WriteString(k)
	}
	for _, c := range m.made {
		b.Write(c[:4])
	}
	return string(binary.BigEndian.AppendUint16(b.Bytes(), uint16(m.crashes)))
}

func writeProposal(b *bytes.Buffer, p *Proposal) {
	if p == nil {
		b.WriteByte(0)
		return
	}
	b.WriteByte(1)
	for _, n := range p.Members {
		b.WriteByte(n[0])
	}
}

// views returns the gossip views that node i may see: any set of candidates of the expected size
// that contains it, all candidates, or a view with the created clusters.
func (m *clusterModel) views(i int) []View {
	var all []identity.NodeID
	for j := range m.nodes {
		all = append(all, nodeID(j))
	}
	out := []View{{Candidates: all}}
	for skip := range all {
		if skip == i || len(all) == expected {
			continue
		}
		rest := slices.Clone(all)
		out = append(out, View{Candidates: slices.Delete(rest, skip, skip+1)})
	}
	if len(m.made) > 0 {
		out = append(out, View{Candidates: all, Existing: m.made})
	}
	return out
}

// next lists every state that may follow.
func (m *clusterModel) next(visit func(*clusterModel, string)) {
	for i := range m.nodes {
		if !m.nodes[i].joined.IsZero() {
			continue // a node with a cluster no longer asks or answers
		}
		var inputs []func(*Machine) Effects
		for _, v := range m.views(i) {
			inputs = append(inputs, func(e *Machine) Effects { return e.Observe(v) })
		}
		inputs = append(inputs, (*Machine).Tick)
		for _, msg := range m.net {
			if msg.To == nodeID(i) {
				inputs = append(inputs, func(e *Machine) Effects { return e.Step(msg) })
			}
		}
		for _, input := range inputs {
			for _, f := range []crashPoint{whole, beforeRecord, afterRecord, beforeMake} {
				if f != whole && m.crashes == 0 {
					continue
				}
				c := m.clone()
				c.carryOut(i, input(c.nodes[i].e), f)
				visit(c, fmt.Sprintf("node %d, fault %d", i+1, f))
			}
		}
	}
}

// explore visits every reachable state, and returns how many there are.
func explore(t *testing.T, first *clusterModel, check func(*clusterModel) error) int {
	t.Helper()
	seen := map[string]bool{first.key(): true}
	queue := []*clusterModel{first}
	for count := 0; len(queue) > 0; count++ {
		m := queue[0]
		queue = queue[1:]
		if err := check(m); err != nil {
			t.Fatalf("state %d: %v\n%s", count, err, m.describe())
		}
		m.next(func(c *clusterModel, _ string) {
			if k := c.key(); !seen[k] {
				seen[k] = true
				queue = append(queue, c)
			}
		})
	}
	return len(seen)
}

func (m *clusterModel) describe() string {
	var b strings.Builder
	for i, n := range m.nodes {
		fmt.Fprintf(&b, "node %d: record %v current %v got %v err %v joined %v\n", i+1, n.record, n.e.proposed, n.e.promisesFrom, n.e.err, n.joined)
	}
	return b.String()
}

// oneCluster checks the invariant: never two clusters, and no cluster without all promises.
func oneCluster(m *clusterModel) error {
	if len(m.made) > 1 {
		return errors.New("two clusters were made")
	}
	for _, c := range m.made {
		promised := 0
		for _, n := range m.nodes {
			if n.record != nil && n.record.Cluster == c {
				promised++
			}
		}
		if promised != expected {
			return fmt.Errorf("made with %d promises", promised)
		}
	}
	for i, n := range m.nodes {
		if n.record != nil && !n.record.hasMember(nodeID(i)) {
			return fmt.Errorf("node %d promised without being named", i+1)
		}
	}
	return nil
}

// finish runs the network without faults, and returns an error unless every node ends in the
// cluster.
func (m *clusterModel) finish() error {
	c := m.clone()
	c.crashes = 0
	for range 20 {
		for i := range c.nodes {
			if !c.nodes[i].joined.IsZero() {
				continue
			}
			views := c.views(i)
			c.carryOut(i, c.nodes[i].e.Observe(views[len(views)-1]), whole)
			c.carryOut(i, c.nodes[i].e.Tick(), whole)
			for _, k := range slices.Sorted(maps.Keys(c.net)) {
				if msg := c.net[k]; msg.To == nodeID(i) && c.nodes[i].joined.IsZero() {
					c.carryOut(i, c.nodes[i].e.Step(msg), whole)
				}
			}
		}
	}
	for i, n := range c.nodes {
		if n.e.err != nil {
			return fmt.Errorf("node %d gave up: %w", i+1, n.e.err)
		}
		if n.joined.IsZero() {
			return fmt.Errorf("node %d has no cluster: %s", i+1, n.e.Status())
		}
	}
	return nil
}

// Three nodes agree on one cluster after any sequence of crashes and lost messages.
func TestThreeAlwaysAgree(t *testing.T) {
	states := explore(t, newModel(3, 4), func(m *clusterModel) error {
		return errors.Join(oneCluster(m), m.finish())
	})
	if states < 100 {
		t.Fatalf("only %d states: the model does not move", states)
	}
	t.Log(states, "states")
}

// Four nodes expect three, and each sees any three or all four, so there can be two founders. They
// may create no cluster, but never two.
func TestFourNeverMakeTwo(t *testing.T) {
	made, stuck, crashes := 0, 0, 1
	if testing.Short() {
		crashes = 0
	}
	states := explore(t, newModel(4, crashes), func(m *clusterModel) error {
		made += len(m.made)
		for _, n := range m.nodes {
			if n.e.err != nil {
				stuck++
				if !errors.Is(n.e.err, ErrConflictingPromises) || !strings.Contains(n.e.err.Error(), "--join") {
					return n.e.err
				}
				break
			}
		}
		return oneCluster(m)
	})
	if made == 0 || stuck == 0 {
		t.Fatalf("%d states, made in %d, apart in %d: the model does not come to it", states, made, stuck)
	}
	t.Log(states, "states")
}

// The exploration must notice a node that promises twice.
func TestModelFindsASecondPromise(t *testing.T) {
	found := false
	m := newModel(4, 0)
	seen, queue := map[string]bool{m.key(): true}, []*clusterModel{m}
	for len(queue) > 0 && !found {
		m := queue[0]
		queue = queue[1:]
		m.next(func(c *clusterModel, _ string) {
			for i := range c.nodes {
				c.nodes[i].e.promised = nil // a promise that is forgotten
			}
			found = found || oneCluster(c) != nil
			if k := c.key(); !seen[k] {
				seen[k] = true
				queue = append(queue, c)
			}
		})
	}
	if !found {
		t.Fatal("nothing was noticed")
	}
}

func TestExpectOneMakesAtOnce(t *testing.T) {
	self := nodeID(0)
	out := New(self, 1, nil).Observe(View{Candidates: []identity.NodeID{self}})
	if out.Create == nil || out.SavePromise == nil || !out.Create.Equal(ProposalOf([]identity.NodeID{self})) {
		t.Fatalf("%+v", out)
	}
}

func TestExpectStatus(t *testing.T) {
	three := []identity.NodeID{nodeID(0), nodeID(1), nodeID(2)}
	p := ProposalOf(three)
	e := New(nodeID(0), 3, nil)
	want := func(text string) {
		t.Helper()
		if !strings.Contains(e.Status(), text) {
			t.Errorf("%q, want %q in it", e.Status(), text)
		}
	}
	e.Observe(View{Candidates: three[:2]})
	want("2 of 3")
	e.Observe(View{Candidates: append(slices.Clone(three), nodeID(3))})
	want("stop the extra nodes")
	e.Observe(View{Candidates: three})
	want("waiting for the promise of [" + nodeID(1).String() + " " + nodeID(2).String() + "]")
	e = New(nodeID(1), 3, &p)
	want("waiting until node " + nodeID(0).String())
	if out := e.Observe(View{Existing: []meta.ClusterID{{9}}}); !errors.Is(out.Err, ErrConflictingPromises) {
		t.Errorf("another cluster than the promised one: %+v", out)
	}
	want("apart")
	if out := New(nodeID(1), 3, nil).Observe(View{Existing: []meta.ClusterID{{9}}}); out.Join != (meta.ClusterID{9}) {
		t.Errorf("a late node does not join: %+v", out)
	}
	if out := New(nodeID(1), 3, nil).Observe(View{Existing: []meta.ClusterID{{9}, {8}}}); out.Err != nil || out.Join.IsZero() {
		t.Errorf("two clusters: %+v", out)
	}
}
