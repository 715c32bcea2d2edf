package repository

import (
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

func orderOfKind(kind, origin string) *PublishPacket {
	return packetWith(&wire.PacketFields{PacketID: "order", Content: []byte("x"), Kind: kind, Origin: origin})
}

// differingKinds sends the same id and content under several kinds, and returns those that are reported as no resend.
func (c *testCluster) differingKinds() (kinds []string) {
	c.t.Helper()
	for _, kind := range []string{"email", "invoice", ""} {
		res := c.publishOne("a", orderOfKind(kind, ""))
		if testkit.Equal(c.t, "code", res.Code, Duplicate); res.ContentDiffers {
			kinds = append(kinds, kind)
		}
	}
	return kinds
}

func TestPacketOfAnotherKindIsNoResend(t *testing.T) {
	crc, id := wire.ContentCRC([]byte("x")), []byte("order")
	for name, meanwhile := range map[string]func(c *testCluster, kind []byte){
		"waiting": func(c *testCluster, _ []byte) { c.advanceTo(c.now + 3*hour) },
		"with a result": func(c *testCluster, kind []byte) {
			c.settleWith(&WorkerResult{Kind: kind, ID: id, ContentCRC: crc})
			c.advanceTo(c.now + 3*hour)
		},
		"with a result after the window": func(c *testCluster, kind []byte) {
			c.advanceTo(c.now + 3*hour)
			c.settleWith(&WorkerResult{Kind: kind, ID: id, ContentCRC: crc})
		},
		"cancelled": func(c *testCluster, kind []byte) {
			c.now += minute
			c.do(func(e *EntryBuilder) {
				e.AddCancel(&Withdraw{Repo: []byte("a"), Seq: 1, ID: id, ContentCRC: crc, Kind: kind})
			})
		},
	} {
		for kind, want := range map[string][]string{"email": {"invoice", ""}, "": {"email", "invoice"}} {
			c := newClusterAt(t, previousLevel, func(g *GroupConfig) { g.ResultTTLMs = 5 * hour })
			c.publishOne("a", orderOfKind(kind, ""))
			meanwhile(c, []byte(kind))
			c.replicas[0].restart()
			testkit.Equal(t, name, c.differingKinds(), want)
		}
	}
}

func TestIDFromBeforeTheUpdateHasNoKind(t *testing.T) {
	c := newClusterAt(t, under(legacy.NoKindInIDs), nil)
	c.publishOne("a", orderOfKind("email", ""))
	testkit.Equal(t, "below the level", len(c.differingKinds()), 0)
	c.setLevel(previousLevel)
	testkit.Equal(t, "at the level", len(c.differingKinds()), 0)
}

func TestRepeatedReceiptReportsTheKindAgain(t *testing.T) {
	c := newClusterAt(t, previousLevel, nil)
	c.publishOne("a", orderOfKind("email", ""))
	for _, kind := range []string{"email", "invoice"} {
		for _, strip := range []bool{false, false, true} {
			p := orderOfKind(kind, "")
			if p.Producer, p.Epoch, p.Sequence = []byte(kind), 1, 1; strip {
				c.first().StripResend([]byte("a"), p, c.now)
			}
			testkit.Equal(t, kind, c.publishOne("a", p), PublishResult{Seq: 1, Code: Duplicate, ContentDiffers: kind != "email"})
		}
	}
}

func TestCopyOfAnotherKindIsStored(t *testing.T) {
	c := newClusterAt(t, previousLevel, nil)
	for _, x := range []struct {
		what, kind, origin string
		want               PublishResult
	}{
		{"a sender's packet", "email", "", PublishResult{Seq: 1}},
		{"a copy of another kind", "invoice", "eu/4", PublishResult{Seq: 2}},
		{"a later copy with the id", "refund", "eu/7", PublishResult{Seq: 3}},
		{"a resend of the earlier copy", "invoice", "eu/4", PublishResult{Seq: 2, Code: Duplicate}},
		{"a sender's resend", "refund", "", PublishResult{Seq: 3, Code: Duplicate}},
	} {
		testkit.Equal(t, x.what, c.publishOne("a", orderOfKind(x.kind, x.origin)), x.want)
	}
}
