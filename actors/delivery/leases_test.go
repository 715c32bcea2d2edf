package delivery

import (
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

// A delivery has all its fields, also from a leader that found the lease in the state.
func TestDeliveryFields(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		accepted := time.Now().UnixMilli()
		d.send("r", 3)
		actorstest.Pass(time.Second)
		w := d.open(SessionConfig{Worker: "w", Name: "shown", LeaseMs: 7000})
		want := Delivery{Repo: "r", Seq: 1, Attempt: 1, LeaseMs: 7000, AcceptedMs: accepted, ExpiresMs: accepted + 8000}
		held := w.atOnce()
		testkit.Equal(t, "room behind a packet's bytes", cap(held[0].Packet), len(held[0].Packet))
		want.Token, want.Packet, want.KeyScope = held[0].Token, held[0].Packet, max(held[0].KeyScope, 1)
		testkit.Equal(t, "delivery", held[0], want)
		c := testkit.Must(d.queries.Repository(t.Context(), "r")).Groups[0]
		testkit.Equal(t, "lease", []any{c.Worker, wire.UnixMs(c.LeasedUntil), repository.Token(c.LeaseToken)}, []any{"shown", want.ExpiresMs, want.Token})
		w.allDone(held[:1])

		p, k := d.partition("r"), d.service.leaderOf("r")
		d.proposer.Resign(p.Group())
		actorstest.Pass(time.Second)
		l, _ := k.findLease(1, "r")
		l.end(nil) // as on a node that never led
		d.proposer.Lead(p.Group())
		want.Seq, want.Packet, want.Redelivered, want.ExpiresMs = 2, held[1].Packet, true, time.Now().UnixMilli()+7000
		testkit.Equal(t, "redelivery", w.take(2)[0], want)
		w.allDone(held)
	})
}

func TestUnchargedRetryCountsNoAttempt(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.send("r", 1)
		w := d.open(SessionConfig{})
		x := retry(&w.take(1)[0], "busy")
		x.Uncharged = true
		w.settle(x).want("OK")
		testkit.Equal(t, "attempt", w.take(1)[0].Attempt, 1)
	})
}

func TestSettlementAfterItsLeaseIsRecognised(t *testing.T) {
	for _, o := range []Outcome{OutcomeDone, OutcomeRetry, OutcomeDead, OutcomeRelease} {
		withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
			d.send("r", 1)
			x := done(&d.pull(PullConfig{Group: "g"})[0])
			x.Outcome = o
			for range 2 {
				testkit.Equal(t, fmt.Sprint("outcome ", o), testkit.Must(d.service.Settle(t.Context(), "g", []Settlement{x})), []SettleReply{{Repo: "r", Seq: 1, Dead: o == OutcomeDead}})
				actorstest.Pass(0)
			}
		})
	}
}

// A lease cannot be extended while its expiry is in flight. An expiry that was not proposed is
// retried soon.
func TestExpiringLease(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.send("r", 2)
		w, p := d.open(SessionConfig{LeaseMs: 1200, Credit: 2}), d.tap("r")
		held := w.atOnce()
		confirm := p.holdBarriers()
		before := w.renew(refOf(&held[0]))
		d.proposer.Hold(p.Group(), true)
		w.settle(done(&held[0]))
		actorstest.Pass(1200 * time.Millisecond)
		second := w.renew(refOf(&held[0]))
		confirm(nil)
		actorstest.Pass(0)
		after, _ := second.answer(0)
		testkit.Equal(t, "renewal after the deadline", after.Refusal, refusedStale)
		late, _ := before.answer(0)
		testkit.Equal(t, "renewal that is confirmed too late", late.Refusal, refusedStale)
		l, _ := d.service.leaderOf("r").findLease(1, "r")
		l.leader.extendLease(l, 0)
		actorstest.Pass(0)
		d.proposer.DropNext(1)
		d.proposer.Hold(p.Group(), false)
		actorstest.Pass(100 * time.Millisecond)
		testkit.Equal(t, "expired", d.counter("waystation_actors_expired_leases_total"), 1)
	})
}

// Every message of a worker is recorded, and frees the credit of its expired leases.
func TestSignsOfLife(t *testing.T) {
	for name, sign := range map[string]func(*testWorker){
		"heartbeat": func(w *testWorker) { w.SetCredit(0) }, "renewal": func(w *testWorker) { w.renew() }, "settlement": func(w *testWorker) { w.settle() },
	} {
		withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
			d.send("r", 1)
			w := d.open(SessionConfig{Worker: "w", LeaseMs: 1000, Credit: 1})
			w.take(1)
			actorstest.Pass(5 * time.Second)
			w.nothing()
			sign(w)
			testkit.Equal(t, name, seqs(w.atOnce()), "[1]")
			testkit.Equal(t, name, d.known("w").HeardMs, 0)
		})
	}
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.send("r", 1)
		held := d.pull(PullConfig{Group: "g", Worker: "w", LeaseMs: 9000})
		testkit.Equal(t, "lease of a pull", held[0].LeaseMs, 9000)
		for _, call := range []func(){
			func() { testkit.Must(d.service.Renew(t.Context(), "g", []LeaseRef{refOf(&held[0])})) },
			func() { testkit.Must(d.service.Settle(t.Context(), "g", dones(held))) },
			func() { d.pull(PullConfig{Group: "g", Worker: "w", WaitMs: 500}) },
		} {
			actorstest.Pass(time.Second)
			call()
			testkit.Equal(t, "heard", d.known("w").HeardMs, 0)
		}
	})
}

