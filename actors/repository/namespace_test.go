package repository

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/testkit"
)

const nsA, nsB = namespace.ID(1), namespace.ID(2)

func setNamespaceOf(id namespace.ID, version uint64, l Limits) func(*EntryBuilder) {
	return func(e *EntryBuilder) { e.AddSetNamespace(&NamespaceConfig{ID: id, Version: version, Limits: l}) }
}

func dropNamespaceOf(id namespace.ID) func(*EntryBuilder) {
	return func(e *EntryBuilder) { e.AddDropNamespace(id) }
}

func setGroupIn(id namespace.ID, g GroupID, change func(*GroupConfig)) func(*EntryBuilder) {
	return func(e *EntryBuilder) {
		c := DefaultGroupConfig(id.Qualify(fmt.Sprint("g", g)))
		if c.ID = g; change != nil {
			change(&c)
		}
		e.AddSetGroup(&c)
	}
}

// clusterSettings returns a command that stores cluster settings with the given version.
func clusterSettings(version uint64, change func(*Config)) func(*EntryBuilder) {
	return settings(func(c *Config) {
		if c.Version = version; change != nil {
			change(c)
		}
	})
}

// namespacedCluster returns a cluster with the namespaces 1, 2, … and these limits.
func namespacedCluster(t testing.TB, limits ...Limits) *testCluster {
	c := newCluster(t)
	c.do(clusterSettings(1, nil))
	for i, l := range limits {
		c.do(setNamespaceOf(namespace.ID(i+1), 1, l))
	}
	return c
}

// checkReplicas checks both replicas' records and memory, and restarts the second.
func (c *testCluster) checkReplicas(t *testing.T) {
	t.Helper()
	for _, rep := range c.replicas {
		checkState(t, rep)
		checkMemory(t, fmt.Sprint("entry ", c.index()), rep)
	}
	c.replicas[1].restart()
}

// sweepWhileDue runs the sweeps and the housekeeping that the leader would propose.
func (c *testCluster) sweepWhileDue(limit uint32) {
	c.t.Helper()
	for range 1000 {
		if due := c.dueIn(0); !due.Sweep && !due.Housekeep {
			return
		}
		c.do(together(sweepOf(limit), housekeepOf(limit)))
	}
	c.t.Fatal("maintenance stays due")
}

func TestEachNamespaceHasItsOwnRetention(t *testing.T) {
	c := namespacedCluster(t)
	var repos []string
	for id := range namespace.ID(9) { // the default namespace too
		c.do(setNamespaceOf(id, 1, Limits{RetentionMs: uint64(9-id) * hour}))
		repos = append(repos, id.Qualify("r"))
		c.publish(repos[id], 3)
	}
	want := c.backlogs(repos...)
	for id := 8; id >= 0; id-- {
		c.now += hour - 1
		testkit.Equal(t, "due early", c.dueIn(0).Sweep, false)
		c.now++
		c.sweepWhileDue(2)
		want[id] = 0
		testkit.Equal(t, "backlogs", c.backlogs(repos...), want)
		testkit.Equal(t, "the partition's total", answer(c.first().Retained()), answer(uint64(3*id), uint64(21*id)))
		c.checkReplicas(t)
	}
	testkit.Equal(t, "age records", c.records(record.TableAge, record.TableNamespaceAge, record.TableAgeOrder), []int{0, 0, 0})
}

func TestChangedRetentionAppliesAtOnce(t *testing.T) {
	c := namespacedCluster(t, Limits{RetentionMs: hour}, Limits{}, Limits{}, Limits{RetentionMs: day})
	repos := []string{nsA.Qualify("r"), nsB.Qualify("r"), namespace.ID(3).Qualify("r"), namespace.ID(4).Qualify("r")}
	for _, repo := range repos {
		c.publish(repo, 1)
	}
	c.do(setNamespaceOf(nsA, 2, Limits{RetentionMs: day}))
	c.now += 2 * hour
	testkit.Equal(t, "due after it was lengthened", c.dueIn(0).Sweep, false)
	c.do(setNamespaceOf(nsA, 3, Limits{RetentionMs: minute}))
	c.sweepWhileDue(9)
	testkit.Equal(t, "shortened", c.backlogs(repos...), []uint64{0, 1, 1, 1})
	c.do(clusterSettings(2, func(c *Config) { c.RetentionMs = hour }))
	c.checkReplicas(t)
	c.sweepWhileDue(9)
	testkit.Equal(t, "the cluster's was shortened", c.backlogs(repos...), []uint64{0, 0, 0, 1})
}

