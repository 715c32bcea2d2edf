package repository

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// forgettingRecords returns the golden records of id_window and forget_idle.
func forgettingRecords() []goldenRecord {
	const at = 1_700_000_000_123
	r := record.Repo{LastSeq: 9, BaseSeq: 7, Unchecked: true, ForgetIdle: true, Timed: true, ResultsUntilMs: at}
	ns := record.Namespace{Buckets: []uint32{5, 9}, Idle: record.IdleNames{Any: true, Prefix: "sqs/"}}
	b := record.Bucket{ClassMs: 8 * minute, StartMs: at, EndMs: at + minute, UntilMs: at + 6*minute, Timed: true}
	return []goldenRecord{
		{"value/repository-forget-idle", r.Append(nil)},
		{"value/namespace-forget-idle", ns.Append(nil)},
		{"value/id-window", record.ID{Seq: 8, AtMs: at, CRC: 1, IDExtras: record.IDExtras{UntilMs: at + minute}}.Append(nil)},
		{"value/timed-bucket", b.AppendShared(nil)},
	}
}

// fifoMessage returns a packet as a FIFO queue of SQS sends it.
func fifoMessage(id string) *PublishPacket {
	return packetWith(&wire.PacketFields{PacketID: id, IDWindow: 5 * time.Minute, ForgetIdle: true})
}

// stateSize counts the records and bytes of the first replica, without the settings of groups and the partition's own records.
func (c *testCluster) stateSize() (records, bytes int) {
	c.spillAll(c.replicas[0])
	for k, v := range c.replicas[0].state.all() {
		if k[2] != record.TableMeta && k[2] != record.TableGroup {
			records, bytes = records+1, bytes+len(k)+len(v)
		}
	}
	return records, bytes
}

// maintainInBulk advances the clock by ms in ten steps, and runs the maintenance with limits that suit many repositories.
func (c *testCluster) maintainInBulk(ms int64) {
	for range 10 {
		c.now += ms / 10
		for c.dueIn(0).Any() {
			if c.dueIn(0).Walk {
				c.walkAll(999)
			}
			c.do(together(removeOf(999), expireOf(999), sweepOf(999), housekeepOf(999)))
		}
	}
}

func TestThousandsOfIdleRepositoriesLeaveNoRecord(t *testing.T) {
	const rounds, perRound = 20, 100
	settleAll := func(c *testCluster, repos []string) {
		var grants, settles []func(*EntryBuilder)
		for _, repo := range repos {
			grants = append(grants, grantOf(1, repo, 9))
		}
		for i, x := range c.do(together(grants...)).Grants {
			settles = append(settles, settleOf(Settle{Group: 1, Repo: []byte(repos[i]), Token: x.Token, Through: x.Packets[len(x.Packets)-1].Seq}))
		}
		c.do(together(settles...))
	}
	for name, x := range map[string]struct {
		unordered bool
		each      func(c *testCluster, repos []string)
		last      func(c *testCluster)
		goneMs    int64
	}{
		"settled":            {each: settleAll, goneMs: 7 * minute},
		"unordered, settled": {unordered: true, each: settleAll, goneMs: 7 * minute},
		"purged":             {last: func(c *testCluster) { c.do(markOf(c.purgeOfCount(1, 1))) }, goneMs: 3 * hour},
		"group deleted":      {last: func(c *testCluster) { c.do(dropOf(1)) }, goneMs: 3 * hour},
		"expired": {
			last:   func(c *testCluster) { c.changeGroup(1, func(g *GroupConfig) { g.TimeToLiveMs = minute }) },
			goneMs: 40 * day, // after the dead letters
		},
		"past the retention": {goneMs: 50 * day},
	} {
		inBothNamespaces(t, name, func(t *testing.T, c *testCluster, ns namespace.ID) {
			c.replicas = c.replicas[:1]
			records, bytes := c.stateSize()
			for round := range rounds {
				var repos []string
				var publish []func(*EntryBuilder)
				for i := range perRound {
					repo := ns.Qualify(fmt.Sprint("orders/", round*perRound+i))
					if x.unordered {
						repo = wire.UnorderedRepo(repo, "a")
					}
					repos, publish = append(repos, repo), append(publish, publishOf(repo, []*PublishPacket{fifoMessage("a"), fifoMessage("b")}[:1+i%2]...))
				}
				c.do(together(publish...))
				if c.now += second; x.each != nil {
					x.each(c, repos)
				}
			}
			if x.each != nil {
				testkit.Equal(t, "finished, checked", c.records(record.TableFinished, record.TableExpiry), []int{rounds * perRound, 0})
			} else if x.last != nil {
				x.last(c)
			}
			c.maintainInBulk(x.goneMs)
			recordsAfter, bytesAfter := c.stateSize()
			testkit.Equal(t, "forgotten", c.first().Forgotten(), uint64(rounds*perRound))
			testkit.Equal(t, "records", recordsAfter, records)
			if bytesAfter > bytes+40 { // the namespace's record has its counts, its buckets and the common prefix
				t.Errorf("%d bytes, and %d before", bytesAfter, bytes)
			}
		})
	}
}

