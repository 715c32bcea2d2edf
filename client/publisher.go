package client

import (
	"errors"
	"sync"
	"time"

	"github.com/waystation/waystation/client/internal/order"
	"github.com/waystation/waystation/internal/hashtable"
	"github.com/waystation/waystation/internal/prefetch"
)

// publishLane is a repository's publishLane and its place in the publisher's lists.
type publishLane struct {
	order.Lane[*pendingPacket]
	publisher *publisher
	repo      string
	tableHash uint64 // hashtable's hash of repo
	used      bool   // since the last eviction

	stream         *nodeStream // where it is pinned
	routingVersion uint64      // of the publisher's pipes, when it was placed
	switching      bool        // it belongs to another pipe, and waits for answers first
	switchDeadline time.Time
	generation     uint32 // counts how often it did not get them
	partitionHash  uint64 // of repo, under seed
	hashSeed       uint64
	hashed         bool

	inReadyList bool // in its pipe's ready
	next, prev  *publishLane
	resumeAt    time.Time // when a wait ends
	delayed     bool      // in delayed
	needsEpoch  bool      // the wait ends with the next epoch
	overloaded  bool      // refused for load since the last receipt
}

// publisher sends what belongs to some of the repositories. Its keeper looks after
// waits and pipes; of each pipe one goroutine sends and one receives. Everything
// that they and the callers share is under mu, which is taken once for each frame
// and for each batch of results.
type publisher struct {
	c     *Client
	conns *connSet

	mu                sync.Mutex
	lanes             hashtable.Large[publishLane]
	delayed           delayQueue
	switching         []*publishLane // in the order of their moveBy; some have moved since
	pending           int            // packets that have not ended
	firstEpoch        uint64
	flushGroup        *flushGroup
	sealedFlushGroups []*flushGroup // and unfinished
	epochWaiters      []epochWaiter // for an epoch from the cluster
	closed            bool
	isolate           bool // one packet at a time: a stream ended with INVALID_ARGUMENT

	// For error messages.
	lastStreamErr error        // why the last stream ended
	refusedLane   *publishLane // refused last, and without a receipt since; nil: none
	lastRefusal   *Error       // of refusedLane

	leaderMap       *leaderMap
	streams         map[string]*nodeStream // by address
	streamsByNode   map[string]*nodeStream // that are up, by the node at the other end
	missesLeader    bool                   // there is no pipe to one of the leaders
	routesStale     bool                   // leaders are not where they are thought to be
	entryStream     *nodeStream            // for what has no better one
	nextTargetIndex int                    // the target to try next
	routingVersion  uint64                 // counts what may have lanes belong elsewhere

	// encodeMu is held, shared, while items are gathered and encoded, so that abandon
	// does not take a content away meanwhile, and desert an item that would be
	// encoded for two streams at once. Locked before mu.
	encodeMu sync.RWMutex

	wakeup     chan struct{} // the keeper's
	stopped    chan struct{}
	goroutines sync.WaitGroup
	started    bool
}

func newPublisher(c *Client, cs *connSet, turn int) *publisher {
	return &publisher{
		c: c, conns: cs, firstEpoch: 1, nextTargetIndex: turn % len(cs.seeds),
		streams: make(map[string]*nodeStream), streamsByNode: make(map[string]*nodeStream),
		flushGroup: &flushGroup{}, wakeup: make(chan struct{}, 1), stopped: make(chan struct{}),
	}
}

