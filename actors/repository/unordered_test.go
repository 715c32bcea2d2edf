package repository

import (
	"slices"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// maintainFor advances the clock by ms in steps of stepMs, and runs all maintenance that becomes due.
func (c *testCluster) maintainFor(ms, stepMs int64) {
	for end := c.now + ms; c.now < end; {
		c.now += stepMs
		c.removeAll(9)
		c.dropDueKept()
		c.runMaintenance()
	}
}

func TestUnorderedPacketLeavesNoRecord(t *testing.T) {
	type history struct {
		lastsMs int64
		run     func(c *testCluster, id namespace.ID, repo string)
	}
	for name, x := range map[string]history{
		"done": {hour, func(c *testCluster, _ namespace.ID, repo string) { c.settleLease(repo, Settle{}) }},
		"result": {3 * hour, func(c *testCluster, _ namespace.ID, repo string) {
			c.settleLease(repo, Settle{Results: []SettleResult{leftWith(c.lane(1, repo).Last, "result")}})
		}},
		"output": {3 * hour, func(c *testCluster, _ namespace.ID, repo string) {
			c.write(repo, 0, "x")
			c.settleLease(repo, Settle{})
		}},
		"dead": {6 * hour, func(c *testCluster, _ namespace.ID, repo string) { c.settleLease(repo, Settle{Kind: SettleDead}) }},
		"redriven": {11 * hour, func(c *testCluster, _ namespace.ID, repo string) {
			c.settleLease(repo, Settle{Kind: SettleDead})
			c.redriveAll(1)
			c.take(1, repo)
		}},
		"past its retention": {11 * hour, func(c *testCluster, _ namespace.ID, repo string) { c.release(1, repo) }},
		"erased":             {hour, func(c *testCluster, _ namespace.ID, repo string) { c.erase(repo, c.lane(1, repo).Last, "id") }},
		"kept": {4 * hour, func(c *testCluster, id namespace.ID, repo string) {
			c.do(setNamespaceOf(id, 2, Limits{KeepMs: 4 * hour}))
			c.settleLease(repo, Settle{})
		}},
		"with a position": {2 * hour, func(c *testCluster, _ namespace.ID, repo string) {
			c.do(publishOf(repo, positioned("p", 1, 1), positioned("q", 1, 1)))
			c.release(1, repo)
			c.take(1, repo)
			c.take(2, repo)
		}},
	} {
		for i := range 4 {
			id, level := []namespace.ID{namespace.Default, 7}[i%2], []uint64{under(legacy.ReusedSeqs), previousLevel}[i/2]
			t.Run(name, func(t *testing.T) {
				c, repo := newCostlyCluster(t), id.Qualify(wire.UnorderedRepo("r", "id"))
				c.do(together(
					settings(func(c *Config) {
						c.Version, c.FeatureLevel, c.RetentionMs, c.DeadRetentionMs, c.ProducerIdleMs = 2, level, 5*hour, 6*hour, 2*hour
					}),
					setNamespaceOf(id, 1, Limits{}),
					setGroupIn(id, 1, func(g *GroupConfig) { g.NewestBy, g.ResultTTLMs = "repo", 3*hour }),
					setGroupIn(id, 2, func(g *GroupConfig) { g.Filter = Filter{Repos: []string{"r"}, Kinds: []string{"*"}} })))
				for round := range uint64(2) { // in round two the repository has expired, so the same id is accepted again
					seq := Seq(c.first().state.ForgottenSeq + 1)
					testkit.Equal(t, "receipt", c.do(publishOf(repo, packetOfKind("id", "a"))).Publish[0], PublishResult{Seq: seq})
					testkit.Equal(t, "the group with a filter", c.take(2, repo), []Seq{seq})
					c.mustGrant(1, repo, 1)
					x.run(c, id, repo)
					c.maintainFor(x.lastsMs-30*minute, 30*minute)
					testkit.Equal(t, "forgotten too early", c.first().Forgotten(), round)
					c.maintainFor(5*hour, 30*minute)
					testkit.Equal(t, "forgotten", c.first().Forgotten(), round+1)
					c.spillAll(c.replicas[0])
					for k := range c.replicas[0].state.all() {
						if !slices.Contains([]byte{record.TableMeta, record.TableGroup, record.TableNamespace}, k[2]) {
							t.Fatalf("left: %x", k)
						}
					}
				}
			})
		}
	}
}

func TestUnorderedPacketReturnsInTheEntryThatForgetsIt(t *testing.T) {
	c, repo := newClusterAt(t, under(legacy.ReusedSeqs), nil), wire.UnorderedRepo("r", "id")
	c.do(publishOf(repo, withID("id")))
	c.take(1, repo)
	c.now += hour
	c.do(together(housekeepOf(9), publishOf(repo, withID("id")), removeOf(1), grantOf(1, repo, 1)))
	testkit.Equal(t, "forgotten, leased", answer(c.first().Forgotten(), c.lane(1, repo).Last), answer(uint64(1), Seq(1)))
}

func TestPostponedDeadlineSparesTheNextUnorderedPacket(t *testing.T) {
	c, repo := newClusterAt(t, under(legacy.ReusedSeqs), nil), wire.UnorderedRepo("r", "id")
	c.do(publishOf(repo, expiringPacket()))
	c.mustGrant(1, repo, 1)
	c.now += hour
	c.do(expireOf(9))
	c.settleLease(repo, Settle{})
	c.housekeepAll(9)
	c.publishRun(repo, 1)
	c.now += minute
	c.do(expireOf(9))
	testkit.Equal(t, "delivered", c.take(1, repo), []Seq{1})
}

func TestDeletedNamespaceLeavesNoExpiry(t *testing.T) {
	c := newClusterAt(t, under(legacy.ReusedSeqs))
	c.do(together(setNamespaceOf(7, 1, Limits{}), setGroupIn(7, 1, nil), publishOf(wire.UnorderedRepo("r", "id"), withID("id"))))
	for _, id := range []string{"a", "b", "c"} {
		repo := namespace.ID(7).Qualify(wire.UnorderedRepo("r", id))
		c.do(publishOf(repo, withID(id)))
		c.mustGrant(1, repo, 1)
		c.write(repo, 0, "output")
		c.cancel(repo, 1, id)
	}
	c.do(dropNamespaceOf(7))
	c.removeAll(2)
	c.checkNothingLeftOf(7)
	testkit.Equal(t, "that of another namespace", c.records(record.TableExpiry), []int{1})
}

func TestUnorderedRepositoryOutlastsADeletedGroup(t *testing.T) {
	c, repo := newCostlyCluster(t, nil, func(g *GroupConfig) { g.Filter = ofKinds("a") }), wire.UnorderedRepo("r", "id")
	c.do(together(publishOf(repo, valued("a", "", "")), dropOf(2)))
	c.take(1, repo)
	c.now += hour
	c.housekeepAll(9)
	c.maintainFor(hour, hour)
	testkit.Equal(t, "records", c.records(record.TableRepo, record.TableTaken), []int{0, 0})
}
