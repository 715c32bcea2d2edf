package delivery

import (
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// Connection is a worker's connection to its session: one stream, or one pull.
// Its methods are safe for concurrent use.
type Connection struct {
	s           *session
	notify      func()
	ready       chan struct{}
	done        chan struct{}
	err         *refuse.Refusal // why it ended; set before done is closed
	pull        bool
	redelivered int             // packets that it gets again
	holdRefusal *refuse.Refusal // why it does not get them now; guarded by s.mu
	direct      bool            // the worker is connected to this node
	released    bool            // it said that it is done; guarded by s.mu
	silent      bool            // see fallSilent; guarded by s.mu
	variant     string
}

// Name is the session's name: the worker's, or a random one.
func (h *Connection) Name() string { return h.s.name }

// Redelivered is how many packets the session gets again, that its worker held when
// it was opened. They are not asked for.
func (h *Connection) Redelivered() int { return h.redelivered }

// Sticky says whether the group's repositories belong to workers: then none is to get
// a part of them only.
func (h *Connection) Sticky() bool { return h.s.g.cfg.Load().Strategy == repository.Sticky }

// Ready receives when Take may have something. One receiver at a time.
func (h *Connection) Ready() <-chan struct{} { return h.ready }

func (h *Connection) signal() {
	select {
	case h.ready <- struct{}{}:
	default:
	}
	if h.notify != nil {
		h.notify()
	}
}

// SetCredit replaces the number of packets that the worker holds at once; 0
// changes nothing: then it is a heartbeat.
func (h *Connection) SetCredit(n uint32) {
	s := h.s
	s.markHeard()
	s.mu.Lock()
	if s.conn != h {
		s.mu.Unlock()
		return
	}
	s.markResponsiveLocked()
	if n > 0 {
		s.credit.SetLimit(int(min(n, uint32(s.g.d.cfg.MaxCredit))))
	}
	s.mu.Unlock()
	s.wake()
}

// Ask asks a session that was opened with Ask for up to n packets. What is ready is
// handed out by Take; for the rest of the ask Notes says that it is returned, once
// it is known that there is no more. Asking for 0 says that the worker takes no
// more at the moment: what is ready is another's then. It does not block, and does not
// call Notify itself.
func (h *Connection) Ask(n uint32) {
	s := h.s
	s.mu.Lock()
	if s.conn != h || !s.onDemand.enabled {
		s.mu.Unlock()
		return
	}
	s.markResponsiveLocked()
	s.onDemand.open += int(min(n, uint32(s.g.d.cfg.MaxCredit)))
	s.onDemand.readySignalled = n == 0
	if s.draining {
		s.onDemand.returnOpen() // which the pump tells
	}
	s.mu.Unlock()
	s.wake()
}

// Notes says how much of what was asked for is given back, and whether lanes are
// ready though nothing is asked for: that is said once until the next ask. Ready
// signals when there is something new.
func (h *Connection) Notes() (returned int, ready bool) {
	s := h.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conn != h {
		return 0, false
	}
	returned, ready = s.onDemand.returned, s.onDemand.ready
	s.onDemand.returned, s.onDemand.ready = 0, false
	return returned, ready
}

// Held is the number of packets that the worker holds, or is about to.
func (h *Connection) Held() int {
	h.s.mu.Lock()
	defer h.s.mu.Unlock()
	return h.s.credit.Held()
}

// Settle ends deliveries of the session's group. done is called with the
// outcomes, each settlement once, in one or more calls: some before Settle
// returns, the others from a goroutine of the service's; it must not block. list
// is not kept, but the results in it are.
func (h *Connection) Settle(list []Settlement, done func([]SettleReply)) {
	h.s.g.settle(h.s, list, done)
}

// Renew prolongs leases of the session's group by their full length. done is
// called with the outcomes as in Settle.
func (h *Connection) Renew(list []LeaseRef, done func([]RenewReply)) {
	h.s.markAlive()
	h.s.g.renew(list, done)
}

// Return gives leases of the group back, uncharged, of which the worker has begun nothing. A lease that is over is
// passed by. The packets go to whoever has credit, this session included.
func (h *Connection) Return(list []LeaseRef) {
	h.s.markHeard()
	g := h.s.g
	cb := g.d.newBatch()
	defer cb.submit()
	for _, x := range list {
		l, _ := g.d.leaderOf(x.Repo).findLease(g.id, x.Repo)
		if l == nil || l.token != x.Token {
			continue
		}
		l.mu.Lock()
		unseen := l.batch.Pending()
		freed := l.batch.GiveUp()
		unseen -= l.batch.Pending()
		l.advance(cb)
		l.mu.Unlock()
		l.s.mu.Lock()
		l.s.releaseCredit(l, freed, unseen)
		l.s.mu.Unlock()
	}
}

// Returnable says that there is Return: this node knows it.
func (h *Connection) Returnable() bool { return true }

// Drain ends deliveries: what was never handed out goes back at once, uncharged.
// Settlements and renewals go on until Close. What the worker may have from before it
// came back stays its own until it is settled, or Release.
func (h *Connection) Drain() {
	s := h.s
	s.mu.Lock()
	if s.conn != h {
		s.mu.Unlock()
		return
	}
	s.draining = true
	told := s.onDemand.returnOpen()
	s.mu.Unlock()
	if told {
		h.signal()
	}
	s.releasePending(true)
}

// Release gives everything back, uncharged, that the worker holds and has not
// settled. It is for a worker that has drained and says so: of one whose stream
// broke nobody knows what it still does.
func (h *Connection) Release() {
	s := h.s
	cb := s.g.d.newBatch()
	defer cb.submit()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conn != h {
		return
	}
	s.draining, h.released = true, true
	for l := s.leases; l != nil; l = l.next {
		l.clearHold()
		l.mu.Lock()
		s.credit.Release(l.batch.GiveUp())
		l.advance(cb)
		l.mu.Unlock()
	}
	clear(s.queue)
	s.queue = s.queue[:0]
}

// Close ends the handle. What the worker holds stays leased until it is settled,
// or until the lease ends: a broken stream frees nothing. What was never handed
// out goes back, unless the worker's name lets it come back for it.
func (h *Connection) Close() {
	s := h.s
	s.detach(h, nil)
	if !s.named {
		s.releasePending(false)
	}
}

// End ends the session from the node's side, as if another one had taken its
// name: Done is closed, and Err is why.
func (h *Connection) End(why *refuse.Refusal) { h.s.detach(h, why) }

func (h *Connection) end(why *refuse.Refusal) {
	h.leaveVariant()
	if h.direct {
		h.s.mu.Lock()
		left := h.released
		h.s.mu.Unlock()
		h.s.g.d.workers.disconnect(h.s.worker, left)
	}
	h.err = why
	close(h.done)
	if h.notify != nil {
		h.notify()
	}
}

// Done is closed when the session ended without Close: the node stops, or another
// session was opened under the same worker name. Err says which.
func (h *Connection) Done() <-chan struct{} { return h.done }

// Err is why Done was closed.
func (h *Connection) Err() error {
	select {
	case <-h.done:
		if h.err != nil {
			return h.err
		}
	default:
	}
	return nil
}
