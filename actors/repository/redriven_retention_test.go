package repository

import (
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
)

func TestRedrivenPacketsFollowAChangeOfTheRetention(t *testing.T) {
	for _, retentionMs := range []uint64{hour, 30 * day} { // a longer retention must apply even without housekeeping
		c := newClusterAt10(t, nil)
		c.publishRun("r", 3)
		for range 3 {
			c.rejectFirst(1)
		}
		c.redriveAll(1)
		c.setLimits(2, Limits{RetentionMs: retentionMs})
		for retentionMs == hour && c.dueIn(0).Housekeep {
			c.do(housekeepOf(2))
		}
		c.now += int64(retentionMs) - 1
		c.do(expireOf(10))
		testkit.Equal(t, "dead letters just before its end", c.deadSeqs(1), nil)
		c.now++
		c.do(expireOf(10))
		testkit.Equal(t, "dead letters at its end", c.deadSeqs(1), []Seq{4, 5, 6})
		checkState(t, c.replicas[0])
	}
}

func TestRedrivenPacketsFollowAChangeFromBeforeLevelInstantMarks(t *testing.T) {
	c := newCluster(t)
	c.do(selectionSettings(func(c *Config) { c.FeatureLevel = under(legacy.FixedDeadlines) }, Filter{}))
	c.publishRun("r", 1)
	c.rejectFirst(1)
	c.redriveAll(1)
	c.setLimits(1, Limits{RetentionMs: hour})
	c.setLevel(feature.Newest)
	c.do(housekeepOf(10))
	c.now += hour
	c.do(expireOf(10))
	testkit.Equal(t, "dead letters", c.deadSeqs(1), []Seq{2})
}
