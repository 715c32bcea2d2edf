package actors

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/messages/wire"
)

func TestProducerHasALimitOfPacketsInFlight(t *testing.T) {
	r, sink := newManualRelay(t, func(c *Config) { c.InFlight = 1 }), newSink(t)
	x := r.addActor("r")
	r.offer(sink, actorstest.PositionedPacket("r", "p", 1, 1, "x"), actorstest.PositionedPacket("r", "p", 1, 2, "x"))
	r.handle(x)
	why := sink.got[1].refusal
	actorstest.Equal(t, "queued, answered", []int{r.p.queuedPackets(x), sink.len()}, []int{1, 1})
	actorstest.Equal(t, "refusal", []any{why.Reason, why.Retriable(), strings.HasPrefix(why.Message, "r: ")}, []any{refuse.ReasonInFlight, true, true})
}

func TestPanicRefusesThePacketsThatHavePassedTheFilter(t *testing.T) {
	r, sink := newManualRelay(t, nil), newSink(t)
	x, seen := r.addActor("r"), 0
	r.onPacket = func(string, any) {
		if seen++; seen == 2 {
			panic("the second packet")
		}
	}
	released := r.offer(sink, slices.Repeat([][]byte{actorstest.PlainPacket("r", "x")}, 3)...)
	a := &x.mailbox.memory.actor
	old := a.filter
	func() {
		defer func() { actorstest.Equal(t, "failure", fmt.Sprint(recover()), "the second packet") }()
		defer a.handlePanic()
		r.handle(x)
	}()
	for i := range uint64(3) {
		actorstest.Equal(t, "refusal", sink.got[i].refusal, refusedPanic)
	}
	actorstest.Equal(t, "released, intake bytes, queued", []any{released(), r.intake.used(), r.p.queuedPackets(x)}, []any{true, 0, 0})
	actorstest.Equal(t, "the filter and the actor are replaced", a.filter != old && x.mailbox.memory.produce() != a, true)
}

func TestUnreadableStateIsLoggedAndRefusesThePacket(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		r, sink := newManualRelay(t, nil), newSink(t)
		h := newHarness(t, func(c *Config) { c.Partitions, c.NowMs = 1, nil })
		packet := actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: "id"})
		h.publish(packet)
		actorstest.Equal(t, "a resend, without a clock", h.publish(packet)[0].duplicate, true)
		(&relayHarness{t: t, state: r.db}).carry(h.state, h.partition("r"), r.p)
		x := r.addActor("r")
		r.store.FailReads.Store(true)
		r.offer(sink, actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: "id"}))
		r.handle(x)
		actorstest.Equal(t, "refusal, log lines", []any{sink.got[0].refusal, strings.Count(r.log.String(), "applied state could not be read")}, []any{refuse.StateUnreadable, 1})
	})
}
