package route

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/internal/api"
)

// hourMs is a lease that no test outlasts.
const hourMs = 3_600_000

// hourLeases is a cluster whose workers connect to node 0, and hold their leases for an hour.
type hourLeases struct{ *threeNodes }

func newHourLeases(t *testing.T) hourLeases {
	c := newThreeNodes(t, nil)
	_, err := c.groups.AwaitGroup(t.Context(), "g")
	testkit.NoError(t, err)
	return hourLeases{c}
}

// forAllWorkers runs a test for an anonymous and a named worker, with a remote leader and with all leaders on the
// worker's node. In both cases the argument names the node that leads partition 1.
func forAllWorkers(t *testing.T, test func(t *testing.T, c hourLeases, worker string, leader int)) {
	for _, worker := range []string{"", "named"} {
		for _, leader := range []int{1, 0} {
			t.Run(fmt.Sprintf("worker %q, leader %d", worker, leader), func(t *testing.T) {
				c := newHourLeases(t)
				for p := 0; leader == 0 && p < testPartitions; p++ {
					c.w.lead(repository.PartitionID(p), 0)
				}
				c.settled()
				test(t, c, worker, leader)
			})
		}
	}
}

func (c hourLeases) put(repo string, size int) {
	c.t.Helper()
	if a := c.nodes[0].publish(c.t, wire.PacketFields{RepoID: repo, Content: make([]byte, size)})[0]; a.refusal != nil {
		c.t.Fatal(a.refusal)
	}
}

func (c hourLeases) pull(ctx context.Context, worker string, most uint32) ([]delivery.Delivery, error) {
	return c.nodes[0].router.Pull(ctx, delivery.PullConfig{Group: "g", Worker: worker, Max: most, WaitMs: 30_000, LeaseMs: hourMs})
}

// receive pulls until it has n packets, each at its first attempt.
func (c hourLeases) receive(n int) (all []delivery.Delivery) {
	c.t.Helper()
	for len(all) < n {
		list, err := c.pull(c.t.Context(), "", 10)
		if all = append(all, list...); len(list) == 0 {
			c.t.Fatalf("received %d of %d packets: %v", len(all), n, err)
		}
	}
	for _, d := range all {
		testkit.Equal(c.t, "attempt", d.Attempt, 1)
	}
	testkit.Equal(c.t, "packets", len(all), n)
	return all
}

// awaitTakeBacks waits until node 0 has finished taking leases back.
func (c hourLeases) awaitTakeBacks() {
	c.t.Helper()
	await(c.t, "take-backs", func() bool { return c.nodes[0].router.takeBacks.Load() == 0 })
}

// finish settles packets as done, which fails unless their leases are still open.
func (c hourLeases) finish(list ...delivery.Delivery) {
	c.t.Helper()
	for _, d := range list {
		await(c.t, "settlement", func() bool {
			out, err := c.nodes[0].router.Settle(c.t.Context(), "g", []delivery.Settlement{{Repo: d.Repo, Seq: d.Seq, Token: d.Token, Outcome: delivery.OutcomeDone}})
			testkit.NoError(c.t, err)
			if why := out[0].Refusal; why != nil && !isUndecided(why) {
				c.t.Fatalf("packet %d of %s, which was handed out: %v", d.Seq, d.Repo, why)
			}
			return out[0].Refusal == nil
		})
	}
}

// deposeDuringEntry deposes the partition's leader once start has made it propose an entry. It then calls end,
// lets the entry commit, and makes node 2 the leader.
func (c hourLeases) deposeDuringEntry(p repository.PartitionID, start, end func()) {
	c.w.hold(p, true)
	start()
	await(c.t, "the entry", func() bool { return c.w.Unapplied(raftGroup(p)) > 0 })
	c.w.lead(p, -1)
	end()
	c.w.hold(p, false)
	c.w.lead(p, 2)
	c.settled()
}

func TestPacketsBeyondThePullsSizeReturn(t *testing.T) {
	c := newHourLeases(t)
	for i := range 18 {
		c.put(c.repoIn(i%testPartitions, i/testPartitions), 900<<10)
	}
	list := c.receive(18)
	c.awaitTakeBacks()
	c.finish(list...)
}

func TestEndOfALeaseThatDidNotFitReturnsAfterAnElection(t *testing.T) {
	c := newHourLeases(t)
	for range 4 {
		c.put(c.repoIn(1, 0), 900<<10)
	}
	first, err := c.pull(t.Context(), "", 30)
	testkit.NoError(t, err)
	testkit.Equal(t, "packets in the first answer", len(first), 3)
	c.awaitTakeBacks()
	c.w.lead(1, 2)
	c.settled()
	c.finish(first...)
	testkit.Equal(t, "the last packet", c.receive(1)[0].Seq, 4)
}

