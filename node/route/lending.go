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
	// near is how much more than the others a worker's own node gets.
	near = 16
	// sameWait is a difference between two nodes' packets that does not matter, in
	// milliseconds.
	sameWait = 20
	// longWait is how long packets may wait, in milliseconds, and the own node still come
	// first.
	longWait = 1000
	// waitSamples is about how many deliveries say how long a node's packets wait.
	waitSamples = 64
)

// others is the part of the credit of each other node, to be held against near, the own
// node's. All get the same: of one that gets little is learned late that its packets wait.
func (s *session) others() float64 {
	own, longest := s.order[0], 0.0
	for _, x := range s.order {
		if x.up && x.ready {
			longest = max(longest, x.wait)
		}
	}
	if longest > longWait {
		return near
	}
	longer := min(max((longest+sameWait)/(own.wait+sameWait), 1), 2)
	return longer * longer * longer * longer
}

// waited notes how long a packet waited at the node that delivers it. What had to wait
// for another reason than workers does not count.
func (x *sub) waited(d *delivery.Delivery, nowMs int64) {
	if d.Attempt == 1 && d.RedriveOf == 0 {
		x.wait += (float64(max(nowMs-d.AcceptedMs, 0)) - x.wait) / waitSamples
	}
}

// evenly has the credit lent to all nodes alike, whichever comes first: for a session
// that is too short to learn where packets wait for longest.
func (s *session) evenly() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.even, s.turn = true, rand.IntN(len(s.order))
}

// lend asks the sub-sessions that may have packets for as many as there is credit,
// each for its share. What does not come out even is owed. The caller holds s.mu.
func (s *session) lend() {
	if s.draining || s.ended {
		return
	}
	if free := s.limit - s.book.held - s.lent; free > 0 {
		s.divide(free, s.weigh())
	}
	s.decline()
}

// weigh sets the shares of those that may have packets, and returns their sum. Where
// repositories belong to workers, these must have room for them on all nodes. The caller
// holds s.mu.
func (s *session) weigh() (sum float64) {
	others := float64(near)
	if !s.even && !s.local.Sticky() {
		others = s.others()
	}
	for i, x := range s.order {
		switch {
		case !x.up || !x.ready:
			x.share = 0
		case i == 0:
			x.share = near
		default:
			x.share = others
		}
		sum += x.share
	}
	return sum
}

// divide lends all of free by the shares, which make up sum. The caller holds s.mu.
func (s *session) divide(free int, sum float64) {
	if sum == 0 {
		return
	}
	left := free
	for _, x := range s.order {
		if x.share > 0 {
			x.owed += float64(free) * x.share / sum
			x.asks = max(0, min(left, int(x.owed)))
			left -= x.asks
		}
	}
	for ; left > 0; left-- { // fewer than there are nodes
		s.mostOwed().asks++
	}
	for _, x := range s.order {
		if x.asks > 0 {
			x.owed -= float64(x.asks)
			s.ask(x, x.asks)
			x.asks = 0
		}
	}
	s.turn++
}

// mostOwed is the sub-session whose share is furthest from what it is asked for; of
// those that are alike each in its turn.
func (s *session) mostOwed() (most *sub) {
	for i := range s.order {
		x := s.order[(s.turn+i)%len(s.order)]
		if x.share > 0 && (most == nil || x.owed-float64(x.asks) > most.owed-float64(most.asks)) {
			most = x
		}
	}
	return most
}

// ask lends n of the credit to a sub-session. The caller holds s.mu.
func (s *session) ask(x *sub, n int) {
	x.lent += n
	s.lent += n
	x.told, x.declined = false, false
	if x.remote() {
		x.out.Ask += uint32(n)
		x.ring()
		return
	}
	s.local.Ask(uint32(n))
}

// decline answers who said that packets are ready and is not asked. The caller
// holds s.mu.
func (s *session) decline() {
	for _, x := range s.order {
		if !x.up || !x.told {
			continue
		}
		x.told, x.declined = false, true
		if x.remote() {
			x.out.Decline = true
			x.ring()
		} else {
			s.local.Ask(0)
		}
	}
}

// noted takes what a sub-session says: how much it gives back, and whether it has
// packets again. The caller holds s.mu.
func (s *session) noted(x *sub, returned int, ready bool) {
	if returned = min(returned, x.lent); returned > 0 {
		x.lent -= returned
		s.lent -= returned
		x.ready = x.declined // who was declined says nothing more until it is asked
	}
	if ready {
		x.ready, x.told = true, true
	}
}

// arrived counts a delivery, and says whether it is the worker's: it is not if the
// worker has it, or has settled it. The caller holds s.mu.
func (s *session) arrived(x *sub, d *delivery.Delivery, now time.Time) bool {
	if !d.Redelivered && x.lent > 0 {
		x.lent--
		s.lent--
	}
	x.waited(d, now.UnixMilli())
	if s.book.take(d, now) {
		return true
	}
	s.returnAgain(x, d)
	return false
}
