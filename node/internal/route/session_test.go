package route

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/internal/api"
)

// session opens a worker's session, and returns it with its sub-sessions on a, b and c. None has
// packets or credit.
func (c *stubCluster) session(cfg delivery.SessionConfig) (s api.Session, subs []*stubSession) {
	c.t.Helper()
	s, err := c.r.Open(c.t.Context(), cfg)
	testkit.NoError(c.t, err)
	subs = c.subs()
	for _, x := range slices.Concat(subs, subs) {
		x.answer(1000, false)
		x.asks.take()
	}
	testkit.Equal(c.t, "held and pending at first", []any{s.Held(), s.Pending()}, []any{0, false})
	fired(s.Ready())
	return s, subs
}

func (c *stubCluster) subs() []*stubSession {
	c.t.Helper()
	return []*stubSession{c.a.sessions.one(c.t), c.b.sessions.one(c.t), c.c.sessions.one(c.t)}
}

func fired(c <-chan struct{}) bool {
	synctest.Wait()
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func deliveryOf(repo string, seq repository.Seq) delivery.Delivery {
	d := filled[delivery.Delivery]()
	d.Repo, d.Seq, d.Token, d.LeaseMs, d.Redelivered, d.Packet = repo, seq, 50, 30_000, false, packetOf(repo)
	d.Extra, d.SupersededMetadata = false, wire.AppendSupersededPair(nil, []byte("k"), []byte("v"))
	return d
}

// heldLease is a session whose whole credit is taken by packets 1 and 2 of one lease.
type heldLease struct {
	*stubCluster
	s             api.Session
	leader, other *stubSession // other is on c
	lease         delivery.LeaseRef
	settled       recorder[delivery.SettleReply]
	renewed       recorder[delivery.RenewReply]
}

func withHeldLease(t *testing.T, test func(*testing.T, *heldLease)) {
	atEitherLeader(t, func(t *testing.T, c *stubCluster, _ *stubNode, repo string) {
		s, subs := c.session(delivery.SessionConfig{Group: "g", Credit: 2})
		defer s.Close()
		x := subs[c.r.table.Load().partitionOf(0, []byte(repo))]
		x.answer(0, true)
		x.asks.expect(t, "asked", 2)
		testkit.Equal(t, "held and pending while asking", []any{s.Held(), s.Pending()}, []any{2, true})
		list := []delivery.Delivery{deliveryOf(repo, 1), deliveryOf(repo, 2)}
		x.answer(0, false, list...)
		for i := range list {
			testkit.Equal(t, "pending", s.Pending(), true)
			testkit.Equal(t, "woken", fired(s.Ready()) || i > 0 && x == subs[0], true)
			testkit.Equal(t, "taken", s.Take(1, nil), list[i:i+1])
		}
		testkit.Equal(t, "held and pending", []any{s.Held(), s.Pending()}, []any{2, false})
		test(t, &heldLease{stubCluster: c, s: s, leader: x, other: subs[2], lease: delivery.LeaseRef{Repo: repo, Token: 50}})
	})
}

// settle settles packet 1, and checks that the leader gets every field.
func (h *heldLease) settle(outcome delivery.Outcome) delivery.Settlement {
	h.t.Helper()
	s := filledSettlement()
	s.Repo, s.Seq, s.Token, s.Outcome = h.lease.Repo, 1, 50, outcome
	h.s.Settle([]delivery.Settlement{s}, h.settled.addAll)
	h.leader.calls.expect(h.t, "settlement", s)
	return s
}

// withoutOnRevoked requires the callback to be set, and clears it, because functions cannot be compared.
func withoutOnRevoked(t *testing.T, cfg delivery.SessionConfig) delivery.SessionConfig {
	t.Helper()
	testkit.Equal(t, "OnRevoked is set", cfg.OnRevoked != nil, true)
	cfg.OnRevoked, cfg.Handouts = nil, nil
	return cfg
}

func TestSessionConfigReachesEveryNode(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		cfg := filled[delivery.SessionConfig]()
		cfg.OnDemand, cfg.KnownGroup = false, false
		s, subs := c.session(cfg)
		s.Close()
		own := withoutOnRevoked(t, subs[0].cfg)
		own.Notify, cfg.OnDemand, cfg.Credit, cfg.Handouts = nil, true, 0, nil
		testkit.Equal(t, "here", own, cfg)
		cfg.KnownGroup, cfg.Description, cfg.Concurrency = true, nil, 0
		testkit.Equal(t, "at another node", withoutOnRevoked(t, subs[1].cfg), cfg)
		for batch, credit := range map[uint32]uint32{0: 32, 5: 5} {
			s, subs = c.session(delivery.SessionConfig{MaxBatch: batch})
			got := subs[1].cfg
			testkit.Equal(t, "a worker without a name gets one for all nodes", got.Anonymous && got.Worker != "" && got.Worker == subs[0].cfg.Worker, true)
			subs[1].answer(0, true)
			subs[1].asks.expect(t, "default credit", credit)
			s.Close()
		}
	})
}

