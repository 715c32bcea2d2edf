package repository

import (
	"fmt"
	"slices"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// finishedRecords returns the golden records of finished repositories.
func finishedRecords() []goldenRecord {
	keys := record.Keys{Partition: 258}
	r := record.Repo{LastSeq: 7, Unchecked: true, ResultsUntilMs: 1_700_000_000_123}
	l := record.Lane{Cursors: [Priorities]Seq{PriorityNormal: 7}}
	x := record.Finished{Repo: r.Append(nil), Lanes: []record.FinishedLane{{Group: 3, Lane: l.Append(nil)}, {Group: 300, Lane: l.Append(nil)}}}
	return []goldenRecord{
		{"value/repository-unchecked", r.Append(nil)},
		{"value/finished", x.Append(nil)},
		{"key/finished", state.CloneKey(keys.Finished(5, "acme/api"))},
		{"key/finished-seq", state.CloneKey(keys.Meta(record.MetaFinishedSeq))},
	}
}

func TestFinishedRecordsRoundTrip(t *testing.T) {
	list := finishedRecords()
	for i, x := range []interface {
		Append([]byte) []byte
		Decode([]byte) error
	}{&record.Repo{}, &record.Finished{}} {
		testkit.Equal(t, list[i].name, answer(x.Decode(list[i].bytes), x.Append(nil)), answer(nil, list[i].bytes))
	}
}

// answerUnordered publishes an unordered packet, and settles it with a result in the group 1.
func (c *testCluster) answerUnordered(ns namespace.ID, id string) (repo string, s Settle) {
	repo = ns.Qualify(wire.UnorderedRepo("r", id))
	seq := c.do(publishOf(repo, withID(id))).Publish[0].Seq
	result := WorkerResult{ID: []byte(id), Data: []byte("result")}
	s = Settle{Group: 1, Repo: []byte(repo), Token: c.mustGrant(1, repo, 1).Token, Through: seq, Results: []SettleResult{{Seq: seq, Result: result.Append(nil)}}}
	c.now += second
	c.settle(s)
	return repo, s
}

// recordCounts is the work that a partition causes in its store.
type recordCounts struct{ written, deleted, gets, scans int }

// countUnordered counts the records of 1,000 unordered packets, from publishing until they are forgotten. It omits the
// records that all packets of an entry share, and those that the store's write buffer can omit while workers keep up.
func countUnordered(t *testing.T) (n recordCounts) {
	const packets = 1000
	c := newCluster(t)
	c.replicas = []*testReplica{newReplica(t, Options{})}
	c.do(together(settings(nil, nil), backfillOf(1, 9)))
	rep := c.replicas[0]
	before := *rep.state
	for i := range packets {
		c.answerUnordered(namespace.Default, fmt.Sprint(i))
	}
	n.gets, n.scans = rep.state.gets-before.gets, rep.state.scans-before.scans
	for k := range rep.state.all() {
		if k[2] != record.TableManifest {
			n.written++
		}
	}
	rep.restart() // in an hour, other repositories have displaced these
	for range 3 * packets {
		rep.loadFilterStep()
	}
	for end := c.now + 3*hour; c.now < end; c.now += minute {
		for c.dueIn(0).Housekeep {
			before = *rep.state
			c.do(housekeepOf(packets))
			n.gets, n.scans = n.gets+rep.state.gets-before.gets, n.scans+rep.state.scans-before.scans
			rep.eff.Each(func(kind OpKind, key, _ []byte) {
				if kind == OpDelete {
					n.deleted++
				} else if kind != OpDeleteRange && key[2] != record.TableMeta {
					n.written++
				}
			})
			rep.m.state.Repos = state.NewRepoCache(packets, 1<<20, 0)
		}
	}
	testkit.Equal(t, "left", c.records(record.TableRepo, record.TableFinished, record.TableID, record.TableResult), []int{0, 0, 0, 0})
	t.Logf("%d packets: %+v", packets, n)
	each := func(sum int) int { return (sum + packets/2) / packets }
	return recordCounts{each(n.written), each(n.deleted), each(n.gets), each(n.scans)}
}

func TestRecordsOfAnUnorderedPacket(t *testing.T) {
	testkit.Equal(t, "finished", countUnordered(t), recordCounts{written: 3, gets: 1})
}

// newFinishingCluster returns a partition at a level, with the groups 1 and 2 in a namespace. Group 2 takes no packet.
func newFinishingCluster(t *testing.T, level uint64, ns namespace.ID) *testCluster {
	c := newClusterAt(t, level)
	c.do(together(setNamespaceOf(ns, 1, Limits{}), setGroupIn(ns, 1, nil), backfillOf(1, 9), setGroupIn(ns, 2, func(g *GroupConfig) { g.Filter = ofKinds("other") })))
	for c.dueIn(0).Walk {
		c.do(walkOf(testkit.Must(c.first().PlanWalk(0, 9))))
	}
	return c
}

// With legacy.NoFinishing the same history leaves the repository in its own records, so the answers must be equal.
func TestFinishedRepositoryAnswersLikeAnyOther(t *testing.T) {
	for name, then := range map[string]func(c *testCluster, ns namespace.ID, repo string, s Settle) any{
		"nothing":               func(*testCluster, namespace.ID, string, Settle) any { return nil },
		"a repeated settlement": func(c *testCluster, _ namespace.ID, _ string, s Settle) any { return c.settle(s) },
		"a resend": func(c *testCluster, _ namespace.ID, repo string, _ Settle) any {
			return c.do(publishOf(repo, withID("id"))).Publish[0]
		},
		"another packet": func(c *testCluster, _ namespace.ID, repo string, _ Settle) any {
			receipt := c.do(publishOf(repo, withID("other"))).Publish[0]
			return answer(receipt, c.take(1, repo))
		},
		"a cancel": func(c *testCluster, _ namespace.ID, repo string, _ Settle) any { return c.cancel(repo, 1, "id") },
		"an erase": func(c *testCluster, _ namespace.ID, repo string, _ Settle) any { return c.erase(repo, 1, "id") },
		"a new group": func(c *testCluster, ns namespace.ID, repo string, _ Settle) any {
			c.do(together(setGroupIn(ns, 3, nil), backfillOf(3, 9), publishOf(repo, withID("other"))))
			return answer(c.take(3, repo), c.take(1, repo))
		},
		"a deleted group": func(c *testCluster, _ namespace.ID, repo string, _ Settle) any {
			c.do(dropOf(1))
			c.removeAll(9)
			return answer(c.do(publishOf(repo, withID("other"))).Publish[0], c.records(record.TableLane))
		},
	} {
		for _, ns := range []namespace.ID{namespace.Default, 7} {
			t.Run(name, func(t *testing.T) {
				var answers [2][]any
				for i, level := range []uint64{under(legacy.NoFinishing), uint64(legacy.NoFinishing)} {
					c := newFinishingCluster(t, level, ns)
					repo, s := c.answerUnordered(ns, "id")
					testkit.Equal(t, "records", c.records(record.TableRepo, record.TableFinished), []int{1 - i, i})
					c.stateOf(1, repo, 1) // only the first replica caches the repository
					answers[i] = answer(then(c, ns, repo, s))
					for _, rep := range c.replicas {
						m := rep.m
						answers[i] = append(answers[i], answer(m.Repo([]byte(repo))), answer(m.ResultOf(1, []byte(repo), 1, 0)), answer(m.ReposByName(ns, "r", "", 9)))
						for g := range GroupID(3) {
							answers[i] = append(answers[i], answer(m.PacketStatus(g+1, []byte(repo), 1, 0)), answer(m.Lane(g+1, []byte(repo))))
						}
					}
					replay(t, c)
				}
				testkit.Equal(t, "answers", answers[1], answers[0])
			})
		}
	}
}

func TestFinishedRepositoryOutlastsEveryGroupsResult(t *testing.T) {
	for _, ns := range []namespace.ID{namespace.Default, 7} {
		c := newFinishingCluster(t, feature.Newest, ns)
		c.changeGroup(1, func(g *GroupConfig) { g.ResultTTLMs = day })
		c.do(together(setGroupIn(ns, 3, nil), backfillOf(3, 9)))
		repo, _ := c.answerUnordered(ns, "id")
		c.maintainFor(30*minute, 30*minute)
		c.replicas[0].restart()
		c.take(3, repo)
		c.maintainFor(23*hour, hour)
		testkit.Equal(t, "with the result", answer(c.stateOf(1, repo, 1), c.records(record.TableFinished)), answer(StateDone, []int{1}))
		c.maintainFor(day, hour)
		testkit.Equal(t, "afterwards", answer(c.stateOf(1, repo, 1), c.records(record.TableFinished)), answer(StateUnknown, []int{0}))
		testkit.Equal(t, "the name returns", c.do(publishOf(repo, withID("id"))).Publish[0], PublishResult{Seq: 2})
	}
}

func TestSearchListsFinishedRepositoriesInOrder(t *testing.T) {
	c := newFinishingCluster(t, feature.Newest, namespace.Default)
	want := []string{"a", "z"}
	c.do(together(publishOf("a", packet("x")), publishOf("z", packet("x"))))
	for i := range 12 { // in several buckets
		repo, _ := c.answerUnordered(namespace.Default, fmt.Sprint(i))
		want, c.now = append(want, repo), c.now+4*minute
	}
	slices.Sort(want)
	var got []string
	for after := ""; after != "z"; after = got[len(got)-1] {
		for _, r := range testkit.Must(c.first().ReposByName(namespace.Default, "", after, 3)) {
			got = append(got, r.Name)
		}
	}
	testkit.Equal(t, "names", got, want)
}

func TestFinishedRepositoryIsFoundAfterTheFiltersAreLoaded(t *testing.T) {
	c := newFinishingCluster(t, feature.Newest, namespace.Default)
	repo, _ := c.answerUnordered(namespace.Default, "id")
	c.replicas[0].restart()
	for range 9 {
		c.replicas[0].loadFilterStep()
	}
	testkit.Equal(t, "all are loaded, state", answer(c.first().NextFilterLoader() == nil, c.stateOf(1, repo, 1)), answer(true, StateDone))
}

func TestDamagedFinishedRepositoryIsReported(t *testing.T) {
	c := newFinishingCluster(t, feature.Newest, namespace.Default)
	repo, _ := c.answerUnordered(namespace.Default, "id")
	damageEachRecord(t, "Repo", c.replicas[0], nil, func(m *Machine, _ *Effects) error { _, _, err := m.Repo([]byte(repo)); return err })
	damageEachRecord(t, "ReposByName", c.replicas[0], nil, func(m *Machine, _ *Effects) error { _, err := m.ReposByName(0, "", "", 9); return err })
}

func TestDeletedNamespaceLeavesNoFinishedRepository(t *testing.T) {
	c := newFinishingCluster(t, feature.Newest, 7)
	repo, _ := c.answerUnordered(7, "id")
	c.stateOf(1, repo, 1)
	c.do(dropNamespaceOf(7))
	checkMemory(t, "dropped", c.replicas[0])
	c.removeAll(2)
	c.checkNothingLeftOf(7)
}

func TestUnorderedPacketFromBeforeLevelFinishedIsForgotten(t *testing.T) {
	c, repo := newFinishingCluster(t, under(legacy.NoFinishing), namespace.Default), wire.UnorderedRepo("r", "id")
	c.do(publishOf(repo, withID("id")))
	c.do(settings(func(c *Config) { c.Version, c.FeatureLevel = 9, feature.Newest }))
	testkit.Equal(t, "delivered, state", answer(c.take(1, repo), c.stateOf(1, repo, 1)), answer([]Seq{1}, StateDone))
	c.maintainFor(2*hour, hour)
	testkit.Equal(t, "records", c.records(record.TableRepo, record.TableLane, record.TableAge, record.TableExpiry, record.TableFinished), make([]int, 5))
}

func TestRepositoryFilterDropsFinishedRepositories(t *testing.T) {
	c := newFinishingCluster(t, feature.Newest, namespace.Default)
	c.do(publishOf("ordered", packet("x")))
	c.replicas = c.replicas[:1]
	const rounds, packets = 40, 1000
	for round := range rounds {
		var publish, grant, settle []func(*EntryBuilder)
		for i := range packets {
			repo := wire.UnorderedRepo("r", fmt.Sprint(round, "/", i))
			publish, grant = append(publish, publishOf(repo, packet("x"))), append(grant, grantOf(1, repo, 1))
			settle = append(settle, settleOf(Settle{Group: 1, Repo: []byte(repo), Token: Token(c.index() + 1), Through: 1}))
		}
		c.do(together(append(publish, grant...)...))
		c.do(together(settle...))
	}
	f := &c.first().state.RepoFilter
	testkit.Equal(t, "complete, small, correct", answer(f.Complete, f.Bloom.Keys < rounds*packets/2, f.MayContain(c.first().state.HashRepo([]byte("ordered")))), answer(true, true, true))
	c.maintainFor(2*hour, hour) // checkState is slow with so many records
}
