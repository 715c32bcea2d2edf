package route

import (
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/codec"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/internal/api"
)

func TestReaderWaitsUntilAnswersAreSent(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		s := &stubSession{}
		d := &deliverStream{stream: discardingStream{ctx: t.Context()}, session: s, buffers: codec.NewPool(), Window: api.NewWindow(t.Context(), maxUnanswered)}
		d.room.open(0)
		var admitted recorder[bool]
		go func() {
			for _, n := range []int{32_767, 1, 1} {
				admitted.add(d.Reserve(n))
			}
		}()
		admitted.expect(t, "up to the limit", true, true)
		d.handleRequest(&peerv1.DeliverRequest{Release: true, Renewals: []*peerv1.DeliverRenewal{{}}})
		s.calls.expect(t, "the release is last", delivery.LeaseRef{}, "release")
		s.answers.one(t)(nil)
		d.sendPending()
		admitted.expect(t, "after an answer", true)

		d.EndReading(io.EOF)
		s.answer(0, false, deliveryOf("r", 1))
		sent, _ := d.sendPending()
		testkit.Equal(t, "delivered to a worker that left", sent, false)

		d.Window = api.NewWindow(t.Context(), maxUnanswered)
		testkit.Equal(t, "one request of any size fits", d.Reserve(40_000), true)
		d.EndReading(io.ErrUnexpectedEOF)
		testkit.Equal(t, "a broken stream waits for no answers", d.sendLoop(), io.ErrUnexpectedEOF)
	})
}

func TestAnswersInAnotherOrderFindTheirRequests(t *testing.T) {
	withHeldLease(t, func(t *testing.T, h *heldLease) {
		repo := h.lease.Repo
		h.s.Settle([]delivery.Settlement{{Repo: repo, Seq: 1}, {Repo: repo, Seq: 2}}, h.settled.addAll)
		h.s.Renew([]delivery.LeaseRef{{Repo: repo, Token: 1}, {Repo: repo, Token: 2}}, h.renewed.addAll)
		answers := h.leader.answers.take()
		for _, i := range []int{1, 0} {
			answers[i](nil)
			answers[2+i](nil)
			h.settled.expect(t, "settled", delivery.SettleReply{Index: i, Repo: repo, Seq: repository.Seq(i + 1)})
			h.renewed.expect(t, "renewed", delivery.RenewReply{Index: i, Repo: repo, Token: repository.Token(i + 1), ExpiresMs: 77})
		}
		var other recorder[delivery.SettleReply]
		h.s.Settle([]delivery.Settlement{{Repo: repo, Seq: 3}}, h.settled.addAll)
		h.s.Settle([]delivery.Settlement{{Repo: repo, Seq: 4}}, other.addAll)
		h.s.Close()
		testkit.Equal(t, "each call gets its own", []repository.Seq{h.settled.one(t).Seq, other.one(t).Seq}, []repository.Seq{3, 4})
	})
}

func TestResponseIsParsedInAnyOrder(t *testing.T) {
	encode := func(m *peerv1.DeliverResponse) []byte {
		b, err := proto.Marshal(m)
		testkit.Equal(t, "marshal", err, nil)
		return b
	}
	a, b := encode(&peerv1.DeliverResponse{Deliveries: [][]byte{[]byte("first")}}), encode(&peerv1.DeliverResponse{Deliveries: [][]byte{[]byte("second")}})
	x, y := encode(&peerv1.DeliverResponse{Returned: 3}), encode(&peerv1.DeliverResponse{Settlements: []*peerv1.DeliverOutcome{{Id: 7}}})
	for _, message := range [][]byte{nil, x, slices.Concat(x, y, a, b), slices.Concat(a, b, x, y), slices.Concat(x, a, y, b)} {
		var got, want peerv1.DeliverResponse
		testkit.Equal(t, "unmarshal", proto.Unmarshal(message, &want), nil)
		if err := parseResponse(message, &got); err != nil || !proto.Equal(&got, &want) {
			t.Errorf("got %v, %v; want %v", &got, err, &want)
		}
	}
	testkit.Equal(t, "a truncated message is refused", parseResponse(a[:len(a)-1], &peerv1.DeliverResponse{}) != nil, true)
}

func TestForwardedDeliveryKeepsItsFlags(t *testing.T) {
	withHeldLease(t, func(t *testing.T, h *heldLease) {
		d := deliveryOf(h.lease.Repo, 3)
		d.Extra, d.StartsFirst = true, true
		h.leader.answer(0, false, d)
		synctest.Wait()
		testkit.Equal(t, "taken", h.s.Take(1, nil), []delivery.Delivery{d})
		testkit.Equal(t, "held, with the extra packet", h.s.Held(), 3)
	})
}

func TestExtraDeliveriesUseNoCredit(t *testing.T) {
	s, x := &routedSession{lent: 2}, &subSession{lent: 2}
	s.ledger.init()
	for i, extra := range []bool{true, true, false} {
		d := &delivery.Delivery{Repo: "r", Seq: repository.Seq(i + 1), Token: 7, LeaseMs: 1000, Extra: extra}
		testkit.Equal(t, "admitted", s.admitDelivery(x, d, time.Now()), true)
	}
	testkit.Equal(t, "lent and held", []int{s.lent, x.lent, s.ledger.held}, []int{1, 1, 1})
	testkit.Equal(t, "admitted twice", s.admitDelivery(x, &delivery.Delivery{Repo: "r", Seq: 1, Token: 7, Redelivered: true}, time.Now()), false)
	s.ledger.beginSettlement(deliveryKey{leaseKey{"r", 7}, 1}, time.Now())
	testkit.Equal(t, "held after an extra packet is settled", s.ledger.held, 1)
}
