package expect

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/testkit"
)

func proposalFor(members ...int) Proposal {
	var ids []identity.NodeID
	for _, i := range members {
		ids = append(ids, nodeID(i))
	}
	return ProposalOf(ids)
}

// Node 1 of three gets each sequence of inputs. The last input's effects are compared.
func TestEffectsOfInputs(t *testing.T) {
	type input = func(*Machine) Effects
	own, earlier, other := proposalFor(1, 2, 3), proposalFor(1, 2, 4), proposalFor(0, 1, 2)
	from := func(i int, k Kind, p Proposal) input {
		return func(m *Machine) Effects { return m.Step(Message{Kind: k, From: nodeID(i), To: nodeID(1), Proposal: p}) }
	}
	made := func(ids ...meta.ClusterID) input {
		return func(m *Machine) Effects { return m.Observe(View{Existing: ids}) }
	}
	see := func(m *Machine) Effects { return m.Observe(View{Candidates: own.Members}) }
	tick, asked := (*Machine).Tick, from(0, Propose, other)
	for name, c := range map[string]struct {
		inputs []input
		want   string
	}{
		"asks only the missing":    {[]input{see, from(2, Promise, own), see, tick}, "[propose 3]"},
		"promise to another list":  {[]input{see, from(2, Promise, earlier), tick}, "[propose 2 propose 3]"},
		"makes":                    {[]input{see, from(2, Promise, own), from(3, Promise, own)}, "[record make]"},
		"makes once":               {[]input{see, from(2, Promise, own), from(3, Promise, own), from(3, Promise, own)}, "[]"},
		"promises again":           {[]input{asked, asked}, "[promise 0]"},
		"promises once":            {[]input{asked, from(0, Propose, proposalFor(0, 1, 3))}, "[promised 0]"},
		"no maker after a promise": {[]input{asked, see}, "[]"},
		"not from the maker":       {[]input{from(2, Propose, other)}, "[]"},
		"another size":             {[]input{from(0, Propose, proposalFor(0, 1))}, "[]"},
		"a larger size":            {[]input{from(0, Propose, proposalFor(0, 1, 2, 3))}, "[]"},
		"promised to more nodes":   {[]input{see, from(2, AlreadyPromised, proposalFor(0, 1, 2, 3))}, "[apart]"},
		"the third is another":     {[]input{made(own.Cluster, own.Cluster, other.Cluster)}, "[join]"},
		"keeps its own promise":    {[]input{see, from(2, Promise, own), from(3, Promise, own), asked}, "[promised 0]"},
		"not a member":             {[]input{from(0, Propose, proposalFor(0, 2, 3))}, "[]"},
		"a waiting maker":          {[]input{see, asked}, "[]"},
		"no promise after a join":  {[]input{made(own.Cluster), asked}, "[]"},
		"no asking after a join":   {[]input{see, made(own.Cluster), tick}, "[]"},
		"joins the promised":       {[]input{asked, made(own.Cluster, other.Cluster)}, "[join]"},
		"another was made":         {[]input{asked, made(own.Cluster), tick}, "[apart]"},
		"takes up its old list":    {[]input{see, from(2, AlreadyPromised, earlier)}, "[propose 4]"},
		"yields":                   {[]input{see, from(2, AlreadyPromised, other), asked}, "[record promise 0]"},
		"cannot yield":             {[]input{see, from(3, Promise, own), from(2, AlreadyPromised, other)}, "[apart]"},
		"left out":                 {[]input{see, from(2, AlreadyPromised, proposalFor(2, 3, 4))}, "[apart]"},
		"late answer":              {[]input{see, from(3, Promise, own), from(2, AlreadyPromised, own)}, "[]"},
	} {
		m, out := New(nodeID(1), 3, nil), Effects{}
		for _, in := range c.inputs {
			out = in(m)
		}
		var got []any
		for i, is := range []bool{out.SavePromise != nil, out.Create != nil, !out.Join.IsZero(), errors.Is(out.Err, ErrConflictingPromises)} {
			if is {
				got = append(got, []string{"record", "make", "join", "apart"}[i])
			}
		}
		for _, s := range out.Send {
			got = append(got, []string{"", "propose", "promise", "promised"}[s.Kind], s.To[0]-1)
		}
		testkit.Prints(t, name, c.want, got)
	}
}

// toNode1 is a message from node i.
func toNode1(i int, k Kind, p Proposal) Message {
	return Message{Kind: k, From: nodeID(i), To: nodeID(1), Proposal: p}
}

