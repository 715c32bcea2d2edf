package client

import (
	"context"
	"slices"
	"time"
)

// The book is what a worker holds: grants, their deliveries, and settlements
// that have no answer yet. It has no goroutine, no clock and no IO; times are
// durations on a monotonic clock that the caller reads. What keeps order and
// leases right in a worker is decided here:
//
//   - deliveries of one repository run one at a time, in the order granted;
//   - a failure ends its grant: the rest is dropped unsettled, and comes back
//     uncharged in another grant (PROTOCOL 3.3);
//   - a grant that comes again after a lost connection (same token) adds only
//     what is not known of it, so that nothing runs twice under one lease;
//   - a lease counts from the sending of the renewal that prolonged it, so that it
//     ends here before it can end at the relay. Its first length counts from the grant,
//     as far as the delivery's age is known. A delivery that was on its way for a third
//     of the lease does not run until the lease is renewed: another worker may have the
//     repository by then.
type book struct {
	lanes map[string]*heldLane
	free  []*heldLane
	open  int // settlements without an answer
	tick  time.Duration
	ends  time.Duration // no lease that is held ends before; 0: none is held
	dirty []*heldLane   // with settlements that are not sent
	// over has the newest grant of repositories that failed or was lost in this
	// session, though nothing of it is held any more: what else comes of it must
	// not run, for what stands before it did not get done.
	over map[string]uint64
	// unsure: a lease is to be renewed before its packets run.
	unsure bool
}

// heldLane is what the worker holds of one repository.
type heldLane struct {
	repo    string
	token   uint64 // of the newest grant
	queue   []*Delivery
	current []*Delivery // in the handler; they lie before the queue
	broken  bool        // the grant had a failure
	lost    bool        // the grant's lease can no longer be held
	regain  bool        // lost in a session before: it may come again
	unsure  bool        // the lease may have ended before its delivery arrived: nothing runs until it is renewed

	length  time.Duration   // of a lease
	until   time.Duration   // when the lease may have ended
	renewAt time.Duration   // when to send the next renewal
	asked   []time.Duration // when the renewals without an answer were sent

	settlements []settlement // without an answer, in the order of their ends
	again       time.Duration
	dirty       bool
	runnable    bool
	waits       time.Duration // since when it has waited for a handler while all were in use; 0: not
	next        *heldLane

	ctx    context.Context // of the newest grant's handlers; nil before the first
	cancel context.CancelCauseFunc
}

type outcome uint8

// The values are those of the wire.
const (
	outcomeDone  outcome = 1
	outcomeRetry outcome = 2
	outcomeDead  outcome = 3
)

type settlement struct {
	sequence, token uint64
	outcome         outcome
	message         string
	result          []byte
	after           time.Duration // with a retry: no attempt before
	uncharged       bool          // with a retry: the attempt does not count
	sent            bool
	event           *WorkEvent // to report with the answer; nil: none
}

const (
	minTick = 5 * time.Millisecond
	maxTick = 2 * time.Second
)

// maxOver bounds what is remembered of grants that are over.
const maxOver = 1 << 16

func newBook() *book {
	return &book{lanes: make(map[string]*heldLane), over: make(map[string]uint64), tick: maxTick}
}

// lane returns the lane of a repository, a new one if need be.
func (b *book) lane(repo []byte) *heldLane {
	if l := b.lanes[string(repo)]; l != nil {
		return l
	}
	l := &heldLane{}
	if n := len(b.free); n > 0 {
		l, b.free = b.free[n-1], b.free[:n-1]
	}
	l.repo = string(repo)
	b.lanes[l.repo] = l
	return l
}

// deliver takes a delivery of the lane's repository, and says whether it is one
// to be worked off.
func (b *book) deliver(now time.Duration, l *heldLane, d *Delivery) bool {
	if d.LeaseToken < l.token || d.LeaseToken <= b.over[l.repo] {
		b.drop(l)
		return false // of a grant that is over
	}
	if d.LeaseToken > l.token || l.regain {
		b.begin(now, l, d)
	}
	if l.broken || l.lost || l.knows(d.Sequence) {
		b.drop(l)
		return false
	}
	l.queue = append(l.queue, d)
	return true
}

