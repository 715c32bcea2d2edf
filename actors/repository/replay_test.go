package repository

import (
	"fmt"
	"slices"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
)

// replay applies a cluster's log to a new replica. Each entry must report every failed read, and
// must leave a consistent state that agrees with the replica's memory.
func replay(t *testing.T, c *testCluster) {
	t.Helper()
	rep := newReplica(t, Options{})
	for i, data := range c.log {
		index, what := uint64(i+1), fmt.Sprint("entry ", i+1)
		failEachRead(t, what, rep, func(m *Machine) error { return m.Apply(index, 1, data, &Effects{}) })
		rep.apply(index, data)
		checkMemory(t, what, rep)
		checkCacheCosts(t, rep.m)
		checkState(t, rep)
	}
}

// checkMemory compares a Machine's memory with a new Machine loaded from the same state.
func checkMemory(t testing.TB, what string, rep *testReplica) {
	t.Helper()
	m, started := rep.m, testkit.Must(New(3, rep.state, Options{CachedRepositories: 8}))
	describe := func(m *Machine) []any {
		list := answer(m.state.Cfg, m.state.Applied, m.appendStats(nil), m.state.Fences, len(m.state.GroupSlots), describeNamespaces(m))
		for _, g := range slices.Concat(slices.Collect(m.state.GroupsSetAfter(0)), m.state.DeletedGroups) {
			list = append(list, g.Append(nil))
		}
		return list
	}
	testkit.Equal(t, what+": the partition", describe(m), describe(started))
	for r := m.state.Repos.Clock.Next; r != &m.state.Repos.Clock; r = r.Next {
		stored := testkit.Must(started.state.LoadRepo([]byte(r.ID)))
		testkit.Equal(t, what+": repository "+r.ID, r.Append(nil), stored.Append(nil))
		for _, x := range r.Lanes {
			if g := started.state.Group(x.Group); g != nil && !x.Lane.Unstored {
				name := fmt.Sprint(what, ": lane ", r.ID, " of group ", x.Group)
				testkit.Equal(t, name, x.Lane.Append(nil), testkit.Must(started.state.CachedLane(g, stored)).Append(nil))
				checkRunCaches(t, name, g, x.Lane, testkit.Must(started.Packets([]byte(r.ID), 0, 999, nil)))
			}
		}
	}
}

// checkRunCaches checks that a lane's run caches hold exactly the waiting packets of their ranges.
func checkRunCaches(t testing.TB, what string, g *state.Group, l *state.Lane, retained []RetainedPacket) {
	t.Helper()
	for priority, w := range l.RunCaches {
		if w == nil || l.Gaps[priority] > 0 { // a lane with gaps does not read its cache
			continue
		}
		var got, want []RetainedPacket
		for _, p := range retained {
			if p.Priority == Priority(priority) && p.Seq > l.Cursors[priority] && (w.Complete || p.Seq <= w.To) {
				want = append(want, p)
			}
		}
		for _, x := range w.Runs {
			beforeStart := x.Index <= g.StartIndex || x.AcceptedMs < g.Cfg.StartMs // it stays until the next settlement
			testkit.Equal(t, what+": a cached run has waiting packets", x.Last() > l.Cursors[priority] || beforeStart, true)
			for i := x.IndexAbove(l.Cursors[priority]); i < len(x.Packets); i++ {
				got = append(got, RetainedPacket{Seq: x.Packets[i].Seq, Priority: Priority(priority), Ref: x.Ref(i), AcceptedMs: x.AcceptedMs})
			}
		}
		testkit.Equal(t, what+": cached packets", got, want)
	}
}

// Whatever an entry changes only in memory is lost at a restart, and the replicas then differ.
func TestRareCommandsStoreAllThatTheyChange(t *testing.T) {
	for _, level := range []uint64{under(legacy.BlocksStay), feature.Newest} {
		rep := newReplica(t, Options{})
		for i, data := range eventfulLog(t, level).log {
			rep.apply(uint64(i+1), data)
			checkMemory(t, fmt.Sprint("level ", level, ", entry ", i+1), rep)
			checkCacheCosts(t, rep.m)
		}
	}
}