// founderOf returns node 1 after it has asked the other members of p.
func founderOf(p Proposal) *Machine {
	m := New(nodeID(1), len(p.Members), nil)
	m.Observe(View{Candidates: p.Members})
	return m
}

func TestStrayMessagesChangeNothing(t *testing.T) {
	own, other := proposalFor(1, 2, 3), proposalFor(0, 1, 2)
	fresh := func() *Machine { return New(nodeID(1), 3, nil) }
	founder := func() *Machine { return founderOf(own) }
	for name, c := range map[string]struct {
		start   func() *Machine
		message Message
	}{
		"for another node":             {fresh, Message{Kind: Propose, From: nodeID(0), To: nodeID(2), Proposal: other}},
		"from this node":               {fresh, toNode1(1, Propose, own)},
		"with a wrong cluster id":      {fresh, toNode1(0, Propose, Proposal{own.Cluster, other.Members})},
		"a promise without a request":  {fresh, toNode1(2, Promise, own)},
		"a refusal without a request":  {fresh, toNode1(2, AlreadyPromised, other)},
		"a promise of a stranger":      {founder, toNode1(4, Promise, own)},
		"a refusal for other nodes":    {founder, toNode1(3, AlreadyPromised, other)},
		"a message of an unknown kind": {founder, toNode1(2, 9, own)},
	} {
		m := c.start()
		testkit.Prints(t, name, "true true", reflect.DeepEqual(m.Step(c.message), Effects{}), reflect.DeepEqual(m, c.start()))
	}
}

func TestOnlyTheFirstOfExactlyTheExpectedNodesProposes(t *testing.T) {
	for name, members := range map[string][]identity.NodeID{
		"too few": proposalFor(1, 2).Members, "too many": proposalFor(1, 2, 3, 4).Members, "without this node": proposalFor(2, 3, 4).Members,
		"not the first": proposalFor(0, 1, 2).Members, "a node twice": {nodeID(1), nodeID(2), nodeID(2)},
	} {
		m := New(nodeID(1), 3, nil)
		testkit.Prints(t, name, "[] []", m.Observe(View{Candidates: members}).Send, m.Tick().Send)
	}
}

func TestFailureIsPermanent(t *testing.T) {
	own, other := proposalFor(1, 2, 3), proposalFor(0, 1, 2)
	for name, refusal := range map[string]Proposal{"without this node": proposalFor(2, 3, 4), "of another size": proposalFor(1, 2), "after its own promise": other} {
		m := founderOf(own)
		if refusal.Equal(other) {
			m = New(nodeID(1), 3, &own)
		}
		for i, out := range []Effects{
			m.Step(toNode1(2, AlreadyPromised, refusal)), m.Tick(), m.Observe(View{Existing: []meta.ClusterID{own.Cluster}}), m.Step(Message{}),
			m.Step(toNode1(2, Promise, own)), m.Step(toNode1(3, Promise, own)), m.Step(toNode1(2, Propose, other)), m.Step(toNode1(0, Propose, other)),
		} {
			testkit.Prints(t, fmt.Sprint(name, ", input ", i), "true true true true", errors.Is(out.Err, ErrConflictingPromises), out.Create == nil, out.SavePromise == nil, out.Join.IsZero())
		}
		testkit.Prints(t, name+": status", "true", strings.HasPrefix(m.Status(), "nodes bootstrapped apart: node "+nodeID(2).String()))
	}
}

func TestFailedNodeStillConfirmsItsPromise(t *testing.T) {
	p := proposalFor(0, 1, 2)
	m := New(nodeID(1), 3, &p)
	m.Observe(View{Existing: []meta.ClusterID{{1}}})
	out := m.Step(toNode1(0, Propose, p))
	testkit.Prints(t, "reply, failure", fmt.Sprint([]Message{{Promise, nodeID(1), nodeID(0), p}}, true), out.Send, errors.Is(out.Err, ErrConflictingPromises))
}

func TestRestartedFounderCreatesThePromisedClusterOnce(t *testing.T) {
	p := proposalFor(1, 2)
	m := New(nodeID(1), 2, &p)
	testkit.Prints(t, "request", fmt.Sprint([]Message{{Propose, nodeID(1), nodeID(2), p}}), m.Tick().Send)
	testkit.Prints(t, "creates without a second record", "true", reflect.DeepEqual(m.Step(toNode1(2, Promise, p)), Effects{Create: &p}))
	testkit.Prints(t, "afterwards", "true", reflect.DeepEqual([]Effects{m.Tick(), m.Observe(View{Existing: []meta.ClusterID{p.Cluster}})}, make([]Effects, 2)))
}
