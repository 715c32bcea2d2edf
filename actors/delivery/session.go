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
	g       *consumers
	name    string
	named   bool // by the worker, who may come back
	refs    atomic.Int32
	variant atomic.Pointer[string]            // that it works for; nil: it is a stable one
	label   atomic.Pointer[repository.Worker] // name and version as in SessionConfig; nil: it has neither
	member  *member
	turn    atomic.Uint32 // of the partitions, in which lanes are looked for

	hungry bool // guarded by g.mu
	sleeps bool // guarded by g.pace.mu

	mu       sync.Mutex
	handle   *Connection
	credit   lease.Credit
	leaseMs  uint32
	maxBatch uint32
	weight   uint32
	draining bool
	inflight int // grants that are not decided yet
	reserved int // credit that they hold
	asking   asking
	leases   *openLease
	queue    []*openLease // with packets to be handed out
	withheld int          // leases that wait for their recall
	inbox    []deed
	spare    []deed
	poked    bool
	running  bool // a pump runs
}

// deed is something that the apply loop decided, for the session's pump.
type deed interface{ finish(ws *workset) }

// Open attaches a session to a worker's name. A session that is attached under
// that name already ends: its worker is thought to have come back. It blocks
// until the group is active.
func (d *Service) Open(ctx context.Context, cfg SessionConfig) (*Connection, error) {
	h, _, err := d.attach(ctx, cfg, false)
	if err != nil {
		return nil, err
	}
	h.s.poke()
	return h, nil
}