// A replaced connection cannot affect its successor.
func TestReplacedHandleChangesNothing(t *testing.T) {
	for _, asks := range []bool{false, true} {
		withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
			cfg := SessionConfig{Worker: "w", Credit: 1, OnDemand: asks}
			old, w := d.open(cfg), d.open(cfg)
			d.spread(2)
			w.Ask(1)
			old.nothing()
			old.SetCredit(9)
			old.Ask(9)
			testkit.Equal(t, "notes", fmt.Sprint(old.TakeDemandStatus()), "0 false")
			old.Drain()
			old.Release()
			old.Close()
			old.End(refuse.Stopping)
			old.Close()
			held := w.atOnce()
			testkit.Equal(t, "delivered", len(held), 1)
			w.Return([]LeaseRef{{Repo: held[0].Repo, Token: held[0].Token + 1}})
			w.allDone(held)
			w.End(refuse.Loading)
			testkit.Equal(t, "errors", []error{old.Err(), w.Err()}, []error{refusedReplaced, refuse.Loading})
		})
	}
}

// A late call for an earlier lease or term does not affect the current one.
func TestKeeperIgnoresThePast(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.send("r", 2)
		w, k := d.open(SessionConfig{Credit: 1}), d.service.leaderOf("r")
		first := w.take(1)
		old, _ := k.findLease(1, "r")
		w.allDone(first)
		second := w.take(1)
		term, _ := d.tap("r").Leading()
		k.endTerm(term - 1)
		k.removeLease(old)
		k.extendLease(old, 0)
		k.retryExpiry(old)
		_, why := k.applyRenewal(&renewRequest{l: old})
		testkit.Equal(t, "renewal", why, refusedStale)
		f := diagnosis.Facts{Repo: "r"}
		f.Group.ID, f.Lane.Token = 1, old.token
		before := f
		testkit.Equal(t, "rate", d.service.DescribeLease(&f), 0)
		testkit.Equal(t, "description", f, before)
		d.service.OfferEarlyGrants(d.partition("r"), term-1, []actors.Arrival{{Repo: []byte("x"), Packets: 1}}, nil)
		actorstest.Pass(0)

		present, _ := k.findLease(1, "r")
		k.registerLease(old, term)
		k.registerLease(present, term) // replaces a lease whose end was not heard of
		actorstest.Pass(0)

		d.proposer.Resign(d.partition("r").Group())
		actorstest.Pass(0)
		testkit.Equal(t, "loaded for a term that is over", k.loadLeases(term, nil) || k.isServing(), false)
		testkit.Equal(t, "a suspended lease has nothing to hand out", present.pending()+w.s.leasedPackets(), 0)
		d.proposer.Lead(d.partition("r").Group())
		actorstest.Pass(0)
		w.allDone(second)
	})
}

// Delivery continues after a failed read of the leases, the ready index or a lane.
func TestDeliverySurvivesFailedReads(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		p := d.tap("r")
		d.send("r", 1)
		p.failViews(storage.ErrUnavailable)
		w := d.open(SessionConfig{})
		w.nothing()
		testkit.Equal(t, "the index is still to be read", w.Pending(), true)
		p.failViews(nil)
		first := w.want(1, "[1]")
		w.allDone(first)

		p.failViews(storage.ErrUnavailable)
		d.send("r", 1)
		w.nothing()
		w.settle(done(&first[0])).want(refuse.CodeInternal)
		p.failViews(nil)
		held := w.want(1, "[2]")

		p.failViews(storage.ErrUnavailable)
		d.proposer.Resign(p.Group())
		for _, why := range []*refuse.Refusal{refuse.NotLeader, refuse.Loading} {
			actorstest.Pass(time.Second)
			testkit.Equal(t, "settlement", testkit.Must(d.service.Settle(t.Context(), "g", dones(held)))[0].Refusal, why)
			testkit.Equal(t, "renewal", testkit.Must(d.service.Renew(t.Context(), "g", []LeaseRef{refOf(&held[0])}))[0].Refusal, why)
			d.proposer.Lead(p.Group())
		}
		p.failViews(nil)
		actorstest.Pass(time.Second)
		w.allDone(held)
	})
}

