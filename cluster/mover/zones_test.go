package mover

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

func setZones(in *Input, z meta.ZoneSettings) {
	p := in.View.PutZones(z)
	in.View.Access.List = []*meta.AccessRecord{{Name: p.Name, Data: p.Data}}
}

// The leader is replica 1, in zone "c". The placement map prefers replica 2, in zone "a". Replica 3 is in zone "b".
func TestLeadershipGoesToTheBestZone(t *testing.T) {
	a, b := []identity.NodeID{{2}}, []identity.NodeID{{3}}
	both, drainC := slices.Concat(a, b), meta.ZoneSettings{Preferred: []string{"a", "b"}, Drained: []string{"c"}}
	for name, c := range map[string]struct {
		change      func(*Input)
		plan, leave string
	}{
		"all is well":            {func(*Input) {}, "transfer 2", "transfer 2"},
		"a is lost":              {func(in *Input) { in.Avoid = a }, "transfer 3", "transfer 3"},
		"a is behind":            {func(in *Input) { in.Progress[0].Match = 1 }, "transfer 3", "transfer 3"},
		"a has only just come":   {func(in *Input) { in.Unsteady = a }, "transfer 3", "transfer 3"},
		"both are unsteady":      {func(in *Input) { in.Unsteady = both }, "wait 0", "transfer 2"},
		"and c is drained":       {func(in *Input) { in.Unsteady = both; setZones(in, drainC) }, "transfer 2", "transfer 2"},
		"only c can lead":        {func(in *Input) { in.Avoid = both; setZones(in, drainC) }, "none 0", "none 0"},
		"b is drained":           {func(in *Input) { in.Avoid = a; setZones(in, meta.ZoneSettings{Drained: []string{"b"}}) }, "none 0", "transfer 3"},
		"b is catching up":       {func(in *Input) { in.Avoid, in.Progress[1].CatchingUp = a, true }, "none 0", "transfer 3"},
		"no settings, no wait":   {func(in *Input) { in.Unsteady, in.View.Access.List = a, nil }, "transfer 2", "transfer 2"},
		"no settings, a is lost": {func(in *Input) { in.Avoid, in.View.Access.List = a, nil }, "none 0", "transfer 3"},
		// Plan must not transfer the leadership to zone "a", because a node with an older build would follow the map
		// and transfer the leadership back.
		"an older build's map": {func(in *Input) { in.View.Replicas[0].Leader, in.View.Replicas[1].Leader = true, false }, "none 0", "transfer 2"},
	} {
		for want, step := range map[*string]func(*Mover, Input) Step{&c.plan: (*Mover).Plan, &c.leave: (*Mover).Leave} {
			m, in := afterASecond(replicas(1, 2, 3), 1, 2, 3)
			in.View.Nodes[0].Zone, in.View.Nodes[1].Zone, in.View.Nodes[2].Zone = "c", "a", "b"
			in.View.Replicas[1].Leader = true
			setZones(in, meta.ZoneSettings{Preferred: []string{"a", "b"}})
			c.change(in)
			s := step(m, *in)
			testkit.Prints(t, name, *want, s.Kind, s.To)
		}
	}
}

// Replica 2 is in the preferred zone, but replica 4 is replacing it. The leader must not transfer to replica 2, which would only transfer back.
func TestLeadershipDoesNotReturnToALeavingVoter(t *testing.T) {
	m, in := afterASecond(replicas(1, 2, 3), 1, 3, 4)
	in.View.Nodes[1].Zone, in.Conf.Learners = "a", replicas(4)
	setZones(in, meta.ZoneSettings{Preferred: []string{"a"}})
	for i := range in.Progress {
		in.Progress[i].NeedsSnapshot = in.Progress[i].Replica == 4
	}
	testkit.Prints(t, "step", "wait", m.Plan(*in).Kind)
}

func TestNodeIsSteadyTwentySecondsAfterItsLastLapse(t *testing.T) {
	var l Lapses
	ms := func(n int) time.Duration { return time.Duration(n) * time.Millisecond }
	for _, x := range []struct {
		atMs, silentMs, roundTripMs int
		unsteady                    bool
	}{
		{0, -1, 0, false}, // this node has just started
		{1000, -1, 0, true},
		{20_900, 0, 0, true},
		{21_000, 500, 0, false},
		{22_000, 1200, 150, false},
		{23_000, 1200, 20, true},
		{40_000, 1200, 20, true},
		{59_000, 0, 20, true},
		{60_000, 0, 20, false},
	} {
		got := l.Observe([]Contact{{SinceHeard: ms(x.silentMs), RoundTrip: ms(x.roundTripMs)}}, ms(x.atMs))
		testkit.Equal(t, fmt.Sprintf("unsteady at %d ms", x.atMs), len(got) > 0, x.unsteady)
	}
}

// The voters move among nine nodes in three zones, and the new replicas catch up in any order.
func TestEveryStepOfAMoveSurvivesAZone(t *testing.T) {
	zoneOf := func(id storage.ReplicaID) string { return fmt.Sprint(id % 3) }
	survives := func(voters []storage.ReplicaID) bool {
		inZone := map[string]int{}
		for _, id := range voters {
			inZone[zoneOf(id)]++
		}
		return len(voters)-max(inZone["0"], inZone["1"], inZone["2"]) > len(voters)/2
	}
	rng := rand.New(rand.NewPCG(1, 1))
	draw := func() (voters []storage.ReplicaID) {
		for !survives(voters) {
			voters = nil
			for _, i := range rng.Perm(9)[:3+2*rng.IntN(2)] {
				voters = insertSorted(voters, storage.ReplicaID(i+1))
			}
		}
		return voters
	}
	for range 500 {
		from, to := draw(), draw()
		m, in := New(DefaultConfig()), Input{View: &meta.View{}, Self: from[rng.IntN(3)], Term: 6, Commit: 100, Conf: replica.Conf{Voters: from}}
		for id := storage.ReplicaID(1); id <= 9; id++ {
			node := identity.NodeID{byte(id)}
			in.View.Nodes = append(in.View.Nodes, meta.Node{ID: node, State: meta.NodeActive, Zone: zoneOf(id)})
			r := meta.Replica{ID: id, Node: node, Role: meta.Learner, State: meta.ReplicaWanted}
			if slices.Contains(to, id) {
				r.Role = meta.Voter
			}
			in.View.Replicas, in.Progress = append(in.View.Replicas, r), append(in.Progress, replica.Progress{Replica: id, Active: true})
			if slices.Contains(from, id) {
				in.Progress[id-1].Match = 100
			} else {
				in.Conf.Learners = append(in.Conf.Learners, id)
			}
		}
		for round := 0; !slices.Equal(in.Conf.Voters, to); round++ {
			in.Now += time.Second
			in.Progress[rng.IntN(9)].Match, in.View.Placements = 100, []meta.Placement{{Term: in.Term}}
			s := m.Plan(in)
			m.Done(in.Term, Succeeded)
			switch s.Kind {
			case Change:
				in.Conf = left(testkit.Must(in.Conf.Next(s.Change)))
			case Transfer:
				in.Self, in.Term = s.To, in.Term+1
			}
			if !survives(in.Conf.Voters) || round > 500 {
				t.Fatalf("from %v to %v: voters %v in round %d", from, to, in.Conf.Voters, round)
			}
		}
	}
}
