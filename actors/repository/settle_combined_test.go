package repository

import (
	"encoding/hex"
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// These are the shortest forms of the faults that TestCombinationsAgainstModel has found.

// expireReceived leases the packets of "r", and lets the lease expire after the worker has received them all.
func (c *testCluster) expireReceived() {
	x := c.mustGrant(1, "r", 32)
	c.settle(Settle{Group: 1, Repo: []byte("r"), Token: x.Token, Kind: SettleExpire, Failed: x.Packets[len(x.Packets)-1].Seq})
	c.now += hour
}

func TestLateDoneFromBeforeASeekLeavesTheReplay(t *testing.T) {
	c := newClusterAt(t, feature.Newest, acceptsLate)
	c.do(keepFor(1, day))
	c.publishRun("r", 2)
	old := c.expiredLease("r", 2)
	c.take(1, "r")
	c.markAndWalk(Mark{Group: 1, Request: 1, Kind: MarkSeek})
	c.expiredLease("r", 2)
	c.replicas[0].restart()
	testkit.Equal(t, "answer, delivered", answer(c.doneLate("r", old, 2), c.deliver(1)), answer(Stale, []string{"1", "2"}))
}

func TestSeekResetsTheAttemptsOfPacketsThatStillWait(t *testing.T) {
	c := newClusterAt(t, feature.Newest, withUnlimitedAttempts)
	c.publishRun("r", 2)
	c.expireReceived()
	c.markAndWalk(Mark{Group: 1, Request: 1, Kind: MarkSeek})
	testkit.Equal(t, "attempt", c.mustGrant(1, "r", 2).Attempt, 1)
}

func TestRedriveInPlaceResetsTheAttemptsOfExpiredLeases(t *testing.T) {
	c := newClusterAt(t, feature.Newest, func(g *GroupConfig) { g.MaxAttempts, g.OrderPolicy = 0, OrderBlock })
	c.publishRun("r", 2)
	c.expireReceived()
	c.fail(1, "r")
	c.redriveAll(1)
	x := c.mustGrant(1, "r", 2)
	testkit.Equal(t, "attempt, expired leases of the next packet", answer(x.Attempt, x.Expired.Count(PriorityNormal, 2)), answer(uint32(1), uint32(1)))
}

func TestDeadLetterOutlivesItsExpiredReplay(t *testing.T) {
	c := newClusterAt(t, feature.Newest, deletingAfter(minute))
	c.do(keepFor(1, day))
	c.publishRun("r", 1)
	c.fail(1, "r")
	c.markAndWalk(Mark{Group: 1, Request: 1, Kind: MarkSeek})
	c.now += hour
	c.do(expireOf(9))
	testkit.Equal(t, "delivered, dead letters", answer(c.take(1, "r"), c.deadSeqs(1)), answer([]Seq(nil), []Seq{1}))
}

// A cancel or a result renews an id. By then the partition may have forgotten which copy had it.
func TestRenewedIDOfACopyHidesNoLaterCopy(t *testing.T) {
	origin := wire.ParsePlace("eu/1")
	for name, renew := range map[string]func(c *testCluster, crc uint32){
		"cancel": func(c *testCluster, crc uint32) {
			c.now += 2 * hour
			c.do(func(e *EntryBuilder) {
				e.AddCancel(&Withdraw{Repo: []byte("a"), Seq: 1, ID: []byte("id"), ContentCRC: crc, Origin: origin})
			})
		},
		"result after a redrive": func(c *testCluster, crc uint32) {
			c.fail(1, "a")
			c.now += day
			c.housekeepAll(9)
			c.redriveAll(1)
			c.settleWith(&WorkerResult{ID: []byte("id"), ContentCRC: crc, Origin: origin})
		},
	} {
		c := newClusterAt(t, feature.Newest, nil)
		first := packetWith(&wire.PacketFields{PacketID: "id", Content: []byte("same"), Origin: "eu/1"})
		second := packetWith(&wire.PacketFields{PacketID: "id", Content: []byte("same"), Origin: "eu/2"})
		second.ContentCRC = first.ContentCRC
		c.publishOne("a", first)
		renew(c, first.ContentCRC)
		testkit.Equal(t, name+": the later copy, the first again", answer(c.publishOne("a", second).Code, c.publishOne("a", first).Code), answer(OK, Duplicate))
	}
}

func TestGoldenBytesOfSeeksAndOrigins(t *testing.T) {
	g := record.Group{Cfg: DefaultGroupConfig("g"), Walk: &record.Walk{Sought: true, SoughtIndex: 300}}
	var read record.Group
	testkit.Equal(t, "decoded group", answer(read.Decode(g.Append(nil)), read.Walk.SoughtIndex), answer(nil, uint64(300)))
	testkit.Equal(t, "marks", hex.EncodeToString(g.Walk.Append(nil)), "0009ac02000000")
	origin := wire.Place{Cluster: 5, Seq: 6}
	testkit.Equal(t, "result", hex.EncodeToString((&WorkerResult{ID: []byte("a"), Origin: origin, Data: []byte("b")}).Append(nil)), "4200016100000000050662")
	cancel := entry(1, func(e *EntryBuilder) { e.AddCancel(&Withdraw{Repo: []byte("r"), Seq: 1, Origin: origin}) })[envelope.Size:]
	testkit.Equal(t, "a cancel ends with an empty kind and the origin", strings.HasSuffix(hex.EncodeToString(cancel), "00020506"), true)
}
