package repository

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/testkit"
)

func dropOf(g GroupID) func(*EntryBuilder) {
	return func(e *EntryBuilder) { e.AddDropGroup(g) }
}

// removeAll removes the records of deleted groups, and returns how many entries that took.
func (c *testCluster) removeAll(limit uint32) (entries int) {
	c.t.Helper()
	for {
		due, err := c.first().MaintenanceDue(c.now)
		if err != nil {
			c.t.Fatal(err)
		}
		if !due.Remove {
			return entries
		}
		if entries++; entries > 10_000 {
			c.t.Fatal("the removal does not end")
		}
		res := c.do(func(e *EntryBuilder) { e.AddRemove(limit) })
		if res.WorkDone < 1 || res.WorkDone > 2*int(limit) {
			c.t.Fatalf("a removal of %d worked on %d", limit, res.WorkDone)
		}
	}
}

// keysOf counts the records that a group has, by table.
func (c *testCluster) keysOf(g GroupID) map[byte]int {
	out := map[byte]int{}
	id := string(record.AppendU32(nil, uint32(g)))
	for k := range c.replicas[0].state.all() {
		switch k[2] {
		case record.TableGroup, record.TableLane, record.TableReady, record.TableLease, record.TableDead, record.TableRedriven, record.TableParking:
			if k[3:7] == id {
				out[k[2]]++
			}
		case record.TableResult:
			if k[7:11] == id {
				out[k[2]]++
			}
		case record.TableDeadAge:
			if k[11:15] == id {
				out[k[2]]++
			}
		}
	}
	return out
}

// A deleted group leaves no lanes, leases, dead letters, redriven packets or results, and no
// packets that only it needed.
func TestDeletedGroupLeavesNothing(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil, nil))
	for i := range 7 {
		c.publish(fmt.Sprintf("r%d", i), 5)
	}
	c.do(func(e *EntryBuilder) { e.AddBackfill(1, 100); e.AddBackfill(2, 100) })
	other := c.mustGrant(1, "r0", 2) // settles two packets of r0 that the second group still needs
	c.settle(Settle{Group: 1, Repo: []byte("r0"), Token: other.Token, Through: 2})
	g := c.mustGrant(2, "r1", 4)
	c.settle(Settle{Group: 2, Repo: []byte("r1"), Token: g.Token, Through: 1, Kind: SettleDead, Failed: 2, Results: []SettleResult{leftWith(1, "left")}})
	g = c.mustGrant(2, "r2", 1)
	c.settle(Settle{Group: 2, Repo: []byte("r2"), Token: g.Token, Kind: SettleDead, Failed: 1})
	c.do(func(e *EntryBuilder) { e.AddDeadLetters(DeadRedrive, &DeadFilter{Group: 2, Repo: []byte("r2")}, 10) })
	open := c.mustGrant(2, "r3", 3)

	c.do(dropOf(2))
	if res := c.grant(2, "r4", 1); res.Code != UnknownGroup {
		t.Fatalf("a grant of a deleted group: %+v", res)
	}
	if out := c.settle(Settle{Group: 2, Repo: []byte("r3"), Token: open.Token, Through: 3}); out.Code != UnknownGroup {
		t.Fatalf("a settlement of a deleted group: %+v", out)
	}
	c.publish("r0", 1) // only the first group receives it
	c.replicas[1].restart()
	if n := c.removeAll(3); n < 7 {
		t.Errorf("%d entries of three sufficed", n)
	}
	if left := c.keysOf(2); len(left) != 0 {
		t.Errorf("left behind, by table: %v", left)
	}
	if info, _, _ := c.first().Repo([]byte("r0")); info.Backlog != 4 {
		t.Errorf("%d packets of r0 are kept, want the 4 that the first group has to do", info.Backlog)
	}
	if waiting, _ := c.depth(1); waiting[PriorityNormal] != 34 {
		t.Errorf("%v wait for the first group, want 34", waiting)
	}
	c.compare()
	for _, rep := range c.replicas {
		checkState(t, rep)
	}
	c.do(settings(nil, nil, nil)) // the partition forgets the id: meta never reuses it
	if waiting, dead := c.depth(2); waiting[PriorityNormal] != 34 || dead != 0 {
		t.Errorf("a group that begins now has %v, and %d dead letters", waiting, dead)
	}
}

