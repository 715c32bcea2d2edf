package repository

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// packetOfKind returns a packet that a filter can read.
func packetOfKind(id, kind string) *PublishPacket {
	p := packet(string(wire.AppendPacket(nil, &wire.PacketFields{RepoID: "a", Kind: kind, Content: []byte("content of " + id)})))
	p.ID = []byte(id)
	return p
}

// finishWalks runs walk commands until none is due.
func (c *testCluster) finishWalks() {
	for c.dueIn(0).Walk {
		step := testkit.Must(c.first().PlanWalk(0, 100))
		testkit.Equal(c.t, "error", step.ReadKinds(func(ref Ref) ([]byte, error) { return []byte(c.payload(c.replicas[0], ref)), nil }), nil)
		c.do(func(e *EntryBuilder) { e.AddWalk(step) })
	}
}

func (c *testCluster) keepForADay() {
	c.do(func(e *EntryBuilder) { e.AddSetNamespace(&NamespaceConfig{Version: 1, Limits: Limits{KeepMs: day}}) })
}

func TestCancelRespectsFilters(t *testing.T) {
	c := newCancelCluster(t,
		func(g *GroupConfig) { g.Filter.Kinds = []string{"release"} },
		func(g *GroupConfig) { g.Filter.Repos = []string{"b*"} })
	c.finishWalks()
	for i, kind := range []string{"release", "push", "release", "release"} {
		c.publishOne("a", packetOfKind(fmt.Sprint(i+1), kind))
	}
	c.now += 2 * hour
	c.housekeepAll(10)
	testkit.Equal(t, "resend of an untaken packet", c.publishOne("a", packetOfKind("2", "push")).Code, Duplicate)
	testkit.Equal(t, "untaken", c.cancel("a", 2, "2"), WithdrawOutcome{Seq: 2, Cancelled: true})
	testkit.Equal(t, "in the middle", c.cancel("a", 3, "3"), WithdrawOutcome{Seq: 3, Cancelled: true, Groups: []string{"g1"}})
	testkit.Equal(t, "the head", c.cancel("a", 1, "1").Groups, []string{"g1"})
	testkit.Equal(t, "states", answer(c.stateOf(1, "a", 3), c.stateOf(2, "a", 3)), answer(StateCancelled, StateNotTaken))
	waiting, _ := c.depth(1)
	testkit.Equal(t, "left", answer(c.retainedSeqs("a"), waiting[PriorityNormal], c.records(record.TableTaken)), answer([]Seq{4}, uint64(1), []int{1}))

	c.fail(1, "a")
	walk, found := &PayloadWalk{Repo: []byte("a")}, 0
	for !walk.Done() {
		found += len(testkit.Must(c.first().WalkPayloads(walk, 1)))
	}
	testkit.Equal(t, "payloads, now that the lane has only a dead letter", found, 1)
}

func TestCancelReachesAGroupBeforeItsWalk(t *testing.T) {
	c := newCancelCluster(t)
	c.publishOne("a", packetOfKind("1", "push"))
	g := DefaultGroupConfig("g1")
	g.ID, g.Filter.Repos = 1, []string{"a"}
	c.do(func(e *EntryBuilder) { e.AddSetGroup(&g) })
	testkit.Equal(t, "groups", c.cancel("a", 1, "1").Groups, []string{"g1"})
	c.finishWalks()
	testkit.Equal(t, "afterwards", answer(c.stateOf(1, "a", 1), c.grant(1, "a", 1).Code), answer(StateCancelled, Empty))
}

func TestSeekBringsBackNeitherCancelledNorErasedPackets(t *testing.T) {
	c := newCancelCluster(t, nil)
	c.keepForADay()
	for i := range 4 {
		c.publishOne("a", packetOfKind(fmt.Sprint(i+1), "push"))
	}
	c.complete(1, "a", 2)
	testkit.Equal(t, "cancel of a kept packet", c.cancel("a", 1, "1").Cancelled, false)
	testkit.Equal(t, "erase of a kept packet", c.erase("a", 2, "2").Cancelled, false)
	testkit.Equal(t, "cancel of the head", c.cancel("a", 3, "3").Cancelled, true)
	c.do(func(e *EntryBuilder) { e.AddMark(&Mark{Group: 1, Request: 1, Kind: MarkSeek, AtMs: c.now - hour}) })
	c.finishWalks()
	testkit.Equal(t, "delivered", c.got(1, "a"), []Seq{1, 4})
}

func TestKeptPacketDoesNotKeepItsID(t *testing.T) {
	c := newCancelCluster(t, nil)
	c.keepForADay()
	for i := range 10 {
		c.publishOne("a", packetWithID(fmt.Sprint(i)))
		c.publishOne("b", packetWithID(fmt.Sprint(i)))
	}
	c.complete(1, "a", 10)
	c.complete(1, "b", 9)
	c.now += 2 * hour
	testkit.Equal(t, "one repository is skipped, and the ids of the other are examined", c.do(housekeepOf(100)).WorkDone, 11)
	testkit.Equal(t, "waiting ids", c.records(record.TableWaitingID), []int{1})
	testkit.Equal(t, "resends", answer(c.publishOne("b", packetWithID("8")).Code, c.publishOne("b", packetWithID("9")).Code), answer(OK, Duplicate))
}

// newDeletingCluster has a packet that waits in two groups that filter by kind. Group 2 is deleted, but not removed yet.
func newDeletingCluster(t *testing.T, p *PublishPacket) *testCluster {
	byKind := func(g *GroupConfig) { g.Filter.Kinds, g.OnExpiry = []string{"push"}, record.ExpiryDelete }
	c := newCancelCluster(t, byKind, byKind)
	c.finishWalks()
	c.do(publishOf("a", packetOfKind("0", "push"), p))
	c.complete(1, "a", 1)
	c.do(dropOf(2))
	return c
}

func TestRemovalOfAGroupKeepsWhyAPacketWasWithdrawn(t *testing.T) {
	for want, withdraw := range map[string]func(*testCluster){
		"cancelled": func(c *testCluster) { c.cancel("a", 2, "x") },
		"erased":    func(c *testCluster) { c.erase("a", 2, "x") },
		"expired":   func(c *testCluster) { c.now += minute; c.do(expireOf(9)) },
	} {
		p := packetOfKind("x", "push")
		p.TTLMs = minute
		c := newDeletingCluster(t, p)
		withdraw(c)
		c.removeAll(9)
		how, _, err := c.first().Withdrawn([]byte("a"), 2, c.now)
		testkit.NoError(t, err)
		testkit.Equal(t, want, answer(c.stateOf(1, "a", 2), how), answer(StateCancelled, want))
		checkState(t, c.replicas[0])
	}
}

// The record that queues a packet for a group with kinds has the packet's checksum.
func TestEraseReachesTheQueueOfADeletedGroup(t *testing.T) {
	c := newDeletingCluster(t, packetOfKind("x", "push"))
	c.erase("a", 2, "x")
	testkit.Equal(t, "queued packets", c.records(record.TableTaken), []int{1})
	c.removeAll(9)
	testkit.Equal(t, "after the removal", c.records(record.TableTaken, record.TableRun), []int{0, 0})
}
