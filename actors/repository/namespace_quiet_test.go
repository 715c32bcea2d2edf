package repository

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/testkit"
)

func TestMetricsSkipOnlyQuietNamespaces(t *testing.T) {
	const n = 1000
	rep := newReplica(t, Options{})
	rep.next(together(clusterSettings(1, nil), setGroupIn(namespace.Default, n+1, nil)))
	for id := namespace.ID(1); id <= n; id++ {
		rep.next(together(setNamespaceOf(id, 1, Limits{}), setGroupIn(id, GroupID(id), func(g *GroupConfig) { g.Paused = id == 3 })))
	}
	rep.next(publishOf(namespace.ID(5).Qualify("r"), packet("x")))
	check := func(what string) {
		t.Helper()
		var groups []GroupID
		rep.m.Demands(func(g *GroupConfig, _ [Priorities]uint64, _ bool) { groups = append(groups, g.ID) })
		testkit.Equal(t, what, answer(groups, len(rep.m.GroupTotals(Scope{All: true}))), answer([]GroupID{n + 1, 3, 5}, 3))
	}
	check("after entries")
	rep.restart()
	check("after a start")
	rep.m.state.Namespaces.MaxQueued = 0
	rep.m.state.PackIdleNamespaces()
	check("all packed")
	if allocations := testing.AllocsPerRun(1, func() { rep.m.Demands(func(*GroupConfig, [Priorities]uint64, bool) {}) }); allocations > n/10 {
		t.Errorf("%v allocations: quiet namespaces are decoded", allocations)
	}
}

func TestMaxFilteredTakersCountsOnlyFiltersThatCanOverlap(t *testing.T) {
	for _, id := range []namespace.ID{namespace.Default, nsA} {
		rep := newReplica(t, Options{})
		rep.next(together(clusterSettings(1, nil), setNamespaceOf(nsA, 1, Limits{})))
		next := GroupID(0)
		add := func(want int, filters ...Filter) {
			t.Helper()
			for _, f := range filters {
				next++
				rep.next(setGroupIn(id, next, func(g *GroupConfig) { g.Filter = f }))
			}
			rep.m.state.Namespaces.MaxQueued = int(next % 2) // with and without packing
			rep.m.state.PackIdleNamespaces()
			testkit.Equal(t, fmt.Sprint("bound after ", filters), rep.m.MaxFilteredTakers(), want)
		}
		var disjoint []Filter
		for i := range 20 {
			disjoint = append(disjoint, ofRepos(fmt.Sprint("team", i, "/*")))
		}
		add(0, Filter{})
		add(1, disjoint...)
		add(2, ofRepos("team1/x"))
		add(3, ofRepos("team*"))
		add(4, ofRepos("!other/*"))
		add(5, ofKinds("a"), ofKinds("b"))
		add(6, ofKinds("a"))
		testkit.Equal(t, "takers", rep.m.CountFilteredTakers([]byte(id.Qualify("team1/x")), []byte("a")), 6)
	}
}
