package route

import (
	"testing"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

// TestWhatIsBeingSettledIsNotTakenAgain: a new leader redelivers a lease's packets while the
// worker's settlement of them is in flight.
func TestWhatIsBeingSettledIsNotTakenAgain(t *testing.T) {
	var b leaseLedger
	b.init()
	now := time.Now()
	packet := func(seq, token uint64) *delivery.Delivery {
		return &delivery.Delivery{Repo: "r", Seq: repository.Seq(seq), Token: repository.Token(token), LeaseMs: 60_000}
	}
	key := func(seq, token uint64) deliveryKey {
		return deliveryKey{leaseKey{"r", repository.Token(token)}, repository.Seq(seq)}
	}
	take := func(seq, token uint64, want bool, held int) {
		t.Helper()
		if got := b.addDelivery(packet(seq, token), now); got != want || b.held != held {
			t.Errorf("packet %d under token %d: taken %v, %d held; want %v, %d", seq, token, got, b.held, want, held)
		}
	}
	for seq := range uint64(3) {
		take(seq+1, 7, true, int(seq)+1)
	}
	take(1, 7, false, 3) // the worker has it
	b.beginSettlement(key(1, 7), now)
	take(1, 7, false, 2) // the first settlement is in flight
	b.beginSettlement(key(1, 7), now)
	b.abortSettlement(key(1, 7))
	take(1, 7, false, 2) // one of two answers has arrived
	b.abortSettlement(key(1, 7))
	take(1, 7, false, 3) // undecided: the worker still holds it and must settle it again
	b.beginSettlement(key(1, 7), now)
	b.finishSettlement(key(1, 7), false)
	take(1, 7, false, 2) // done
	b.beginSettlement(key(2, 7), now)
	b.finishSettlement(key(2, 7), true)
	take(3, 7, false, 0) // it failed, and ended the lease
	take(2, 8, true, 1)  // another lease
}

// TestLeasesThatAreKeptCount: a worker takes hours for its packets. Any request about a lease keeps
// that lease held, or the worker would get more packets than its credit. A lease without requests
// ends eventually.
func TestLeasesThatAreKeptCount(t *testing.T) {
	const leaseMs = 10_000
	for name, says := range map[string]func(b *leaseLedger, k deliveryKey){
		"a renewal":                        func(b *leaseLedger, k deliveryKey) { b.extendLease(k.leaseKey) },
		"a settlement that is not decided": func(b *leaseLedger, k deliveryKey) { b.beginSettlement(k, time.Now()); b.abortSettlement(k) },
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				var b leaseLedger
				b.init()
				for _, repo := range []string{"kept", "left"} {
					b.addDelivery(&delivery.Delivery{Repo: repo, Seq: 1, Token: 7, LeaseMs: leaseMs}, time.Now())
				}
				for range 100 {
					<-time.After(leaseMs * time.Millisecond)
					says(&b, deliveryKey{leaseKey{"kept", 7}, 1})
					b.endExpired(time.Now())
				}
				if b.held != 1 || b.lookup(leaseKey{"kept", 7}).held != 1 {
					t.Errorf("%d packets are held", b.held)
				}
			})
		})
	}
}

// TestForgetfulBook: a finished lease is remembered for a limited time. It is not forgotten while
// the worker holds a late delivery of it.
func TestForgetfulBook(t *testing.T) {
	var b leaseLedger
	b.init()
	now := time.Now()
	work := func(token, seq int) {
		t.Helper()
		d := &delivery.Delivery{Repo: "r", Seq: repository.Seq(seq), Token: repository.Token(token), LeaseMs: 60_000}
		if !b.addDelivery(d, now) {
			t.Fatalf("packet %d under token %d is not taken", seq, token)
		}
		k := deliveryKey{leaseKey{"r", d.Token}, d.Seq}
		b.beginSettlement(k, now)
		b.finishSettlement(k, false)
	}
	work(1, 1)
	late := &delivery.Delivery{Repo: "r", Seq: 2, Token: 1, LeaseMs: 60_000}
	if !b.addDelivery(late, now) {
		t.Fatal("the second packet of the lease is not taken")
	}
	for token := 2; token <= 2+maxFinishedPackets; token++ {
		work(token, token)
	}
	if b.addDelivery(&delivery.Delivery{Repo: "r", Seq: 4, Token: 4}, now) {
		t.Error("a packet that was settled fewer than that many deliveries ago is taken again")
	}
	if b.addDelivery(late, now) || b.held != 1 {
		t.Errorf("a packet that the worker has is taken again; %d held", b.held)
	}
	last := &delivery.Delivery{Repo: "r", Seq: 2 + maxFinishedPackets, Token: 2 + maxFinishedPackets}
	if b.addDelivery(last, now) {
		t.Error("a packet that was settled just now is taken again")
	}
	if n := len(b.leases); n > maxFinishedPackets+2 {
		t.Errorf("%d leases are remembered", n)
	}
}

