package client

import (
	"errors"
	"sync"
	"time"

	"github.com/waystation/waystation/client/internal/order"
	"github.com/waystation/waystation/internal/hashtable"
)

// The publishing pipeline
//
// Publishing has three goals that conflict. The packets of a repository must be stored in order and exactly once,
// despite failures. Thousands of packets must be in flight, because each receipt waits for an fsync on a majority of
// the replicas. If one repository's packets are refused, other repositories must not wait. A packet takes these steps:
//
//  1. Admission (publish.go, on the caller's goroutine). Client.enqueue compresses and validates the packet and
//     resolves its repository's name. It then takes space in the publishWindow, and blocks if there is none. This is
//     the only back-pressure: everything later is bounded by the window. Early validation matters: if the node refused
//     the packet, all later packets would have to be renumbered.
//
//  2. Queueing (publisher.push). The repository's hash selects a publisher. The client has several publishers only to
//     spread the load over connections and cores. The packet is appended to its repository's queue (a publishLane), and
//     the lane joins the ready list of its stream. Unordered packets share one lane for each partition (unordered.go).
//
//  3. Routing (routing.go). Each lane is pinned to one nodeStream, normally to its partition's leader. Nodes report the
//     leaders on the stream itself, so the client never polls for them. Until the client knows the leader, it uses a
//     near node, which forwards the packets.
//
//  4. Sending (sender.go, one goroutine per stream). The sender gathers packets from the ready lanes, in turn, into a
//     frame. Batching needs no timer: while one frame is written, newly arriving packets are collected for the next
//     frame. Only a small frame is held back, briefly, and only while several frames are unanswered. A packet gets its
//     position (producer, epoch, number) when it is first sent, so a packet that is withdrawn earlier leaves no gap.
//
//  5. Receiving (receiver.go, one goroutine per stream). Each result carries its packet's index in the stream, which
//     nodeStream.inFlight maps back to the lane. Results of different repositories arrive in any order.
//
//  6. Completion (complete.go). Window space is released first, then the callbacks run, and then Flush is notified. No
//     lock is held during a callback.
//
// Positions make pipelining safe. The leader accepts a producer's numbers only in order, and answers a repeated number
// with the original receipt. So after any failure the client can resend everything that has no receipt, without knowing
// what arrived. The price is that one refusal makes the leader refuse all later packets of the repository. The lane then
// waits for its outstanding answers, backs off, and resends from the oldest packet, while other lanes continue. If a
// numbered packet fails permanently, the remaining packets are renumbered from 1 under a new epoch, which is a
// generation of packet numbers (producer.go). Package internal/order makes all these decisions, without IO.
// publisher.advance carries them out.
//
// When a partition's leader changes, the partition's lanes wait until nothing is in flight on the old stream. Only then
// do they switch streams, so that packets cannot overtake each other on two paths. A dead leader never answers, so the
// wait ends after switchTimeout, and the lane resends. If a stream breaks, its lanes resend at once. Package nearby
// breaks the streams of a node that falls silent. If a node answers probes but does not answer packets, the stream's
// watchdog closes the stream.
//
// One supervisor goroutine per publisher (supervisor.go) does everything that depends on time: it opens streams, ends
// back-offs, and ends the wait of lanes that are switching streams. A waiting lane thus costs a heap entry, not a
// goroutine or a timer.
//
// publisher.mu guards all lanes and streams of a publisher. A caller takes it once per packet, and the sender takes it
// once per frame. The receiver takes it once per response and once more after the callbacks. Frames are encoded without
// this lock, directly from the caller's memory, under the read lock of encodeMu. So a caller that stops waiting must
// call publisher.abandon before it reuses that memory.

// publishLane is the publisher's state for one repository: its packets in order, and the stream
// that they are sent on.
type publishLane struct {
	order.Lane[*pendingPacket]
	publisher *publisher
	repo      string
	tableHash uint64 // hash of repo in publisher.lanes
	used      bool   // a packet was pushed since the last eviction
	listed    bool   // it is in publisher.busy

	progress chan struct{} // closed when the next packet finishes; nil unless flushLane waits

	stream         *nodeStream // the stream that the lane is pinned to
	routingVersion uint64      // publisher.routingVersion when the lane was last routed
	switching      bool        // it waits for answers before it moves to another stream
	switchDeadline time.Time
	generation     uint32 // incremented by forceSwitch, to ignore late answers
	partitionHash  uint64 // cached hash of repo under hashSeed
	hashSeed       uint64
	hashed         bool

	inReadyList bool // it is in stream.ready
	next, prev  *publishLane
	resumeAt    time.Time // when the delay ends
	delayed     bool      // it is in publisher.delayed
	needsEpoch  bool      // the lane starts a new epoch when the delay ends
	overloaded  bool      // refused because of load since the last receipt
}

