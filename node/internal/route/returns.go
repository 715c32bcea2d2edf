package route

import (
	"github.com/waystation/waystation/actors/delivery"
)

// Return implements api.Session. It skips a lease whose leader cannot be reached.
func (s *routedSession) Return(list []delivery.LeaseRef) {
	t := s.r.table.Load()
	var local []delivery.LeaseRef
	s.mu.Lock()
	for _, l := range list {
		s.ledger.endLease(leaseKey{l.Repo, l.Token})
		to := t.targetOf(s.ns, l.Repo)
		if to.hasLeader && to.local {
			local = append(local, l)
		} else if x := s.remotes[to.node]; to.hasLeader && x != nil && x.streamOpen {
			x.queueReturn(l)
		}
	}
	s.lendCredit()
	s.mu.Unlock()
	if len(local) > 0 {
		s.local.Return(local)
	}
}
