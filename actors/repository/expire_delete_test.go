package repository

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/filter"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

func deletingAfter(ttlMs uint64) func(*GroupConfig) {
	return func(g *GroupConfig) { g.OnExpiry, g.TimeToLiveMs = record.ExpiryDelete, ttlMs }
}

func TestUnlimitedAttemptsEndOnlyByRejection(t *testing.T) {
	c := newClusterAt(t, feature.Newest, func(g *GroupConfig) { g.MaxAttempts, g.BackoffBaseMs, g.BackoffMaxMs = 0, 1, 1 })
	c.publish("r", 1)
	for range 1100 {
		c.settle(Settle{Group: 1, Repo: []byte("r"), Token: c.mustGrant(1, "r", 1).Token, Kind: SettleExpire})
		c.now += 2
	}
	x := c.mustGrant(1, "r", 1)
	testkit.Equal(t, "attempt", x.Attempt, uint32(1101))
	c.settle(Settle{Group: 1, Repo: []byte("r"), Token: x.Token, Kind: SettleDead, Failed: 1})
	testkit.Equal(t, "after the rejection", c.outcome(1, 1), "dead")
}

func TestExpiredPacketIsDeletedOnlyWhereTheGroupSaysSo(t *testing.T) {
	c := newClusterAt(t, feature.Newest, deletingAfter(hour), nil)
	c.do(publishOf("r", packet("head"), expiringIn(PriorityNormal, minute), packet("last")))
	c.now += minute
	testkit.Equal(t, "counted", c.do(expireOf(9)).Dropped, []GroupCount{{1, 1}})
	notified := false
	c.replicas[0].eff.EachLaneChange(func(key []byte, _ [Priorities]Seq, ended bool) {
		notified = notified || ended && string(key) == string(c.first().state.Keys.Dead(1, "r", 2))
	})
	testkit.Equal(t, "a caller that waits for the packet is notified", notified, true)
	testkit.Equal(t, "its own time to live", []string{c.outcome(1, 1), c.outcome(1, 2), c.outcome(2, 2)}, []string{"waiting", "cancelled expired", "dead"})
	c.now += hour
	testkit.Equal(t, "the group's time to live, at a grant", [][]Seq{c.take(1, "r"), c.deadSeqs(1), c.take(2, "r")}, [][]Seq{nil, nil, {1, 3}})
	testkit.Equal(t, "reported", c.outcome(1, 3), "cancelled expired")
	c.compare()
}

func TestTimeToLiveOfADeletingGroupOutlastsTheRetention(t *testing.T) {
	for name, x := range map[string]struct {
		group            func(*GroupConfig)
		ownRetentionMs   uint64
		days, deadAtLast int
	}{
		"deletes":                     {deletingAfter(14 * day), 0, 14, 0},
		"has no time to live":         {deletingAfter(0), 0, 7, 0},
		"the namespace has retention": {deletingAfter(14 * day), 9 * day, 14, 0},
		"makes dead letters":          {func(g *GroupConfig) { g.TimeToLiveMs = 14 * day }, 0, 7, 1},
	} {
		t.Run(name, func(t *testing.T) {
			c := newClusterAt(t, feature.Newest, x.group)
			c.setLimits(1, Limits{RetentionMs: x.ownRetentionMs})
			c.publish("r", 1)
			c.maintainFor(int64(x.days)*day-hour, hour)
			testkit.Equal(t, "an hour before", c.outcome(1, 1), "waiting")
			c.maintainFor(hour, hour)
			testkit.Equal(t, "stored, and dead", []int{len(c.retainedSeqs("r")), len(c.deadSeqs(1))}, []int{0, x.deadAtLast})
		})
	}
}

func TestOtherGroupsRetentionEndsOnceTheDeletingGroupHasSettled(t *testing.T) {
	c := newClusterAt(t, feature.Newest, deletingAfter(365*day), nil)
	c.publish("r", 1)
	c.maintainFor(20*day, hour)
	testkit.Equal(t, "after 20 days", answer(c.outcome(2, 1), c.take(1, "r")), answer("waiting", []Seq{1}))
	c.maintainFor(12*hour, hour)
	testkit.Equal(t, "then", c.outcome(2, 1), "dead")
}

