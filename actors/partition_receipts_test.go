package actors

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

// deadGroupSink collects the dead letters that receipts name.
type deadGroupSink chan string

func (s deadGroupSink) Results(rs []PublishResult) {
	for i := range rs {
		s <- fmt.Sprint(rs[i].DeadGroup, " ", rs[i].DeadSeq)
	}
}

func TestOnlyTheDuplicateOfTheDeadPacketNamesIt(t *testing.T) {
	withRelay(t, nil, func(t *testing.T, h *relayHarness) {
		raws, sink := growingPackets("r", "r", "r"), make(deadGroupSink, 3)
		h.publish(raws...)
		h.leaseAndSettle(repository.Settle{Kind: repository.SettleDead, Through: 1, Failed: 2})
		h.offer(sink, 0, raws...)
		for _, want := range []string{" 0", "g 2", " 0"} {
			testkit.Equal(t, "dead letter", actorstest.Receive(t, sink), want)
		}
	})
}