// attach opens a handle; redelivered is how many packets it gets again.
func (d *Service) attach(ctx context.Context, cfg SessionConfig, pull bool) (h *Connection, redelivered int, err error) {
	if err := cfg.check(); err != nil {
		return nil, 0, err
	}
	if cfg.Existing || cfg.MustExist {
		if why := d.source.Missing(cfg.Group); why != nil && why.Code == refuse.CodeNotFound && cfg.Existing {
			return nil, 0, refusedDeleted
		} else if why != nil {
			return nil, 0, why
		}
	}
	g, err := d.ensure(ctx, cfg.Group)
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
	h = &Connection{notify: cfg.Notify, ready: make(chan struct{}, 1), done: make(chan struct{}), pull: pull, self: cfg.Self != nil}
	s := g.session(cfg.Worker, !cfg.Anonymous)
	if s == nil {
		return nil, 0, refuse.Stopping
	}
	h.s = s
	redelivered = s.attach(h, &cfg)
	g.watch()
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

// session returns the named session with one more reference, or a new one, whose
// worker may come back if back says so. It is nil once the group is stopped.
func (g *consumers) session(name string, back bool) *session {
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
		s.turn.Store(uint32(s.name[len(s.name)-1])) // not all begin at the same
		s.member = g.d.roster.enter(workerKey{g.id, s.name}, g.cfg.Load().Name, !s.named)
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

// drop gives one reference up.
func (s *session) drop() {
	if s.refs.Add(-1) > 0 {
		return
	}
	s.g.mu.Lock()
	defer s.g.mu.Unlock()
	if s.refs.Load() == 0 && s.g.sessions[s.name] == s {
		delete(s.g.sessions, s.name)
		s.g.d.roster.exit(s.member)
	}
}

// attach makes h the session's handle and recalls its open grants, which are handed out
// again once a majority has confirmed that this node leads. It does not wait for that.
func (s *session) attach(h *Connection, cfg *SessionConfig) (redelivered int) {
	if h.self {
		s.g.d.roster.connect(s.member, cfg.Self, cfg.Variant)
	}
	s.vary(h, cfg.Variant)
	if cfg.Name != "" || cfg.Version != "" {
		s.label.Store(&repository.Worker{Name: cfg.Name, Version: cfg.Version})
	}
	now := s.g.d.mono()
	s.mu.Lock()
	old := s.handle
	if old != nil && s.asking.on {
		s.g.asking.Add(-1)
	}
	if cfg.Ask {
		s.g.asking.Add(1)
	}
	s.handle, s.draining = h, false
	s.leaseMs, s.maxBatch, s.weight = cfg.LeaseMs, cfg.MaxBatch, cfg.Weight
	s.credit, s.asking = lease.Credit{}, asking{on: cfg.Ask}
	s.credit.SetLimit(min(int(cfg.Credit), s.g.d.cfg.MaxCredit))
	s.queue = s.queue[:0]
	var again recalls // none for most: the worker holds nothing
	for l := s.leases; l != nil; l = l.next {
		l.letGo()
		l.mu.Lock()
		held := l.batch.Rewind()
		l.redelivered = true
		l.mu.Unlock()
		if held > 0 {
			again.add(l, h)
		}
		s.credit.Hold(held)
		if !l.ranOut(now) {
			redelivered += held
		}
	}
	s.credit.Hold(s.reserved)
	h.again = redelivered
	s.mu.Unlock()
	s.g.crewChanged()
	if old != nil {
		old.end(refusedTaken)
		s.drop()
	}
	again.ask()
	return redelivered
}

// shown is what the session's worker is listed as.
func (s *session) shown() string {
	if label := s.label.Load(); label != nil && label.Name != "" {
		return label.Name
	}
	return s.name
}

func (s *session) attached() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.handle != nil
}

// detach ends the handle, if it is h or h is nil, and its reference. What it held
// stays leased.
func (s *session) detach(h *Connection, why *refuse.Refusal) {
	s.mu.Lock()
	old := s.handle
	if old == nil || h != nil && old != h {
		s.mu.Unlock()
		return
	}
	s.handle = nil
	if s.asking.on {
		s.g.asking.Add(-1)
	}
	s.mu.Unlock()
	s.g.crewChanged()
	s.g.leave(s)
	if !s.named && !s.varied() {
		s.g.pulledAt.Store(max(int64(s.g.d.mono()), 1))
	}
	if s.attached() { // again, meanwhile: then it was the new one that waited
		s.poke()
	}
	old.end(why)
	s.drop()
}

// release gives back what was not handed out; with fresh only what was granted
// since the handle was attached.
func (s *session) release(fresh bool) {
	ws := s.g.d.workset()
	defer ws.submit()
	s.mu.Lock()
	defer s.mu.Unlock()
	for l := s.leases; l != nil && s.withheld > 0; l = l.next {
		if l.recall != nil {
			l.letGo()
			s.queue = append(s.queue, l)
		}
	}
	for _, l := range s.queue {
		if !fresh || !l.redelivered {
			n := l.release(ws)
			s.credit.Release(n)
			s.unspent(l.by, n)
		}
	}
	clear(s.queue)
	s.queue = s.queue[:0]
}

// poke has the pump look for lanes.
func (s *session) poke() {
	s.mu.Lock()
	s.poked = true
	s.run()
	s.mu.Unlock()
}

// post hands a decision to the pump. It is called from apply loops.
func (s *session) post(x deed) {
	s.mu.Lock()
	s.inbox = append(s.inbox, x)
	s.run()
	s.mu.Unlock()
}

// run starts the pump if it does not run: an idle session has no goroutine. The
// caller holds s.mu.
func (s *session) run() {
	if !s.running {
		s.running = s.g.d.spawn(s.pump)
	}
}

// pump carries out what was decided, and looks for lanes after it.
func (s *session) pump() {
	for {
		s.mu.Lock()
		if len(s.inbox) == 0 && !s.poked {
			s.running = false
			h := s.handle
			s.mu.Unlock()
			if h != nil && h.pull {
				h.signal()
			}
			return
		}
		list := s.inbox
		s.inbox, s.spare, s.poked = s.spare[:0], nil, false
		s.mu.Unlock()
		ws := s.g.d.workset()
		for i, x := range list {
			x.finish(ws)
			list[i] = nil
		}
		s.mu.Lock()
		s.spare = list[:0]
		s.mu.Unlock()
		s.fill(ws)
		ws.submit()
		s.tellReturned()
	}
}