func TestSettlementFreesCredit(t *testing.T) {
	for _, x := range []struct {
		outcome delivery.Outcome
		why     *refuse.Refusal
		asks    []uint32 // for packet 2, if the lease is over
	}{
		{delivery.OutcomeDone, nil, nil},
		{delivery.OutcomeRetry, nil, []uint32{1}},
		{delivery.OutcomeDead, nil, []uint32{1}},
		{delivery.OutcomeDone, refusalWith(refuse.CodeStaleLease), []uint32{1}},
		{delivery.OutcomeRetry, refusalWith(refuse.CodeInvalidArgument), nil},
	} {
		withHeldLease(t, func(t *testing.T, h *heldLease) {
			h.settle(x.outcome)
			h.leader.asks.expect(t, "asked before the answer", 1)
			h.leader.answers.one(t)(x.why)
			h.settled.expect(t, "answer", delivery.SettleReply{Repo: h.lease.Repo, Seq: 1, Refusal: x.why})
			h.leader.asks.expect(t, "asked after the answer", x.asks...)
			h.leader.answer(0, false, deliveryOf(h.lease.Repo, 1), deliveryOf(h.lease.Repo, 2))
			testkit.Equal(t, "delivered twice", len(h.s.Take(9, nil)), 0)
			testkit.Equal(t, "the credit of duplicates is lent again", h.s.Held(), 2)
			h.s.Close()
			h.leader.calls.expect(t, "calls", "close")
			h.settled.expect(t, "second answers")
		})
	}
}

func TestSettlementFollowsTheLeader(t *testing.T) {
	withHeldLease(t, func(t *testing.T, h *heldLease) {
		s := h.settle(delivery.OutcomeDone)
		for _, code := range []string{refuse.CodeUnavailable, refuse.CodeUnknown} {
			h.leader.answers.one(t)(refusalWith(code))
			elapse(50 * time.Millisecond)
			h.leader.calls.expect(t, "sent again", s)
		}
		h.lead("", "", "c")
		testkit.Equal(t, "pending without a leader", h.s.Pending(), true)
		h.lead("a", "b", "c")
		h.leader.calls.expect(t, "sent again to the same leader")
		h.lead("c", "c", "c")
		h.leader.answers.one(t)(refusalWith(refuse.CodeUnavailable))
		elapse(time.Second)
		h.other.calls.expect(t, "at the new leader", s)
		h.lead("a", "b", "c")
		h.leader.answers.one(t)(nil)
		h.other.answers.one(t)(nil)
		testkit.Equal(t, "the only answer", h.settled.one(t).Refusal, nil)
	})
}

func TestUndecidedSettlementIsHeldAgain(t *testing.T) {
	withHeldLease(t, func(t *testing.T, h *heldLease) {
		h.s.Drain()
		h.leader.calls.expect(t, "calls", "drain")
		h.settle(delivery.OutcomeDone)
		testkit.Equal(t, "held while draining", h.s.Held(), 1)
		h.lead("", "", "c")
		h.leader.answers.one(t)(refusalWith(refuse.CodeUnknown))
		elapse(11 * time.Second)
		testkit.Equal(t, "answer", h.settled.one(t).Refusal, refusedNoAnswer)
		testkit.Equal(t, "held", h.s.Held(), 2)
	})
}

func TestRenewalDecidesHowLongPacketsAreHeld(t *testing.T) {
	for why, held := range map[*refuse.Refusal][2]int{nil: {2, 2}, refusalWith(refuse.CodeUnavailable): {2, 0}, refusalWith(refuse.CodeStaleLease): {0, 0}} {
		withHeldLease(t, func(t *testing.T, h *heldLease) {
			h.s.Drain()
			h.lead("a", "b", "")
			elapse(time.Minute)
			h.s.Renew([]delivery.LeaseRef{{Repo: h.repos[2], Token: 1}, h.lease}, h.renewed.addAll)
			h.leader.calls.expect(t, "calls", "drain", h.lease)
			h.leader.answers.one(t)(why)
			h.renewed.expect(t, "answers",
				delivery.RenewReply{Repo: h.repos[2], Token: 1, Refusal: refusedNoAnswer},
				delivery.RenewReply{Index: 1, Repo: h.lease.Repo, Token: 50, ExpiresMs: 77, Refusal: why})
			testkit.Equal(t, "held after the answer", h.s.Held(), held[0])
			elapse(time.Minute)
			h.s.SetCredit(0)
			testkit.Equal(t, "held two leases later", h.s.Held(), held[1])
			h.s.Close()
			h.renewed.expect(t, "second answers")
		})
	}
}

