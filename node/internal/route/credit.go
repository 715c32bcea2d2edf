package route

import (
	"math/rand/v2"
	"time"

	"github.com/waystation/waystation/actors/delivery"
)

// A session lends its worker's credit to the nodes that have packets for the worker. A packet from
// a remote node passes through two nodes, and so does its settlement. The local node therefore gets
// most of the credit, unless packets wait longer on a remote node.
//
// The shares become equal in three cases:
//
//   - Remote packets wait about twice as long as local ones. This happens when there are too few
//     workers and all are connected to one node.
//   - Packets wait longer than longWaitMs on any node. The age of old packets says nothing about
//     new packets on that node or on another, and the new ones must not wait behind the old.
//   - In a group with tenants, a node has just returned credit although it has packets, because a tenant
//     on another node has the turn.
const (
	// localShare is the weight of the local node. A remote node's weight is 1 to localShare.
	localShare = 16
	// negligibleWaitMs is added to two waiting times before they are compared, so that small
	// differences have no effect.
	negligibleWaitMs = 20
	// longWaitMs is the waiting time above which the local node is no longer preferred.
	longWaitMs = 1000
	// waitSamples is roughly the number of deliveries in a node's mean waiting time.
	waitSamples = 64
)

// remoteShare returns the weight of each remote node, from 1 to localShare. All remote nodes get
// the same weight: a node with little credit delivers little, so the session would learn late that
// its packets are waiting.
func (s *routedSession) remoteShare() float64 {
	local, longest := s.subSessions[0], 0.0
	for _, x := range s.subSessions {
		if x.streamOpen && x.mayHavePackets {
			longest = max(longest, x.meanWaitMs)
		}
	}
	if longest > longWaitMs || s.hasTenants && time.Since(s.passedAt) < longWaitMs*time.Millisecond {
		return localShare
	}
	ratio := min(max((longest+negligibleWaitMs)/(local.meanWaitMs+negligibleWaitMs), 1), 2)
	return ratio * ratio * ratio * ratio
}

// beginPull lends the credit to all nodes equally, starting at a random one, because a pull is too short to learn
// where packets wait longest. Deliveries are then confirmed only by endPull.
func (s *routedSession) beginPull() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isPull, s.rotation = true, rand.IntN(len(s.subSessions))
}

// lendCredit divides the free credit among the sub-sessions that may have packets, by their shares.
// Rounding remainders are carried over in subSession.owed. The caller holds s.mu.
func (s *routedSession) lendCredit() {
	if s.draining || s.ended {
		return
	}
	if free := s.usableCredit() - s.ledger.held - s.lent - s.keptCredit; free > 0 {
		s.distributeCredit(free, s.assignShares())
	}
	s.declineOffers()
	s.returnRoom()
}

// usableCredit returns how many packets the worker may hold. If the group has limits, the worker may not prefetch. The caller holds s.mu.
func (s *routedSession) usableCredit() int {
	if n := int(s.cfg.Concurrency); n > 0 && n < s.credit && s.local.Limited() {
		return n
	}
	return s.credit
}

// assignShares sets the share of each sub-session and returns the sum. If the group binds
// repositories to workers, the shares are equal: the worker needs credit for its repositories on
// every node. The caller holds s.mu.
func (s *routedSession) assignShares() (sum float64) {
	remote := float64(localShare)
	if !s.isPull && !s.local.Sticky() {
		remote = s.remoteShare()
	}
	for i, x := range s.subSessions {
		switch {
		case !x.streamOpen || !x.mayHavePackets:
			x.share = 0
		case i == 0:
			x.share = localShare
		default:
			x.share = remote
		}
		sum += x.share
	}
	return sum
}

// distributeCredit lends all of free, in proportion to the shares. sum is the sum of the shares.
// The caller holds s.mu.
func (s *routedSession) distributeCredit(free int, sum float64) {
	if sum == 0 {
		return
	}
	left := free
	for _, x := range s.subSessions {
		if x.share > 0 {
			x.owed += float64(free) * x.share / sum
			x.toLend = max(0, min(left, int(x.owed)))
			left -= x.toLend
		}
	}
	for ; left > 0; left-- { // the remainder, which is less than the number of nodes
		s.mostOwed().toLend++
	}
	for _, x := range s.subSessions {
		if x.toLend > 0 {
			x.owed -= float64(x.toLend)
			s.lendTo(x, x.toLend)
			x.toLend = 0
		}
	}
	s.rotation++
}

// mostOwed returns the sub-session that is furthest below its share. Ties are broken in rotation.
func (s *routedSession) mostOwed() (best *subSession) {
	for i := range s.subSessions {
		x := s.subSessions[(s.rotation+i)%len(s.subSessions)]
		if x.share > 0 && (best == nil || x.owed-float64(x.toLend) > best.owed-float64(best.toLend)) {
			best = x
		}
	}
	return best
}

// lendTo asks a sub-session for n packets. The caller holds s.mu.
func (s *routedSession) lendTo(x *subSession, n int) {
	if x.lent == 0 {
		x.askedAt = time.Now()
	}
	x.lent += n
	s.lent += n
	x.offered, x.declined = false, false
	if x.isRemote() {
		x.request.Ask += uint32(n)
		x.wakeSender()
		return
	}
	s.local.Ask(uint32(n))
}

// declineOffers notifies the sub-sessions that offered packets and got no credit. The caller holds
// s.mu.
func (s *routedSession) declineOffers() {
	for _, x := range s.subSessions {
		if !x.streamOpen || !x.offered {
			continue
		}
		x.offered, x.declined = false, true
		if x.isRemote() {
			x.request.Decline = true
			x.wakeSender()
		} else {
			s.local.Ask(0)
		}
	}
}

// applyCreditReport records a sub-session's report: how much credit it returns, and whether it has packets
// again. The caller holds s.mu.
func (s *routedSession) applyCreditReport(x *subSession, returned int, ready bool) {
	if returned = min(returned, x.lent); returned > 0 {
		x.lent -= returned
		s.lent -= returned
		x.mayHavePackets = x.declined // a declined sub-session makes no new offer until it is asked
	}
	if ready {
		x.mayHavePackets, x.offered = true, true
	}
	if ready && returned > 0 && s.hasTenants {
		s.passedAt = time.Now()
	}
}

// admitDelivery counts a delivery from x and reports whether to pass it to the worker. It returns
// false if the worker holds the packet or has settled it, or if the lease has ended. The caller
// holds s.mu.
func (s *routedSession) admitDelivery(x *subSession, d *delivery.Delivery, now time.Time) bool {
	if !d.Redelivered && !d.Extra && x.lent > 0 {
		x.lent--
		s.lent--
		if s.earliestAsk.IsZero() || x.askedAt.Before(s.earliestAsk) {
			s.earliestAsk = x.askedAt
		}
	}
	x.recordWait(d, now.UnixMilli())
	s.hasTenants = d.Tenant != ""
	return s.ledger.addDelivery(d, now)
}
