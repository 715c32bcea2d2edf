package repository

import "testing"

func livingFor(ms uint64) *PublishPacket {
	return prioritized(RankNormal, func(p *PublishPacket) { p.TTLMs = ms })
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
		equal(t, name, c.records(tableDeadline, tableRun), []int{0, 0})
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
		res := c.do(expireOf(99))
		equal(t, "dropped and dead", answer(res.Dropped, int(c.first().DeadLetterTotal())), answer(12*(1-groups), 12*groups))
		for repo, want := range map[string][]Seq{"a": {1, 4}, "b": {1, 4}, "c": {3}} {
			var got []Seq
			for _, p := range must(c.first().Packets([]byte(repo), 0, 9, nil)) {
				got = append(got, p.Seq)
			}
			equal(t, "left in "+repo, got, want)
		}
		equal(t, "spilled runs and dead letters", c.records(tableSpill), []int{3 + 12*groups})
		c.endDead(DeadDiscard, DeadFilter{Group: 1}, 99)
		equal(t, "spilled runs", c.records(tableSpill), []int{3})
		checkState(t, c.replicas[0])
	}
}

func TestGroupsShareTheLimitOfAnExpiry(t *testing.T) {
	c := newCluster(t)
	ttl := func(g *GroupConfig) { g.TimeToLiveMs = second }
	c.do(together(settings(nil, nil, ttl, ttl), backfillOf(1, 1), backfillOf(2, 1), backfillOf(3, 1)))
	for _, repo := range []string{"a", "b", "c"} {
		c.publishRun(repo, 2)
	}
	c.now += second
	state := c.replicas[0].state
	state.visits = 0
	must(c.first().MaintenanceDue(c.now))
	equal(t, "the check reads few lanes", state.visits <= 2, true)
	res := c.do(expireOf(2))
	equal(t, "work and dead letters", answer(res.WorkDone, res.NewDeadLetters), answer(2, []DeadLetterCount{{2, ReasonExpired, 2}}))
}
