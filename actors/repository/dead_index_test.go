package repository

import (
	"testing"

	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/testkit"
)

func TestDeadLetterCountsDecodeNoNamespace(t *testing.T) {
	const n = 200
	rep, want := newReplica(t, Options{}), map[string]uint64{}
	rep.next(clusterSettings(1, nil))
	for id := namespace.ID(1); id <= n; id++ {
		g, repo := GroupID(id), id.Qualify("r")
		rep.next(together(setNamespaceOf(id, 1, Limits{}), setGroupIn(id, g, nil), backfillOf(g, 9)))
		for range id % 3 {
			rep.next(publishOf(repo, packet("x")))
			x := rep.next(grantOf(g, repo, 1)).Grants[0]
			rep.next(settleOf(Settle{Group: g, Repo: []byte(repo), Token: x.Token, Kind: SettleDead, Failed: x.Packets[0].Seq}))
			want[rep.m.state.Group(g).Cfg.Name]++
		}
	}
	got := map[string]uint64{}
	count := func() { clear(got); rep.m.AddDeadLetterCounts(got) }
	check := func(what string) {
		t.Helper()
		count()
		testkit.Equal(t, what, got, want)
	}
	check("after entries")
	rep.restart()
	check("after a start")

	for g := GroupID(1); g <= 2; g++ {
		delete(want, rep.m.state.Group(g).Cfg.Name)
	}
	want[rep.m.state.Group(5).Cfg.Name]--
	rep.next(together(dropOf(1), dropNamespaceOf(2), func(e *EntryBuilder) { e.AddDeadLetters(DeadDiscard, &DeadFilter{Group: 5}, 1) }))
	check("after deletions")

	rep.m.state.Namespaces.MaxQueued = 0
	rep.m.state.PackIdleNamespaces()
	check("all packed")
	if allocations := testing.AllocsPerRun(1, count); allocations > n/10 {
		t.Errorf("%v allocations: namespaces are decoded", allocations)
	}
}