// begin starts a grant, or starts one again that was thought to be lost.
func (b *book) begin(now time.Duration, l *heldLane, d *Delivery) {
	if d.LeaseToken > l.token {
		if l.token > 0 {
			b.lose(l) // the relay has ended the one before
		}
		l.token, l.broken = d.LeaseToken, false
	}
	l.ctx, l.cancel = nil, nil // the old one has ended
	l.lost, l.regain = false, false
	l.length = max(d.lease, 3*minTick)
	b.tick = min(b.tick, max(l.length/6, minTick))
	granted := now - d.age
	if l.unsure = d.age >= l.length/3; l.unsure {
		granted, b.unsure = now, true
	}
	l.until, l.asked = granted+l.length, nil
	b.endsBy(l.until)
	l.renewAt = granted + l.length/3
	if d.Redelivered || l.unsure {
		l.renewAt = now // it began we do not know when
	}
}

// held is how many deliveries there are, with those in handlers.
func (b *book) held() (n int) {
	for _, l := range b.lanes {
		n += len(l.current) + len(l.queue)
	}
	return n
}

// knows says whether a delivery of the newest grant is here already.
func (l *heldLane) knows(sequence uint64) bool {
	for _, d := range l.current {
		if d.Sequence == sequence && d.LeaseToken == l.token {
			return true
		}
	}
	for _, d := range l.queue {
		if d.Sequence == sequence {
			return true
		}
	}
	for i := range l.settlements {
		if s := &l.settlements[i]; s.sequence == sequence && s.token == l.token {
			return true
		}
	}
	return false
}

// lose ends a lane's grant: what waits is dropped, a handler told.
func (b *book) lose(l *heldLane) {
	l.queue, l.lost, l.regain = nil, true, false
	b.close(l)
	if l.cancel != nil {
		l.cancel(ErrLeaseLost)
	}
}

// waiting is how many deliveries a handler may have: none while one runs, or while the lease may have ended.
func (l *heldLane) waiting() int {
	if l.current != nil || l.unsure {
		return 0
	}
	return len(l.queue)
}

// take gives the next deliveries to a handler, up to n, if none runs. They are the
// lane's until it is finished with them.
func (l *heldLane) take(n int) []*Delivery {
	if n = min(n, l.waiting()); n == 0 {
		return nil
	}
	l.current = l.queue[:n:n]
	if l.queue = l.queue[n:]; len(l.queue) == 0 {
		l.queue = nil
	}
	return l.current
}

// finish ends the deliveries in the handler with a settlement each, from the first on,
// and returns how many are to be sent. Those that have none are next again, unless a
// failure is before them.
func (b *book) finish(l *heldLane, list ...settlement) (open int) {
	batch := l.current
	l.current = nil
	for i := range list {
		if b.end(l, batch[i], list[i]) {
			open++
		}
	}
	left := batch[len(list):]
	if len(left) > 0 && left[0].LeaseToken == l.token && !l.lost && !l.broken {
		l.queue = append(left, l.queue...)
	}
	clear(batch[:len(list)])
	return open
}

// stale says whether a delivery's grant is over.
func (l *heldLane) stale(d *Delivery) bool { return d.LeaseToken != l.token || l.lost }

// end ends a delivery, and says whether it is to be settled.
func (b *book) end(l *heldLane, d *Delivery, s settlement) bool {
	s.sequence, s.token = d.Sequence, d.LeaseToken
	stale := l.stale(d)
	if s.outcome != outcomeDone && !stale {
		l.broken, l.queue = true, nil
		b.close(l)
	}
	if stale && s.outcome != outcomeDone {
		b.drop(l)
		return false // the relay takes it back by itself
	}
	// A done is worth a try even so: if the lease did live on, no second run.
	l.settlements = append(l.settlements, s)
	b.open++
	b.mark(l)
	return true
}