func TestRetentionByBytesPassesOverADeletingGroup(t *testing.T) {
	c := queueCluster(t, 1)
	c.publish("q1/a", 1)
	c.now += hour
	c.publish("other", 1)
	c.do(allowUntaken(9))
	c.do(clusterSettings(9, func(c *Config) { c.FeatureLevel, c.RetentionBytes = feature.Newest, 1 }))
	c.maintainFor(13*day, day)
	testkit.Equal(t, "stored, and full", answer(c.backlogs("q1/a", "other"), c.first().IsFullOfExtended()), answer([]uint64{1, 0}, true))
	c.maintainFor(2*day, day)
	testkit.Equal(t, "at the end of the time to live", answer(c.backlogs("q1/a"), c.first().IsFullOfExtended(), c.first().DeadLetterTotal()), answer([]uint64{0}, false, uint64(0)))
	c.compare()
}

// queueCluster returns a partition with the groups 1 to n, each of which takes the repositories "qID/*".
func queueCluster(t *testing.T, n int) *testCluster {
	var groups []func(*GroupConfig)
	for range n {
		groups = append(groups, func(g *GroupConfig) {
			g.Filter = ofRepos(fmt.Sprintf("q%d/*", g.ID))
			deletingAfter(14 * day)(g)
		})
	}
	return newClusterAt(t, feature.Newest, groups...)
}

func TestDeletedQueueTakesItsPacketsAlongAndReadsNoOthers(t *testing.T) {
	c := queueCluster(t, 3)
	own := []string{"q2/a", "q2/b", wire.UnorderedRepo("q2/", "x")}
	for i := range 50 {
		c.publish(fmt.Sprint("q1/", i), 1)
		c.publish(fmt.Sprint("q3/", i), 1)
	}
	for _, repo := range own {
		c.do(publishOf(repo, withID("x")))
	}
	c.mustGrant(2, "q2/a", 1)
	c.do(dropOf(2))
	other := wire.UnorderedRepo("q1/", "y")
	c.do(publishOf(other, withID("y")))
	c.take(1, other)
	testkit.Equal(t, "repositories of another queue that were finished meanwhile", c.records(record.TableFinished), []int{1})
	if entries := c.removeAll(2); entries > 10 {
		t.Errorf("the removal took %d entries", entries)
	}
	testkit.Equal(t, "backlogs", c.backlogs(append(own, "q1/0", "q3/49")...), []uint64{0, 0, 0, 1, 1})
	testkit.Equal(t, "records of the group", len(c.keysOf(2)), 0)
	c.compare()
}

func TestIdleQueuesCostNoReads(t *testing.T) {
	reads := func(queues int) int {
		c, repo := queueCluster(t, queues), wire.UnorderedRepo("q1/", "x")
		store := c.replicas[0].state
		before := store.gets + store.scans
		c.do(publishOf(repo, withID("x")))
		c.fail(1, repo) // a dead letter makes the repository need expiry checks
		c.maintainFor(31*day, day)
		testkit.Equal(t, "repositories", c.records(record.TableRepo), []int{0})
		return store.gets + store.scans - before
	}
	testkit.Equal(t, "reads with 100 queues, and with 2", reads(100), reads(2))
}

func TestMixedEntriesWithDeletingGroups(t *testing.T) {
	for i := range uint64(cmp.Or(*modelSeeds, 4)) {
		t.Run(fmt.Sprint(*modelFirst+i), func(t *testing.T) {
			x := &mixedRun{testCluster: newCluster(t), rng: rand.New(rand.NewPCG(*modelFirst+i, 2)), level: previousLevel}
			x.do(together(x.configure(), x.setNamespace(1), x.setNamespace(2)))
			for step := 0; step < 300 && !t.Failed(); step++ {
				x.now += int64(x.oneOf(0, 0, 1, second, minute, 10*minute, 20*minute))
				if x.runEntry(); x.rng.IntN(4) == 0 {
					x.workOffUnordered()
				}
				if step%5 == 0 {
					x.check(x.replicas[step/5%2])
				}
			}
			x.endAll()
		})
	}
}

func TestPatternsOverlap(t *testing.T) {
	queue := []string{"sqs/a/1/*"}
	for _, x := range []struct {
		other []string
		want  bool
	}{
		{nil, true},
		{[]string{"sqs/*"}, true},
		{[]string{"sqs/a/1/group"}, true},
		{[]string{"!sqs/a/1/", "!sqs/a/1/x*"}, true},
		{[]string{"sqs/a/1"}, false},
		{[]string{"sqs/b/*"}, false},
		{[]string{"sqs/*", "!sqs/a/*"}, false},
	} {
		testkit.Equal(t, fmt.Sprint(x.other), answer(filter.PatternsOverlap(queue, x.other), filter.PatternsOverlap(x.other, queue)), answer(x.want, x.want))
	}
}
