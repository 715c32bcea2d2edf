package api

import "sync"

// TeamShare caps one tenant at 1/TeamShare of a node's buffers. A tenant is a namespace that has limits, or the address of a client without a
// key. Without this cap, one tenant's slow requests could fill the buffers without exceeding any of its limits.
const TeamShare = 4

// Shares tracks how much of one resource each owner holds. The zero value is ready for use.
type Shares[Owner comparable] struct {
	mu   sync.Mutex
	held map[Owner]int64
}

// Take adds n to the owner's total, unless the total would exceed the limit. The third argument is the amount that the
// calling request already holds. If the owner holds nothing else, any n fits.
func (s *Shares[Owner]) Take(owner Owner, n, own, limit int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if held := s.held[owner]; held > own && held+n > limit {
		return false
	}
	if s.held == nil {
		s.held = map[Owner]int64{}
	}
	s.held[owner] += n
	return true
}

// Release subtracts n from the owner's total.
func (s *Shares[Owner]) Release(owner Owner, n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.held[owner] -= n; s.held[owner] <= 0 {
		delete(s.held, owner)
	}
}
