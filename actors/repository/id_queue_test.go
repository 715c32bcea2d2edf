package repository

import (
	"encoding/hex"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

const wideQueue = "sqs/q.fifo/queuewideabcdefgh/"

func TestWideQueueSharesItsIDs(t *testing.T) {
	for _, ns := range []namespace.ID{namespace.Default, 7} {
		c := newClusterAt(t, previousLevel)
		c.do(together(setNamespaceOf(ns, 1, Limits{}), setGroupIn(ns, 1, nil), backfillOf(1, 9)))
		a, b, end := ns.Qualify(wideQueue+"a"), ns.Qualify(wideQueue+"b"), c.now+5*minute
		duplicate := PublishResult{Code: Duplicate, Seq: 1, Repo: a}
		both := c.do(together(publishOf(a, windowed("id", 5*minute)), publishOf(b, windowed("id", 5*minute))))
		testkit.Equal(t, "in one entry", both.Publish, []PublishResult{{Seq: 1}, duplicate})
		c.advanceTo(end - 1)
		c.replicas[0].restart()
		duplicate.ContentDiffers = true
		testkit.Equal(t, "with other content", c.publishOne(b, packetWith(&wire.PacketFields{PacketID: "id", IDWindow: time.Minute, Content: []byte("x")})), duplicate)
		c.advanceTo(end)
		testkit.Equal(t, "after the window", c.publishOne(b, windowed("id", minute)), PublishResult{Seq: 1})
		c.advanceTo(end + hour)
		testkit.Equal(t, "records", c.records(record.TableID), []int{0})
	}
}

func TestOtherIDsCountInTheirRepository(t *testing.T) {
	for name, x := range map[string]struct {
		prefix string
		packet *PublishPacket
	}{
		"in another queue": {"sqs/q.fifo/abcdefgh/", windowed("id", minute)},
		"without a window": {wideQueue, windowed("id", 0)},
		"from a mirror":    {wideQueue, packetWith(&wire.PacketFields{PacketID: "id", IDWindow: time.Minute, Origin: "source/1"})},
	} {
		c := newClusterAt(t, feature.Newest, withUnlimitedAttempts)
		c.publishOne(x.prefix+"a", windowed("id", minute))
		testkit.Equal(t, name, c.publishOne(x.prefix+"b", x.packet), PublishResult{Seq: 1})
	}
}

func TestGoldenBytesOfAQueuesID(t *testing.T) {
	x := record.ID{Seq: 7, AtMs: 1, IDExtras: record.IDExtras{UntilMs: 2, Group: "g"}}
	testkit.Equal(t, "bytes", hex.EncodeToString(x.Append(nil)), "0107010000000000000000020167")
}
