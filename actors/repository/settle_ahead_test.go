package repository

import (
	"encoding/hex"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

func acceptsLate(g *GroupConfig) {
	g.LateDone, g.MaxAttempts, g.BackoffBaseMs, g.BackoffMaxMs = true, 100, 1, 1
}

func (c *testCluster) doneLate(repo string, token Token, seq Seq) Code {
	return c.do(settleOf(Settle{Group: 1, Repo: []byte(repo), Token: token, Ahead: []Seq{seq}, Late: true})).Settles[0].Code
}

// expiredLease leases up to n packets, lets the lease expire, and returns its token.
func (c *testCluster) expiredLease(repo string, n uint32) Token {
	token := c.mustGrant(1, repo, n).Token
	c.settle(Settle{Group: 1, Repo: []byte(repo), Token: token, Kind: SettleExpire})
	c.now += second
	return token
}

func TestAnyOrderFormats(t *testing.T) {
	l := record.Lane{LaneExtras: record.LaneExtras{
		DoneAhead: (*record.DoneAhead)(nil).With(5, []Seq{3}).With(9, []Seq{300}).With(9, []Seq{7}), HandedOut: [Priorities]Seq{PriorityNormal: 300},
		ReturnedFrom: 8,
	}}
	var read record.Lane
	testkit.Equal(t, "decoded lane", answer(read.Decode(l.Append(nil)), read), answer(nil, l))
	testkit.Equal(t, "lane", hex.EncodeToString(l.Append(nil)), "010000000000"+"80"+"0000000000000000"+"45090207a502"+"45050103"+"4600ac0200"+"4708"+"00")
	command := entry(1, settleOf(Settle{Group: 3, Repo: []byte("r"), Token: 9, Ahead: []Seq{7}, Late: true}))[envelope.Size:]
	testkit.Equal(t, "command", hex.EncodeToString(command), "47010d000000"+"0107"+"0400"+"030172090000000000")
}

func TestLeaseEndsWhenOnlyReturnedPacketsAreLeft(t *testing.T) {
	c := newClusterAt(t, feature.Newest, nil)
	c.publishRun("r", 4)
	s := Settle{Group: 1, Repo: []byte("r"), Token: c.mustGrant(1, "r", 4).Token, Ahead: []Seq{2}, Failed: 3}
	testkit.Equal(t, "return", c.do(settleOf(s)).Settles[0], SettleOutcome{Code: OK})
	s.Through, s.Ahead, s.Failed = 1, nil, 0
	testkit.Equal(t, "last settlement", c.do(settleOf(s)).Settles[0], SettleOutcome{Code: OK, Ended: true})
	testkit.Equal(t, "delivered", c.deliver(1), []string{"3", "4"})
}

func TestMadeUpLateSettlementsAreRefused(t *testing.T) {
	c := newClusterAt(t, feature.Newest, acceptsLate)
	c.publishRun("r", 3)
	testkit.Equal(t, "before the first lease", c.doneLate("r", Token(c.index()), 1), Stale)
	token := c.expiredLease("r", 2)
	for name, code := range map[string]Code{
		"a packet that was not handed out": c.doneLate("r", token, 3),
		"a packet that does not exist":     c.doneLate("r", token, 4),
		"a token that no lease had":        c.doneLate("r", token+1, 1),
		"a future token":                   c.doneLate("r", token+100, 1),
		"an unknown repository":            c.doneLate("other", token, 1),
	} {
		testkit.Equal(t, name, code, Stale)
	}
	for range record.MaxEndedLeases {
		c.expiredLease("r", 1)
	}
	testkit.Equal(t, "a token from before the packet", c.doneLate("r", 1, 2), Stale)
	testkit.Equal(t, "the token of a lease that the lane has forgotten", c.doneLate("r", token, 2), OK)
	testkit.Equal(t, "delivered", c.deliver(1), []string{"1", "3"})
}

func TestLateDoneOfAPacketThatWasPublishedAfterItsLeaseBegan(t *testing.T) {
	c := newClusterAt(t, feature.Newest, acceptsLate)
	c.publishRun("r", 1)
	token := c.mustGrant(1, "r", 1).Token
	c.publishRun("r", 1)
	c.do(func(e *EntryBuilder) {
		e.AddGrant(&Grant{Group: 1, Repo: []byte("r"), MaxPackets: 1, MaxBytes: 1 << 20, Grows: token, After: 1})
	})
	c.settle(Settle{Group: 1, Repo: []byte("r"), Token: token, Kind: SettleExpire})
	testkit.Equal(t, "late settlement of the added packet", c.doneLate("r", token, 2), OK)
}

func TestLateDoneOfAnUnorderedPacket(t *testing.T) {
	c := newClusterAt(t, feature.Newest, acceptsLate)
	repo := wire.UnorderedRepo("r", "id")
	seq := c.do(publishOf(repo, withID("id"))).Publish[0].Seq
	token := c.expiredLease(repo, 1)
	testkit.Equal(t, "while it waits", c.doneLate(repo, token, seq), OK)
	testkit.Equal(t, "once it is finished", answer(c.doneLate(repo, token, seq), c.records(record.TableFinished, record.TableRepo)), answer(OK, []int{1, 0}))
	c.maintainFor(day, hour)
	testkit.Equal(t, "once it is forgotten", answer(c.doneLate(repo, token, seq), c.records(record.TableFinished, record.TableRepo, record.TableLane)), answer(OK, []int{0, 0, 0}))
}

// The lease holds the published packets 3 and 5, and the redriven packets 4 and 6. Another group keeps all packets stored.
func TestRedrivenAndFilteredPacketsAreDoneAhead(t *testing.T) {
	for _, kinds := range [][]string{nil, {"a"}} {
		for ahead, rest := range map[[2]Seq][]string{{4, 5}: {"3", "6"}, {5, 6}: {"3", "4"}, {3, 4}: {"5", "6"}} {
			c := newClusterAt(t, feature.Newest, func(g *GroupConfig) { g.Filter.Kinds = kinds }, nil)
			c.walkAll(100)
			c.push("a", "a", "a")
			for seq := range Seq(2) {
				c.settle(Settle{Group: 1, Repo: []byte("r"), Token: c.mustGrant(1, "r", 1).Token, Kind: SettleDead, Failed: seq + 1})
			}
			c.endDead(DeadRedrive, DeadFilter{Group: 1, Repo: []byte("r"), Seq: 1}, 1)
			c.push("a")
			c.endDead(DeadRedrive, DeadFilter{Group: 1, Repo: []byte("r"), Seq: 2}, 1)
			token := c.mustGrant(1, "r", 4).Token
			c.settle(Settle{Group: 1, Repo: []byte("r"), Token: token, Ahead: ahead[:], Results: []SettleResult{leftWith(ahead[0], "result")}})
			c.release(1, "r")
			_, found, err := c.first().ResultOf(1, []byte("r"), ahead[0], c.now)
			testkit.Equal(t, "result", answer(found, err), answer(true, nil))
			if state := testkit.Must(c.first().PacketStatus(1, []byte("r"), ahead[1], c.now)).State; state != StateDone && state != StatePassed {
				t.Errorf("kinds %v: packet %d has the state %d", kinds, ahead[1], state)
			}
			testkit.Equal(t, "delivered", c.deliver(1), rest)
		}
	}
}
