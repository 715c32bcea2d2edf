package repository

import (
	"testing"

	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

func atPosition(p *PublishPacket, producer string, position uint64) *PublishPacket {
	p.Producer, p.Epoch, p.Sequence = []byte(producer), 1, position
	return p
}

func timerOfKind(kind string) *PublishPacket {
	p := orderOfKind(kind, "")
	p.Timer = &wire.Timer{InMs: day}
	return p
}

func TestIDOfAnotherPacketIsAConflict(t *testing.T) {
	c := newClusterAt(t, feature.IDConflicts-1, nil)
	c.publishOne("a", orderOfKind("email", ""))
	dropped, conflict := PublishResult{Seq: 1, Code: Duplicate, ContentDiffers: true}, PublishResult{Seq: 1, Code: Conflict}
	testkit.Equal(t, "below the level", c.publishOne("a", orderOfKind("invoice", "")), dropped)
	c.setLevel(feature.IDConflicts)
	c.advanceTo(c.now + 3*hour) // the id outlives the window, because its packet waits
	testkit.Equal(t, "another kind", c.publishOne("a", orderOfKind("invoice", "")), conflict)
	testkit.Equal(t, "another content", c.publishOne("a", packetWith(&wire.PacketFields{PacketID: "order", Kind: "email"})), conflict)
	testkit.Equal(t, "a resend", c.publishOne("a", orderOfKind("email", "")), PublishResult{Seq: 1, Code: Duplicate})
	testkit.Equal(t, "the first wins", c.publishOne("a", packetWith(&wire.PacketFields{PacketID: "order", FirstWins: true})), dropped)

	res := c.do(publishOf("a", atPosition(orderOfKind("invoice", ""), "p", 1), positioned("p", 1, 2), positioned("p", 1, 1))).Publish
	testkit.Equal(t, "a conflict uses no position", res, []PublishResult{conflict, {Code: UnknownProducer}, {Seq: 2}})
}

func TestIDOfAPendingTimerIsAConflict(t *testing.T) {
	c := newClusterAt(t, feature.IDConflicts, nil)
	c.publishOne("a", timerOfKind("email"))
	for _, when := range []string{"within the dedup window", "after it"} {
		testkit.Equal(t, when, c.publishOne("a", atPosition(timerOfKind("invoice"), when, 1)), PublishResult{Code: Conflict})
		testkit.Equal(t, when+", a resend", c.publishOne("a", timerOfKind("email")), PublishResult{Code: Duplicate})
		testkit.Equal(t, when+", the position", c.publishOne("a", positioned(when, 1, 1)).Code, OK)
		c.advanceTo(c.now + 3*hour)
	}
	testkit.Equal(t, "a send is stored beside it", c.publishOne("a", atPosition(timerOfKind("invoice"), "~send:b", 1)), PublishResult{})
}

func TestConflictThatCannotBeRefusedIsStored(t *testing.T) {
	c := newClusterAt(t, feature.IDConflicts, nil)
	c.publishOne("r", orderOfKind("email", ""))
	c.mustGrant(1, "r", 1)
	c.settleLease("r", Settle{Results: []SettleResult{{Seq: 1, Next: []PublishPacket{*orderOfKind("invoice", ""), *orderOfKind("invoice", "")}}}})
	testkit.Equal(t, "a next packet, once", c.retainedSeqs("r"), []Seq{2})
	send := atPosition(orderOfKind("label", ""), "~send:b", 1)
	testkit.Equal(t, "a send", c.publishOne("r", send), PublishResult{Seq: 3})
	testkit.Equal(t, "its resend", c.publishOne("r", send), PublishResult{Seq: 3, Code: Duplicate})
}

func TestScheduleContinuesIfItsIDIsTaken(t *testing.T) {
	c := newClusterAt(t, feature.IDConflicts, nil)
	c.publishOne("a", orderOfKind("email", ""))
	testkit.Equal(t, "result", c.do(scheduledOf(7, 7, 100, orderOfKind("tick", ""))).Scheduled, []ScheduledResult{{7, 1, Duplicate}})
	testkit.Equal(t, "time", testkit.Must(c.first().ScheduleTime(7)).AtMs, 100)
}
