package actors

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
)

// Eight hot repositories send while nothing drains, until each of them is refused: a few
// large packets, or many small ones. A thousand quiet ones have room still.
func TestHotRepositoriesCannotRefuseQuietOnes(t *testing.T) {
	for _, size := range []int{4 << 10, 508 << 10} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			h := newHarness(t, func(c *Config) {
				c.Limits.Content, c.Limits.FrameBytes = 512<<10, 1<<20
				c.IntakeBytes = 4 << 20
				c.EntryBytes = 1 << 10 // an entry takes one packet out of the intake
				c.MailboxBytes, c.MailboxPackets = 64<<20, 10_000
			})
			for _, p := range h.relay.Partitions() {
				h.proposer.Hold(p.Group(), true)
			}
			heatUp(t, h, string(make([]byte, size)))
			sink := newSink(t)
			for i := range uint64(1000) {
				h.offer(sink, i, actorstest.PlainPacket(fmt.Sprint("quiet-", i), "x"))
			}
			for _, p := range h.relay.Partitions() {
				h.proposer.Hold(p.Group(), false)
			}
			refused := 0
			for i := range uint64(1000) {
				if sink.await(i).refusal != nil {
					refused++
				}
			}
			if refused > 0 {
				t.Errorf("%d of 1000 quiet repositories were refused", refused)
			}
		})
	}
}

// heatUp sends to eight repositories in turn until a whole round is refused.
func heatUp(t *testing.T, h *relayHarness, content string) {
	t.Helper()
	sink, sent, refused := newSink(t), uint64(0), 0
	for last := -1; refused-last < 8; {
		last = refused
		for i := range 8 {
			h.offer(sink, sent, actorstest.PlainPacket(fmt.Sprint("hot-", i), content))
			if a, now := sink.answer(sent); now {
				refused++
				if a.code() != refuse.CodeResourceExhausted || a.refusal.RetryAfter <= 0 {
					t.Errorf("a hot repository's packet: %+v", a)
				}
			}
			sent++
		}
	}
}