// giveBack forgets a grant that goes back to the relay. No handler is at it, and nothing of it is to be settled.
func (b *book) giveBack(l *heldLane) {
	l.queue = nil
	b.close(l)
	b.drop(l)
}

// close remembers that the lane's newest grant is over.
func (b *book) close(l *heldLane) {
	if len(b.over) >= maxOver {
		clear(b.over) // better than to grow: tokens still fence
	}
	b.over[l.repo] = l.token
}

func (b *book) mark(l *heldLane) {
	if !l.dirty {
		l.dirty = true
		b.dirty = append(b.dirty, l)
	}
}

// settled takes the answer to a settlement, and returns its token and, if the answer is final, its event.
func (b *book) settled(now time.Duration, l *heldLane, sequence uint64, err *Error) (token uint64, event *WorkEvent, ended bool) {
	at := slices.IndexFunc(l.settlements, func(s settlement) bool { return s.sequence == sequence && s.sent })
	if at < 0 {
		return 0, nil, false
	}
	s := &l.settlements[at]
	token, event = s.token, s.event
	if err != nil && err.Retriable() {
		s.sent = false
		l.again = max(l.again, now+max(err.RetryAfter, minTick))
		b.mark(l)
		return token, nil, false
	}
	if err != nil && token == l.token {
		b.lose(l)
	}
	l.settlements = slices.Delete(l.settlements, at, at+1)
	b.open--
	b.drop(l)
	return token, event, true
}

// renewed takes the answer to a renewal, and returns when that was sent, if it prolonged the lease.
func (b *book) renewed(l *heldLane, token uint64, err *Error) (sent time.Duration, ok bool) {
	if token != l.token || len(l.asked) == 0 {
		return 0, false
	}
	sent = l.asked[0]
	l.asked = l.asked[1:]
	switch {
	case err == nil:
		l.until, l.unsure = max(l.until, sent+l.length), false
		return sent, true
	case !err.Retriable():
		b.lose(l)
		b.drop(l)
	default:
		l.renewAt = sent // at the next look: packets may wait for it, and the connection may not last until the next turn
	}
	return 0, false
}

// renewals visits the lanes whose lease is to be renewed now.
func (b *book) renewals(now time.Duration, visit func(l *heldLane)) {
	for _, l := range b.lanes {
		if l.lost || now < l.renewAt || l.broken && len(l.settlements) == 0 {
			continue
		}
		l.asked = append(l.asked, now)
		l.renewAt = now + l.length/3
		visit(l)
	}
}

// expire ends the leases that can no longer be held.
func (b *book) expire(now time.Duration) {
	b.ends = 0
	for _, l := range b.lanes {
		switch {
		case l.lost:
		case now >= l.until:
			b.lose(l)
			b.drop(l)
		default:
			b.endsBy(l.until)
		}
	}
}

// endsBy notes when a lease may end.
func (b *book) endsBy(until time.Duration) {
	if b.ends == 0 || until < b.ends {
		b.ends = until
	}
}

// reconnected has everything sent again that has no answer.
func (b *book) reconnected(now time.Duration) {
	clear(b.over) // what is open comes again, and as a whole
	for _, l := range b.lanes {
		l.regain = l.lost
		l.asked, l.renewAt, l.again = nil, now, 0
		for i := range l.settlements {
			l.settlements[i].sent = false
			b.mark(l)
		}
	}
}

// drop forgets a lane of which nothing is left.
func (b *book) drop(l *heldLane) {
	if b.lanes[l.repo] != l {
		return // forgotten before
	}
	if len(l.queue) > 0 || l.current != nil || len(l.settlements) > 0 || l.dirty || l.runnable {
		return
	}
	if l.cancel != nil {
		l.cancel(nil)
	}
	delete(b.lanes, l.repo)
	*l = heldLane{settlements: l.settlements[:0]}
	if len(b.free) < 1024 {
		b.free = append(b.free, l)
	}
}
