package repository

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/testkit"
)

const manyNamespaces = 10_000

// replicaWithNamespaces returns a replica with n namespaces. Each has an active group with its own
// number, and a packet.
func replicaWithNamespaces(t testing.TB, n namespace.ID) *testReplica {
	rep := newReplica(t, Options{CachedRepositories: 1})
	rep.next(clusterSettings(1, nil))
	for first := namespace.ID(1); first <= n; first += 100 {
		rep.next(func(e *EntryBuilder) {
			for id := first; id <= min(first+99, n); id++ {
				setNamespaceOf(id, 1, Limits{RetentionMs: day})(e)
				setGroupIn(id, GroupID(id), func(g *GroupConfig) { g.Name, g.Start = id.Qualify("deployments"), StartLatest })(e)
			}
		})
		rep.next(func(e *EntryBuilder) {
			for id := first; id <= min(first+99, n); id++ {
				publishOf(id.Qualify("r"), packet("x"))(e)
			}
		})
	}
	return rep
}

func (r *testReplica) next(build func(*EntryBuilder)) *Results {
	return r.apply(r.m.Applied()+1, entry(1_700_000_000_000, build))
}

// machineBytes returns the live memory of a replica's Machine, and drops the Machine.
func (r *testReplica) machineBytes() uint64 {
	var with, without runtime.MemStats
	r.lesson = nil
	runtime.GC()
	runtime.ReadMemStats(&with)
	r.m = nil
	runtime.GC()
	runtime.ReadMemStats(&without)
	runtime.KeepAlive(r)
	return with.HeapAlloc - min(without.HeapAlloc, with.HeapAlloc)
}

func TestIdleNamespacesStayPackedAndCostEntriesNothing(t *testing.T) {
	const n = 2000
	rep := replicaWithNamespaces(t, n)
	check := func(what string) {
		t.Helper()
		if expanded := len(rep.m.state.Namespaces.Expanded); expanded > rep.m.state.Namespaces.MaxQueued+1 {
			t.Errorf("%s: %d namespaces are expanded", what, expanded)
		}
	}
	check("after entries")
	rep.restart()
	check("after a start")
	for g := GroupID(1); g <= n; g++ {
		testkit.Equal(t, "lane", testkit.Must(rep.m.Lane(g, []byte(namespace.ID(g).Qualify("r")))).Waiting, true)
	}
	check("after queries")

	m := rep.m
	m.state.Namespaces.MaxQueued = 0
	m.state.PackIdleNamespaces()
	waiting := uint64(0)
	m.Depths(func(_ *GroupConfig, w [Priorities]uint64, _ uint64) { waiting += w[PriorityNormal] })
	testkit.Equal(t, "waiting, active groups", answer(waiting, m.ActiveGroups()), answer(uint64(n), 1))
	m.state.Namespaces.MaxQueued = n
	testkit.Equal(t, "tick", answer(testkit.Must(m.MaintenanceDue(m.LogTime())).Any(), m.PendingBackfills(), m.DormancyCandidates(MaxActiveGroups)), answer(false, []GroupID(nil), []GroupID(nil)))
	repo := nsA.Qualify("r")
	rep.next(together(
		publishOf(repo, packet("y")), grantOf(1, repo, 1), settleOf(Settle{Group: 1, Repo: []byte(repo), Token: Token(m.Applied() + 1), Through: 1}),
		expireOf(9), sweepOf(9), housekeepOf(9), removeOf(9),
	))
	testkit.Equal(t, "namespaces that a tick and an entry have visited", len(m.state.Namespaces.Expanded), 1)
}

// Six partitions may take 15 MiB for ten thousand namespaces.
func TestMemoryOfManyNamespaces(t *testing.T) {
	if testing.Short() {
		t.Skip("creates ten thousand namespaces")
	}
	if bytes := replicaWithNamespaces(t, manyNamespaces).machineBytes(); bytes > 15<<20/6 {
		t.Errorf("%d bytes for each namespace with its group", bytes/manyNamespaces)
	}
}

func BenchmarkNamespaces(b *testing.B) {
	for _, n := range []namespace.ID{1, manyNamespaces} {
		rep := replicaWithNamespaces(b, n)
		b.Run(fmt.Sprint("tick/", n), func(b *testing.B) {
			for b.Loop() {
				testkit.Must(rep.m.MaintenanceDue(rep.m.LogTime()))
				rep.m.PendingBackfills()
				rep.m.DormancyCandidates(MaxActiveGroups)
			}
		})
		b.Run(fmt.Sprint("entry/", n), func(b *testing.B) {
			for b.Loop() {
				rep.next(grantOf(1, nsA.Qualify("none"), 1))
			}
		})
		b.Run(fmt.Sprint("group/", n), func(b *testing.B) { // in turn, so that most are expanded first
			for g := GroupID(0); b.Loop(); g++ {
				rep.m.GroupByID(g%GroupID(n) + 1)
			}
		})
		b.Run(fmt.Sprint("start/", n), func(b *testing.B) {
			for b.Loop() {
				rep.restart()
			}
			b.ReportMetric(float64(rep.machineBytes())/float64(n), "live-B/namespace")
		})
	}
}
