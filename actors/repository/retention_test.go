package repository

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/testkit"
)

// Retention and expiry end packets in lanes that the backfill has not reached. Each packet ends and
// is counted once.
func TestRetentionBeforeBackfill(t *testing.T) {
	for name, end := range map[string]func(*EntryBuilder){
		"sweep":  func(e *EntryBuilder) { e.AddSweep(100) },
		"expire": func(e *EntryBuilder) { e.AddExpire(100) },
		"grant":  grantOf(2, "a", 10),
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			c.do(settings(func(c *Config) { c.RetentionMs = 2 * hour }, nil))
			c.do(func(e *EntryBuilder) { e.AddBackfill(1, 10) })
			ttl := func(p *PublishPacket) {
				if name != "sweep" {
					p.TTLMs = hour
				}
			}
			c.do(publishOf("a", prioritized(PriorityNormal, ttl), prioritized(PriorityNormal, ttl), prioritized(PriorityNormal)))
			c.do(settings(nil, nil, nil))
			if name != "sweep" { // lease the first packet, so that it cannot simply be removed
				c.mustGrant(1, "a", 2)
			}
			c.now += 3 * hour
			c.do(end)
			for g := GroupID(1); g <= 2; g++ {
				list, _, err := c.first().DeadLetters(g, nil, nil, 10)
				if err != nil {
					t.Fatal(err)
				}
				waiting, dead := c.depth(g)
				if int(dead) != len(list) || int(waiting[PriorityNormal]) != 3-len(list) {
					t.Fatalf("group %d: %d dead letters, counted %d, and %v of 3 wait", g, len(list), dead, waiting)
				}
			}
			c.compare()
		})
	}
}

// Packets from before the only group, which starts at the end, belong to no group. They stay until
// their retention ends, and are then dropped and counted.
func TestRetentionOfUnasked(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil))
	c.publish("a", 3)
	c.do(settings(nil, func(g *GroupConfig) { g.Start = StartLatest }))
	c.publish("a", 2)
	g := c.mustGrant(1, "a", 10)
	if len(g.Packets) != 2 {
		t.Fatalf("latest got %+v", g)
	}
	c.do(settleOf(Settle{Group: 1, Repo: []byte("a"), Token: g.Token, Through: 5}))
	if info, _, _ := c.first().Repo([]byte("a")); info.Backlog != 3 {
		t.Fatalf("the other group's settlement took what nobody asked for: %+v", info)
	}
	c.now += 38 * day
	for round := 0; ; round++ {
		due, err := c.first().MaintenanceDue(c.now)
		if err != nil || round > 3 {
			t.Fatalf("the sweep is due for ever: %v", err)
		}
		if !due.Sweep {
			break
		}
		c.do(sweepOf(100))
		testkit.Equal(t, "stored after a sweep", c.backlogs("a"), []uint64{0})
	}
	if info, _, _ := c.first().Repo([]byte("a")); info.Backlog != 0 {
		t.Fatalf("left after retention: %+v", info)
	}
	c.compare()
}

// An expired packet that no group received is counted as dropped.
func TestExpiryOfUnasked(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil))
	c.do(publishOf("a", prioritized(PriorityNormal, func(p *PublishPacket) { p.TTLMs = 1000 })))
	c.do(settings(nil, func(g *GroupConfig) { g.Start = StartLatest }))
	c.now += 2000
	if res := c.do(func(e *EntryBuilder) { e.AddExpire(10) }); c.backlogs("a")[0] != 0 || len(res.NewDeadLetters) != 0 {
		t.Fatalf("stored %d, ended %+v", c.backlogs("a"), res.NewDeadLetters)
	}
	c.compare()
}

// The smallest limit makes progress too.
func TestSweepOfOne(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.publish("a", 3)
	c.publish("b", 2)
	c.now += 8 * day
	for round := 0; ; round++ {
		if packets, _ := c.first().Retained(); packets == 0 {
			break
		}
		if round > 20 {
			t.Fatal("sweeps of one packet do not end")
		}
		c.do(func(e *EntryBuilder) { e.AddSweep(1) })
	}
	c.compare()
}

