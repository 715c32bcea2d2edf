package delivery

import "testing"

// A lease from an earlier term is not registered, because the current term has loaded the leases
// from the state.
func TestLeaseOfAnEarlierTermIsNotTaken(t *testing.T) {
	l := &openLease{s: &session{g: &consumerGroup{}}, repo: "r"}
	k := &partitionLeader{term: 5, serving: true, leases: map[laneKey]*openLease{}}
	if k.registerLease(l, 4) || len(k.leases) != 0 {
		t.Error("the lease was taken")
	}
}

// A lease whose expiry was not applied stays open, and can be renewed.
func TestUndecidedExpiryIsForgotten(t *testing.T) {
	l := &openLease{s: &session{g: &consumerGroup{}}, repo: "r", expiring: true}
	k := &partitionLeader{leases: map[laneKey]*openLease{}}
	if k.retryExpiry(l); l.expiring {
		t.Error("renewals are refused as if it were about to end")
	}
}