func TestDefaultNamespaceCannotStarveOtherSweeps(t *testing.T) {
	c := namespacedCluster(t, Limits{})
	c.publishRun("r", 100)
	c.publishRun(nsA.Qualify("r"), 100)
	c.now += 7 * day
	testkit.Equal(t, "work", c.do(sweepOf(10)).WorkDone, 10)
	testkit.Equal(t, "backlogs", c.backlogs("r", nsA.Qualify("r")), []uint64{95, 95})
}

func TestRetentionBytesEndTheOldestOfAnyNamespace(t *testing.T) {
	c := namespacedCluster(t, Limits{}, Limits{}, Limits{})
	repos := []string{nsB.Qualify("old"), "r", nsA.Qualify("r"), nsB.Qualify("new"), "new"}
	for _, repo := range append([]string{namespace.ID(3).Qualify("r")}, repos...) {
		c.now++
		c.publishRun(repo, 10)
	}
	c.do(together(dropNamespaceOf(3), clusterSettings(2, func(c *Config) { c.RetentionBytes = 50 })))
	testkit.Equal(t, "a dropped namespace counts", c.dueIn(0).Sweep, false)
	c.do(clusterSettings(3, func(c *Config) { c.RetentionBytes = 25 }))
	c.sweepWhileDue(4)
	testkit.Equal(t, "backlogs", c.backlogs(repos...), []uint64{0, 0, 5, 10, 10})
	c.checkReplicas(t)
}

func TestRedriveRestartsTheNamespacesRetention(t *testing.T) {
	c, repo := namespacedCluster(t, Limits{RetentionMs: hour}), nsA.Qualify("r")
	c.do(setGroupIn(nsA, 1, nil))
	c.publish(repo, 1)
	c.fail(1, repo)
	c.redriveAll(1)
	testkit.Equal(t, "due", answer(c.dueIn(hour-1).Expire, c.dueIn(hour).Expire), answer(false, true))
}

func TestRetentionPreviewUsesEachNamespacesRetention(t *testing.T) {
	c := namespacedCluster(t, Limits{RetentionMs: hour}, Limits{RetentionMs: 30 * day}, Limits{}, Limits{RetentionMs: hour})
	for id := range namespace.ID(5) {
		c.publishRun(id.Qualify("r"), 1<<id)
	}
	c.do(dropNamespaceOf(4))
	for after, want := range map[int64]int{hour: 0, hour + 1: 2, 8 * day: 1 + 2 + 8, 31 * day: 15} {
		o := RetentionPreview{NowMs: c.now + after}
		for k, v := range c.replicas[0].state.all() {
			testkit.Must(o.CountRecord([]byte(k), v))
		}
		testkit.Equal(t, fmt.Sprint("packets after ", after), o.Packets, want)
	}
}

func TestFencesBelongToTheirNamespace(t *testing.T) {
	c := namespacedCluster(t, Limits{}, Limits{})
	c.do(func(e *EntryBuilder) { e.AddFence([]byte(nsA.Qualify("p")), 5); e.AddFence([]byte("q"), 5) })
	c.do(func(e *EntryBuilder) { e.AddFence([]byte(namespace.ID(9).Qualify("p")), 5) })
	testkit.Equal(t, "fences, without that of an unknown namespace", len(c.first().state.Fences), 2)
	for id, want := range map[namespace.ID][]Code{namespace.Default: {OK, OK, Fenced}, nsA: {Fenced, Fenced, OK}, nsB: {OK, OK, OK}} {
		var got []Code
		for _, producer := range []string{"p", string(ProducerForSpelling([]byte("p"), []byte("R"))), "q"} {
			got = append(got, c.publishOne(id.Qualify("r"), positioned(producer, 1, 1)).Code)
		}
		testkit.Equal(t, fmt.Sprint("namespace ", id), got, want)
	}
}