func TestReturnedLeaseStaysReturned(t *testing.T) {
	withHeldLease(t, func(t *testing.T, h *heldLease) {
		list := []delivery.LeaseRef{h.lease}
		h.s.Return(list)
		h.leader.calls.expect(t, "returned", list)
		h.leader.asks.expect(t, "asked", 2)
		d := deliveryOf(h.lease.Repo, 3)
		d.Redelivered = true
		h.leader.answer(0, false, d)
		testkit.Equal(t, "taken", len(h.s.Take(9, nil)), 0)
		h.leader.asks.expect(t, "a redelivery uses no credit")
	})
}

func TestDeclinedNodeIsAskedLater(t *testing.T) {
	withHeldLease(t, func(t *testing.T, h *heldLease) {
		h.s.SetCredit(3)
		testkit.Equal(t, "only the worker's own node hears a heartbeat", len(h.leader.calls.take()) == 1, h.leader.cfg.Notify != nil)
		h.leader.asks.expect(t, "asked", 1)
		h.leader.answer(0, true)
		h.s.SetCredit(0)
		h.leader.asks.expect(t, "declined once", 0)
		h.leader.answer(1, false)
		h.leader.asks.expect(t, "asked again", 1)
		h.leader.answer(1, false)
		h.leader.asks.expect(t, "asked though it has nothing")
	})
}

func TestEndOfASessionAnswersItsSettlements(t *testing.T) {
	for _, replaced := range []bool{false, true} {
		withHeldLease(t, func(t *testing.T, h *heldLease) {
			s := h.settle(delivery.OutcomeDone)
			if replaced {
				h.leader.End(errSessionReplaced)
				h.leader.answer(0, false)
				testkit.Equal(t, "end", []any{fired(h.s.Done()), h.s.Err(), len(h.r.tableWatchers)}, []any{true, errSessionReplaced, 0})
			} else {
				h.s.Close()
				elapse(5 * time.Second)
				h.leader.calls.expect(t, "at the leader", "close")
			}
			h.other.calls.expect(t, "at another node", "close")
			h.s.Settle([]delivery.Settlement{s}, h.settled.addAll)
			h.leader.answers.one(t)(nil)
			want := delivery.SettleReply{Repo: s.Repo, Seq: 1, Refusal: refusedNoAnswer}
			h.settled.expect(t, "answers", want, want)
		})
	}
}

// A node may act on the Open of a broken stream after that of the next stream, and then reports the
// next one as replaced.
func TestLateOpenOfABrokenStreamEndsNoSession(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		s, _ := c.session(delivery.SessionConfig{Credit: 2})
		defer s.Close()
		replace := func(after time.Duration) {
			elapse(after)
			x := c.c.sessions.one(t)
			x.End(errSessionReplaced)
			x.answer(0, false)
		}
		c.c.failOpen.Store(true)
		c.wires.cut()
		replace(time.Second)
		testkit.Equal(t, "ended soon after an unanswered Open", fired(s.Done()), false)
		replace(lateOpenTime)
		testkit.Equal(t, "ended later", fired(s.Done()), true)
	})
}

func TestReleaseReachesEveryNode(t *testing.T) {
	withHeldLease(t, func(t *testing.T, h *heldLease) {
		h.other.answer(0, false, deliveryOf(h.repos[2], 1))
		h.s.Release()
		h.leader.calls.expect(t, "calls", "release")
		h.wires.cut()
		elapse(time.Second)
		h.c.sessions.one(t).calls.expect(t, "on a new stream", "drain", "release")
		testkit.Equal(t, "held and queued", h.s.Held()+len(h.s.Take(9, nil)), 0)
	})
}

func TestSubSessionIsOpenedAgain(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		s, subs := c.session(delivery.SessionConfig{Credit: 2})
		defer s.Close()
		x, open := subs[1], delivery.Settlement{Repo: c.repos[1], Seq: 1, Token: 1}
		s.Settle([]delivery.Settlement{open}, func([]delivery.SettleReply) {})
		var renewed recorder[delivery.RenewReply]
		for range 3 {
			s.Renew([]delivery.LeaseRef{{Repo: c.repos[1]}}, renewed.addAll)
			fired(s.Ready())
			x.End(refusalWith(refuse.CodeUnavailable))
			testkit.Equal(t, "open renewal", renewed.one(t).Refusal, refusedNoAnswer)
			testkit.Equal(t, "held, pending, woken", []any{s.Held(), s.Pending(), fired(s.Ready())}, []any{0, true, true})
			elapse(20 * time.Millisecond)
			x = c.b.sessions.one(t)
			x.calls.expect(t, "open settlement", open)
			x.asks.expect(t, "asked", 2)
		}
		subs[2].answer(0, true)
		c.change(func() { c.others = c.others[1:] })
		x.calls.expect(t, "at a node that left", "close")
		subs[2].asks.expect(t, "its credit goes to another node", 0, 2)
		elapse(time.Second)
		c.b.sessions.expect(t, "opened again")
		testkit.Equal(t, "sub-sessions and links", []int{len(s.(*routedSession).subSessions), len(s.(*routedSession).remotes), len(c.r.links)}, []int{2, 1, 1})
	})
}