// push takes a packet over, whose room in the window is taken. hash is hashtable's of its repository.
func (p *publisher) push(pkt *pendingPacket, hash uint64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return ErrClosed
	}
	if pkt.batch != nil && pkt.batch.failed {
		return errEarlierPacketFailed
	}
	l := p.findLane(hash, pkt.fields.RepoID)
	if l == nil {
		l = p.newLane(hash, pkt.fields.RepoID)
	}
	if l.Stopped() {
		return fencedError(p.c.producer)
	}
	if l.stream == nil || l.routingVersion != p.routingVersion {
		p.route(l)
	}
	pkt.lane, pkt.flushGroup = l, p.flushGroup
	p.flushGroup.pending++
	l.used = true
	pkt.key = l.Push(pkt, pkt.fields.PacketID != "")
	if p.pending++; p.pending == 1 && p.missesLeader {
		p.wakeSupervisor()
	}
	if !p.started {
		p.started = true
		go p.supervise()
	}
	s := l.stream
	s.newPackets++
	p.markReady(l)
	if !s.running || s.senderIdle && (s.unansweredFrames < maxUnansweredFrames || s.newPackets >= smallFramePackets) {
		s.requestSend()
	}
	return nil
}

func (p *publisher) findLane(hash uint64, repo string) *publishLane {
	return p.lanes.Find(hash, func(l *publishLane) bool { return l.repo == repo })
}

func (p *publisher) newLane(hash uint64, repo string) *publishLane {
	if p.lanes.Len() >= maxLanes {
		p.evictIdleLanes()
	}
	epoch := p.firstEpoch
	if p.c.cfg.producer != "" {
		epoch = p.c.epochs.newest.Load()
	}
	l := &publishLane{Lane: *order.NewLane[*pendingPacket](p.c.cfg.usePositions, epoch), publisher: p, repo: repo, tableHash: hash}
	p.lanes.Put(hash, l)
	return l
}

// maxLanes bounds the lanes that are remembered only for their next number.
const maxLanes = 1 << 16

// evictIdleLanes forgets the lanes that had nothing to do since the last eviction. Their
// repositories, should they come again, begin under a higher epoch. The epochs
// of a stable name are the cluster's to give, so there nothing is forgotten.
func (p *publisher) evictIdleLanes() {
	if p.c.cfg.producer != "" {
		return
	}
	for l := range p.lanes.All() {
		if !l.used && l.Idle() && !l.inReadyList && !l.delayed {
			p.firstEpoch = max(p.firstEpoch, l.Epoch()+1)
			p.lanes.Delete(l.tableHash, l)
		}
		l.used = false
	}
}

// markReady puts a lane that has something to send into its pipe's ready.
func (p *publisher) markReady(l *publishLane) {
	if l.inReadyList || l.switching || l.stream == nil {
		return
	}
	if _, ok := l.Peek(); ok {
		l.inReadyList = true
		l.stream.ready.push(l)
	}
}

// unmarkReady takes it out again.
func (p *publisher) unmarkReady(l *publishLane) {
	if l.inReadyList {
		l.inReadyList = false
		l.stream.ready.remove(l)
	}
}

// handleResults takes a batch of results and appends what ended to done.
func (s *nodeStream) handleResults(results []streamResult, done []completion) []completion {
	p := s.p
	p.mu.Lock()
	s.unansweredFrames = 0
	for i := range results {
		s.prefetch(results, i)
		done = s.handleResult(&results[i], done)
	}
	if p.isolate {
		p.requestSendAll()
	} else if s.senderIdle && s.ready.head != nil {
		s.wakeSender()
	}
	refused := s.refusals
	s.refusals = nil
	p.mu.Unlock()
	for _, r := range refused {
		p.c.cfg.observer.OnRefused(r.repo, r.err, time.Now())
	}
	return done
}

// prefetch has fetched from memory what the answers behind results[at] are about.
func (s *nodeStream) prefetch(results []streamResult, at int) {
	if next := at + 8; next < len(results) {
		if t := s.inFlight.Peek(results[next].index); t != nil {
			prefetch.Object(t.lane)
			prefetch.Object(t.packet)
		}
	}
	if next := at + 4; next < len(results) {
		if t := s.inFlight.Peek(results[next].index); t != nil && t.lane != nil {
			t.lane.Prefetch(t.key)
		}
	}
}

// repoRefusal is one that OnRefused is to be told of.
type repoRefusal struct {
	repo string
	err  *Error
}

