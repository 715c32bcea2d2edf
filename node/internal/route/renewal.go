package route

import (
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
)

// pendingRenewal is a renewal that is not yet answered.
type pendingRenewal struct {
	lease delivery.LeaseRef
	index int
	done  func([]delivery.RenewReply)
}

func (x *pendingRenewal) answer(expires int64, refusal *refuse.Refusal) {
	x.done([]delivery.RenewReply{{Index: x.index, Repo: x.lease.Repo, Token: x.lease.Token, ExpiresMs: expires, Refusal: refusal}})
}

// Renew implements api.Session. A renewal whose leader is unknown or unreachable is refused and not
// resent: a lease survives one failed renewal.
func (s *routedSession) Renew(list []delivery.LeaseRef, done func([]delivery.RenewReply)) {
	t := s.r.table.Load()
	var local []delivery.LeaseRef
	var indexes []int
	var leaderless []*pendingRenewal
	s.mu.Lock()
	s.ledger.endExpired(time.Now())
	for i := range list {
		to := t.targetOf(s.ns, list[i].Repo)
		x := &pendingRenewal{list[i], i, done}
		y := s.remotes[to.node]
		switch {
		case to.hasLeader && to.local:
			local, indexes = append(local, list[i]), append(indexes, i)
		case to.hasLeader && y != nil && y.streamOpen && !s.ended:
			s.lastRequestID++
			y.queueRenewal(s.lastRequestID, x)
		default:
			leaderless = append(leaderless, x)
		}
	}
	s.mu.Unlock()
	for _, x := range leaderless {
		x.answer(0, refusedNoAnswer)
	}
	if len(local) == 0 {
		return
	}
	s.local.Renew(local, func(out []delivery.RenewReply) {
		s.mu.Lock()
		for i := range out {
			s.recordRenewal(&local[out[i].Index], out[i].ExpiresMs, out[i].Refusal)
		}
		s.mu.Unlock()
		for i := range out {
			out[i].Index = indexes[out[i].Index]
		}
		done(out)
	})
}

// recordRenewal records the answer to a renewal in the ledger. The caller holds s.mu.
func (s *routedSession) recordRenewal(x *delivery.LeaseRef, expiresMs int64, refusal *refuse.Refusal) {
	switch k := (leaseKey{x.Repo, x.Token}); {
	case refusal != nil:
		if refusal.Code == refuse.CodeStaleLease {
			s.ledger.endLease(k)
		}
	case x.LeaseMs == nil:
		s.ledger.extendLease(k)
	case *x.LeaseMs == 0 && x.Seq == 0:
		s.ledger.endLease(k)
	default:
		s.ledger.setLeaseEnd(k, time.UnixMilli(expiresMs))
	}
}
