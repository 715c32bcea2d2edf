package delivery

import (
	"crypto/rand"
	"sync"
	"sync/atomic"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// session is what the node knows of one worker of a group: it lives as long as a
// handle is attached, a grant is being decided, or a lease is open under its name.
type session struct {
	g             *consumerGroup
	name          string
	named         bool // by the worker, who may come back
	refs          atomic.Int32
	variant       atomic.Pointer[string]            // that it works for; nil: it is a stable one
	label         atomic.Pointer[repository.Worker] // name and version as in SessionConfig; nil: it has neither
	worker        *workerRecord
	nextPartition atomic.Uint32 // of the partitions, in which lanes are looked for

	waiting   bool // guarded by g.mu
	throttled bool // guarded by g.pace.mu

	mu             sync.Mutex
	conn           *Connection
	credit         lease.Credit
	leaseMs        uint32
	maxBatch       uint32
	weight         uint32
	draining       bool
	grantsInFlight int // grants that are not decided yet
	reserved       int // credit that they hold
	onDemand       onDemandCredit
	leases         *openLease
	queue          []*openLease // with packets to be handed out
	heldBack       int          // leases that wait for their recall
	inbox          []appliedOp
	spareInbox     []appliedOp
	wakeRequested  bool
	running        bool // a pump runs
}

// appliedOp is something that the apply loop decided, for the session's pump.
type appliedOp interface{ finish(ws *commandBatch) }

// attach makes h the session's handle and recalls its open grants, which are handed out
// again once a majority has confirmed that this node leads. It does not wait for that.
func (s *session) attach(h *Connection, cfg *SessionConfig) (redelivered int) {
	if h.direct {
		s.g.d.workers.connect(s.worker, cfg.Self, cfg.Variant)
	}
	s.setVariant(h, cfg.Variant)
	if cfg.Name != "" || cfg.Version != "" {
		s.label.Store(&repository.Worker{Name: cfg.Name, Version: cfg.Version})
	}
	now := s.g.d.mono()
	s.mu.Lock()
	old := s.conn
	if old != nil && s.onDemand.enabled {
		s.g.onDemandSessions.Add(-1)
	}
	if cfg.Ask {
		s.g.onDemandSessions.Add(1)
	}
	s.conn, s.draining = h, false
	s.leaseMs, s.maxBatch, s.weight = cfg.LeaseMs, cfg.MaxBatch, cfg.Weight
	s.credit, s.onDemand = lease.Credit{}, onDemandCredit{enabled: cfg.Ask}
	s.credit.SetLimit(min(int(cfg.Credit), s.g.d.cfg.MaxCredit))
	s.queue = s.queue[:0]
	var again leaseHolds // none for most: the worker holds nothing
	for l := s.leases; l != nil; l = l.next {
		l.clearHold()
		l.mu.Lock()
		held := l.batch.Rewind()
		l.redelivered = true
		l.mu.Unlock()
		if held > 0 {
			again.add(l, h)
		}
		s.credit.Hold(held)
		if !l.isExpired(now) {
			redelivered += held
		}
	}
	s.credit.Hold(s.reserved)
	h.redelivered = redelivered
	s.mu.Unlock()
	s.g.resetStickySessions()
	if old != nil {
		old.end(refusedReplaced)
		s.unref()
	}
	again.confirm()
	return redelivered
}

// displayName is what the session's worker is listed as.
func (s *session) displayName() string {
	if label := s.label.Load(); label != nil && label.Name != "" {
		return label.Name
	}
	return s.name
}

func (s *session) isConnected() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.conn != nil
}

// wake has the pump look for lanes.
func (s *session) wake() {
	s.mu.Lock()
	s.wakeRequested = true
	s.startPumpLocked()
	s.mu.Unlock()
}

// post hands a decision to the pump. It is called from apply loops.
func (s *session) post(x appliedOp) {
	s.mu.Lock()
	s.inbox = append(s.inbox, x)
	s.startPumpLocked()
	s.mu.Unlock()
}

// startPumpLocked starts the pump if it does not run: an idle session has no goroutine. The
// caller holds s.mu.
func (s *session) startPumpLocked() {
	if !s.running {
		s.running = s.g.d.spawn(s.pump)
	}
}

