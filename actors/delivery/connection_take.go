package delivery

import (
	"errors"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/internal/metric"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/storage"
)

// handout is a packet that is about to be handed out.
type handout struct {
	l           *openLease
	at          int
	item        lease.Item
	attempt     uint32
	expiresMs   int64
	redelivered bool
}

// Take hands out up to limit packets and appends them to dst. It may read from the
// disk, but does not wait for packets: it appends none when there are none. The
// packets' bytes are the caller's.
func (h *Connection) Take(limit int, dst []Delivery) []Delivery {
	return h.takeUpTo(limit, h.s.g.d.cfg.TakeBytes, dst)
}

// takeUpTo is Take with a bound of its own: it ends with the packet that reaches most
// bytes.
func (h *Connection) takeUpTo(limit, most int, dst []Delivery) []Delivery {
	buf, _ := h.s.g.d.handoutPool.Get().(*[]handout)
	if buf == nil {
		buf = new([]handout)
	}
	list, size := h.dequeue(limit, most, (*buf)[:0])
	defer func() {
		clear(list)
		*buf = list
		h.s.g.d.handoutPool.Put(buf)
	}()
	if len(list) == 0 {
		return dst
	}
	dst = slices.Grow(dst, len(list))
	slab := make([]byte, 0, size)
	first := len(dst)
	var t metric.Tally
	nowMs := time.Now().UnixMilli()
	var ended *openLease // at a packet that could not be read
	for i := range list {
		x := &list[i]
		if x.l == ended {
			continue // it goes back with the others behind that one
		}
		n := len(slab)
		data, err := x.l.k.p.Payload(x.item.Ref, slab)
		if err != nil {
			ended = x.l
			h.s.settleUnreadable(x, err)
			continue
		}
		slab = data
		dst = append(dst, Delivery{
			Repo: x.l.repo, Seq: x.item.Seq, Token: x.l.token, Attempt: x.attempt, LeaseMs: x.l.leaseMs,
			ExpiresMs: x.expiresMs, AcceptedMs: x.item.AcceptedMs, Redelivered: x.redelivered, RedriveOf: x.item.RedriveOf,
			Suspect: x.at == 0 && x.l.suspect, FirstSeq: x.item.FirstSeq,
			Packet: data[n:len(data):len(data)],
		})
		t.Add(time.Duration(nowMs-x.item.AcceptedMs) * time.Millisecond)
	}
	h.s.g.deliveryTimes.Add(&t)
	if len(dst)-first < len(list) {
		h.s.refundUnreadable(h, len(list)-(len(dst)-first))
	}
	return dst
}

// dequeue takes packets off the session's queue, as far as their bytes allow.
func (h *Connection) dequeue(limit, most int, list []handout) (_ []handout, size int) {
	s := h.s
	now := s.g.d.mono()
	s.mu.Lock()
	if s.conn != h || s.draining {
		s.mu.Unlock()
		return nil, 0
	}
	var late leaseHolds
	for len(list) < limit && len(s.queue) > 0 && (size < most) {
		l := s.queue[0]
		if l.hold == nil && l.isExpired(now) && l.pending() > 0 { // whoever leads may have given it to another worker
			late.add(l, nil)
		}
		if l.hold != nil { // it is queued again once that is confirmed
			s.queue[0] = nil
			s.queue = s.queue[1:]
			continue
		}
		l.mu.Lock()
		for len(list) < limit && size < most {
			it, at, ok := l.batch.Hand(now)
			if !ok {
				break
			}
			attempt := uint32(1)
			if at == 0 {
				attempt = l.attempt
			}
			list = append(list, handout{l, at, *it, attempt, l.promisedMs, l.redelivered})
			size += int(it.Ref.Length)
		}
		empty := l.batch.Pending() == 0
		l.mu.Unlock()
		if !empty {
			break
		}
		s.queue[0] = nil
		s.queue = s.queue[1:]
	}
	more := len(s.queue) > 0
	s.mu.Unlock()
	late.confirm()
	if more {
		h.signal() // than was asked for
	}
	return list, size
}

// settleUnreadable settles a packet that cannot be handed out. One whose bytes are damaged or
// gone is dead, and said to be so: it is never served, and never dropped in
// silence. After any other fault it is tried again later.
func (s *session) settleUnreadable(x *handout, err error) {
	l, d := x.l, s.g.d
	l.mu.Lock()
	over := l.batch.Over()
	l.mu.Unlock()
	if over {
		return // and so may the packet be
	}
	outcome := lease.Retry
	if errors.Is(err, applied.ErrDamaged) || errors.Is(err, storage.ErrCorrupt) || errors.Is(err, applied.ErrGone) {
		outcome = lease.Dead
		d.metrics.damaged.Inc()
	}
	d.log.Error("deliver packet", "partition", l.k.p.ID(), "repository", l.repo, "sequence", uint64(x.item.Seq),
		"group", s.g.cfg.Load().Name, "dead", outcome == lease.Dead, "error", err)
	cb := s.g.d.newBatch()
	l.mu.Lock()
	unseen := l.batch.Pending()
	freed := l.batch.Lose(x.at, outcome, []byte(err.Error()))
	unseen -= l.batch.Pending()
	l.advance(cb)
	l.mu.Unlock()
	s.mu.Lock()
	s.credit.Release(freed)
	s.refundAsk(l.requester, unseen)
	s.mu.Unlock()
	s.requestGrants(cb)
	cb.submit()
}

// Pending says whether more may come at once: grants are not decided yet, or wait for
// their recall, lanes are just being looked for, or there is credit left and partitions
// that have not said yet which lanes they have. Each partition publishes its lanes, and
// wakes the session, before it counts as warm, so that is asked first.
func (h *Connection) Pending() bool {
	s := h.s
	warm := s.g.windowsLoaded()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.conn == h && (s.grantsInFlight > 0 || s.running || s.heldBack > 0 || !warm && s.credit.Free() > 0)
}
