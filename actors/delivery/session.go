package delivery

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"sync"
	"sync/atomic"
	"unicode/utf8"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/messages/reponame"
)

// SessionConfig opens a session.
type SessionConfig struct {
	Group string
	// Worker identifies the worker's process, which gets its open grants again when it
	// comes back under it. Empty: a random one, under which nobody can come back.
	Worker string
	// Name is what the worker is listed as; others may have the same. Empty: Worker.
	Name string
	// Version of the worker's program. It is recorded with its leases and failures.
	Version string
	// LeaseMs is 1,000 to 43,200,000; 0: the group's.
	LeaseMs uint32
	// MaxBatch packets of one repository in one grant; 0: the group's.
	MaxBatch uint32
	// Credit is how many packets the worker holds at once; 0: one batch.
	Credit uint32
	// Weight is the worker's share where several wait and the group's strategy goes by
	// that; 0: 1.
	Weight uint32
	// Ask opens a session without credit, which gets what Session.Ask asks for: its
	// worker is at another node, or gets packets from several.
	Ask bool
	// Existing says that the group is not to be made: whoever asks has seen it.
	Existing bool
	// MustExist is the same at the worker's request, who may have mistyped the name.
	MustExist bool
	// Anonymous says that nobody comes back under Worker, as with an empty one.
	Anonymous bool
	// Self is what the worker says of itself; nil if it is connected to another node.
	// It is not changed.
	Self *WorkerDescription
	// Variant is the group's that the worker works for; empty: it is a stable one.
	Variant string
	// Notify, if set, is called when Take may have something, from any goroutine;
	// it must not block. Ready tells the same.
	Notify func()
}

const (
	minLeaseMs    = 1000
	maxLeaseMs    = 12 * 3600 * 1000
	maxGroupName  = 128
	maxWorkerName = 128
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

// Open attaches a session to a worker's name. A session that is attached under
// that name already ends: its worker is thought to have come back. It blocks
// until the group is active.
func (d *Service) Open(ctx context.Context, cfg SessionConfig) (*Connection, error) {
	h, _, err := d.connect(ctx, cfg, false)
	if err != nil {
		return nil, err
	}
	h.s.wake()
	return h, nil
}

// connect opens a handle; redelivered is how many packets it gets again.
func (d *Service) connect(ctx context.Context, cfg SessionConfig, pull bool) (h *Connection, redelivered int, err error) {
	if err := cfg.check(); err != nil {
		return nil, 0, err
	}
	if cfg.Existing || cfg.MustExist {
		if why := d.groupSource.Missing(cfg.Group); why != nil && why.Code == refuse.CodeNotFound && cfg.Existing {
			return nil, 0, refusedDeleted
		} else if why != nil {
			return nil, 0, why
		}
	}
	g, err := d.ensureGroup(ctx, cfg.Group)
	if err != nil {
		return nil, 0, refuse.OrUnavailable(err)
	}
	group := g.cfg.Load()
	if cfg.LeaseMs == 0 {
		cfg.LeaseMs = uint32(group.LeaseMs)
	}
	if cfg.MaxBatch == 0 || uint64(cfg.MaxBatch) > group.MaxBatch {
		cfg.MaxBatch = uint32(group.MaxBatch)
	}
	if cfg.Credit == 0 && !pull {
		cfg.Credit = cfg.MaxBatch
	}
	if cfg.Ask {
		cfg.Credit = 0
	}
	h = &Connection{notify: cfg.Notify, ready: make(chan struct{}, 1), done: make(chan struct{}), pull: pull, direct: cfg.Self != nil}
	s := g.acquireSession(cfg.Worker, !cfg.Anonymous)
	if s == nil {
		return nil, 0, refuse.Stopping
	}
	h.s = s
	redelivered = s.attach(h, &cfg)
	g.ensureWindows()
	return h, redelivered, nil
}

func (c *SessionConfig) check() error {
	if c.LeaseMs != 0 && (c.LeaseMs < minLeaseMs || c.LeaseMs > maxLeaseMs) {
		return refuse.Invalid("lease_ms", "must be 0 or between 1,000 and 43,200,000")
	}
	if len(c.Worker) > maxWorkerName || !utf8.ValidString(c.Worker) {
		return refuse.Invalid("worker", "must be at most 128 bytes of UTF-8")
	}
	if len(c.Name) > maxWorkerName || !utf8.ValidString(c.Name) {
		return refuse.Invalid("name", "must be at most 128 bytes of UTF-8")
	}
	if err := checkVariant(c.Variant); err != nil {
		return err
	}
	return c.Self.check()
}

// CheckGroup says what is wrong with a group's name, as a *Refusal; nil if nothing is.
func CheckGroup(name string) error { return checkGroup(name) }

// CheckNewGroup says what is wrong with the name of a group that is to be made. A line break or a blank at an end, which
// scripts leave there, would make another group that gets all packets again.
func CheckNewGroup(name string) error {
	if err := checkGroup(name); err != nil {
		return err
	}
	if _, err := reponame.Canonical(name); err == nil { // groups follow the rule for blanks and control characters
		return nil
	}
	remedy := "name the group by visible characters"
	if better := reponame.Nearest(name); better != "" {
		remedy = fmt.Sprintf("write %q", better)
	}
	return refuse.Invalid("group", fmt.Sprintf("%q has a blank at an end, or a control character, which a new group's name may not: %s", name, remedy))
}

func checkGroup(name string) error {
	if name == "" || len(name) > maxGroupName || !utf8.ValidString(name) {
		return refuse.Invalid("group", "must be 1 to 128 bytes of UTF-8")
	}
	return nil
}

// acquireSession returns the named session with one more reference, or a new one, whose
// worker may come back if back says so. It is nil once the group is stopped.
func (g *consumerGroup) acquireSession(name string, back bool) *session {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.stopped {
		return nil
	}
	s := g.sessions[name]
	if s == nil {
		s = &session{g: g, name: name, named: name != "" && back}
		if name == "" {
			s.name = randomName()
		}
		s.nextPartition.Store(uint32(s.name[len(s.name)-1])) // not all begin at the same
		s.worker = g.d.workers.acquire(workerKey{g.id, s.name}, g.cfg.Load().Name, !s.named)
		g.sessions[s.name] = s
	}
	s.refs.Add(1)
	return s
}

// randomName is a session's name that nobody else can know. The prefix keeps it
// apart from workers' names in what people see.
func randomName() string {
	var b [12]byte
	_, _ = rand.Read(b[:]) // never fails, says its documentation
	return "anonymous-" + hex.EncodeToString(b[:])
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
