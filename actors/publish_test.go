package actors

import (
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
)

func TestPublishInOrder(t *testing.T) {
	h := newHarness(t, nil)
	var raws [][]byte
	for i := range 200 {
		raws = append(raws, actorstest.PositionedPacket(fmt.Sprintf("acme/%d", i%5), "p", 1, uint64(i/5+1), fmt.Sprint("content ", i)))
	}
	for i, a := range h.publish(raws...) {
		if a.refusal != nil || a.duplicate || a.seq != repository.Seq(i/5+1) || a.repo != fmt.Sprintf("acme/%d", i%5) {
			t.Fatalf("packet %d: %+v", i, a)
		}
	}
}

func TestResends(t *testing.T) {
	h := newHarness(t, nil)
	id := func(content string) []byte {
		return actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: "the-id", Content: []byte(content), FirstWins: content != "one"})
	}
	pos := actorstest.PositionedPacket("r", "p", 1, 1, "x")
	first := h.publish(id("one"), pos)
	before := h.proposer.LastIndex(h.partition("r").Group())
	again := h.publish(id("one"), id("two"), pos)
	if h.proposer.LastIndex(h.partition("r").Group()) != before {
		t.Error("a resend of what is known was proposed")
	}
	for i, want := range []publishAnswer{
		{repo: "r", id: "the-id", seq: first[0].seq, duplicate: true},
		{repo: "r", id: "the-id", seq: first[0].seq, duplicate: true, contentDiffers: true},
		{repo: "r", seq: first[1].seq, duplicate: true},
	} {
		if again[i] != want {
			t.Errorf("resend %d: got %+v, want %+v", i, again[i], want)
		}
	}
}

func TestResendInFlightAttaches(t *testing.T) {
	h := newHarness(t, nil)
	g := h.partition("r").Group()
	h.proposer.Hold(g, true)
	sink := newSink(t)
	id := actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: "a", Content: []byte("one"), FirstWins: true})
	other := actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: "a", Content: []byte("two"), FirstWins: true})
	h.offer(sink, 0, id, actorstest.PositionedPacket("r", "p", 1, 1, "x"))
	h.offer(sink, 2, id, other, actorstest.PositionedPacket("r", "p", 1, 1, "x"))
	actorstest.Await(t, "resends in the filter", func() bool { return h.awaitActor("r").waitingResends.Load() == 3 })
	h.proposer.Hold(g, false)
	for i, want := range []publishAnswer{
		{repo: "r", id: "a", seq: 1},
		{repo: "r", seq: 2},
		{repo: "r", id: "a", seq: 1, duplicate: true},
		{repo: "r", id: "a", seq: 1, duplicate: true, contentDiffers: true},
		{repo: "r", seq: 2, duplicate: true},
	} {
		if got := sink.await(uint64(i)); got != want {
			t.Errorf("packet %d: got %+v, want %+v", i, got, want)
		}
	}
}

// A deposed leader must not report a gap, because its successor may have the missing packets.
func TestGapIsConfirmed(t *testing.T) {
	h := newHarness(t, nil)
	h.publish(actorstest.PositionedPacket("r", "p", 1, 1, "x"))
	gap, unknown := actorstest.PositionedPacket("r", "p", 1, 5, "x"), actorstest.PositionedPacket("r", "nobody", 1, 5, "x")
	for i, want := range []string{refuse.CodeGap, refuse.CodeUnknownProducer} {
		if a := h.publish(gap, unknown); a[i].code() != want {
			t.Errorf("a leader answers %q, want %q", a[i].code(), want)
		}
	}
	h.proposer.Deposed.Store(true)
	for _, a := range h.publish(gap, unknown) {
		if a.code() != refuse.CodeUnavailable {
			t.Errorf("a deposed leader answers %q", a.code())
		}
	}
}

// A packet is refused if its delay is longer than the retention.
func TestDelayBeyondRetention(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		h := newHarness(t, nil)
		retained := time.Duration(repository.DefaultConfig().RetentionMs) * time.Millisecond
		for delay, code := range map[time.Duration]string{retained - time.Second: "OK", retained: refuse.CodeInvalidArgument, 2 * retained: refuse.CodeInvalidArgument} {
			got := h.publish(actorstest.Packet(wire.PacketFields{RepoID: "r", DeliverAfter: delay}))[0]
			if got.code() != code || got.refusal != nil && got.refusal.Field != "deliver_after" {
				t.Errorf("%v: %+v", delay, got)
			}
		}
	})
}
