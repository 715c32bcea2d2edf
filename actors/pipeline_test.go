package actors

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

// majorityAt sets the round-trip time to the majority for all partitions.
func majorityAt(roundTrip time.Duration) func(*Config) {
	return func(c *Config) { c.QuorumRoundTrip = func(storage.RaftGroupID) time.Duration { return roundTrip } }
}

// offerOneByOne offers n packets, at the positions 1 to n, to the repository "r". Between two packets it waits until the relay is idle.
func (h *relayHarness) offerOneByOne(sink Sink, n uint64, content string) {
	for i := range n {
		h.offer(sink, i, actorstest.PositionedPacket("r", "p", 1, i+1, content))
		actorstest.Pass(time.Millisecond)
	}
}

// A packet waits for the previous entry only if the round trip is short, or a limit on the entries in flight is reached.
func TestEntriesInFlight(t *testing.T) {
	for _, c := range []struct {
		roundTrip     time.Duration
		bytes, wanted int
	}{
		{time.Millisecond, 1, 1},
		{20 * time.Millisecond, 1, 16},
		{20 * time.Millisecond, 900 << 10, 10}, // ten such entries reach half of Config.IntakeBytes
	} {
		t.Run(fmt.Sprint(c.roundTrip, " ", c.bytes), func(t *testing.T) {
			change := func(cfg *Config) { majorityAt(c.roundTrip)(cfg); cfg.IntakeBytes, cfg.NeverPack = 16<<20, true }
			withRelay(t, change, func(t *testing.T, h *relayHarness) {
				packets := uint64(c.wanted + 1)
				g, sink := h.partition("r").Group(), newSink(t)
				h.proposer.Hold(g, true)
				h.offerOneByOne(sink, packets, strings.Repeat("x", c.bytes))
				testkit.Equal(t, "entries in flight", h.proposer.Unapplied(g), c.wanted)
				testkit.Equal(t, "receipts before the commit", sink.len(), 0)
				h.proposer.Hold(g, false)
				for i := range packets {
					testkit.Equal(t, "sequence", sink.await(i).seq, repository.Seq(i+1))
				}
			})
		})
	}
}

// If a packet's entry is dropped, a later packet must not overtake it, even if the later entry is committed.
func TestDroppedEntryBetweenEntriesInFlight(t *testing.T) {
	withRelay(t, majorityAt(20*time.Millisecond), func(t *testing.T, h *relayHarness) {
		g, sink := h.partition("r").Group(), newSink(t)
		h.proposer.Hold(g, true)
		for i := range uint64(3) {
			h.proposer.DropNext(int(i % 2))
			h.offer(sink, i, actorstest.PositionedPacket("r", "p", 1, i+1, "x"))
			actorstest.Pass(time.Millisecond)
		}
		h.proposer.Hold(g, false)
		testkit.Equal(t, "answers", []string{sink.await(0).code(), sink.await(1).code(), sink.await(2).code()},
			[]string{"OK", refuse.CodeUnavailable, refuse.CodeGap})
		again := h.publish(actorstest.PositionedPacket("r", "p", 1, 2, "x"), actorstest.PositionedPacket("r", "p", 1, 3, "x"))
		testkit.Equal(t, "sequences of the resends", []repository.Seq{again[0].seq, again[1].seq}, []repository.Seq{2, 3})
	})
}

// After a change of leader, the outcome of every entry in flight is unknown. When the packets are sent again, they must be recognised as duplicates.
func TestChangeOfLeaderWithEntriesInFlight(t *testing.T) {
	withRelay(t, majorityAt(20*time.Millisecond), func(t *testing.T, h *relayHarness) {
		const packets = 5
		g, sink := h.partition("r").Group(), newSink(t)
		h.proposer.Hold(g, true)
		h.offerOneByOne(sink, packets, "x")
		h.proposer.Resign(g)
		for i := range uint64(packets) {
			testkit.Equal(t, "answer", sink.await(i).code(), refuse.CodeUnknown)
		}
		h.proposer.Hold(g, false)
		h.proposer.Lead(g)
		h.awaitLeading()
		for i := range uint64(packets) {
			a := h.publish(actorstest.PositionedPacket("r", "p", 1, i+1, "x"))[0]
			testkit.Equal(t, "resend", fmt.Sprint(a.seq, a.duplicate), fmt.Sprint(i+1, true))
		}
	})
}