// noteRefusal has the observer told once the lock is given back.
func (s *nodeStream) noteRefusal(repo string, err *Error) {
	if s.p.c.cfg.observer.OnRefused != nil && (err.Code == CodeResourceExhausted || err.Code == CodeUnavailable) {
		s.refusals = append(s.refusals, repoRefusal{repo, err})
	}
}

func (s *nodeStream) handleResult(r *streamResult, done []completion) []completion {
	t, ok := s.inFlight.Take(r.index)
	if !ok || t.generation != t.lane.generation {
		return done // answered before, or given up: the first answer counts
	}
	l, p := t.lane, s.p
	pkt, ended := l.Answer(t.key, r.laneAnswer())
	switch {
	case pkt == nil:
	case ended && r.err == nil:
		l.overloaded = false
		if p.refusedLane == l {
			p.refusedLane = nil
		}
		done = append(done, p.finish(pkt, r.receipt(l.repo, pkt.fields.PacketID), nil))
	case ended:
		done = append(done, p.finish(pkt, Receipt{}, r.err))
		done = p.failRestOfBatch(pkt, done)
	default:
		pkt.lastRefusal = r.err
		if r.err.Code == CodeResourceExhausted || r.err.Code == CodeUnavailable {
			p.refusedLane, p.lastRefusal = l, r.err
		}
		s.noteRefusal(l.repo, r.err)
		l.overloaded = l.overloaded || r.err.Code == CodeResourceExhausted
	}
	return p.advance(l, done)
}

// finish marks an item as ended. Its callback is called without the lock.
func (p *publisher) finish(pkt *pendingPacket, r Receipt, err error) completion {
	pkt.finished = true
	p.pending--
	return completion{packet: pkt, receipt: r, err: err}
}

// advance does what a lane asks for after an input.
func (p *publisher) advance(l *publishLane, done []completion) []completion {
	for again := true; again; {
		again = false
		switch st := l.Step(); st.Kind {
		case order.StepWait:
			if st.Failures >= staleRoutesThreshold && !l.overloaded {
				p.routesStale = true
				p.wakeSupervisor()
			}
			p.delay(l, p.retryDelay(l, st))
		case order.StepEpoch:
			again = p.nextEpoch(l, st)
		}
	}
	before := len(done)
	if done = p.collectEnded(l, done); len(done) > before {
		return p.advance(l, done) // what stood behind them may be withdrawn
	}
	if l.switching && l.InFlight() == 0 {
		p.route(l)
		return done
	}
	p.markReady(l)
	if l.inReadyList && !l.stream.running {
		p.wakeSupervisor()
	}
	return done
}

// collectEnded appends what collectEnded without an answer of its own.
func (p *publisher) collectEnded(l *publishLane, done []completion) []completion {
	for _, e := range l.Ended() {
		err := e.Payload.unansweredError(e.MaybeAccepted)
		switch {
		case p.closed:
			err = errors.Join(ErrClosed, err)
		case l.Stopped() && !e.MaybeAccepted:
			err = fencedError(p.c.producer)
		}
		done = append(done, p.finish(e.Payload, Receipt{}, err))
		done = p.failRestOfBatch(e.Payload, done)
	}
	return done
}

// retryDelay is how long a lane waits. For want of a leader that is no longer than
// between two tries to reach a node: there is another one within about a second.
func (p *publisher) retryDelay(l *publishLane, st order.Step) time.Duration {
	retry := p.c.cfg.retry
	if !l.overloaded {
		retry.Max = min(retry.Max, maxReconnectDelay)
		retry.Min = min(retry.Min, retry.Max)
	}
	return retry.delay(st.Failures, millis(st.DelayMs))
}

func (p *publisher) delay(l *publishLane, d time.Duration) {
	l.resumeAt = time.Now().Add(d)
	if p.delayed.push(l) {
		p.wakeSupervisor() // the keeper sleeps for longer than that
	}
}
