package repository

import (
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

func TestLaneDetailOfALeaseAfterAFailure(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, func(g *GroupConfig) { g.JitterPercent = 0 }))
	accepted := c.now
	c.do(publishOf("a", packet("x"), prioritized(PriorityLow), prioritized(PriorityLow), prioritized(PriorityLow)))
	c.fail(1, "a")
	c.now += minute
	c.retry(1, "a")
	failure := Failure{AtMs: c.now, Error: "no", Worker: Worker{Name: "w"}}
	c.publishOne("a", delayedBy(PriorityHigh, hour))
	detail := func() LaneDetail {
		x := testkit.Must(c.first().LaneDetail(1, []byte("a"), c.now))
		x.Count = LaneCount{}
		return x
	}
	want := LaneDetail{
		LaneInfo: LaneInfo{
			Cursors: [Priorities]Seq{0, 1, 1}, Heads: [Priorities]HeadInfo{PriorityLow: {Seq: 2, Attempts: 1, LastError: "no"}}, HeadSeq: 2, Attempts: 1, LastError: "no",
			ReadyMs: c.now + second, Waiting: true, MixedPriorities: true,
		},
		Next: NextPacket{Seq: 2, AcceptedMs: accepted, RetryMs: c.now + second, ReadyIndexMs: c.now + second, Attempts: 1, Failure: failure},
	}
	want.DeadLetter, _, _ = c.first().DeadLetter(1, []byte("a"), 1)
	testkit.Equal(t, "during the back-off", detail(), want)

	c.now += minute
	grant := Grant{Group: 1, Repo: []byte("a"), Session: []byte("s"), LeaseMs: 7, Worker: &Worker{Name: "ci", Version: "v2"}}
	want.Token = c.do(func(e *EntryBuilder) { e.AddGrant(&grant) }).Grants[0].Token
	want.Priority, want.Last, want.LeaseMs, want.Session, want.Holder, want.LeasedMs = PriorityLow, 2, 7, "s", *grant.Worker, c.now
	want.Heads[PriorityLow].Attempts, want.Attempts, want.Next.Attempts, want.ReadyMs, want.Next.ReadyIndexMs = 2, 2, 2, 0, 0
	testkit.Equal(t, "leased", detail(), want)
	c.now += hour
	c.do(expireOf(1))
	c.replicas[0].restart()
	testkit.Equal(t, "leased, after a restart, while a higher priority is ready", detail(), want)
	var leases []Lease
	testkit.Equal(t, "error", c.first().Leases(func(l Lease) bool { leases = append(leases, l); return true }), nil)
	testkit.Equal(t, "leases", leases, []Lease{{Group: 1, Repo: "a", Token: want.Token, LeaseMs: 7, Session: "s"}})

	c.settle(Settle{Group: 1, Repo: []byte("a"), Token: want.Token, Through: 2})
	c.complete(1, "a", 1)
	c.settle(Settle{Group: 1, Repo: []byte("a"), Token: c.mustGrant(1, "a", 2).Token, Through: 3})
	x := detail()
	testkit.Equal(t, "partly settled", answer(x.PartlySettled, x.Next), answer(true, NextPacket{Seq: 4, AcceptedMs: accepted}))
}