func TestGrantThatOutlivesItsLeaderAndItsPullReturns(t *testing.T) {
	forAllWorkers(t, func(t *testing.T, c hourLeases, worker string, _ int) {
		c.put(c.repoIn(1, 0), 1)
		held := c.receive(1)
		c.put(c.repoIn(1, 1), 1)
		ctx, cancel := context.WithCancel(t.Context())
		pulled := make(chan int)
		c.deposeDuringEntry(1, func() {
			go func() {
				list, _ := c.pull(ctx, worker, 1)
				pulled <- len(list)
			}()
		}, func() {
			cancel()
			testkit.Equal(t, "packets of the cancelled pull", <-pulled, 0)
		})
		testkit.Equal(t, "repository", c.receive(1)[0].Repo, c.repoIn(1, 1))
		c.finish(held...)
	})
}

func TestStreamKeepsOnlyWhatItHasSent(t *testing.T) {
	forAllWorkers(t, func(t *testing.T, c hourLeases, worker string, _ int) {
		c.put(c.repoIn(1, 0), 1)
		c.put(c.repoIn(1, 1), 1)
		handouts := new(delivery.Handouts)
		s, err := c.nodes[0].router.Open(t.Context(), delivery.SessionConfig{Group: "g", Worker: worker, Credit: 1, LeaseMs: hourMs, Handouts: handouts})
		testkit.NoError(t, err)
		var sent []delivery.Delivery
		await(t, "a delivery", func() bool { sent = s.Take(1, nil); return len(sent) > 0 })
		handouts.Add(sent)
		c.deposeDuringEntry(1, func() { s.SetCredit(2) }, s.Close)
		if got := c.receive(1)[0]; got.Repo == sent[0].Repo {
			t.Errorf("the packet that was sent returned")
		}
		c.awaitTakeBacks()
		c.finish(sent...)
	})
}

func TestPacketsOfAnUnsentAnswerReturnAlthoughTheReleaseIsLost(t *testing.T) {
	forAllWorkers(t, func(t *testing.T, c hourLeases, worker string, _ int) {
		c.put(c.repoIn(1, 0), 1)
		ctx, finish := api.TrackAnswer(t.Context())
		list, err := c.pull(ctx, worker, 1)
		testkit.NoError(t, err)
		testkit.Equal(t, "pulled", len(list), 1)
		c.deposeDuringEntry(1, func() { finish(false) }, func() { c.w.VoidNextEntry(raftGroup(1)) })
		c.receive(1)
	})
}

func TestBrokenLinkLosesNoLease(t *testing.T) {
	c := newHourLeases(t)
	c.put(c.repoIn(1, 0), 1)
	c.w.reading[1].Lock() // the leader takes the packet for the stream, and cannot send it
	before := c.w.LastIndex(raftGroup(1))
	ctx, cancel := context.WithCancel(t.Context())
	pulled := make(chan int)
	go func() {
		list, _ := c.pull(ctx, "", 1)
		pulled <- len(list)
	}()
	await(t, "the grant", func() bool { return c.w.LastIndex(raftGroup(1)) > before && c.w.Unapplied(raftGroup(1)) == 0 })
	cancel()
	testkit.Equal(t, "packets of the cancelled pull", <-pulled, 0)
	c.nodes[0].conns.cut()
	c.w.reading[1].Unlock()
	c.receive(1)
}

// TestNewLeaderKeepsWhatWasHandedOut: the new leader queues the lease for the stream again, and must not take that for a
// packet that the worker never got.
func TestNewLeaderKeepsWhatWasHandedOut(t *testing.T) {
	c := newHourLeases(t)
	c.put(c.repoIn(1, 0), 1)
	handouts := new(delivery.Handouts)
	s, err := c.nodes[0].router.Open(t.Context(), delivery.SessionConfig{Group: "g", Credit: 1, LeaseMs: hourMs, Handouts: handouts})
	testkit.NoError(t, err)
	var sent []delivery.Delivery
	await(t, "a delivery", func() bool { sent = s.Take(1, nil); return len(sent) > 0 })
	handouts.Add(sent)
	c.w.lead(1, 0)
	await(t, "a renewal by the new leader", func() bool {
		out, err := c.nodes[0].delivery.Renew(t.Context(), "g", []delivery.LeaseRef{{Repo: sent[0].Repo, Token: sent[0].Token}})
		return err == nil && out[0].Refusal == nil
	})
	s.Close()
	c.awaitTakeBacks()
	c.finish(sent...)
}