func TestUnreadablePayloadIsDeadOnlyIfLost(t *testing.T) {
	for err, dead := range map[error]int{applied.ErrGone: 1, applied.ErrDamaged: 1, storage.ErrCorrupt: 1, applied.ErrReplicaDamaged: 0} {
		withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
			d.send("r", 3)
			a := d.asker("w")
			a.ask(3)
			actorstest.Pass(0)
			d.tap("r").failPayloads(err)
			testkit.Equal(t, "delivered", len(a.Take(2, nil)), 0)
			d.tap("r").failPayloads(nil)
			a.look()
			testkit.Equal(t, "dead letters", len(d.dead(query.DeadLetterQuery{Group: "g"})), dead)
			testkit.Equal(t, "counted", d.counter("waystation_actors_damaged_payloads_total"), float64(dead))
			testkit.Equal(t, "asked for and not returned", a.lent, 0)
		})
	}
}

func TestFailedReadOfAPayloadChargesNoAttempt(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.send("r", 1)
		w := d.open(SessionConfig{Credit: 1})
		actorstest.Pass(0)
		d.tap("r").failPayloads(applied.ErrReplicaDamaged)
		testkit.Equal(t, "delivered", len(w.Take(1, nil)), 0)
		d.tap("r").failPayloads(nil)
		testkit.Equal(t, "attempt", w.take(1)[0].Attempt, 1)
	})
}

// However a lease ends before its packets are handed out, their Ask is served or returned.
func TestAskOfUnseenPacketsComesBack(t *testing.T) {
	for name, event := range map[string]func(*onDemandWorker, *Delivery){
		"retry":  func(a *onDemandWorker, x *Delivery) { a.settle(retry(x, "")) },
		"return": func(a *onDemandWorker, x *Delivery) { a.Return([]LeaseRef{refOf(x)}) },
		"drain":  func(a *onDemandWorker, _ *Delivery) { a.Drain(); a.ask(2) },
		"expiry": func(*onDemandWorker, *Delivery) { actorstest.Pass(30 * time.Second) },
		"resign": func(a *onDemandWorker, _ *Delivery) { a.d.proposer.Resign(a.d.partition("r").Group()) },
		"next term": func(a *onDemandWorker, _ *Delivery) {
			a.d.proposer.Lead(a.d.partition("r").Group())
			actorstest.Pass(0)
			a.d.proposer.Lead(a.d.partition("r").Group())
		},
		"drain during a grant": func(a *onDemandWorker, _ *Delivery) {
			a.d.send("s", 2)
			defer a.d.tap("s").holdGrants()()
			a.ask(2)
			actorstest.Pass(0)
			a.Drain()
		},
	} {
		withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
			d.send("r", 4)
			a := d.asker("w")
			a.ask(6)
			a.lent--
			event(a, &a.take(1)[0])
			a.look()
			testkit.Equal(t, name, a.lent, 0)
		})
	}
}

// A grant with fewer packets than were reserved refunds the rest to the Ask and to both rate
// limits.
func TestShortGrantsCostNoTokens(t *testing.T) {
	for _, rates := range [][2]uint64{{100, 200}, {200, 100}} {
		for _, dropped := range []int{0, 1} {
			withDelivery(t, func(s *harnessSettings) { s.delivery.GrantBytes = 1 }, func(t *testing.T, d *deliveryHarness) {
				d.update(func(c *repository.GroupConfig) {
					c.RateLimit, c.WorkerRate, c.WorkerRateMin = rates[0], rates[1], rates[1]
				})
				c, _ := d.groups.Group("g")
				share := repository.Loan{Lent: repository.Amount{repository.ResourcePackets: 30}}
				d.send("r", 5)
				a := d.asker("w")
				d.command(d.partition("r"), func(e *repository.EntryBuilder) { // so that the next entry is the grant
					e.AddBorrow(&repository.Borrow{Group: c.ID, Loan: share, Keep: repository.KeepAll})
				})
				actorstest.Pass(0)
				d.proposer.DropNext(dropped)
				a.ask(30)
				a.look()
				got := 1 - dropped
				testkit.Equal(t, "lent, got", []int{a.lent, len(a.got)}, []int{0, got})
				testkit.Equal(t, "tokens of the group", testkit.Values(a.s.g.limiter.take(a.s, 99))[0].(int), int(rates[0]/10)+1-got)
				testkit.Equal(t, "tokens of the worker", testkit.Values(a.s.worker.limiter.take(a.s, 99))[0].(int), int(rates[1]/10)+1-got)
			})
		}
	}
}

// The stream of a worker that does not read has no room, so nobody takes its packets.
func TestWorkerThatTakesNothingIsPassedOverUntilItDoes(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.group("g", func(c *repository.GroupConfig) { c.LeaseMs = 1000 })
		hung := d.open(SessionConfig{Worker: "hung"})
		d.send("r", 1)
		<-hung.Ready()
		actorstest.Pass(1500 * time.Millisecond)
		other := d.open(SessionConfig{Worker: "other", Credit: 1})
		testkit.Equal(t, "packets for the other worker", len(other.atOnce()), 1)
		d.send("s", 1)
		testkit.Equal(t, "signals that ask for a Take", len(hung.Ready()), 1)
		testkit.Equal(t, "the attempt once it reads again", hung.take(1)[0].Attempt, 1)
	})
}