// A run without retained packets has no record, in whatever order its packets ended.
func TestNoRunIsLeft(t *testing.T) {
	c := newCluster(t)
	c.do(settings(func(c *Config) { c.RetentionMs = hour }))
	c.do(publishOf("a", packet("x"), prioritized(PriorityNormal, func(p *PublishPacket) { p.TTLMs = 1000 }),
		prioritized(PriorityNormal, func(p *PublishPacket) { p.TTLMs = hour })))
	c.do(func(e *EntryBuilder) {
		e.AddConfigure(&Config{Version: 2, DedupWindowMs: hour, RetentionBytes: 8, RetentionMs: day, BacklogPackets: 9, BacklogBytes: 999})
	})
	c.do(func(e *EntryBuilder) { e.AddSweep(3) }) // by bytes: the first packet ends
	c.now += 2 * hour
	c.do(func(e *EntryBuilder) { e.AddExpire(10) })
	if packets, bytes := c.first().Retained(); packets != 0 || bytes != 0 {
		t.Fatalf("%d packets of %d bytes are left", packets, bytes)
	}
	for k := range c.replicas[0].state.all() {
		if k[2] == record.TableRun {
			t.Fatalf("a run is left: %x", k)
		}
	}
	c.compare()
}

// A StartLatest group does not receive packets of the entry that creates it.
func TestGroupStartWithinItsEntry(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil))
	c.do(func(e *EntryBuilder) {
		settings(nil, func(g *GroupConfig) { g.Start = StartLatest })(e)
		publishOf("a", packet("x"))(e)
	})
	if waiting, _ := c.depth(1); waiting[PriorityNormal] != 0 || len(c.runnable(1)) != 0 {
		t.Fatalf("%v wait, runnable %v", waiting, c.runnable(1))
	}
	c.publish("a", 1)
	if waiting, _ := c.depth(1); waiting[PriorityNormal] != 1 || len(c.runnable(1)) != 1 {
		t.Fatalf("%v wait, runnable %v", waiting, c.runnable(1))
	}
	c.compare()
}

// When one entry creates a group, backfills it and publishes, in any order, the lanes are announced
// and listed.
func TestBackfillWithinItsEntry(t *testing.T) {
	group, backfill := settings(nil, nil), func(e *EntryBuilder) { e.AddBackfill(1, 10) }
	publish := publishOf("a", packet("x"))
	for name, order := range map[string][]func(*EntryBuilder){
		"publish, group, backfill": {publish, group, backfill},
		"group, publish, backfill": {group, publish, backfill},
		"group, backfill, publish": {group, backfill, publish},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			c.do(settings(nil))
			res := c.do(func(e *EntryBuilder) {
				for _, add := range order {
					add(e)
				}
			})
			if waiting, _ := c.depth(1); waiting[PriorityNormal] != 1 || len(res.Lanes) != 1 || len(c.runnable(1)) != 1 {
				t.Fatalf("%v wait, announced %v, runnable %v", waiting, res.Lanes, c.runnable(1))
			}
			c.compare()
		})
	}
}

// In a sweep by bytes, packets that must stay never hide packets that may end. A sweep that can end
// nothing reports no work, so it is not repeated at once.
func TestSweepByBytesPassesBlockedLanes(t *testing.T) {
	const limit = 5
	c := newCluster(t)
	c.do(settings(func(c *Config) { c.RetentionBytes = 20 }, func(g *GroupConfig) { g.OrderPolicy, g.MaxAttempts = OrderBlock, 1 }))
	for i := range 3 * limit {
		repo := fmt.Sprint("blocked", i)
		c.publish(repo, 2)
		g := c.mustGrant(1, repo, 1)
		c.do(settleOf(Settle{Group: 1, Repo: []byte(repo), Token: g.Token, Kind: SettleDead, Failed: 1}))
		c.now += 1000
	}
	c.publish("free", 30)
	backlog := func(repo string) uint64 {
		info, _, err := c.first().Repo([]byte(repo))
		if err != nil {
			t.Fatal(err)
		}
		return info.Backlog
	}
	for n := 0; backlog("free") > 0; n++ {
		if n == 100 {
			t.Fatal("a repository that nothing holds keeps its packets")
		}
		c.now += 1000
		c.do(func(e *EntryBuilder) { e.AddSweep(limit) })
	}
	c.replicas[0].restart()
	for range 10 {
		if res := c.do(func(e *EntryBuilder) { e.AddSweep(limit) }); res.WorkDone != 0 {
			t.Fatalf("a sweep over blocked lanes alone has done %d", res.WorkDone)
		}
	}
	if n := backlog("blocked0"); n != 2 {
		t.Fatalf("%d of a blocked lane's 2 packets are left", n)
	}
	c.compare()
}
