package actors

import (
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

func TestProducerHasALimitOfPacketsInFlight(t *testing.T) {
	withRelay(t, func(c *Config) { c.InFlight = 1 }, func(t *testing.T, h *relayHarness) {
		got := h.publish(actorstest.PositionedPacket("r", "p", 1, 1, "x"), actorstest.PositionedPacket("r", "p", 1, 2, "x"))
		why := got[1].refusal
		testkit.Equal(t, "answers", []any{got[0].code(), why.Reason, why.Retriable(), why.Message[:3]}, []any{"OK", refuse.ReasonInFlight, true, "r: "})
	})
}

func TestEachPacketOfARefusedBatchIsAnsweredAndReleased(t *testing.T) {
	repos := []string{"r", "r", "r"}
	for reason, fault := range map[string]func(*relayHarness){
		refuse.ReasonStopping: func(h *relayHarness) { h.partition("r").beginDrain() },
		refuse.ReasonDisk: func(h *relayHarness) {
			h.partition("r").RefusePacketsWhile(func(int, bool) *refuse.Refusal { return refuse.DiskFull(1, "") })
		},
		refuse.ReasonPanic: func(h *relayHarness) {
			h.relay.onPacket = func(_ string, p any) {
				if string(p.(*wire.Packet).ID) == "1" {
					panic("after a packet has passed the filter")
				}
			}
		},
	} {
		withRelay(t, nil, func(t *testing.T, h *relayHarness) {
			fault(h)
			sink := newSink(t)
			released := h.offer(sink, 0, growingPackets(repos...)...)
			actorstest.Pass(time.Second)
			sink.wantRefused(reason, repos...)
			testkit.Equal(t, reason+": released", released(), true)
		})
	}
}