// publisher sends the packets of a share of the repositories. See the top of this file.
type publisher struct {
	c     *Client
	conns *connSet

	mu                sync.Mutex
	lanes             hashtable.Large[publishLane]
	busy              busyLanes
	delayed           delayQueue
	switching         []*publishLane // roughly ordered by switchDeadline; may include lanes that have already switched
	pending           int            // packets that have not finished
	firstEpoch        uint64
	flushGroup        *flushGroup
	sealedFlushGroups []*flushGroup // sealed and not yet finished
	epochWaiters      []epochWaiter
	closed            bool
	isolate           bool // send one packet at a time; see isolateInvalid

	// For error messages.
	lastStreamErr error        // why the last stream ended
	refusedLane   *publishLane // the lane that was refused last, until its next receipt; may be nil
	lastRefusal   *Error       // the refusal of refusedLane

	leaderMap       *leaderMap
	streams         map[string]*nodeStream // by address
	streamsByNode   map[string]*nodeStream // the open streams, by node id
	missesLeader    bool                   // at least one leader has no stream
	routesStale     bool                   // the leader map seems outdated
	entryStream     *nodeStream            // for lanes that have no stream to their leader
	nextTargetIndex int                    // round-robin position of nextTarget
	routingVersion  uint64                 // incremented whenever lanes may need another stream

	// encodeMu is read-locked while packets are gathered and encoded. abandon write-locks it, so
	// that the caller cannot reclaim content that is being encoded. So does forceOverdueSwitches,
	// so that no packet is encoded for two streams at once. It is locked before mu.
	encodeMu sync.RWMutex

	wakeup     chan struct{} // wakes the supervisor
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

// push appends a packet to its repository's queue (lane). The caller must already have counted the packet
// against the limit on unconfirmed packets. The hash argument is hashtable.HashString of the lane's name.
func (p *publisher) push(pkt *pendingPacket, hash uint64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return ErrClosed
	}
	if pkt.batch != nil && pkt.batch.failed {
		return errEarlierPacketFailed
	}
	l := p.findLane(hash, pkt.laneName)
	if l == nil {
		l = p.newLane(hash, pkt.laneName)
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
	pkt.key = l.Push(pkt, pkt.fields.PacketID != "" || pkt.fields.IDByContent)
	p.busy.add(l)
	if p.pending++; p.pending == 1 && p.missesLeader {
		p.wakeSupervisor()
	}
	if !p.started {
		p.started = true
		go p.supervise()
	}
	s, first := l.stream, l.stream.ready.head == nil // the first packet of a small frame starts its maxCoalesceDelay
	s.newPackets++
	p.markReady(l)
	if !s.running || s.senderIdle && (first || s.unansweredFrames < maxUnansweredFrames || s.newPackets >= smallFramePackets) {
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
	positioned := p.c.cfg.usePositions && !isUnorderedLane(repo)
	l := &publishLane{Lane: *order.NewLane[*pendingPacket](positioned, epoch), publisher: p, repo: repo, tableHash: hash}
	p.lanes.Put(hash, l)
	return l
}

// maxLanes is the number of lanes from which idle ones are evicted. An idle lane is kept only for
// its next position.
const maxLanes = 1 << 16

// evictIdleLanes removes the lanes that were unused since the last eviction. If their repositories
// are used again, they start under a higher epoch. Nothing is evicted with a stable producer name,
// because only the cluster can issue its epochs.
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

// markReady adds l to its stream's ready list if it has a packet to send.
func (p *publisher) markReady(l *publishLane) {
	if l.inReadyList || l.switching || l.stream == nil {
		return
	}
	if _, ok := l.Peek(); ok {
		l.inReadyList = true
		l.stream.ready.push(l)
	}
}

// unmarkReady removes l from its stream's ready list.
func (p *publisher) unmarkReady(l *publishLane) {
	if l.inReadyList {
		l.inReadyList = false
		l.stream.ready.remove(l)
	}
}

// finish marks a packet as finished. The caller passes the completion to complete after releasing
// p.mu.
func (p *publisher) finish(pkt *pendingPacket, r Receipt, err error) completion {
	pkt.finished = true
	p.pending--
	return completion{packet: pkt, receipt: r, err: err}
}

// advance carries out the steps that l requests. It must be called after each answer, loss or
// withdrawal.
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
		return p.advance(l, done) // failing a batch may have withdrawn more packets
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

// collectEnded appends the packets that ended without a final answer to done.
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

// retryDelay returns how long l backs off. Unless the cause is load, the delay is capped at
// maxReconnectDelay, because a new leader is elected within about a second.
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
		p.wakeSupervisor() // the supervisor's timer is set for later
	}
}

// close waits for the supervisor to exit. The client's context must have ended.
func (p *publisher) close() {
	p.mu.Lock()
	p.closed = true
	begun := p.started
	p.mu.Unlock()
	if begun {
		<-p.stopped
	}
}
