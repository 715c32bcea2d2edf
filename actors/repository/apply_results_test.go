package repository

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
)

// The leader's metrics and its ready window are fed by the results alone, so they must tell what the
// entry wrote.
func TestResultsAgreeWithTheWrites(t *testing.T) {
	logs := [][][]byte{eventfulLog(t, feature.Newest).log}
	for seed := range uint64(3) {
		x := newModel(t, seed)
		for range 300 {
			x.step()
		}
		logs = append(logs, x.log)
	}
	for _, log := range logs {
		r := newReplica(t, Options{})
		for i, data := range log {
			res := r.apply(uint64(i+1), data)
			duplicates := 0
			for _, p := range res.Publish {
				if p.Code == Duplicate {
					duplicates++
				}
			}
			testkit.Equal(t, "duplicates", res.Deduped, duplicates)
			dead, ready := map[DeadLetterCount]int{}, map[LaneEvent]bool{}
			r.eff.Each(func(kind OpKind, k, v []byte) {
				switch {
				case k[2] == record.TableDead && kind == OpSet:
					dead[DeadLetterCount{Group: GroupID(binary.BigEndian.Uint32(k[3:])), Reason: Reason(v[1])}]++
				case k[2] == record.TableReady && kind == OpSetNew:
					name, _ := record.ReadyKeyRepo(k[7:])
					x := LaneEvent{Group: GroupID(binary.BigEndian.Uint32(k[3:])), Repo: string(name), Priority: Priority(k[7])}
					if x.IndexMs = int64(binary.BigEndian.Uint64(k[8:])); x.IndexMs > r.m.LogTime() {
						x.ReadyMs = x.IndexMs
					}
					ready[x] = true
				}
			})
			counts, events := map[DeadLetterCount]int{}, map[LaneEvent]bool{}
			for _, x := range res.NewDeadLetters {
				counts[DeadLetterCount{Group: x.Group, Reason: x.Reason}] = x.Count
			}
			for _, x := range res.Lanes {
				if x.Matched || len(res.Grants) > 0 { // a change of variant or a grant may also cause an event for the lane
					x.Matched = false
					ready[x] = true
				}
				events[x] = true
			}
			testkit.Equal(t, fmt.Sprint("dead letters of entry ", i+1), counts, dead)
			testkit.Equal(t, fmt.Sprint("lane events of entry ", i+1), events, ready)
		}
	}
}

