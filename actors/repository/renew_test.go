package repository

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
)

// renewalRecords returns the golden records of renewals with a length.
func renewalRecords() []goldenRecord {
	l := record.Lane{Cursors: [Priorities]Seq{4, 5, 6}, Token: 500, LeasePriority: PriorityNormal, LeaseLast: 9, LeaseMs: 30000, Session: "ci-7"}
	l.LeaseEndMs, l.Expired = 1_700_000_030_000, l.Expired.Add(PriorityNormal, 9).Add(PriorityNormal, 7).Add(PriorityNormal, 9)
	return []goldenRecord{
		{"value/lane-stored-end", l.Append(nil)},
		{"entry/renewal", entry(1, renewalOf(Renewal{Group: 3, Repo: []byte("a"), Token: 500, LeaseMs: 60_000, Received: 9, Unstarted: 2}))},
	}
}

func renewalOf(x Renewal) func(*EntryBuilder) { return func(e *EntryBuilder) { e.AddRenewal(&x) } }

func (c *testCluster) renew(token Token, leaseMs uint32, received Seq) SettleOutcome {
	return c.do(renewalOf(Renewal{Group: 1, Repo: []byte("a"), Token: token, LeaseMs: leaseMs, Received: received})).Renewals[0]
}

func (c *testCluster) storedEnd(g GroupID, repo string) int64 {
	var res GrantResult
	testkit.Must(c.first().OpenGrant(g, []byte(repo), &res))
	return res.EndMs
}

func withUnlimitedAttempts(g *GroupConfig) { g.MaxAttempts = 0 }

// attemptsIn lists the attempt of each granted packet.
func attemptsIn(res GrantResult) []uint32 {
	list := []uint32{res.Attempt}
	for _, p := range res.Packets[1:] {
		list = append(list, 1+res.Expired.Count(res.Priority, p.Seq))
	}
	return list
}

func TestUnlimitedAttemptsRepeatTheWholeLease(t *testing.T) {
	c := newClusterAt(t, feature.Newest, withUnlimitedAttempts)
	c.publish("a", 6)
	var res GrantResult
	grant := func(n uint32, want ...uint32) {
		t.Helper()
		c.replicas[0].restart()
		res = c.mustGrant(1, "a", n)
		testkit.Equal(t, "attempts", attemptsIn(res), want)
		testkit.Equal(t, "stored end", res.EndMs, c.now+second)
	}
	grant(4, 1, 1, 1, 1)
	c.renew(res.Token, 0, 3) // packet 4 was not received
	grant(5, 2, 2, 2, 1, 1)
	c.settle(Settle{Group: 1, Repo: []byte("a"), Token: res.Token, Through: 1})
	c.settle(Settle{Group: 1, Repo: []byte("a"), Token: res.Token, Kind: SettleExpire, Failed: 5})
	c.now += hour
	grant(2, 3, 3)
	c.settle(Settle{Group: 1, Repo: []byte("a"), Token: res.Token, Through: 2, Kind: SettleRelease})
	grant(9, 3, 2, 2, 1)
	c.settle(Settle{Group: 1, Repo: []byte("a"), Token: res.Token, Through: 5, Kind: SettleRelease})
	grant(9, 1)
	testkit.Equal(t, "counts of settled packets are dropped", res.Expired == nil, true)
	c.compare()
}

// renewal returns a renewal of a lane's lease, or sometimes of another token. The map has the expected ends by lease.
func (m *referenceModel) renewal(r *modelRepo, g GroupID, ends map[string]int64) modelCommand {
	l := r.lanes[g]
	x := Renewal{Group: g, Repo: []byte(r.name), Token: l.lease + Token(m.rng.IntN(8)/7), LeaseMs: uint32(m.anyOf(0, 0, 1, minute, 12*hour))}
	return modelCommand{renewalOf(x), func(res *Results) {
		want := SettleOutcome{Code: OK}
		switch held := l.held; {
		case x.Token == 0 || x.Token != l.lease:
			want = SettleOutcome{Code: Stale, Ended: true}
		case x.LeaseMs > 0:
			ends[fmt.Sprint(r.name, g, x.Token)] = m.now + int64(x.LeaseMs)
			m.sel.seen["end stored"]++
		default:
			s := Settle{Group: g, Repo: x.Repo, Token: x.Token, Kind: SettleExpire}
			want = m.expectSettle(r, &s)
			m.afterSettlement(r, &s, held, true)
			h := &l.heads[held[0].priority]
			h.notBefore = min(h.notBefore, m.now)
			m.sel.seen["ended by a renewal"]++
		}
		testkit.Equal(m.t, fmt.Sprintf("entry %d renews %+v", m.index(), x), res.Renewals, []SettleOutcome{want})
	}}
}

func TestRenewalsAgainstModel(t *testing.T) {
	seen := map[string]int{}
	for _, seed := range []uint64{2, 3, 4, 6, 10} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m, ends := newCostlyModel(t, seed), map[string]int64{}
			m.sel.seen = seen
			for range 400 {
				m.step()
				r, g := m.anyRepo(), m.anyGroup()
				if r.lanes[g] == nil || m.groups[g].cfg.MaxAttempts == 0 {
					continue
				}
				testkit.Equal(t, "stored end", m.storedEnd(g, r.name), ends[fmt.Sprint(r.name, g, r.lanes[g].lease)])
				m.run(m.renewal(r, g, ends))
			}
			m.drain()
		})
	}
	testkit.Equal(t, "both kinds of renewal occurred", seen["end stored"] > 0 && seen["ended by a renewal"] > 0, true)
}
