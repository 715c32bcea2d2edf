package client

import "time"

// A worker holds packets ahead of its handlers, so that these need not wait for the network. While they wait here no other
// worker can have them, and if the process is killed they are charged an attempt, as nobody knows what had begun. So:
//
//   - it holds no more than what begins soon, as long as handlers have taken for packets lately, and none ahead before the
//     first handler has ended;
//   - repositories that have waited for a while for a handler go back to the relay, uncharged: another worker may be free. So
//     do all that wait when the worker is to end, or takes a rest;
//   - packets that may have killed their workers begin one at a time, while nothing else waits here. Else those that were
//     lost together would come again together, and the harmless ones among them end as dead letters with the other.
//
// The last two need a relay that takes leases back; older ones do not.

const (
	// soon is the time within which the packets held ahead should begin.
	soon = 500 * time.Millisecond
	// waitMost is how long a repository waits for a handler before it goes back.
	waitMost = time.Second
	// waitLook is how often that is looked at.
	waitLook = waitMost / 4
)

// ahead is what a worker knows of what it holds ahead. It is under the worker's mu.
type ahead struct {
	ended      bool          // a handler has ended
	each       time.Duration // how long handlers take for a packet, smoothed
	stuck      bool          // leases went back, and no handler has ended since
	lean       bool          // the credit follows what handlers are at
	suspect    bool          // a suspect packet may be held
	careful    bool          // the last packet was suspect: others that were lost with it may follow
	suspects   int           // that handlers are at
	returnable bool          // the relay takes leases back
	returned   int           // leases that it has not confirmed to have back
	look       time.Duration // when to look next what has waited for long

	alone *heldLane     // its suspect packet begins once nothing else waits; nil: there is none
	since time.Duration // when that was decided
}

// took notes how long a handler took for n packets.
func (a *ahead) took(d time.Duration, n int, suspect bool) {
	if a.careful = suspect; suspect {
		a.suspects--
	}
	d /= time.Duration(max(n, 1))
	if !a.ended {
		a.each = d
	}
	a.each += (d - a.each) / 4
	a.ended, a.stuck = true, false
}

// most is how many packets to hold ahead of so many handlers.
func (a *ahead) most(handlers, credit int) int {
	switch {
	case !a.ended || a.stuck:
		return 0
	case a.each <= 0:
		return credit
	}
	return int(min(time.Duration(handlers)*soon/a.each, time.Duration(credit)))
}

// useful is how many packets are worth holding: those of repositories that handlers are at, one for each free handler, and
// some ahead.
func (w *worker) useful() int {
	places := w.places()
	n := w.ahead.most(places, w.cfg.credit)
	if w.ahead.lean = n < w.cfg.credit || w.ahead.suspect || w.ahead.careful || w.ahead.alone != nil; !w.ahead.lean {
		return n // nearly always
	}
	suspect := false
	held := 0
	for _, l := range w.book.lanes {
		suspect = suspect || len(l.current) > 0 && l.current[0].Suspect || len(l.queue) > 0 && l.queue[0].Suspect
		if l.current != nil {
			places--
			if !l.lost { // the relay counts it no longer
				held += len(l.current) + len(l.queue)
			}
		}
	}
	free := max(places, 0)
	if w.ahead.suspect = suspect; suspect || w.ahead.careful {
		n = 0
	}
	if w.ahead.careful {
		free = min(free, 1)
	}
	if l := w.ahead.alone; l != nil { // what came now would go back at once, and come again
		held += len(l.queue)
		free = 0
	}
	if w.cfg.batches {
		free *= w.cfg.maxBatch
	}
	return min(held+free+n, w.cfg.credit)
}

// appendReturns writes the leases that go back, and says when to look again.
func (w *worker) appendReturns(b []byte, now time.Duration) ([]byte, time.Duration) {
	a := &w.ahead
	// Even if nothing waits now: a delivery that arrives before a.look does not wake the sender.
	if now < a.look && !w.draining { // the relay may send them again at once
		return b, a.look - now
	}
	if !a.returnable || w.leaving || w.runnable.n == 0 && !w.draining {
		return b, maxTick
	}
	a.look = now + waitLook
	busy, ends := w.running >= w.places(), w.draining || w.shut() > 0
	for range w.runnable.n {
		l := w.runnable.pop()
		if !busy {
			l.waits = 0
		} else if l.waits == 0 {
			l.waits = now
		}
		goes := ends || busy && now-l.waits >= waitMost || a.alone != nil && a.alone != l
		if !goes || !l.untouched() {
			w.runnable.push(l)
			continue
		}
		b = w.appendReturn(b, l)
	}
	if w.draining {
		for _, l := range w.book.lanes {
			if l.untouched() && len(l.queue) > 0 && !l.runnable {
				b = w.appendReturn(b, l)
			}
		}
	}
	return b, waitLook
}

// untouched says whether no handler is at the lane, and nothing is to be settled: that has to take effect before it goes back.
func (l *heldLane) untouched() bool { return l.current == nil && len(l.settlements) == 0 && !l.dirty }

func (w *worker) appendReturn(b []byte, l *heldLane) []byte {
	b = appendLeaseRef(b, 6, l.repo, l.token)
	w.book.giveBack(l)
	w.ahead.returned++
	w.ahead.stuck = true
	return b
}

// calm says whether no handler is at a suspect packet, and the relay has answered everything: what was done counts as done even if
// the process is killed now, and only so many repositories wait.
func (w *worker) calm(waiting int) bool {
	return w.runnable.n == waiting && w.ahead.returned+w.ahead.suspects+w.book.open == 0
}

// cleared says whether l's next packet may begin. A suspect one waits until all else is calm, but not for longer than a second.
func (w *worker) cleared(l *heldLane) bool {
	a := &w.ahead
	if a.alone == nil && l.queue[0].Suspect && a.returnable {
		a.alone, a.since, a.look = l, w.now(), 0
	}
	switch {
	case a.alone == nil:
		return true
	case a.alone == l && (w.calm(0) || w.now()-a.since >= waitMost):
		a.alone = nil
		return true
	}
	w.barred = true
	w.wake()
	return false
}

// attend has the suspect packet tried again once it may begin, and says when to look again.
func (w *worker) attend(now time.Duration) time.Duration {
	a := &w.ahead
	if a.alone == nil {
		return maxTick
	}
	left := waitMost - (now - a.since)
	if a.alone.waiting() == 0 || !a.alone.runnable { // its lease is lost
		a.alone = nil
	}
	if a.alone == nil || left <= 0 || w.calm(1) {
		w.unbar()
		return maxTick
	}
	return left
}