func TestFinishedRepositoryReturnsWithItsIDsAndSequences(t *testing.T) {
	inBothNamespaces(t, "", func(t *testing.T, c *testCluster, ns namespace.ID) {
		repo := ns.Qualify("order")
		c.do(publishOf(repo, fifoMessage("a"), fifoMessage("b")))
		c.take(1, repo)
		c.advanceTo(c.now + 4*minute)
		c.replicas[0].restart()
		testkit.Equal(t, "records", c.records(record.TableRepo, record.TableLane, record.TableFinished), []int{0, 0, 1})
		receipts := c.do(publishOf(repo, fifoMessage("b"), fifoMessage("c"), packet("no flag"))).Publish
		testkit.Equal(t, "receipts", receipts, []PublishResult{{Code: Duplicate, Seq: 2}, {Seq: 3}, {Seq: 4}})
		testkit.Equal(t, "delivered", c.take(1, repo), []Seq{3, 4})
		c.advanceTo(c.now + 4*minute)
		testkit.Equal(t, "the first bucket is dropped", answer(c.stateOf(1, repo, 4), c.seqOfID(repo, "c")), answer(StateDone, Seq(3)))
		c.advanceTo(c.now + 3*minute)
		testkit.Equal(t, "forgotten", c.stateOf(1, repo, 4), StateUnknown)
	})
}

func TestForgottenRepositoryNeverRepeatsASequence(t *testing.T) {
	for name, end := range map[string]func(c *testCluster, repo string){
		"finished": func(c *testCluster, repo string) { c.take(1, repo) },
		"checked":  func(c *testCluster, repo string) { c.cancel(repo, 3, ""); c.take(1, repo) },
	} {
		for _, returning := range []*PublishPacket{fifoMessage("a"), packet("no flag")} {
			inBothNamespaces(t, name, func(t *testing.T, c *testCluster, ns namespace.ID) {
				repo := ns.Qualify("orders/1")
				c.do(together(publishOf(repo, fifoMessage("a"), fifoMessage("b"), fifoMessage("c")), publishOf(ns.Qualify("orders/2"), fifoMessage("a"))))
				end(c, repo)
				c.maintainFor(3*hour, hour)
				testkit.Equal(t, "forgotten", c.first().Forgotten(), uint64(1))
				for _, child := range prepareSplit(c, 0).check() {
					half := &testCluster{t: t, log: slices.Clone(c.log), now: c.now, replicas: []*testReplica{child}}
					testkit.Equal(t, "after a split", half.publishOne(repo, returning), PublishResult{Seq: 4})
				}
				c.replicas[0].restart()
				testkit.Equal(t, "receipt", c.publishOne(repo, returning), PublishResult{Seq: 4})
				testkit.Equal(t, "an earlier sequence", c.stateOf(1, repo, 3), StateUnknown)
				testkit.Equal(t, "the lane's page", testkit.Must(c.first().LanePage(1, []byte(repo), 1, 9)), LanePage{First: 4, Last: 4})
				testkit.Equal(t, "delivered", c.take(1, repo), []Seq{4})
				testkit.Equal(t, "another prefix", c.publishOne(ns.Qualify("acme/api"), packet("x")), PublishResult{Seq: 1})
				c.do(setNamespaceOf(8, 1, Limits{}))
				testkit.Equal(t, "another namespace", c.publishOne(namespace.ID(8).Qualify("orders/1"), packet("x")), PublishResult{Seq: 1})
			})
		}
	}
}

func TestOnlyTheFirstPacketMakesARepositoryForgettable(t *testing.T) {
	c := newClusterAt(t, feature.Newest, nil)
	c.do(together(publishOf("r1", packet("x"), fifoMessage("a")), publishOf("r2", fifoMessage("a"), packet("x"))))
	c.take(1, "r1")
	c.take(1, "r2")
	c.maintainFor(8*day, day)
	testkit.Equal(t, "states", answer(c.stateOf(1, "r1", 2), c.stateOf(1, "r2", 2)), answer(StateDone, StateUnknown))
}