// A proposer that does not know of the deletion may set the group again, in the entry that
// completes its removal. No removed record may reappear.
func TestDeletedGroupIsBroughtAgain(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.publish("r", 3)
	c.do(func(e *EntryBuilder) { e.AddBackfill(1, 100) })
	open := c.mustGrant(1, "r", 2)
	c.do(dropOf(1))
	again := DefaultGroupConfig("again")
	again.ID = 1
	c.do(func(e *EntryBuilder) {
		e.AddRemove(1000)
		e.AddSetGroup(&again)
		publishOf("r", prioritized(PriorityNormal))(e)
	})
	if out := c.settle(Settle{Group: 1, Repo: []byte("r"), Token: open.Token, Through: 2}); out.Code != UnknownGroup {
		t.Errorf("a settlement under a lease that was removed: %+v", out)
	}
	c.do(func(e *EntryBuilder) { e.AddSetGroup(&again) })
	if res := c.grant(1, "r", 5); res.Code != OK || res.Packets[0].Seq < 4 {
		t.Errorf("the first grant of the group that was brought again: %+v", res)
	}
	c.compare()
	checkState(t, c.replicas[0])
}

// When the only group is deleted, its packets are deleted too. Packets from before its start or
// after its deletion stay.
func TestDeletedGroupWasTheOnlyOne(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil))
	c.publish("before", 2)
	c.do(settings(nil, func(g *GroupConfig) { g.Start = StartLatest }))
	c.publish("before", 2)
	c.publish("during", 3)
	c.do(dropOf(1))
	c.publish("during", 1)
	c.publish("after", 1)
	c.removeAll(2)
	for repo, want := range map[string]uint64{"before": 2, "during": 1, "after": 1} {
		if info, _, _ := c.first().Repo([]byte(repo)); info.Backlog != want {
			t.Errorf("%s keeps %d packets, want %d", repo, info.Backlog, want)
		}
	}
	c.compare()
	checkState(t, c.replicas[0])
}