// TestSettledBeforeItComesAgain: a worker reconnects, settles first, and then gets the rest of the
// lease again. The record takes its duration from that delivery.
func TestSettledBeforeItComesAgain(t *testing.T) {
	var b leaseLedger
	b.init()
	now := time.Now()
	b.beginSettlement(deliveryKey{leaseKey{"r", 7}, 1}, now)
	b.finishSettlement(deliveryKey{leaseKey{"r", 7}, 1}, false)
	again := &delivery.Delivery{Repo: "r", Seq: 2, Token: 7, LeaseMs: 3_600_000, Redelivered: true}
	if !b.addDelivery(again, now) {
		t.Fatal("the second packet of the lease is not taken")
	}
	b.endExpired(now.Add(10 * time.Minute))
	if b.held != 1 {
		t.Errorf("%d held in the midst of a lease of an hour, want 1", b.held)
	}
}

// TestLeasesThatRanOutAreForgotten: the ledger of a worker that never settles does not grow with
// each lease.
func TestLeasesThatRanOutAreForgotten(t *testing.T) {
	var b leaseLedger
	b.init()
	now := time.Now()
	for token := range repository.Token(maxFinishedPackets + 200) {
		b.addDelivery(&delivery.Delivery{Repo: "r", Seq: 1, Token: token + 1, LeaseMs: 1000}, now)
		now = now.Add(time.Minute)
		b.endExpired(now)
	}
	if n := len(b.leases); n > maxFinishedPackets+2 || b.held != 0 {
		t.Errorf("%d leases are remembered, %d packets are held", n, b.held)
	}
}

// An extra packet never uses credit, but a draining node waits for it like for any other.
func TestLedgerHoldsExtraPacketsWithoutCredit(t *testing.T) {
	s := &routedSession{}
	s.ledger.init()
	l, now := &s.ledger, time.Now()
	key := deliveryKey{leaseKey{"r", 1}, 7}
	check := func(when string, want int) {
		t.Helper()
		if l.held != 0 || s.Held() != want {
			t.Errorf("%s: %d packets held, %d with credit; want %d, none with credit", when, s.Held(), l.held, want)
		}
	}
	l.addDelivery(&delivery.Delivery{Repo: "r", Token: 1, Seq: 7, LeaseMs: 1000, Extra: true}, now)
	check("delivered", 1)
	l.beginSettlement(key, now)
	check("being settled", 0)
	l.abortSettlement(key)
	check("settlement undecided", 1)
	l.endExpired(now.Add(time.Hour))
	check("expired", 0)
}

// Each lease gets a new packet after its earlier packets are settled. The ledger must also forget these new packets at its size limit.
func TestLedgerForgetsLeasesThatGrew(t *testing.T) {
	var b leaseLedger
	b.init()
	now := time.Now()
	for token := range repository.Token(20) {
		for seq := range repository.Seq(maxFinishedPackets / 2) {
			k := deliveryKey{leaseKey{"r", token + 1}, seq + 1}
			b.addDelivery(&delivery.Delivery{Repo: k.repo, Token: k.token, Seq: k.seq}, now)
			b.beginSettlement(k, now)
			b.finishSettlement(k, false)
		}
	}
	if !b.addDelivery(&delivery.Delivery{Repo: "r", Token: 10, Seq: 1}, now) {
		t.Error("a packet is remembered after five times as many as the limit")
	}
}

func TestFailureLeavesEarlierPacketsHeld(t *testing.T) {
	var b leaseLedger
	b.init()
	for seq := range repository.Seq(3) {
		b.addDelivery(&delivery.Delivery{Repo: "r", Token: 7, Seq: seq + 1}, time.Now())
	}
	if b.endLeaseAt(deliveryKey{leaseKey{"r", 7}, 2}); b.held != 1 {
		t.Errorf("%d packets are held, want 1", b.held)
	}
}