func TestIdleRepositoryOutlastsItsIDsResultsAndProducers(t *testing.T) {
	for name, x := range map[string]struct {
		lastsMs int64
		packets []*PublishPacket
		result  bool
	}{
		"an ordinary id": {hour, []*PublishPacket{withID("id")}, false},
		"a long window":  {2 * day, []*PublishPacket{windowed("id", 2*day)}, false},
		"a result":       {hour, nil, true},
		"a producer":     {7 * day, []*PublishPacket{positioned("p", 1, 1)}, false},
		"two producers":  {7 * day, []*PublishPacket{positioned("p", 1, 1), positioned("q", 1, 1)}, false},
	} {
		for _, checked := range []bool{false, true} {
			inBothNamespaces(t, fmt.Sprint(name, " ", checked), func(t *testing.T, c *testCluster, ns namespace.ID) {
				repo := ns.Qualify("order")
				c.do(publishOf(repo, append([]*PublishPacket{fifoMessage("a"), fifoMessage("b")}, x.packets...)...))
				if checked {
					c.cancelWindowed(repo, 2, "b")
				}
				if c.advanceTo(c.now + 10*minute); x.result {
					c.settleWithWindowedResult(repo, "a")
				}
				c.take(1, repo)
				c.maintainFor(x.lastsMs-11*minute, (x.lastsMs-11*minute)/4)
				testkit.Equal(t, "before the end", c.stateOf(1, repo, 1), StateDone)
				c.maintainFor(x.lastsMs+hour, x.lastsMs/4)
				testkit.Equal(t, "records", c.records(record.TableRepo, record.TableLane, record.TableFinished, record.TableProducer, record.TableExpiry), make([]int, 5))
			})
		}
	}
}

// The leader answers resends from these queries. After a restart, the filter of repositories lacks the finished ones.
func TestFinishedRepositoryKnowsItsProducer(t *testing.T) {
	c, p := newClusterAt(t, feature.Newest, nil), packetWith(&wire.PacketFields{ForgetIdle: true})
	p.Producer, p.Epoch, p.Sequence = []byte("p"), 1, 1
	c.publishOne("order", p)
	c.take(1, "order")
	c.maintainFor(day, day)
	c.replicas[0].restart()
	testkit.Equal(t, "finished", c.records(record.TableFinished), []int{1})
	testkit.Equal(t, "position", answer(c.first().Position([]byte("order"), []byte("p"))), answer(uint64(1), uint64(1), true, nil))
	testkit.Equal(t, "receipts", c.do(publishOf("order", p, positioned("p", 1, 2))).Publish, []PublishResult{{Code: Duplicate, Seq: 1}, {Seq: 2}})
}

func TestBusyRepositoryIsInABucketsFilterOnce(t *testing.T) {
	c := newClusterAt(t, feature.Newest, nil)
	for range 20 {
		c.publishOne("order", packetWith(&wire.PacketFields{ForgetIdle: true}))
		c.take(1, "order")
	}
	keys := 0
	for b := range c.first().state.BucketsOf(&c.first().state.DefaultNamespace) {
		keys += b.Bloom.Keys
	}
	testkit.Equal(t, "keys", keys, 1)
}

func (x *mixedRun) addForgetting(p *PublishPacket) {
	f := wire.PacketFields{ForgetIdle: true, IDWindow: time.Duration(x.oneOf(0, second, 5*minute, 5*hour)) * time.Millisecond}
	p.Raw = wire.AppendPacket(p.Raw, &f)
	p.RawCRC = wire.ContentCRC(p.Raw)
}

// workOffAny publishes a packet, which all groups then settle if they can. Its sequence must exceed those in heads.
func (x *mixedRun) workOffAny(heads map[string]Seq) {
	id := namespace.ID(x.rng.IntN(mixedNamespaces))
	repo := x.anyRepo(id)
	if res := x.publishOne(repo, x.packet()); res.Code == OK && id == namespace.Default { // the others are deleted, and start again
		if res.Seq <= heads[repo] {
			x.t.Fatalf("%q repeats the sequence %d", repo, res.Seq)
		}
		heads[repo] = res.Seq
	}
	for _, g := range x.groups[int(id)*mixedGroups:][:mixedGroups] {
		x.take(g, repo)
	}
}

func TestForgettingAmongMixedEntries(t *testing.T) {
	for i := range uint64(cmp.Or(*modelSeeds, 3)) {
		seed := *modelFirst + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			x := &mixedRun{testCluster: newCluster(t), rng: rand.New(rand.NewPCG(seed, 2)), level: previousLevel, moreRepos: int(seed%3) * 15, forgets: true}
			x.do(together(x.configure(), x.setNamespace(1), x.setNamespace(2)))
			heads, s := map[string]Seq{}, prepareSplit(x.testCluster, seed)
			for step := 0; step < 200 && !t.Failed(); step++ {
				x.now += int64(x.oneOf(0, 0, 1, second, minute, 10*minute, 30*minute))
				x.runEntry()
				if x.workOffAny(heads); step%10 == 0 {
					x.check(x.replicas[step/10%2])
				}
			}
			s.catchUp()
			s.check()
			x.endAll()
		})
	}
}
