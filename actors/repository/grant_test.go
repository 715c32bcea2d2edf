package repository

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
)

// The token is the entry's index, so a second lease from the same entry would accept the first one's settlements.
func TestLaneIsGrantedOncePerEntry(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.publish("a", 2)
	res := c.do(func(e *EntryBuilder) {
		grantOf(1, "a", 1)(e)
		e.AddSettle(&Settle{Group: 1, Repo: []byte("a"), Token: Token(c.index() + 1), Through: 1})
		grantOf(1, "a", 1)(e)
	})
	testkit.Equal(t, "grants", []Code{res.Grants[0].Code, res.Grants[1].Code}, []Code{OK, NotReady})
	testkit.Equal(t, "ready again", res.Grants[1].ReadyMs, c.now)
	testkit.Equal(t, "in the next entry", c.mustGrant(1, "a", 1).Packets[0].Seq, 2)
}

func TestGrantLimits(t *testing.T) {
	for _, x := range []struct {
		grant   Grant
		packets int
		leaseMs uint32
	}{
		{Grant{MaxBytes: 99}, 1, 30 * second},
		{Grant{MaxPackets: 9, LeaseMs: 7}, 1, 7},
		{Grant{MaxPackets: 9, MaxBytes: 3}, 3, 30 * second},
		{Grant{MaxPackets: 9, MaxBytes: 99}, 4, 30 * second},
	} {
		c := newCluster(t)
		c.do(settings(nil, func(g *GroupConfig) { g.MaxBatch = 4 }))
		c.publishRun("a", 9)
		x.grant.Group, x.grant.Repo = 1, []byte("a")
		res := c.do(func(e *EntryBuilder) { e.AddGrant(&x.grant) }).Grants[0]
		testkit.Equal(t, fmt.Sprint(x), answer(len(res.Packets), c.lane(1, "a").LeaseMs), answer(x.packets, x.leaseMs))
	}
}

// With packets of all priorities, 16 of 21 grants are high, 4 normal and 1 low, cycle after cycle.
func TestPrioritiesOfALaneTakeTurns(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.do(publishOf("a", prioritized(PriorityHigh), prioritized(PriorityNormal), prioritized(PriorityLow)))
	got := ""
	for range 2 * state.PriorityTurns {
		res := c.do(func(e *EntryBuilder) { e.AddGrant(&Grant{Group: 1, Repo: []byte("a"), InTurn: true}) }).Grants[0]
		got += res.Priority.String()[:1]
		c.settle(Settle{Group: 1, Repo: []byte("a"), Token: res.Token, Kind: SettleRelease})
	}
	testkit.Equal(t, "priorities", got, strings.Repeat("hhhhnhhhhnhhhhnhhhhnl", 2))
}

func TestPacketIsSuspectAfterAnExpiredLease(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.publish("a", 1)
	for i, kind := range []SettleKind{SettleExpire, SettleExpire, SettleRetry, SettleExpire, SettleExpire} {
		x := c.mustGrant(1, "a", 1)
		var open GrantResult
		testkit.Must(c.first().OpenGrant(1, []byte("a"), &open))
		testkit.Equal(t, "the open grant", open, x)
		testkit.Equal(t, "attempt, suspect", answer(int(x.Attempt), x.Suspect), answer(i+1, i != 0 && i != 3))
		c.settle(Settle{Group: 1, Repo: []byte("a"), Token: x.Token, Kind: kind, Failed: 1})
		c.now += hour
	}
}

func TestGrantEndsALimitedNumberOfExpiredPackets(t *testing.T) {
	c := newClusterAt(t, feature.Newest, nil)
	c.do(publishOf("a", slices.Repeat([]*PublishPacket{expiringPacket()}, 20)...))
	c.now += second
	c.grant(1, "a", 1)
	testkit.Equal(t, "dead letters", c.first().DeadLetterTotal(), 16)
}