func TestEachNamespaceHasItsOwnBacklogLimits(t *testing.T) {
	c := namespacedCluster(t, Limits{BacklogPackets: 1}, Limits{BacklogBytes: 2}, Limits{})
	c.do(together(clusterSettings(2, func(c *Config) { c.BacklogPackets = 3 }), setNamespaceOf(namespace.Default, 1, Limits{BacklogPackets: 4})))
	var repos []string
	for id := range namespace.ID(4) {
		repos = append(repos, id.Qualify("r"))
		c.publishRun(repos[id], 5)
	}
	testkit.Equal(t, "backlogs", c.backlogs(repos...), []uint64{4, 1, 2, 3})
}

func TestDiskLimit(t *testing.T) {
	for _, id := range []namespace.ID{namespace.Default, nsA} {
		c, repo := namespacedCluster(t, Limits{}, Limits{}), id.Qualify("r")
		c.do(together(setNamespaceOf(id, 2, Limits{DiskBytes: 10}), setGroupIn(id, 1, nil)))
		expect := func(what, content string, want Code) {
			t.Helper()
			testkit.Equal(t, what, c.publishOne(repo, packet(content)).Code, want)
			c.checkReplicas(t)
		}
		elsewhere := func(bytes uint64) { c.do(func(e *EntryBuilder) { e.AddNamespaceUsage(id, bytes) }) }
		expect("an empty namespace takes any packet", "twelve bytes", OK)
		expect("above the limit", "x", NamespaceFull)
		c.publish(nsB.Qualify("r"), 3)
		c.fail(1, repo)
		expect("a dead letter counts", "x", NamespaceFull)
		c.redriveAll(1)
		expect("a redriven packet counts", "x", NamespaceFull)
		c.complete(1, repo, 1)
		elsewhere(6)
		expect("one byte too many", "12345", NamespaceFull)
		expect("exactly the limit", "1234", OK)
		testkit.Equal(t, "usage", c.first().NamespaceUsage(id), NamespaceUsage{Limit: 10, Stored: 4, Elsewhere: 6})
		elsewhere(0)
		sent := positioned("p", 1, 1)
		sent.Raw = []byte("x")
		testkit.Equal(t, "after the others have shrunk", c.publishOne(repo, sent).Code, OK)
		elsewhere(99)
		testkit.Equal(t, "a resend is answered while full", c.publishOne(repo, sent).Code, Duplicate)
		c.do(setNamespaceOf(id, 3, Limits{}))
		expect("without a limit", "x", OK)
		testkit.Equal(t, "limits", c.first().HasDiskLimits(), false)
	}
}

func TestGroupsSeeOnlyTheirNamespace(t *testing.T) {
	c := namespacedCluster(t, Limits{}, Limits{})
	for id := range namespace.ID(3) {
		c.publishRun(id.Qualify("r"), 1+int(id))
		c.do(setGroupIn(id, GroupID(id+1), nil))
	}
	for id := range namespace.ID(3) {
		g, repo := GroupID(id+1), id.Qualify("r")
		testkit.Equal(t, "repositories backfilled", c.do(backfillOf(g, 9)).WorkDone, 1)
		testkit.Equal(t, "ready", c.runnable(g), []LaneEvent{{Group: g, Repo: repo, Priority: PriorityNormal, IndexMs: c.now}})
		testkit.Equal(t, "slowest", testkit.Must(c.first().SlowestGroup([]byte(repo))), id.Qualify(fmt.Sprint("g", g)))
		testkit.Equal(t, "another namespace's repository", c.grant(g, ((id+1)%3).Qualify("r"), 1).Code, Empty)
	}
	testkit.Equal(t, "most backlogged", c.first().MostBackloggedGroup(), nsB.Qualify("g3"))
	c.do(together(dropOf(2), dropOf(1), removeOf(1)))
	c.checkReplicas(t)
	c.removeAll(1)
	testkit.Equal(t, "backlogs", c.backlogs("r", nsA.Qualify("r"), nsB.Qualify("r")), []uint64{0, 0, 3})
}

// Loading the lane of a group that starts at a time stores it, and lists it as ready.
func TestSettlementCreatesNoLaneInAnotherNamespace(t *testing.T) {
	c, repo := namespacedCluster(t, Limits{}), nsA.Qualify("r")
	c.do(setGroupIn(namespace.Default, 1, func(g *GroupConfig) { g.Start, g.StartMs = StartTime, 1 }))
	c.publishRun(repo, 1)
	res := c.do(settleOf(Settle{Group: 1, Repo: []byte(repo), Token: 2, Through: 1}))
	testkit.Equal(t, "outcome", res.Settles[0], SettleOutcome{Code: Stale, Ended: true})
	testkit.Equal(t, "lanes and ready records", c.records(record.TableLane, record.TableReady), []int{0, 0})
}

