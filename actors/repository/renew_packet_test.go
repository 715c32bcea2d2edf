package repository

import (
	"encoding/hex"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
)

func TestOnlyAnExpiryHidesPackets(t *testing.T) {
	for kind, want := range map[SettleKind]int{SettleExpire: 1, SettleRelease: 3} {
		c := newClusterAt(t, feature.Newest, withUnlimitedAttempts)
		c.publish("a", 3)
		token := c.mustGrant(1, "a", 3).Token
		c.do(renewalOf(Renewal{Group: 1, Repo: []byte("a"), Token: token, LeaseMs: second, Times: []PacketLength{{1, second}, {2, day}, {3, 0}}}))
		c.now += second
		c.settle(Settle{Group: 1, Repo: []byte("a"), Token: token, Kind: kind})
		c.now += hour
		c.replicas[0].restart()
		testkit.Equal(t, "granted", len(c.mustGrant(1, "a", 3).Packets), want)
	}
}

func TestGoldenBytesOfPacketTimes(t *testing.T) {
	var l record.Lane
	l.Times = record.NewPacketTimes([]record.PacketTime{{Seq: 7, Token: 8, UntilMs: 9}})
	testkit.Equal(t, "lane", hex.EncodeToString(l.Append(nil)), "010000000000800000000000000000500107080900")
	renewal := Renewal{Group: 3, Repo: []byte("a"), Token: 8, LeaseMs: 5, Hidden: 6, Times: []PacketLength{{7, 9}}}
	testkit.Equal(t, "entry", hex.EncodeToString(entry(1, renewalOf(renewal))), "01000000000000000001000000000000000100000000000000014b010a00000003080500000161060709")
}

func TestPacketStaysHiddenWhileLogTimeLeadsALittle(t *testing.T) {
	for passed, want := range map[int64]int{5*second + 900: 1, 6 * second: 2} {
		c := newClusterAt(t, feature.Newest, withUnlimitedAttempts)
		c.publish("a", 2)
		token := c.mustGrant(1, "a", 2).Token
		c.do(renewalOf(Renewal{Group: 1, Repo: []byte("a"), Token: token, Times: []PacketLength{{1, 0}, {2, 5 * second}}}))
		c.now += passed
		testkit.Equal(t, "granted", len(c.mustGrant(1, "a", 2).Packets), want)
	}
}