func TestDirectSessionFollowsTheTable(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		c.lead("a", "a", "")
		s, _ := c.r.Open(t.Context(), delivery.SessionConfig{})
		testkit.Equal(t, "pending without a leader", s.Pending(), true)
		c.lead("a", "a", "a")
		testkit.Equal(t, "pending or ended", s.Pending() || fired(s.Done()), false)
		c.lead("a", "a", "b")
		testkit.Equal[error](t, "end", s.Err(), refusedLeadersMoved)
		s.Close()
		c.a.sessions.one(t).calls.expect(t, "calls", "close")
	})
}

func TestListsOfASessionAreSplitByLeaderAndAnsweredWhole(t *testing.T) {
	atEitherLeader(t, func(t *testing.T, c *stubCluster, _ *stubNode, repo string) {
		s, subs := c.session(delivery.SessionConfig{})
		defer s.Close()
		p, leaderless := c.r.table.Load().partitionOf(0, []byte(repo)), c.repos[2]
		leader, other := subs[p], subs[1-p]
		c.lead("a", "b", "")
		first, second := deliveryOf(repo, 1), deliveryOf(repo, 2)
		second.Token++
		leader.answer(0, false, first, second)
		s.Take(9, nil)
		elapse(time.Minute)

		leases := []delivery.LeaseRef{{Repo: leaderless, Token: 1}, {Repo: repo, Token: 50}, {Repo: leaderless, Token: 2}, {Repo: repo, Token: 51}}
		var renewed recorder[delivery.RenewReply]
		s.Renew(leases, renewed.addAll)
		leader.calls.expect(t, "renewals", leases[1], leases[3])
		leader.batchAnswers.one(t)()
		renewed.expect(t, "renewed",
			delivery.RenewReply{Repo: leaderless, Token: 1, Refusal: refusedNoAnswer}, delivery.RenewReply{Index: 2, Repo: leaderless, Token: 2, Refusal: refusedNoAnswer},
			delivery.RenewReply{Index: 3, Repo: repo, Token: 51, ExpiresMs: 1051}, delivery.RenewReply{Index: 1, Repo: repo, Token: 50, ExpiresMs: 1050})
		elapse(time.Minute)
		s.Renew(nil, nil) // expired leases end now
		testkit.Equal(t, "held after the renewal", s.Held(), 2)

		var settled recorder[[]delivery.SettleReply]
		list := []delivery.Settlement{{Repo: repo, Seq: 8, Outcome: delivery.OutcomeDead}, {Repo: repo, Seq: 9, Outcome: delivery.OutcomeDone}}
		s.Settle(list, func(out []delivery.SettleReply) { settled.add(out) })
		leader.calls.expect(t, "settlements", list[0], list[1])
		leader.batchAnswers.one(t)()
		settled.expect(t, "settled", []delivery.SettleReply{{Index: 1, Repo: repo, Seq: 9}, {Repo: repo, Seq: 8, Dead: true}})

		s.Return(leases)
		leader.calls.expect(t, "returned", []delivery.LeaseRef{leases[1], leases[3]})
		testkit.Equal(t, "held after the return", s.Held(), 0)
		leader.answer(0, false, second)
		testkit.Equal(t, "taken after the return", len(s.Take(9, nil)), 0)
		other.calls.expect(t, "at a node that leads none of the leases")
	})
}

// After a reconnect, the leader delivers a lease again while the worker resends its settlements. A client forgets a packet
// once its settlement is answered, so it would run the packet again.
func TestQueuedRedeliveryDoesNotFollowTheAnswerToItsSettlement(t *testing.T) {
	withHeldLease(t, func(t *testing.T, h *heldLease) {
		settled, open := deliveryOf(h.lease.Repo, 3), deliveryOf(h.lease.Repo, 4)
		settled.Redelivered, open.Redelivered = true, true
		h.leader.answer(0, false, settled, open)
		synctest.Wait()
		h.s.Settle([]delivery.Settlement{{Repo: h.lease.Repo, Seq: 3, Token: 50}}, h.settled.addAll)
		testkit.Equal(t, "taken", h.s.Take(10, nil), []delivery.Delivery{open})
	})
}
