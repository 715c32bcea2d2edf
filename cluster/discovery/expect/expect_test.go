package expect

import (
	"errors"
	"testing"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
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
		"not a member":             {[]input{from(0, Propose, proposalFor(0, 2, 3))}, "[]"},
		"a waiting maker":          {[]input{see, asked}, "[]"},
		"no promise after a join":  {[]input{made(own.Cluster), asked}, "[]"},
		"no asking after a join":   {[]input{see, made(own.Cluster), tick}, "[]"},
		"joins the promised":       {[]input{asked, made(own.Cluster, other.Cluster)}, "[join]"},
		"another was made":         {[]input{asked, made(own.Cluster), tick}, "[apart]"},
		"two were made":            {[]input{made(own.Cluster, other.Cluster), asked}, "[apart]"},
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
		equal(t, name, c.want, got)
	}
}