// The leader repeats a command at once if it reports its limit, so the report must be the work.
func TestMaintenanceReportsItsWork(t *testing.T) {
	dead := func(c *testCluster) int { return int(c.first().DeadLetterTotal()) }
	ready := func(c *testCluster) int { return len(c.runnable(1)) }
	groupTTL := func(g *GroupConfig) { g.TimeToLiveMs = second }
	failMany := func(c *testCluster, repos, packets int) {
		for i := range repos {
			c.publishRun(fmt.Sprint(i), packets)
			c.fail(1, fmt.Sprint(i))
		}
	}
	for name, x := range map[string]struct {
		group    func(*GroupConfig)
		prepare  func(*testCluster)
		command  func(*EntryBuilder)
		progress func(*testCluster) int
		want     [][2]int // work and progress after each command
	}{
		"park": {parks, func(c *testCluster) { failMany(c, 3, 20) }, parkOf(4), dead, [][2]int{{4, 55}, {4, 59}, {1, 60}, {0, 60}}},
		"unblock": {ordered(OrderBlock), func(c *testCluster) {
			failMany(c, 4, 2)
			c.reorder(OrderSkip)
		}, parkOf(3), ready, [][2]int{{3, 3}, {2, 4}, {0, 4}}},
		"park for a deleted group": {parks, func(c *testCluster) {
			c.do(settings(nil, nil, parks))
			failMany(c, 1, 20)
			c.fail(2, "0")
			c.do(dropOf(1))
		}, parkOf(2), dead, [][2]int{{2, 18}, {2, 20}, {0, 20}}},
		"unblock before parking": {ordered(OrderBlock), func(c *testCluster) {
			c.do(settings(nil, nil, parks))
			failMany(c, 1, 20)
			c.fail(2, "0")
			c.reorder(OrderSkip)
		}, parkOf(3), dead, [][2]int{{3, 19}, {2, 21}, {0, 21}}},
		"park a lane that has emptied": {parks, func(c *testCluster) {
			c.do(publishOf("a", slices.Repeat([]*PublishPacket{expiringPacket()}, 20)...))
			c.fail(1, "a")
			c.publishRun("b", 20)
			c.fail(1, "b")
			c.now += second
			c.do(expireOf(9))
		}, parkOf(2), dead, [][2]int{{2, 38}, {2, 40}, {0, 40}}},
		"backfill": {nil, func(c *testCluster) { c.do(publishToMany(5, packet("x"))) }, backfillOf(1, 2), ready, [][2]int{{2, 2}, {2, 4}, {1, 5}, {0, 5}}},
		"both kinds of time to live": {groupTTL, func(c *testCluster) {
			c.do(backfillOf(1, 9))
			c.do(publishOf("own", expiringPacket(), expiringPacket(), expiringPacket()))
			c.publishRun("a", 3)
			c.publishRun("b", 3)
			c.now += second
		}, expireOf(4), dead, [][2]int{{4, 4}, {4, 8}, {1, 9}, {0, 9}}},
		"a leased packet does not expire": {nil, func(c *testCluster) {
			c.publishOne("a", expiringPacket())
			c.mustGrant(1, "a", 1)
			c.now += second
		}, expireOf(1), dead, [][2]int{{0, 0}}},
		"a limit of 0": {nil, func(c *testCluster) {
			c.publishOne("a", expiringPacket())
			c.now += second
		}, expireOf(0), dead, [][2]int{{0, 0}}},
		"idle producers": {nil, func(c *testCluster) {
			for i := range 6 { // the first is stored inline
				c.publishOne("a", positioned(fmt.Sprint(i), 1, 1))
			}
			c.now += 7 * day
		}, housekeepOf(2), func(c *testCluster) int { return c.records(record.TableProducer)[0] }, [][2]int{{2, 3}, {2, 1}, {1, 0}, {0, 0}}},
		"repositories without old packets": {nil, func(c *testCluster) {
			failMany(c, 3, 1)
			c.now += 7 * day
		}, sweepOf(2), func(c *testCluster) int { return c.records(record.TableAge)[0] }, [][2]int{{2, 1}, {1, 0}, {0, 0}}},
		"old dead letters": {nil, func(c *testCluster) {
			failMany(c, 3, 1)
			c.now += 30*day - 1
			c.do(sweepOf(9))
			c.now++
		}, sweepOf(2), dead, [][2]int{{2, 1}, {1, 0}, {0, 0}}},
		"packets of a deleted group": {nil, func(c *testCluster) {
			c.do(publishToMany(2, packet("x")))
			c.publish("s", 5)
			c.do(dropOf(1))
		}, removeOf(3), func(c *testCluster) int { n, _ := c.first().Retained(); return int(n) }, [][2]int{{3, 4}, {3, 1}, {3, 0}}},
	} {
		c := newCluster(t)
		c.do(settings(nil, x.group))
		x.prepare(c)
		var got [][2]int
		for range x.want {
			work := c.do(x.command).WorkDone
			got = append(got, [2]int{work, x.progress(c)})
		}
		testkit.Equal(t, name, got, x.want)

		c = newCluster(t)
		c.do(settings(nil, x.group))
		x.prepare(c)
		sum := [2]int{}
		for _, step := range x.want {
			sum = [2]int{sum[0] + step[0], step[1]}
		}
		work := c.do(together(slices.Repeat([]func(*EntryBuilder){x.command}, len(x.want))...)).WorkDone
		testkit.Equal(t, name+", in one entry", [2]int{work, x.progress(c)}, sum)
	}
}
