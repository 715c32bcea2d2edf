package delivery

import (
	"errors"
	"time"

	"github.com/waystation/waystation/actors/refuse"
)

// leaseHold is what a worker holds in one partition and is to get again, because it came
// back or because the partition is led anew; or to get late, after its lease's time. This
// node may have been deposed and not know it: then the next leader may have handed out the
// same packets under the same tokens, and have acknowledged their settlements. So they are
// withheld until a majority has confirmed, in a round that began after the recall, that
// this node leads.
type leaseHold struct {
	leaseHoldKey
	conn   *Connection // that came back; nil: nobody did
	leases []*openLease
	err    error // of the round
}

type leaseHoldKey struct {
	s *session
	k *partitionLeader
}

// leaseHolds are those that are about to be asked for. The zero value is an empty one.
type leaseHolds map[leaseHoldKey]*leaseHold

// add withholds l: none of its packets is handed out before that is confirmed. The
// caller holds l.s.mu, and calls ask once it does not.
func (x *leaseHolds) add(l *openLease, h *Connection) {
	if *x == nil {
		*x = leaseHolds{}
	}
	key := leaseHoldKey{l.s, l.k}
	r := (*x)[key]
	if r == nil {
		r = &leaseHold{leaseHoldKey: key, conn: h}
		(*x)[key] = r
	}
	r.leases = append(r.leases, l)
	if l.hold == nil {
		l.s.heldBack++
	}
	l.hold = r
}

// confirm begins a round in each partition. It does not block; no lock may be held.
func (x leaseHolds) confirm() {
	if len(x) == 0 {
		return
	}
	list := map[*partitionLeader][]*leaseHold{}
	for _, r := range x {
		list[r.k] = append(list[r.k], r)
	}
	for pl, l := range list {
		pl.confirmLeadership(l)
	}
}

// clearHold ends what add began. The caller holds l.s.mu.
func (l *openLease) clearHold() {
	if l.hold != nil {
		l.hold = nil
		l.s.heldBack--
	}
}

// confirmLeadership begins one round for several recalls.
func (pl *partitionLeader) confirmLeadership(list []*leaseHold) {
	for _, r := range list {
		r.s.refs.Add(1)
	}
	pl.p.Barrier(func(err error) {
		tell := func() {
			for _, r := range list {
				r.err = err
				r.s.post(r)
			}
		}
		if len(list) == 1 {
			tell()
			return
		}
		pl.d.spawn(tell) // as many as there are workers: the engine does not wait for it
	})
}

// finish hands out what was confirmed. For the rest it asks again for as long as this
// node thinks that it leads: the end of its term suspends the leases. So it does for a
// lease that has run out, until that is taken away, or a settlement on its way prolongs it.
func (r *leaseHold) finish(*commandBatch) {
	s := r.s
	defer s.unref()
	confirmed := r.err == nil && r.k.isServing()
	now, told, waits := r.k.d.mono(), false, false
	s.mu.Lock()
	for _, l := range r.leases {
		switch {
		case l.hold != r: // recalled anew, given back, suspended or over
		case l.pending() == 0:
			l.clearHold()
		case confirmed && !l.isExpired(now):
			l.clearHold()
			s.queue = append(s.queue, l)
			told = true
		default:
			waits = true
		}
	}
	h := s.conn
	s.mu.Unlock()
	if h != nil && h == r.conn && (r.err != nil || !r.k.isLeading()) { // asked without s.mu: the keeper's lock comes before it
		s.mu.Lock()
		h.holdRefusal, told = r.refusal(), true
		s.mu.Unlock()
	}
	if h != nil && told {
		h.signal()
	}
	if waits {
		s.g.d.spawn(r.retryLater)
	}
}

func (r *leaseHold) refusal() *refuse.Refusal {
	var why *refuse.Refusal
	if errors.As(r.err, &why) {
		return why
	}
	return refuse.NotLeader
}

func (r *leaseHold) retryLater() {
	timer := time.NewTimer(refuse.RetrySoon)
	defer timer.Stop()
	select {
	case <-timer.C:
		r.k.confirmLeadership([]*leaseHold{r})
	case <-r.s.g.d.stopping:
	}
}

// unconfirmedRefusal is why a pull gets nothing though its worker holds packets: no majority has
// confirmed that this node leads them. over says that the pull waits no longer.
func (h *Connection) unconfirmedRefusal(over bool) *refuse.Refusal {
	h.s.mu.Lock()
	defer h.s.mu.Unlock()
	if h.holdRefusal == nil && over && h.s.conn == h && h.s.heldBack > 0 {
		return refuse.NotLeader
	}
	return h.holdRefusal
}
