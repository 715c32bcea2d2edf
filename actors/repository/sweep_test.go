package repository

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/testkit"
)

func sweepOf(limit uint32) func(*EntryBuilder) { return func(e *EntryBuilder) { e.AddSweep(limit) } }

// A sweep by bytes takes at most 64 packets of one repository. With 16 groups or more, a packet counts double.
func TestSweepLimits(t *testing.T) {
	for _, x := range []struct {
		bytes  uint64 // 0: by age
		groups int
		limit  uint32
		left   []uint64
		worked int
	}{
		{120, 0, 999, []uint64{36, 84}, 80},
		{1, 1, 999, []uint64{36, 36}, 128},
		{1, 1, 70, []uint64{36, 94}, 70},
		{1, 1, 10, []uint64{90, 100}, 10},
		{1, 16, 10, []uint64{95, 100}, 10},
		{199, 1, 10, []uint64{99, 100}, 1},
		{200, 1, 10, []uint64{100, 100}, 0},
		{0, 1, 110, []uint64{0, 90}, 110},
		{0, 15, 10, []uint64{90, 100}, 10},
		{0, 16, 10, []uint64{95, 100}, 10},
		{0, 16, 1, []uint64{99, 100}, 2},
	} {
		c := newCluster(t)
		c.do(settings(func(c *Config) { c.RetentionBytes = x.bytes }, make([]func(*GroupConfig), x.groups)...))
		c.publishRun("a", 100)
		c.now += hour
		c.publishRun("b", 100)
		if x.bytes == 0 {
			c.now += 7 * day
		}
		testkit.Equal(t, fmt.Sprint(x, " worked"), c.do(sweepOf(x.limit)).WorkDone, x.worked)
		testkit.Equal(t, fmt.Sprint(x, " left"), c.backlogs("a", "b"), x.left)
	}
}

func TestSweepEndsRedrivenPacketsFirst(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.publish("a", 3)
	for range 3 {
		c.fail(1, "a")
	}
	c.endDead(DeadRedrive, DeadFilter{Group: 1}, 9)
	c.publish("a", 1)
	c.now += 8 * day
	for _, want := range []uint64{2, 4} {
		c.do(sweepOf(2))
		waiting, got := c.depth(1)
		testkit.Equal(t, "dead and waiting", []uint64{got, waiting[PriorityNormal]}, []uint64{want, 4 - want})
	}
}

// Maintenance that reaches a deleted group's records before the removal does releases their payloads.
func TestMaintenanceOvertakesRemoval(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, func(g *GroupConfig) { g.OrderPolicy = OrderPark }))
	c.publishRun("a", 20)
	c.fail(1, "a")
	c.endDead(DeadRedrive, DeadFilter{Group: 1}, 2)
	left := func(what string, want ...int) {
		t.Helper()
		testkit.Equal(t, what, c.records(record.TableParking, record.TableRedriven, record.TableDead, record.TablePayload), want)
	}
	c.do(dropOf(1))
	left("deleted", 1, 2, 15, 17)
	testkit.Equal(t, "worked", c.do(func(e *EntryBuilder) { e.AddPark(9) }).WorkDone, 1)
	left("parked", 0, 2, 15, 17)
	c.now += 31 * day
	c.do(func(e *EntryBuilder) { e.AddExpire(99) })
	left("expired", 0, 0, 15, 15)
	c.do(sweepOf(99))
	left("swept", 0, 0, 0, 0)
	c.removeAll(3)
	testkit.Equal(t, "records of the group", len(c.keysOf(1)), 0)
}

// A redrive in place restarts the retention by age. It does not protect from the limit in bytes.
func TestSweepByBytesEndsPacketsRedrivenInPlace(t *testing.T) {
	for _, toTailFirst := range []bool{false, true} {
		c := newCluster(t)
		c.do(settings(nil, nil))
		c.publish("a", 1)
		if toTailFirst {
			c.fail(1, "a")
			c.endDead(DeadRedrive, DeadFilter{Group: 1}, 9)
		}
		c.reorder(OrderBlock)
		c.publish("a", 1)
		c.fail(1, "a")
		c.now += 6 * day
		c.endDead(DeadRedrive, DeadFilter{Group: 1}, 9)
		c.now += 2 * day
		c.runMaintenance()
		testkit.Equal(t, "dead letters by age", c.first().DeadLetterTotal(), 0)
		c.do(settings(func(c *Config) { c.Version, c.RetentionBytes = 2, 1 }))
		c.do(sweepOf(9))
		testkit.Equal(t, "dead letters by bytes", c.first().DeadLetterTotal(), 2)
	}
}

// The sweep must not end a leased redriven packet to reach the old packet behind it.
func TestSweepWaitsForALeasedRedrivenPacket(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.publish("a", 1)
	c.fail(1, "a")
	c.endDead(DeadRedrive, DeadFilter{Group: 1}, 9)
	c.publish("a", 1)
	x := c.mustGrant(1, "a", 1)
	c.now += 8 * day
	c.runMaintenance()
	testkit.Equal(t, "dead letters during the lease", c.first().DeadLetterTotal(), 0)
	c.settle(Settle{Group: 1, Repo: []byte("a"), Token: x.Token, Kind: SettleRelease})
	c.now += second
	c.runMaintenance()
	testkit.Equal(t, "dead letters after the lease", c.first().DeadLetterTotal(), 2)
}

// After the retention was shortened, a redriven packet still has its old deadline.
func TestDeadlineOfARedrivenPacketStopsTheSweep(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.publish("a", 1)
	c.fail(1, "a")
	c.redriveAll(1)
	c.publish("a", 1)
	c.now += day
	c.do(together(settings(func(c *Config) { c.Version, c.RetentionMs = 2, day }), sweepOf(9)))
	testkit.Equal(t, "dead letters", c.deadSeqs(1), nil)
	replay(t, c)
}
