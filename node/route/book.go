package route

import (
	"cmp"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/repository"
)

// leaseKey names a lease within a group.
type leaseKey struct {
	repo  string
	token repository.Token
}

// deliveryKey names a packet under a lease.
type deliveryKey struct {
	leaseKey
	seq repository.Seq
}

// hold is a lease: what a worker has of it, and what it had.
type hold struct {
	key     leaseKey
	packets []holding // by ascending numbers: as they are delivered
	held    int       // of them in the worker's hands
	waiting int       // settlements without an answer
	over    bool      // the lease is: nothing more of it is the worker's
	// returned: the worker gave it back.
	returned bool
	kept     int           // what it counts for in the book's list of those to be forgotten; 0: it is not there
	lease    time.Duration // a minute until a delivery says it
	until    time.Time     // the lease is long over by then, unless it was renewed
}

// holding is a packet that a worker has or had.
type holding struct {
	seq     repository.Seq
	waiting int32 // its settlements without an answer
	held    bool
	settled bool
}

// forgetful is how many deliveries of leases that are done with are remembered, in
// case that a former leader's word of them comes late.
const forgetful = 4096

// book knows what a worker holds, has settled, and is done with, so that no packet
// gets into its hands twice under one token. Packets of a lease come and go together:
// all that is known of them lies in one place.
type book struct {
	leases map[leaseKey]*hold
	held   int
	last   *hold   // that was asked for
	idle   []*hold // of which nothing is going on, those first of which that is so for longest
	kept   int     // what they count for together: their packets, or one
	spare  *hold   // its memory is used again
	looked time.Time
}

func (b *book) init() { b.leases = map[leaseKey]*hold{} }

// of returns a lease, or nil.
func (b *book) of(k leaseKey) *hold {
	if h := b.last; h != nil && h.key == k {
		return h
	}
	h := b.leases[k]
	if h != nil {
		b.last = h
	}
	return h
}

// make is of for a lease that may be new.
func (b *book) make(k leaseKey) *hold {
	if h := b.of(k); h != nil {
		return h
	}
	h := b.spare
	if b.spare = nil; h == nil {
		h = &hold{}
	}
	*h = hold{key: k, lease: time.Minute, packets: h.packets[:0]}
	b.leases[k], b.last = h, h
	return h
}

// find is where a packet stands in its lease, or belongs.
func (h *hold) find(seq repository.Seq) (at int, known bool) {
	if n := len(h.packets); n == 0 || h.packets[n-1].seq < seq {
		return n, false
	}
	return slices.BinarySearchFunc(h.packets, seq, func(p holding, seq repository.Seq) int { return cmp.Compare(p.seq, seq) })
}

// prolong counts the lease from now on. The margin is wide: what is given up while
// the lease lives would exceed the worker's credit.
func (h *hold) prolong(now time.Time) { h.until = now.Add(2*h.lease + time.Second) }

// take counts a delivery as held, unless the worker has it, or had it.
func (b *book) take(d *delivery.Delivery, now time.Time) bool {
	h := b.make(leaseKey{d.Repo, d.Token})
	if h.over {
		return false
	}
	at, known := h.find(d.Seq)
	if known {
		return false
	}
	h.packets = slices.Insert(h.packets, at, holding{seq: d.Seq, held: true})
	h.held++
	b.held++
	h.lease = time.Duration(d.LeaseMs) * time.Millisecond // a settlement that came first does not tell
	h.prolong(now)
	return true
}

// settle notes that the worker settles a packet: it is out of its hands.
func (b *book) settle(k deliveryKey, now time.Time) {
	h := b.make(k.leaseKey)
	at, known := h.find(k.seq)
	if !known {
		h.packets = slices.Insert(h.packets, at, holding{seq: k.seq})
	}
	p := &h.packets[at]
	if p.held {
		p.held = false
		h.held--
		b.held--
	}
	p.waiting++
	h.waiting++
	h.prolong(now)
}

// settled ends a settlement that took effect, or never can: over says that so is the
// whole lease.
func (b *book) settled(k deliveryKey, over bool) {
	h, p := b.answered(k)
	if h == nil {
		return
	}
	p.settled = true
	if over {
		b.release(h)
	}
	b.rest(h)
}

// unsettled ends a settlement that was not decided: the worker, which has the packet
// still, is told to send it again.
func (b *book) unsettled(k deliveryKey) {
	h, p := b.answered(k)
	if h == nil {
		return
	}
	if p.waiting == 0 && !p.settled && !h.over && !p.held {
		p.held = true
		h.held++
		b.held++
		h.prolong(time.Now())
	}
	b.rest(h)
}

// answered counts an answer to a settlement; nil for one that settle was not told of.
func (b *book) answered(k deliveryKey) (*hold, *holding) {
	h := b.of(k.leaseKey)
	if h == nil {
		return nil, nil
	}
	at, known := h.find(k.seq)
	if !known || h.packets[at].waiting == 0 {
		return nil, nil
	}
	h.packets[at].waiting--
	h.waiting--
	return h, &h.packets[at]
}

// end forgets a lease that is over, but for that.
func (b *book) end(k leaseKey) {
	h := b.make(k)
	b.release(h)
	b.rest(h)
}

// giveBack is end for a lease that the worker returned.
func (b *book) giveBack(k leaseKey) {
	b.make(k).returned = true
	b.end(k)
}

// release takes what is held of a lease out of the worker's hands.
func (b *book) release(h *hold) {
	b.held -= h.held
	h.held, h.over = 0, true
	for i := range h.packets {
		h.packets[i].held = false
	}
}

// rest has a lease forgotten some time after nothing of it is going on any more.
func (b *book) rest(h *hold) {
	if h.kept > 0 || h.held > 0 || h.waiting > 0 {
		return
	}
	h.kept = max(1, len(h.packets))
	b.kept += h.kept
	b.idle = append(b.idle, h)
	for b.kept > forgetful && len(b.idle) > 1 {
		old := b.idle[0]
		b.idle[0] = nil
		b.idle = b.idle[1:]
		b.kept -= old.kept
		if old.kept = 0; old.held == 0 && old.waiting == 0 { // else more of it came, and it will rest again
			b.forget(old)
		}
	}
}

func (b *book) forget(h *hold) {
	delete(b.leases, h.key)
	if b.last == h {
		b.last = nil
	}
	b.spare = h
}

// renewed counts a lease from now on.
func (b *book) renewed(k leaseKey) {
	if h := b.of(k); h != nil {
		h.prolong(time.Now())
	}
}

// alive gives up what ran out in the worker's hands: it said something, so it is
// not hung with it.
func (b *book) alive(now time.Time) {
	if now.Sub(b.looked) < time.Second {
		return
	}
	b.looked = now
	b.endAll(func(h *hold) bool { return now.After(h.until) })
}

// clear gives up everything that is held.
func (b *book) clear() { b.endAll(func(*hold) bool { return true }) }

func (b *book) endAll(which func(h *hold) bool) {
	for _, h := range b.leases {
		if h.held > 0 && which(h) {
			b.release(h)
			b.rest(h)
		}
	}
}