func TestSettingsQueries(t *testing.T) {
	c := namespacedCluster(t, Limits{}, Limits{}, Limits{})
	for g := range GroupID(60) { // interleaved, and more in each namespace than are searched linearly
		c.do(setGroupIn(namespace.ID(g%3+1), g+1, nil))
	}
	since := c.first().SettingsIndex()
	c.publish("r", 1)
	c.do(setGroupIn(nsB, 2, nil))
	testkit.Equal(t, "index without a change", c.first().SettingsIndex(), since)
	for _, change := range []func(*EntryBuilder){
		setGroupIn(nsB, 2, func(g *GroupConfig) { g.Version = 4 }), dropOf(5), setNamespaceOf(nsA, 2, Limits{}), dropNamespaceOf(3),
	} {
		c.do(change)
		testkit.Equal(t, "index after a change", c.first().SettingsIndex(), c.index())
	}
	for _, rep := range c.replicas {
		m, versions := rep.m, map[string]uint64{}
		m.EachNamespace(func(id namespace.ID, version uint64) { versions[fmt.Sprint("namespace ", id)] = version })
		m.EachGroupVersion(func(_ GroupID, id namespace.ID, version uint64) { versions[fmt.Sprint("groups of ", id)] += version })
		testkit.Equal(t, "versions", versions, map[string]uint64{"namespace 0": 0, "namespace 1": 2, "namespace 2": 1, "groups of 1": 20, "groups of 2": 22})
		changed := m.GroupsSetAfter(since)
		testkit.Equal(t, "counts", []int{len(m.Groups()), len(m.GroupsOf(nsB)), len(m.GroupsOf(3)), len(changed)}, []int{39, 19, 0, 1})
		testkit.Equal(t, "by id", answer(m.GroupByID(2)), answer(changed[0], true))
		testkit.Equal(t, "by name", answer(m.GroupByName(nsB.Qualify("g2"))), answer(changed[0], true))
		for _, name := range []string{"g2", nsA.Qualify("g2"), nsB.Qualify("g5"), namespace.ID(3).Qualify("g3")} {
			testkit.Equal(t, name, answer(m.GroupByName(name)), answer(GroupConfig{}, false))
		}
	}
}

func TestOnlyCrowdedNamespacesGetDormantGroups(t *testing.T) {
	c := namespacedCluster(t, Limits{}, Limits{})
	var crowd []GroupID
	for g := GroupID(1); g <= 2*MaxActiveGroups+3; g++ {
		id := nsA
		if g > MaxActiveGroups+1 {
			id = namespace.ID(g % 2 * 2) // the default namespace, or nsB
		} else {
			crowd = append(crowd, g)
		}
		c.do(together(setGroupIn(id, g, nil), backfillOf(g, 9)))
	}
	testkit.Equal(t, "crowded", answer(c.first().ActiveGroups(), c.first().DormancyCandidates(MaxActiveGroups)), answer(MaxActiveGroups+1, crowd))
	c.checkReplicas(t)
	c.do(dormantOf(crowd...))
	testkit.Equal(t, "afterwards", answer(c.first().ActiveGroups(), c.first().DormancyCandidates(MaxActiveGroups)), answer(MaxActiveGroups/2+1, []GroupID(nil)))
}

func TestGroupTTLIsCheckedOnlyWhilePacketsWait(t *testing.T) {
	c, repo := namespacedCluster(t, Limits{}, Limits{}), nsA.Qualify("r")
	c.do(setGroupIn(nsA, 1, func(g *GroupConfig) { g.TimeToLiveMs = minute }))
	testkit.Equal(t, "backfills", c.first().PendingBackfills(), []GroupID{1})
	c.do(backfillOf(1, 9))
	testkit.Equal(t, "busy namespaces while idle", len(c.first().state.Overview.Busy), 1)
	c.publish(repo, 1)
	c.checkReplicas(t)
	c.now += minute
	testkit.Equal(t, "due", c.dueIn(0).Expire, true)
	c.do(expireOf(9))
	testkit.Equal(t, "dead letters, busy namespaces", answer(c.deadSeqs(1), len(c.first().state.Overview.Busy)), answer([]Seq{1}, 1))
}