// pump carries out what was decided, and looks for lanes after it.
func (s *session) pump() {
	for {
		s.mu.Lock()
		if len(s.inbox) == 0 && !s.wakeRequested {
			s.running = false
			h := s.conn
			s.mu.Unlock()
			if h != nil && h.pull {
				h.signal()
			}
			return
		}
		list := s.inbox
		s.inbox, s.spareInbox, s.wakeRequested = s.spareInbox[:0], nil, false
		s.mu.Unlock()
		cb := s.g.d.newBatch()
		for i, x := range list {
			x.finish(cb)
			list[i] = nil
		}
		s.mu.Lock()
		s.spareInbox = list[:0]
		s.mu.Unlock()
		s.requestGrants(cb)
		cb.submit()
		s.signalReturned()
	}
}

// linkLease puts l in the list of the session's leases, and counts it as a reference.
// The caller holds s.mu.
func (s *session) linkLease(l *openLease) {
	s.refs.Add(1)
	l.linked = true
	l.next = s.leases
	if l.next != nil {
		l.next.prev = l
	}
	s.leases = l
}

// unlinkLease takes l out again; it answers false if it was not in. The caller holds
// s.mu, and drops the reference once it does not.
func (s *session) unlinkLease(l *openLease) bool {
	if !l.linked {
		return false
	}
	l.linked = false
	l.clearHold()
	if l.prev != nil {
		l.prev.next = l.next
	} else if s.leases == l {
		s.leases = l.next
	}
	if l.next != nil {
		l.next.prev = l.prev
	}
	l.prev, l.next = nil, nil
	return true
}

// leasedPackets counts the packets under the session's leases.
func (s *session) leasedPackets() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for l := s.leases; l != nil; l = l.next {
		l.mu.Lock()
		n += l.batch.Held()
		l.mu.Unlock()
	}
	return n
}

// markAlive notes that the worker said something.
func (s *session) markAlive() {
	s.markHeard()
	s.mu.Lock()
	before := s.credit.Held()
	s.markResponsiveLocked()
	freed := before > s.credit.Held()
	s.mu.Unlock()
	if freed {
		s.wake()
	}
}

// markHeard notes that the session's worker said something.
func (s *session) markHeard() { s.worker.heardAt.Store(int64(s.g.d.mono())) }

// countSettled notes what became of packets that the session's worker had.
func (s *session) countSettled(settled int, kind repository.SettleKind) {
	if kind == repository.SettleRetry || kind == repository.SettleDead {
		s.worker.failed.Add(1)
		settled--
	}
	s.worker.done.Add(uint64(max(settled, 0)))
}

// releasePending gives back what was not handed out; with fresh only what was granted
// since the handle was attached.
func (s *session) releasePending(fresh bool) {
	cb := s.g.d.newBatch()
	defer cb.submit()
	s.mu.Lock()
	defer s.mu.Unlock()
	for l := s.leases; l != nil && s.heldBack > 0; l = l.next {
		if l.hold != nil {
			l.clearHold()
			s.queue = append(s.queue, l)
		}
	}
	for _, l := range s.queue {
		if !fresh || !l.redelivered {
			n := l.releasePending(cb)
			s.credit.Release(n)
			s.refundAsk(l.requester, n)
		}
	}
	clear(s.queue)
	s.queue = s.queue[:0]
}

// detach ends the handle, if it is h or h is nil, and its reference. What it held
// stays leased.
func (s *session) detach(h *Connection, why *refuse.Refusal) {
	s.mu.Lock()
	old := s.conn
	if old == nil || h != nil && old != h {
		s.mu.Unlock()
		return
	}
	s.conn = nil
	if s.onDemand.enabled {
		s.g.onDemandSessions.Add(-1)
	}
	s.mu.Unlock()
	s.g.resetStickySessions()
	s.g.removeWaiting(s)
	if !s.named && !s.inVariant() {
		s.g.anonymousLeftAt.Store(max(int64(s.g.d.mono()), 1))
	}
	if s.isConnected() { // again, meanwhile: then it was the new one that waited
		s.wake()
	}
	old.end(why)
	s.unref()
}

// unref gives one reference up.
func (s *session) unref() {
	if s.refs.Add(-1) > 0 {
		return
	}
	s.g.mu.Lock()
	defer s.g.mu.Unlock()
	if s.refs.Load() == 0 && s.g.sessions[s.name] == s {
		delete(s.g.sessions, s.name)
		s.g.d.workers.release(s.worker)
	}
}
