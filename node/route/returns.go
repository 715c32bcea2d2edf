package route

import (
	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/repository"
)

// Returnable implements api.Session. A node of an older build may still lead a partition, and would not hear of it.
func (s *session) Returnable() bool { return s.r.cluster.Level() >= repository.Level6 }

// Return implements api.Session. A lease whose partition has no leader now is returned when the next leader hands it
// out again.
func (s *session) Return(list []delivery.LeaseRef) {
	t := s.r.table.Load()
	var here []delivery.LeaseRef
	s.mu.Lock()
	for _, l := range list {
		s.book.giveBack(leaseKey{l.Repo, l.Token})
		to := &t.targets[s.partitionOf(l.Repo)]
		if to.ok && to.local {
			here = append(here, l)
		} else if x := s.subs[to.node]; to.ok && x != nil && x.up {
			x.giveBack(l)
		}
	}
	s.lend()
	s.mu.Unlock()
	if len(here) > 0 {
		s.local.Return(here)
	}
}

// returnAgain returns a lease once more of which x delivers a packet though the worker gave it back. The caller holds s.mu.
func (s *session) returnAgain(x *sub, d *delivery.Delivery) {
	if h := s.book.of(leaseKey{d.Repo, d.Token}); h == nil || !h.returned {
		return
	}
	l := delivery.LeaseRef{Repo: d.Repo, Token: d.Token}
	if x.remote() {
		x.giveBack(l)
		return
	}
	s.r.spawn(func() { s.local.Return([]delivery.LeaseRef{l}) }) // it answers settlements, which need s.mu
}
