package repository

import (
	"slices"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/testkit"
)

func keepFor(version, ms uint64) func(*EntryBuilder) {
	return func(e *EntryBuilder) {
		e.AddSetNamespace(&NamespaceConfig{Version: version, Limits: Limits{KeepMs: ms}})
	}
}

// dropDueKept runs the commands that MaintenanceDue asks for.
func (c *testCluster) dropDueKept() {
	for due := c.dueIn(0); due.DropKept; due = c.dueIn(0) {
		c.do(func(e *EntryBuilder) { e.AddDropKept(due.KeptIn, 10) })
	}
}

func TestKeepCountsFromTheLastSettlement(t *testing.T) {
	c := newCluster(t)
	c.do(together(selectionSettings(nil, Filter{}, Filter{}), keepFor(1, hour)))
	c.publishRun("r", 3)
	c.take(1, "r")
	c.now += minute
	c.complete(2, "r", 2)
	c.now += minute
	c.complete(2, "r", 1)
	c.replicas[0].restart()
	testkit.Equal(t, "due", answer(c.dueIn(hour-minute-1).DropKept, c.dueIn(hour-minute).DropKept), answer(false, true))
	c.now += hour - minute
	c.dropDueKept()
	testkit.Equal(t, "kept", c.retainedSeqs("r"), []Seq{3})
	c.do(keepFor(2, 0))
	c.dropDueKept()
	testkit.Equal(t, "without keep", answer(c.backlogs("r"), c.records(record.TableKept, record.TableKeptAge)), answer([]uint64{0}, []int{0, 0}))
}

func TestKeptPacketsEndSilently(t *testing.T) {
	c := newCluster(t)
	c.do(together(selectionSettings(nil, ofKinds("a")), setNamespaceOf(namespace.Default, 1, Limits{KeepMs: 30 * day, AllowUntaken: true})))
	short := kinded("a", "x")
	short.TTLMs = hour
	c.do(publishOf("r", kinded("a", "x"), kinded("b", "x"), short, kinded("a", "x")))
	c.take(1, "r")
	c.now += 7 * day
	res := c.do(together(expireOf(10), sweepOf(10)))
	testkit.Equal(t, "dead, stored", answer(len(res.NewDeadLetters), c.backlogs("r")), answer(0, []uint64{0}))
}

func TestDeletedNamespaceLeavesNoTakenOrKeptPacket(t *testing.T) {
	const id namespace.ID = 5
	c, repo, cfg := newCluster(t), id.Qualify("r"), DefaultGroupConfig(id.Qualify("g"))
	cfg.ID, cfg.Filter = 1, ofKinds("a")
	c.do(together(selectionSettings(nil), func(e *EntryBuilder) {
		e.AddSetNamespace(&NamespaceConfig{ID: id, Version: 1, Limits: Limits{KeepMs: hour}})
		e.AddSetGroup(&cfg)
	}))
	c.publishKinds(repo, "a", "a")
	c.complete(1, repo, 1)
	testkit.Equal(t, "records", c.records(record.TableTaken, record.TableKept, record.TableKeptAge), []int{1, 1, 1})
	c.do(func(e *EntryBuilder) { e.AddDropNamespace(id) })
	c.do(removeOf(1000))
	c.dropDueKept()
	testkit.Equal(t, "records", c.records(record.TableTaken, record.TableKept, record.TableKeptAge, record.TableRepo), []int{0, 0, 0, 0})
}

func backlogOf(packets, bytes uint64) func(*Config) {
	return func(c *Config) { c.BacklogPackets, c.BacklogBytes = packets, bytes }
}

func codesOf(res *Results) (codes []Code) {
	for _, x := range res.Publish {
		codes = append(codes, x.Code)
	}
	return codes
}

func TestFullBacklogEvictsUnclaimedPackets(t *testing.T) {
	c := newCluster(t)
	c.do(together(selectionSettings(backlogOf(3, 1<<20)), allowUntaken(1)))
	testkit.Equal(t, "without a group", codesOf(c.publishKinds("r", "a", "b", "b", "b")), []Code{OK, OK, OK, BacklogFull})
	c.do(filteredGroup(1, ofKinds("a")))
	testkit.Equal(t, "while a new group holds them", codesOf(c.publishKinds("r", "b")), []Code{BacklogFull})
	c.walkAll(10)
	testkit.Equal(t, "can evict", testkit.Must(c.first().CanEvict([]byte("r"))), true)
	res := c.publishKinds("r", "b", "b", "b", "b", "a", "a", "b")
	testkit.Equal(t, "results", answer(codesOf(res), res.Evicted), answer([]Code{OK, OK, OK, OK, OK, OK, BacklogFull}, 6))
	testkit.Equal(t, "stored", answer(c.retainedSeqs("r"), testkit.Must(c.first().CanEvict([]byte("r")))), answer([]Seq{1, 8, 9}, false))
	checkState(t, c.replicas[0])
}

