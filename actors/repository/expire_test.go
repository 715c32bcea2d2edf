package repository

import (
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/testkit"
)

func livingFor(ms uint64) *PublishPacket {
	return prioritized(PriorityNormal, func(p *PublishPacket) { p.TTLMs = ms })
}

// A stale deadline costs a maintenance entry, and days of disk space.
func TestDeadlineEndsWithItsPacket(t *testing.T) {
	redrive := func(c *testCluster) {
		c.fail(1, "a")
		c.endDead(DeadRedrive, DeadFilter{Group: 1}, 9)
	}
	for name, end := range map[string]func(*testCluster){
		"settled":              func(c *testCluster) { c.got(1, "a") },
		"redriven and settled": func(c *testCluster) { redrive(c); c.got(1, "a") },
		"group deleted":        func(c *testCluster) { redrive(c); c.do(dropOf(1)); c.removeAll(9) },
		"expired at a grant":   func(c *testCluster) { c.now += 9 * day; c.grant(1, "a", 1) },
		"swept without a group": func(c *testCluster) {
			c.do(dropOf(1))
			c.now += 7 * day
			c.do(sweepOf(9))
		},
	} {
		c := newCluster(t)
		c.do(settings(nil, nil))
		c.do(publishOf("a", livingFor(9*day), livingFor(9*day)))
		end(c)
		testkit.Equal(t, name, c.records(record.TableDeadline, record.TableRun), []int{0, 0})
	}
}

// One command removes packets from the middle of several runs, whose deadlines are in another order.
func TestExpiryFromTheMiddleOfRuns(t *testing.T) {
	for _, groups := range []int{0, 1} {
		c := newCluster(t)
		c.do(settings(nil, make([]func(*GroupConfig), groups)...))
		for _, repo := range []string{"a", "b"} {
			c.do(publishOf(repo, packet("x"), livingFor(3), livingFor(2), packet("x"), livingFor(1)))
			c.do(publishOf(repo, livingFor(1), livingFor(1)))
			c.now += 2
		}
		c.do(publishOf("c", livingFor(2), livingFor(1), packet("x")))
		for _, r := range c.replicas {
			c.spillAll(r)
		}
		c.now += second
		c.do(expireOf(99))
		testkit.Equal(t, "dead", int(c.first().DeadLetterTotal()), 12*groups)
		for repo, want := range map[string][]Seq{"a": {1, 4}, "b": {1, 4}, "c": {3}} {
			var got []Seq
			for _, p := range testkit.Must(c.first().Packets([]byte(repo), 0, 9, nil)) {
				got = append(got, p.Seq)
			}
			testkit.Equal(t, "left in "+repo, got, want)
		}
		testkit.Equal(t, "spilled runs and dead letters", c.records(record.TableSpill), []int{3 + 12*groups})
		c.endDead(DeadDiscard, DeadFilter{Group: 1}, 99)
		testkit.Equal(t, "spilled runs", c.records(record.TableSpill), []int{3})
		checkState(t, c.replicas[0])
	}
}

func TestExpiryOfTheOldestPacketRewritesNoRun(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil))
	c.do(publishOf("a", livingFor(1), prioritized(PriorityLow), livingFor(2), prioritized(PriorityLow), prioritized(PriorityLow)))
	c.publishOne("a", livingFor(3))
	for range 3 {
		c.now++
		c.do(expireOf(9))
		testkit.Equal(t, "first sequence", c.first().cached("a").Priorities[PriorityNormal].First, 2)
	}
	testkit.Equal(t, "retained", c.retainedSeqs("a"), []Seq{2, 4, 5})
	replay(t, c)
}