// Whatever other groups do during a removal, all counts stay right, the replicas agree, and in the
// end no unneeded record remains.
func TestDeletedGroupsAmongOthers(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 7))
			c := newCluster(t)
			c.do(settings(func(c *Config) { c.RetentionMs = 100 * day }))
			next, live := GroupID(1), []GroupID{}
			make := func(start Start) {
				g := DefaultGroupConfig(fmt.Sprint("g", next))
				g.ID, g.Start, g.MaxAttempts = next, start, 2
				g.OrderPolicy = OrderPolicy(rng.IntN(3))
				if start == StartTime {
					g.StartMs = c.now + int64(rng.IntN(800)) - 600
				}
				c.do(func(e *EntryBuilder) { e.AddSetGroup(&g); e.AddBackfill(g.ID, uint32(1+rng.IntN(20))) })
				live, next = append(live, next), next+1
			}
			make(StartEarliest)
			work := func(g GroupID, repo string) {
				res := c.grant(g, repo, uint32(1+rng.IntN(6)))
				if res.Code != OK {
					return
				}
				s := Settle{Group: g, Repo: []byte(repo), Token: res.Token, Kind: SettleRelease}
				n := rng.IntN(len(res.Packets) + 1)
				if n > 0 {
					s.Through = res.Packets[n-1].Seq
				}
				if n < len(res.Packets) && rng.IntN(3) == 0 {
					s.Kind, s.Failed = SettleDead, res.Packets[n].Seq
				}
				if rng.IntN(8) > 0 { // else it stays leased
					c.settle(s)
				}
			}
			for range 150 {
				repo := fmt.Sprint("r", rng.IntN(4))
				c.now += int64(rng.IntN(50))
				switch k := rng.IntN(20); {
				case k < 6:
					var items []*PublishPacket
					for range 1 + rng.IntN(6) {
						items = append(items, prioritized(Priority(rng.IntN(int(Priorities))), func(p *PublishPacket) {
							if rng.IntN(6) == 0 {
								p.TTLMs = 300
							}
						}))
					}
					c.do(publishOf(repo, items...))
				case k < 13 && len(live) > 0:
					work(live[rng.IntN(len(live))], repo)
				case k < 15 && len(live) < 4:
					make(Start(rng.IntN(3)))
				case k < 16 && len(live) > 0:
					at := rng.IntN(len(live))
					c.do(dropOf(live[at]))
					live = append(live[:at], live[at+1:]...)
				case k < 18:
					c.do(func(e *EntryBuilder) { e.AddRemove(uint32(1 + rng.IntN(4))) })
				case k < 19 && len(live) > 0:
					c.do(func(e *EntryBuilder) {
						e.AddDeadLetters(DeadRedrive, &DeadFilter{Group: live[rng.IntN(len(live))]}, 3)
						e.AddPark(2)
					})
				default:
					c.do(func(e *EntryBuilder) {
						e.AddExpire(10)
						for _, g := range live {
							e.AddBackfill(g, uint32(1+rng.IntN(4)))
						}
					})
				}
				checkState(t, c.replicas[0])
				if rng.IntN(30) == 0 {
					c.replicas[1].restart()
				}
			}
			make(StartEarliest)
			last := live[len(live)-1]
			for _, g := range live[:len(live)-1] {
				c.do(dropOf(g))
			}
			c.removeAll(5)
			checkState(t, c.replicas[0])
			c.do(func(e *EntryBuilder) { e.AddBackfill(last, 100) })
			for i := range 4 {
				for repo := fmt.Sprint("r", i); ; {
					res := c.grant(last, repo, 50)
					if res.Code == Empty {
						break
					}
					if res.Code != OK {
						t.Fatalf("grant: %+v", res)
					}
					c.settle(Settle{Group: last, Repo: []byte(repo), Token: res.Token, Through: res.Packets[len(res.Packets)-1].Seq})
				}
			}
			if packets, bytes := c.first().Retained(); packets != 0 || bytes != 0 {
				t.Errorf("%d packets of %d bytes are kept for nobody", packets, bytes)
			}
			checkState(t, c.replicas[0])
			c.compare()
		})
	}
}

// All replicas must remove deleted groups in the same order, whether or not they restart.
func TestGroupsAreRemovedInTheOrderOfTheirDeletion(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, parks, parks, nil))
	c.publishRun("a", 20)
	c.fail(1, "a")
	c.fail(2, "a")
	c.do(dropOf(2))
	c.do(together(dropOf(1), dropOf(1), dropOf(9)))
	c.do(settings(nil, nil, nil)) // from a proposer that does not know of the deletions
	testkit.Equal(t, "groups", len(c.first().Groups()), 1)
	for len(c.keysOf(2)) > 0 && c.index() < 99 {
		testkit.Equal(t, "dead letters of the later group", c.keysOf(1)[record.TableDead], 1+parkAtOnce)
		c.replicas[1].restart()
		c.do(removeOf(1))
	}
	c.removeAll(9)
	testkit.Equal(t, "left", answer(len(c.keysOf(1)), len(c.keysOf(2)), c.backlogs("a")), answer(0, 0, []uint64{20}))
}

