package delivery

import (
	"errors"
	"time"

	"github.com/waystation/waystation/actors/refuse"
)

// recall is what a worker holds in one partition and is to get again, because it came
// back or because the partition is led anew; or to get late, after its lease's time. This
// node may have been deposed and not know it: then the next leader may have handed out the
// same packets under the same tokens, and have acknowledged their settlements. So they are
// withheld until a majority has confirmed, in a round that began after the recall, that
// this node leads.
type recall struct {
	recallKey
	h      *Connection // that came back; nil: nobody did
	leases []*openLease
	err    error // of the round
}

type recallKey struct {
	s *session
	k *keeper
}

// recalls are those that are about to be asked for. The zero value is an empty one.
type recalls map[recallKey]*recall

// add withholds l: none of its packets is handed out before that is confirmed. The
// caller holds l.s.mu, and calls ask once it does not.
func (x *recalls) add(l *openLease, h *Connection) {
	if *x == nil {
		*x = recalls{}
	}
	key := recallKey{l.s, l.k}
	r := (*x)[key]
	if r == nil {
		r = &recall{recallKey: key, h: h}
		(*x)[key] = r
	}
	r.leases = append(r.leases, l)
	if l.recall == nil {
		l.s.withheld++
	}
	l.recall = r
}

// ask begins a round in each partition. It does not block; no lock may be held.
func (x recalls) ask() {
	if len(x) == 0 {
		return
	}
	list := map[*keeper][]*recall{}
	for _, r := range x {
		list[r.k] = append(list[r.k], r)
	}
	for k, l := range list {
		k.confirm(l)
	}
}

// letGo ends what add began. The caller holds l.s.mu.
func (l *openLease) letGo() {
	if l.recall != nil {
		l.recall = nil
		l.s.withheld--
	}
}

// confirm begins one round for several recalls.
func (k *keeper) confirm(list []*recall) {
	for _, r := range list {
		r.s.refs.Add(1)
	}
	k.p.Barrier(func(err error) {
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
		k.d.spawn(tell) // as many as there are workers: the engine does not wait for it
	})
}

// finish hands out what was confirmed. For the rest it asks again for as long as this
// node thinks that it leads: the end of its term suspends the leases. So it does for a
// lease that has run out, until that is taken away, or a settlement on its way prolongs it.
func (r *recall) finish(*workset) {
	s := r.s
	defer s.drop()
	confirmed := r.err == nil && r.k.serves()
	now, told, waits := r.k.d.mono(), false, false
	s.mu.Lock()
	for _, l := range r.leases {
		switch {
		case l.recall != r: // recalled anew, given back, suspended or over
		case l.pending() == 0:
			l.letGo()
		case confirmed && !l.ranOut(now):
			l.letGo()
			s.queue = append(s.queue, l)
			told = true
		default:
			waits = true
		}
	}
	h := s.handle
	s.mu.Unlock()
	if h != nil && h == r.h && (r.err != nil || !r.k.leads()) { // asked without s.mu: the keeper's lock comes before it
		s.mu.Lock()
		h.unled, told = r.refusal(), true
		s.mu.Unlock()
	}
	if h != nil && told {
		h.signal()
	}
	if waits {
		s.g.d.spawn(r.askLater)
	}
}

func (r *recall) refusal() *refuse.Refusal {
	var why *refuse.Refusal
	if errors.As(r.err, &why) {
		return why
	}
	return refuse.NotLeader
}

func (r *recall) askLater() {
	timer := time.NewTimer(refuse.RetrySoon)
	defer timer.Stop()
	select {
	case <-timer.C:
		r.k.confirm([]*recall{r})
	case <-r.s.g.d.stopping:
	}
}

// refused is why a pull gets nothing though its worker holds packets: no majority has
// confirmed that this node leads them. over says that the pull waits no longer.
func (h *Connection) refused(over bool) *refuse.Refusal {
	h.s.mu.Lock()
	defer h.s.mu.Unlock()
	if h.unled == nil && over && h.s.handle == h && h.s.withheld > 0 {
		return refuse.NotLeader
	}
	return h.unled
}