func TestNothingIsEvictedInVain(t *testing.T) {
	c := newCluster(t)
	c.do(together(selectionSettings(backlogOf(100, 20), ofKinds("a")), allowUntaken(1)))
	c.publishKinds("r", "a", "b", "b") // six bytes each
	res := c.do(publishOf("r", kinded("a", "0123456789")))
	testkit.Equal(t, "too large", answer(codesOf(res), res.Evicted), answer([]Code{BacklogFull}, 0))
	res = c.do(publishOf("r", kinded("a", "012345678")))
	testkit.Equal(t, "fits exactly", answer(codesOf(res), res.Evicted), answer([]Code{OK}, 2))
}

// The search steps over a limited number of waiting packets per entry, and over each only once.
func TestEvictionContinuesItsSearch(t *testing.T) {
	const waiting = state.EvictionsPerEntry + 100
	c := newCluster(t)
	c.do(together(selectionSettings(backlogOf(waiting+1, 1<<30), ofKinds("a")), setNamespaceOf(namespace.Default, 1, Limits{KeepMs: hour, AllowUntaken: true})))
	c.publishKinds("r", append(slices.Repeat([]string{"a"}, waiting), "b")...)
	testkit.Equal(t, "first attempt", codesOf(c.publishKinds("r", "b")), []Code{BacklogFull})
	testkit.Equal(t, "second attempt", codesOf(c.publishKinds("r", "b")), []Code{OK})
	c.complete(1, "r", 1)
	testkit.Equal(t, "after a settlement", answer(codesOf(c.publishKinds("r", "b")), c.retainedSeqs("r")[0]), answer([]Code{OK}, Seq(2)))
}

// Between packets of another kind, each kept packet has a range of its own, and its deletion rewrites the run.
func TestDeletionOfKeptPacketsRewritesFewRuns(t *testing.T) {
	for _, batch := range []uint32{32, 1} {
		m := newMeter(t, entryShape{limit: 200}, together(selectionSettings(nil, ofKinds("a")), keepFor(1, hour)))
		m.do(publishOf("r", slices.Repeat([]*PublishPacket{kinded("b", "x"), kinded("a", "x")}, 1000)...))
		for range 192 / batch {
			x := m.do(grantOf(1, "r", batch)).Grants[0]
			m.do(settleOf(Settle{Group: 1, Repo: []byte("r"), Token: x.Token, Through: x.Packets[batch-1].Seq}))
			m.do(publishOf("other", kinded("a", "x")))
			m.take(1, "other", SettleDone)
		}
		m.now += hour
		m.reset()
		m.until(func(e *EntryBuilder, limit uint32) { e.AddDropKept(namespace.Default, limit) })
		packets, _ := m.m.Retained()
		if testkit.Equal(t, "stored", packets, 2000-192); m.most.bytes > 500_000 {
			t.Errorf("after batches of %d, one entry reads and writes %d bytes", batch, m.most.bytes)
		}
	}
}

func TestTickDoesNotVisitTheNamespacesWithKeptPackets(t *testing.T) {
	const n = 50
	c := namespacedCluster(t)
	for id := namespace.ID(1); id <= n; id++ {
		c.do(together(setNamespaceOf(id, 1, Limits{KeepMs: uint64(2*n-id) * hour}), setGroupIn(id, GroupID(id), nil)))
		c.publish(id.Qualify("r"), 1)
		c.complete(GroupID(id), id.Qualify("r"), 1)
	}
	c.replicas[1].restart()
	next := func(afterMs int64) namespace.ID {
		t.Helper()
		id, _ := c.replicas[1].m.state.KeptDue(c.now + afterMs)
		testkit.Equal(t, "the other replica", c.dueIn(afterMs).KeptIn, id)
		return id
	}
	testkit.Equal(t, "allocations", testing.AllocsPerRun(1, func() { c.replicas[1].m.state.KeptDue(c.now) }), 0)
	testkit.Equal(t, "due", []namespace.ID{next(n*hour - second), next(n * hour)}, []namespace.ID{0, n})
	c.do(setNamespaceOf(3, 2, Limits{KeepMs: 2 * hour}))
	testkit.Equal(t, "after a change of keep", next(2*hour), 3)
	c.do(clusterSettings(2, func(c *Config) { c.RetentionMs = hour }))
	testkit.Equal(t, "after a change of the cluster's retention", next(hour), 1)
	c.do(dropNamespaceOf(7))
	testkit.Equal(t, "after a deletion", next(0), 7)
}
