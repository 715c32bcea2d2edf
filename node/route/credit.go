package route

import (
	"math/rand/v2"
	"time"

	"github.com/waystation/waystation/actors/delivery"
)

// A worker's credit is lent to the nodes that have packets for it. What comes from
// another node than its own passes through two, and so does its settlement. So its own
// node gets most of the credit, as long as packets do not wait for longer elsewhere.
// Where all workers are connected to one node and are too few, the others' packets wait
// for about twice as long as that node's: then the shares are alike. So they are where
// packets wait for long at all: a node's old ones say nothing of those that came just now
// there or at another node, which must not wait behind them.
const (
	// localShare is how much more than the others a worker's own node gets.
	localShare = 16
	// negligibleWaitMs is a difference between two nodes' packets that does not matter, in
	// milliseconds.
	negligibleWaitMs = 20
	// longWaitMs is how long packets may wait, in milliseconds, and the own node still come
	// first.
	longWaitMs = 1000
	// waitSamples is about how many deliveries say how long a node's packets wait.
	waitSamples = 64
)

// remoteShare is the part of the credit of each other node, to be held against near, the own
// node's. All get the same: of one that gets little is learned late that its packets wait.
func (s *routedSession) remoteShare() float64 {
	local, longest := s.subSessions[0], 0.0
	for _, x := range s.subSessions {
		if x.up && x.mayHavePackets {
			longest = max(longest, x.meanWaitMs)
		}
	}
	if longest > longWaitMs {
		return localShare
	}
	ratio := min(max((longest+negligibleWaitMs)/(local.meanWaitMs+negligibleWaitMs), 1), 2)
	return ratio * ratio * ratio * ratio
}

// useEqualShares has the credit lent to all nodes alike, whichever comes first: for a session
// that is too short to learn where packets wait for longest.
func (s *routedSession) useEqualShares() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.equalShares, s.rotation = true, rand.IntN(len(s.subSessions))
}

// lendCredit asks the sub-sessions that may have packets for as many as there is credit,
// each for its share. What does not come out even is owed. The caller holds s.mu.
func (s *routedSession) lendCredit() {
	if s.draining || s.ended {
		return
	}
	if free := s.credit - s.ledger.held - s.lent; free > 0 {
		s.distributeCredit(free, s.assignShares())
	}
	s.declineOffers()
}

// assignShares sets the shares of those that may have packets, and returns their sum. Where
// repositories belong to workers, these must have room for them on all nodes. The caller
// holds s.mu.
func (s *routedSession) assignShares() (sum float64) {
	remote := float64(localShare)
	if !s.equalShares && !s.local.Sticky() {
		remote = s.remoteShare()
	}
	for i, x := range s.subSessions {
		switch {
		case !x.up || !x.mayHavePackets:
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

// distributeCredit lends all of free by the shares, which make up sum. The caller holds s.mu.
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
	for ; left > 0; left-- { // fewer than there are nodes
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

// mostOwed is the sub-session whose share is furthest from what it is asked for; of
// those that are alike each in its turn.
func (s *routedSession) mostOwed() (best *subSession) {
	for i := range s.subSessions {
		x := s.subSessions[(s.rotation+i)%len(s.subSessions)]
		if x.share > 0 && (best == nil || x.owed-float64(x.toLend) > best.owed-float64(best.toLend)) {
			best = x
		}
	}
	return best
}

// lendTo lends n of the credit to a sub-session. The caller holds s.mu.
func (s *routedSession) lendTo(x *subSession, n int) {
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

// declineOffers answers who said that packets are ready and is not asked. The caller
// holds s.mu.
func (s *routedSession) declineOffers() {
	for _, x := range s.subSessions {
		if !x.up || !x.offered {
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

// applyNotes takes what a sub-session says: how much it gives back, and whether it has
// packets again. The caller holds s.mu.
func (s *routedSession) applyNotes(x *subSession, returned int, ready bool) {
	if returned = min(returned, x.lent); returned > 0 {
		x.lent -= returned
		s.lent -= returned
		x.mayHavePackets = x.declined // who was declined says nothing more until it is asked
	}
	if ready {
		x.mayHavePackets, x.offered = true, true
	}
}

// admitDelivery counts a delivery, and says whether it is the worker's: it is not if the
// worker has it, or has settled it. The caller holds s.mu.
func (s *routedSession) admitDelivery(x *subSession, d *delivery.Delivery, now time.Time) bool {
	if !d.Redelivered && x.lent > 0 {
		x.lent--
		s.lent--
	}
	x.recordWait(d, now.UnixMilli())
	if s.ledger.addDelivery(d, now) {
		return true
	}
	s.repeatReturn(x, d)
	return false
}
