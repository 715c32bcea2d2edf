package route

import (
	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/repository"
)

// Returnable implements api.Session. A node of an older build may still lead a partition, and would not hear of it.
func (s *routedSession) Returnable() bool { return s.r.cluster.Level() >= repository.Level6 }

// Return implements api.Session. A lease whose partition has no leader now is returned when the next leader hands it
// out again.
func (s *routedSession) Return(list []delivery.LeaseRef) {
	t := s.r.table.Load()
	var local []delivery.LeaseRef
	s.mu.Lock()
	for _, l := range list {
		s.ledger.returnLease(leaseKey{l.Repo, l.Token})
		to := &t.targets[s.partitionOf(l.Repo)]
		if to.hasLeader && to.local {
			local = append(local, l)
		} else if x := s.remotes[to.node]; to.hasLeader && x != nil && x.up {
			x.queueReturn(l)
		}
	}
	s.lendCredit()
	s.mu.Unlock()
	if len(local) > 0 {
		s.local.Return(local)
	}
}

// repeatReturn returns a lease once more of which x delivers a packet though the worker gave it back. The caller holds s.mu.
func (s *routedSession) repeatReturn(x *subSession, d *delivery.Delivery) {
	if rec := s.ledger.lookup(leaseKey{d.Repo, d.Token}); rec == nil || !rec.returned {
		return
	}
	l := delivery.LeaseRef{Repo: d.Repo, Token: d.Token}
	if x.isRemote() {
		x.queueReturn(l)
		return
	}
	s.r.spawn(func() { s.local.Return([]delivery.LeaseRef{l}) }) // it answers settlements, which need s.mu
}