func TestRemovalInStepsOfAnySizeKeepsWhatOthersNeed(t *testing.T) {
	for _, limit := range []int{1, 2, 3, 4, 99} {
		c := newCluster(t)
		c.do(settings(nil))
		c.publishRun("a", 2) // no group receives them
		latest := func(g *GroupConfig) { g.Start = StartLatest }
		c.do(settings(nil, latest, latest, latest))
		for _, repo := range []string{"a", "b"} {
			for range 3 {
				c.do(publishOf(repo, packet("x"), packet("x"), livingFor(day), prioritized(PriorityLow)))
			}
			c.complete(2, repo, 1)
			c.got(3, repo)
		}
		c.complete(1, "a", 5)
		c.complete(1, "b", 9)
		c.complete(1, "b", 2)
		c.do(dropOf(2))
		for c.dueIn(0).Remove && c.index() < 99 {
			before, _ := c.first().Retained()
			work := c.do(removeOf(uint32(limit))).WorkDone
			after, _ := c.first().Retained()
			if deleted := int(before - after); work < deleted || work > limit+2 || work < limit && c.dueIn(0).Remove { // it finishes a run of three
				t.Errorf("limit %d: work %d, %d packets deleted", limit, work, deleted)
			}
		}
		testkit.Equal(t, "retained", [][]Seq{c.retainedSeqs("a"), c.retainedSeqs("b")}, [][]Seq{{1, 2, 6, 9, 10, 11, 12, 13, 14}, {12}})
		var cached []GroupID
		for _, x := range c.first().cached("b").Lanes {
			cached = append(cached, x.Group)
		}
		testkit.Equal(t, "cached lanes, records, deadlines", answer(cached, len(c.keysOf(2)), c.records(record.TableDeadline)), answer([]GroupID{1, 3}, 0, []int{2}))
		testkit.Equal(t, "delivered", c.got(1, "a"), []Seq{9, 11, 12, 13, 6, 10, 14})
		if limit == 2 {
			replay(t, c)
		}
	}
}

// Only the deleted group needed the packets below the other group's cursor. They stay in their run
// until the removal.
func TestSettlementKeepsWhatADeletedGroupStillRetains(t *testing.T) {
	for below, want := range map[uint32][]Seq{1: {2, 5, 6}, 2: {2, 3, 6}} {
		c := newCluster(t)
		c.do(settings(nil, nil, nil))
		c.publishRun("a", 6)
		c.complete(2, "a", 1)
		c.complete(1, "a", 1+below)
		c.do(dropOf(2))
		c.complete(1, "a", 2)
		testkit.Equal(t, "retained", c.retainedSeqs("a"), want)
		c.got(1, "a")
		testkit.Equal(t, "retained when all is settled", c.retainedSeqs("a"), want[:below])
		c.removeAll(9)
		testkit.Equal(t, "runs after the removal", c.records(record.TableRun), []int{0})
		replay(t, c)
	}
}

// Replicas remember different laggards, so the hint must not decide whether a lane's start is stored.
func TestSettlementStoresTheStartOfEveryLaneInABackfill(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil, nil))
	c.publishRun("a", 2)
	g := c.startingAt(c.now)
	c.complete(1, "a", 1)
	testkit.Equal(t, "records", c.keysOf(g)[record.TableLane], 1)
}

func TestPacketOfADeletedGroupDoesNotLookProcessed(t *testing.T) {
	for _, filter := range []Filter{{}, ofKinds("q")} {
		c := newCombinedCluster(t, func(g *GroupConfig) { g.Filter = filter })
		c.ask("q done", "q redriven", "q dead", "q waiting")
		c.complete(1, "r", 1)
		c.fail(1, "r")
		c.redriveAll(1)
		c.fail(1, "r")
		c.do(dropOf(1))
		c.removeAll(9)
		c.do(setGroupIn(0, 2, nil))
		for i, want := range []string{"", "deleted", "deleted", "deleted"} {
			how, _, err := c.first().Withdrawn([]byte("r"), Seq(i+1), c.now)
			state := testkit.Must(c.first().PacketStatus(2, []byte("r"), Seq(i+1), c.now)).State
			testkit.Equal(t, "receipt, cancelled in the new group", answer(how, err, state == StateCancelled), answer(want, nil, want != ""))
		}
	}
}