// TestLeaseThatWasDeliveredAgainIsNotTakenBack: the first pull's take-back is late, and reaches only the next leader.
func TestLeaseThatWasDeliveredAgainIsNotTakenBack(t *testing.T) {
	c := newHourLeases(t)
	c.put(c.repoIn(1, 0), 1)
	ctx, finish := api.TrackAnswer(t.Context())
	_, err := c.pull(ctx, "named", 1)
	testkit.NoError(t, err)
	again, err := c.pull(t.Context(), "named", 1)
	testkit.NoError(t, err)
	testkit.Equal(t, "delivered again", len(again) == 1 && again[0].Redelivered, true)
	c.w.lead(1, 2)
	c.settled()
	finish(false)
	c.awaitTakeBacks()
	c.finish(again...)
}

// TestSurplusOfAPullStaysWithTheWorkersNextPull: the first pull's node is slow, so the second pull, at the leader, overtakes it.
func TestSurplusOfAPullStaysWithTheWorkersNextPull(t *testing.T) {
	c := newHourLeases(t)
	repo := c.repoIn(1, 0)
	for range 4 {
		c.put(repo, 900<<10)
	}
	endDelay := c.nodes[0].conns.delayWritesWith(repo)
	defer endDelay()
	first, err := c.pull(t.Context(), "named", 30)
	testkit.NoError(t, err)
	testkit.Equal(t, "packets in the first answer", len(first), 3)
	leader := c.nodes[1].router
	for _, d := range first {
		out := testkit.Must(leader.Settle(t.Context(), "g", []delivery.Settlement{{Repo: repo, Seq: d.Seq, Token: d.Token, Outcome: delivery.OutcomeDone}}))
		testkit.Equal(t, "settled", out[0].Refusal == nil, true)
	}
	second := testkit.Must(leader.Pull(t.Context(), delivery.PullConfig{Group: "g", Worker: "named", WaitMs: 30_000, LeaseMs: hourMs}))
	testkit.Equal(t, "packets in the second answer", len(second), 1)
	endDelay()
	c.awaitTakeBacks()
	c.finish(second...)
}

func TestSurplusOfANamedWorkersPullReturns(t *testing.T) {
	c := newHourLeases(t)
	for i := range 4 {
		c.put(c.repoIn(1, i), 900<<10)
	}
	first, err := c.pull(t.Context(), "named", 30)
	testkit.NoError(t, err)
	c.finish(append(first, c.receive(4-len(first))...)...)
}

func TestLaterTryTakesBackWhatItsClientNeverGot(t *testing.T) {
	c := newHourLeases(t)
	try := func(node int, call string, number int, waitMs uint32) []delivery.Delivery {
		return testkit.Must(c.nodes[node].router.Pull(t.Context(), delivery.PullConfig{
			Group: "g", Max: 1, WaitMs: waitMs, LeaseMs: hourMs, Try: delivery.Try{Call: call, Number: number},
		}))
	}
	c.put(c.repoIn(1, 0), 1)
	ofOtherCall := try(1, "other", 1, 30_000)
	c.put(c.repoIn(1, 1), 1)
	lost := try(1, "call", 1, 30_000)
	c.w.lead(1, 2)

	again := try(0, "call", 3, 30_000)
	testkit.Equal(t, "the third try's packets", len(again), 1)
	testkit.Equal(t, "repository and attempt", testkit.Values(again[0].Repo, again[0].Attempt), testkit.Values(lost[0].Repo, lost[0].Attempt))
	for _, number := range []int{2, 3} { // requests that were delayed or copied on their way
		testkit.Equal(t, "packets", len(try(0, "call", number, 0)), 0)
	}
	c.awaitTakeBacks()
	c.finish(ofOtherCall[0], again[0])
}

func TestLargeAndSmallPacketsDoNotStarveEachOther(t *testing.T) {
	const small, large = 100, maxPullBytes + 1
	for name, size := range map[string]struct{ rare, frequent int }{"large among small": {large, small}, "small among large": {small, large}} {
		t.Run(name, func(t *testing.T) {
			c := newHourLeases(t)
			rare := c.repoIn(1, 0)
			c.put(rare, size.rare)
			for pulls := 0; ; pulls++ {
				if pulls == 40 { // each pull has an even chance
					t.Fatal("the packet is still waiting")
				}
				c.put(c.repoIn(0, pulls), size.frequent)
				list := testkit.Must(c.pull(t.Context(), "", 32))
				c.awaitTakeBacks()
				if c.finish(list...); slices.ContainsFunc(list, func(d delivery.Delivery) bool { return d.Repo == rare }) {
					return
				}
			}
		})
	}
}
