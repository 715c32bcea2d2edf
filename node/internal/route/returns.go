package route

import (
	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/repository"
)

// Returnable implements api.Session. Below feature level 6, a partition's leader may run an older
// build that ignores returns.
func (s *routedSession) Returnable() bool {
	return s.r.cluster.FeatureLevel() >= repository.LevelUncharged
}

// Return implements api.Session. If a lease's partition has no leader now, the lease is returned
// when the next leader delivers it again (see repeatReturn).
func (s *routedSession) Return(list []delivery.LeaseRef) {
	t := s.r.table.Load()
	var local []delivery.LeaseRef
	s.mu.Lock()
	for _, l := range list {
		s.ledger.returnLease(leaseKey{l.Repo, l.Token})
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

// repeatReturn returns a lease again if x delivers one of its packets after the worker returned it.
// The caller holds s.mu.
func (s *routedSession) repeatReturn(x *subSession, d *delivery.Delivery) {
	if rec := s.ledger.lookup(leaseKey{d.Repo, d.Token}); rec == nil || !rec.returned {
		return
	}
	l := delivery.LeaseRef{Repo: d.Repo, Token: d.Token}
	if x.isRemote() {
		x.queueReturn(l)
		return
	}
	s.r.spawn(func() { s.local.Return([]delivery.LeaseRef{l}) }) // Return answers settlements, which takes s.mu
}
