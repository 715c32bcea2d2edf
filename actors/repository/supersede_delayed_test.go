package repository

import (
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// delayedRecords returns the golden records of delayed packets with a value, and of a mirror's earlier copies.
func delayedRecords() []goldenRecord {
	const at = 1_700_000_000_123
	keys, v := record.Keys{Partition: 5}, record.Valued{Hash: record.ValueHash{1, 2}, Oldest: 7, SinceMs: at, ValuedExtras: record.ValuedExtras{DueMs: at + hour}}
	return []goldenRecord{
		{"value/valued-delayed", v.Append(nil)},
		{"key/delayed", state.CloneKey(keys.Delayed(3, "acme/api", v.Hash, PriorityLow, 300))},
		{"key/due", state.CloneKey(keys.Due(at, 3, "acme/api", PriorityLow, 300))},
		{"key/earlier-copy", state.CloneKey(keys.ID(2, "acme/api", state.CopyID([]byte("id"), wire.ParsePlace("eu/300"))))},
	}
}

// pushLater publishes a packet with the value "a" and a delay.
func (c *testCluster) pushLater(priority Priority, delayMs uint64) {
	p := valued("a", "", "")
	p.Priority, p.DeliverAfterMs = priority, delayMs
	c.do(publishOf("r", p))
}

func TestDelayedPacketSupersedesOnlyOnceItIsDue(t *testing.T) {
	for name, x := range map[string]struct {
		before, after func(*testCluster)
		now, later    []string
	}{
		"a worker takes the older one": {now: []string{"1"}, later: []string{"2"}},
		"nobody does":                  {after: func(c *testCluster) { c.now += 20 * hour }, now: []string{"2 for 1 from 1"}},
		"a newer one is due":           {after: func(c *testCluster) { c.push("a") }, now: []string{"3 for 2 from 1"}},
		"the older one fails": {
			after: func(c *testCluster) { c.retry(1, "r"); c.now += hour }, now: []string{"1"}, later: []string{"2"},
		},
		"the older one blocks": {
			after: func(c *testCluster) { c.changeGroup(1, withPolicy(OrderBlock)); c.fail(1, "r") }, later: []string{"2 for 1 from 1"},
		},
		"in a comparison": {
			before: func(c *testCluster) { c.changeGroup(1, newestBy("")) },
			after:  func(c *testCluster) { c.changeGroup(1, newestBy("repo")); c.walkAll(9) }, now: []string{"1"}, later: []string{"2"},
		},
		"the setting is removed": {after: func(c *testCluster) { c.changeGroup(1, newestBy("")); c.now += 20 * hour }, now: []string{"1", "2"}},
	} {
		c := newClusterAt(t, feature.Newest, newestBy("kind"))
		if x.before != nil {
			x.before(c)
		}
		c.push("a")
		if c.pushLater(PriorityNormal, 20*hour); x.after != nil {
			x.after(c)
		}
		testkit.Equal(t, name+": now", c.deliver(1), x.now)
		c.now += 20 * hour
		testkit.Equal(t, name+": later", c.deliver(1), x.later)
		testkit.Equal(t, name+": records", c.records(record.TableNewest, record.TableDue), []int{0, 0})
	}
}

func TestDelayedPacketStopsALeaseOnceItIsDue(t *testing.T) {
	c := newClusterAt(t, feature.Newest, func(g *GroupConfig) { g.NewestBy, g.StopSuperseded = "kind", true })
	c.push("a")
	token := c.mustGrant(1, "r", 1).Token
	c.pushLater(PriorityNormal, 5*second)
	testkit.Equal(t, "token, housekeeping", answer(c.lane(1, "r").Token, c.dueIn(4*second).Housekeep, c.dueIn(5*second).Housekeep), answer(token, false, true))
	c.now += 5 * second
	testkit.Equal(t, "revoked leases", len(c.do(housekeepOf(9)).Revoked), 1)
}

func TestManyDelayedPacketsAreSupersededTogether(t *testing.T) {
	for name, then := range map[string]func(*testCluster){
		"by the last":    func(c *testCluster) { c.pushLater(PriorityNormal, minute); c.now += minute },
		"by a new one":   func(c *testCluster) { c.push("a") },
		"by an operator": func(c *testCluster) { c.pushLater(PriorityHigh, second); c.do(endWaitOf(1, "r")) },
	} {
		c := newClusterAt(t, feature.Newest, newestBy("kind"))
		for range 100 {
			c.pushLater(PriorityNormal, minute)
		}
		then(c)
		testkit.Equal(t, name, answer(c.deliver(1), c.unsettled(1)), answer([]string{"101 for 100 from "}, uint64(0)))
	}
}

func endWaitOf(g GroupID, repo string) func(*EntryBuilder) {
	return func(e *EntryBuilder) { e.AddExpedite(&Expedite{Group: g, Repo: []byte(repo), Action: EndWait}) }
}

// The comparison reads the priorities one after the other. Packet 2 becomes due after packet 1 was read, and before its own turn.
func TestPacketThatBecomesDueDuringAComparisonSupersedes(t *testing.T) {
	c := newClusterAt(t, feature.Newest, newestBy("kind"))
	c.pushLater(PriorityHigh, 0)
	c.pushLater(PriorityNormal, minute)
	c.changeGroup(1, func(g *GroupConfig) { g.StopSuperseded = true })
	c.do(walkOf(c.planWalk(1)))
	c.now += minute
	c.walkAll(9)
	testkit.Equal(t, "delivered", c.deliver(1), []string{"2 for 1 from "})
}
