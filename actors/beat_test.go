package actors

import (
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

// Partitions linger only while packets flow steadily.
func TestBeatNeedsAFlow(t *testing.T) {
	const every = 8 * time.Millisecond
	b := beatClock{period: every, wallOffset: 1001 * time.Millisecond} // a beat begins at 7 ms, and at 15
	if at := b.nextProposal(0, 0); at != 0 {
		t.Errorf("idle: waits until %v", at)
	}
	last := b.recordEntry(time.Millisecond, steadyFlowPackets)
	if at := b.nextProposal(2*time.Millisecond, last); at != 7*time.Millisecond {
		t.Errorf("busy: waits until %v, want 7ms", at)
	}
	if at := b.nextProposal(8*time.Millisecond, last); at != 0 {
		t.Errorf("the next beat has only begun: waits until %v", at)
	}
	last = b.recordEntry(8*time.Millisecond, 1)
	if at := b.nextProposal(8*time.Millisecond, last); at != 15*time.Millisecond {
		t.Errorf("proposed in this beat: waits until %v, want 15ms", at)
	}
	if at := b.nextProposal(11*time.Millisecond, last-1); at != 15*time.Millisecond {
		t.Errorf("missed: waits until %v, want 15ms", at)
	}
	if at := b.nextProposal(20*time.Millisecond, last); at != 0 {
		t.Errorf("hardly anything in the beat before: waits until %v", at)
	}
	b = beatClock{}
	b.recordEntry(0, steadyFlowPackets)
	if at := b.nextProposal(0, 0); at != 0 {
		t.Errorf("without a beat: waits until %v", at)
	}
}

// Packets that arrive between two beats share an entry. Many packets, or a command, do not wait for
// the beat. Without followers, settlements and grants do wait.
func TestBeatGathers(t *testing.T) {
	t.Run("with followers", func(t *testing.T) { testBeatGathers(t, false, false) })
	t.Run("with followers, and leading everything", func(t *testing.T) { testBeatGathers(t, false, true) })
	t.Run("alone", func(t *testing.T) { testBeatGathers(t, true, true) })
}

func testBeatGathers(t *testing.T, alone, sole bool) {
	h := newHarness(t, func(c *Config) {
		c.Partitions, c.Beat, c.SoleLeaderBeat, c.NoFollowerBeat = 1, time.Millisecond, time.Millisecond, time.Millisecond
		c.HasNoFollowers = func(storage.RaftGroupID) bool { return alone }
	})
	if !sole {
		h.relay.ledPartitions.Add(-1) // as if another node led a partition
	}
	b := h.relay.Partitions()[0].currentBeat() // a steady flow, and no beat during the test
	b.mu.Lock()
	b.period, b.wallOffset = 24*time.Hour, 12*time.Hour
	b.mu.Unlock()
	b.recordEntry(h.relay.now(), steadyFlowPackets)
	sink, next := newSink(t), uint64(0)
	send := func(n int) (before, from uint64) {
		before, from = h.proposer.LastIndex(1), next
		for range n {
			h.offer(sink, next, actorstest.PlainPacket(fmt.Sprint("r", next), "x"))
			next++
		}
		return before, from
	}
	answered := func(before, from uint64) {
		t.Helper()
		for i := from; i < next; i++ {
			if a := sink.await(i); a.refusal != nil {
				t.Fatalf("packet %d: %+v", i, a)
			}
		}
		if n := h.proposer.LastIndex(1) - before; n != 1 {
			t.Errorf("%d entries for %d packets", n, next-from)
		}
	}
	resting := func(n int) {
		t.Helper()
		p := h.relay.Partitions()[0]
		actorstest.Await(t, "packets that rest", func() bool {
			p.mu.Lock()
			defer p.mu.Unlock()
			return p.batcher.Packets() == n && p.lingering
		})
	}
	if alone { // the packet rate is too low for lingering, so a packet is proposed at once
		answered(send(1))
		b.recordEntry(h.relay.now(), noFollowerFlowPackets)
	}
	answered(send(noLingerPackets))
	before, from := send(3)
	resting(3)
	done := make(chan error, 2)
	if alone {
		h.relay.Partitions()[0].Grant(&repository.Grant{}, func(_ *repository.GrantResult, err error) { done <- err })
		select {
		case <-done:
			t.Error("a grant did not wait for the beat")
		case <-time.After(20 * time.Millisecond):
		}
	}
	h.relay.Partitions()[0].Command(func(b *repository.EntryBuilder) { b.AddExpire(1) }, func(_ *repository.Results, err error) { done <- err })
	if err := <-done; err != nil {
		t.Error(err)
	}
	answered(before, from)
}

// A node that leads all partitions uses SoleLeaderBeat.
func TestBeatOfWhoLeadsAll(t *testing.T) {
	h := newHarness(t, func(c *Config) {
		c.Partitions, c.Beat, c.SoleLeaderBeat = 3, 5*time.Millisecond, 3*time.Millisecond
		c.HasNoFollowers = func(storage.RaftGroupID) bool { return false }
	})
	p := h.relay.Partitions()
	keeps := func(want *beatClock, when string) {
		t.Helper()
		actorstest.Await(t, when, func() bool { return p[0].currentBeat() == want })
	}
	keeps(&h.relay.soleLeaderBeat, "it leads everything")
	p[1].LeaderStop(1)
	keeps(&h.relay.sharedBeat, "another one leads a partition")
	p[1].LeaderStop(1) // told twice
	p[1].LeaderStart(2)
	p[1].LeaderStart(3) // and without an end in between
	keeps(&h.relay.soleLeaderBeat, "it leads everything again")
	p[2].LeaderStop(1)
	keeps(&h.relay.sharedBeat, "another one leads another partition")
}

func TestPacketsOfAllEntriesOfABeatAddUp(t *testing.T) {
	b := &beatClock{period: 10}
	for range steadyFlowPackets {
		testkit.Equal(t, "before the flow is steady", b.nextProposal(31, 3), 0)
		b.recordEntry(31, 1)
	}
	for _, c := range []struct {
		now  time.Duration
		last int64
		want time.Duration
	}{{31, 3, 40}, {34, 2, 0}, {35, 2, 40}, {38, 2, 40}, {31, 9, 0}} { // the last one after the wall clock was set back
		testkit.Equal(t, fmt.Sprintf("%+v", c), b.nextProposal(c.now, c.last), c.want)
	}
}
