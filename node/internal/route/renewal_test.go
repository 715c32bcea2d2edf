package route

import (
	"testing"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/internal/testkit"
)

func TestRenewalWithALengthReachesTheLeaderOfAStream(t *testing.T) {
	for _, c := range []struct {
		ref  delivery.LeaseRef
		held int
	}{{delivery.LeaseRef{LeaseMs: new(uint32(0))}, 0}, {delivery.LeaseRef{LeaseMs: new(uint32(0)), Seq: 2}, 2}} {
		withHeldLease(t, func(t *testing.T, h *heldLease) {
			h.s.Drain()
			h.leader.calls.expect(t, "calls", "drain")
			c.ref.Repo, c.ref.Token = h.lease.Repo, h.lease.Token
			h.s.Renew([]delivery.LeaseRef{c.ref}, h.renewed.addAll)
			h.leader.calls.expect(t, "calls", c.ref)
			h.leader.answers.one(t)(nil)
			h.renewed.expect(t, "answers", delivery.RenewReply{Repo: h.lease.Repo, Token: h.lease.Token, ExpiresMs: 77})
			testkit.Equal(t, "held", h.s.Held(), c.held)
		})
	}
}

func TestPacketsUseCreditUntilTheStatedEnd(t *testing.T) {
	var l leaseLedger
	l.init()
	now, d := time.Now(), deliveryOf("r", 1)
	k := leaseKey{d.Repo, d.Token}
	l.addDelivery(&d, now)
	l.setLeaseEnd(k, now.Add(time.Hour))
	l.extendLease(k)
	l.endExpired(now.Add(time.Hour))
	testkit.Equal(t, "held at the end", l.held, 1)
	l.endExpired(now.Add(2 * time.Hour))
	testkit.Equal(t, "held long after it", l.held, 0)
}
