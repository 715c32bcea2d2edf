package client

import (
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/client/internal/order"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/inflight"
)

// sentTry identifies the try that was sent under one index of a stream.
type sentTry struct {
	lane       *publishLane
	packet     *pendingPacket
	key        uint64
	generation uint32 // the lane's generation when the try was sent
}

// nodeStream is a publisher's connection to one address. It runs one PublishStream at a time, which
// is opened when there are packets to send or a leader is expected at the address. Its mutable
// fields, except sent and wakeup, are guarded by publisher.mu.
type nodeStream struct {
	p      *publisher
	addr   string
	isSeed bool // the address was passed to Dial

	running   bool      // the stream's goroutine is running
	startedAt time.Time // when that goroutine started
	up        bool      // the gRPC stream is open
	retryAt   time.Time // do not reopen before this time
	failures  int       // consecutive streams that ended without an answer
	outage    outageLog
	shunned   bool // the node is not ready or is far, so it gets only packets of the partitions that it leads
	// cluster and node are the ids that the other end reported. They are "" until it has.
	// everIdentified stays set after the stream ends.
	cluster, node  string
	everIdentified bool

	ready            readyList // lanes with packets to send
	inFlight         inflight.Table[sentTry]
	newPackets       int       // packets pushed since the last gather
	unansweredFrames int       // frames sent since the last answer
	waitingSince     time.Time // the time of the last answer, or the time when inFlight last became non-empty
	largestFrame     int       // size in bytes of the largest frame since inFlight last became non-empty
	senderIdle       bool      // the sender goroutine is asleep

	refusals []repoRefusal // collected for Observer.OnRefused by handleResults

	sent   atomic.Uint64 // number of tries written to the stream
	wakeup chan struct{}
}

func (p *publisher) streamTo(addr string) *nodeStream {
	s := p.streams[addr]
	if s == nil {
		s = &nodeStream{p: p, addr: addr, isSeed: slices.Contains(p.conns.seeds, addr), wakeup: make(chan struct{}, 1)}
		p.streams[addr] = s
	}
	return s
}

// start opens the stream, unless it is already running.
func (s *nodeStream) start(now time.Time) {
	if s.running || s.p.closed || s.p.c.ctx.Err() != nil {
		return
	}
	s.running, s.startedAt = true, now
	s.p.goroutines.Go(s.run)
}

// usable reports whether packets may be sent on s. A discovered address could belong to another
// cluster, so its node must identify itself first.
func (s *nodeStream) usable() bool {
	m := s.p.leaderMap
	return s.up && (m == nil || s.cluster == m.cluster || s.cluster == "" && s.isSeed)
}

// requestSend wakes the sender, or the supervisor if the stream must be opened first.
func (s *nodeStream) requestSend() {
	switch {
	case !s.running:
		s.p.wakeSupervisor()
	case s.senderIdle:
		s.wakeSender()
	}
}

// requestSendAll calls requestSend for each stream that has ready lanes.
func (p *publisher) requestSendAll() {
	for _, s := range p.streams {
		if s.ready.head != nil {
			s.requestSend()
		}
	}
}

func (s *nodeStream) wakeSender() {
	s.senderIdle = false
	cadence.Wake(s.wakeup)
}

// onOpened marks the stream as up and reroutes the lanes.
func (s *nodeStream) onOpened() {
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	s.up, s.unansweredFrames = true, 0
	s.sent.Store(0)
	s.waitingSince = time.Now()
	s.p.routeAll()
}

// onIdentified records the node at the other end and reroutes the lanes.
func (s *nodeStream) onIdentified(cluster, node string) {
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	s.cluster, s.node, s.everIdentified, s.failures = cluster, node, true, 0
	s.p.refreshRouting()
}

// foreignClusterBackoff is the wait before retrying an address that belongs to another cluster.
const foreignClusterBackoff = 30 * time.Second

// The first and the longest wait before retrying an advertised address at which no node has ever
// answered.
const (
	minUnreachableBackoff = time.Second
	maxUnreachableBackoff = 30 * time.Second
)

// onEnded handles the end of a stream. The outcome of its unanswered tries is unknown, unless the
// node refused the whole stream, in which case none was accepted.
func (s *nodeStream) onEnded(answered bool, err error) {
	p := s.p
	if p.c.ctx.Err() != nil {
		return // the client is closing, and stopAll fails the packets
	}
	p.mu.Lock()
	if answered {
		s.failures = 0
	}
	s.failures++
	p.lastStreamErr = err
	s.retryAt = time.Now().Add(s.reconnectDelay(err))
	s.running, s.up, s.senderIdle, s.cluster, s.node = false, false, false, "", ""
	p.indexStreams()
	var done []completion
	if ErrorCode(err) == CodeInvalidArgument {
		done = p.isolateInvalid(s, err, done)
	}
	done = s.failInFlight((isFatal(err) || isOtherCluster(err)) && !answered, done)
	p.routeAll()
	disconnected := p.firstUsableStream() == nil
	level := slog.LevelInfo
	if disconnected {
		level = s.outage.level(s.failures)
	}
	p.wakeSupervisor()
	p.mu.Unlock()
	p.c.cfg.logger.Log(p.c.ctx, level, "publish stream ended", "address", s.addr, "error", err)
	p.complete(done)
	if endsStreams(err, answered) && disconnected {
		p.failAll(err)
	}
}

// failInFlight ends the unanswered tries. refused is true if none of them can have been accepted.
func (s *nodeStream) failInFlight(refused bool, done []completion) []completion {
	seen := make(map[*publishLane]bool)
	for _, t := range s.inFlight.All {
		if t.generation != t.lane.generation {
			continue
		}
		seen[t.lane] = true
		if refused {
			t.lane.Answer(t.key, order.Answer{Verdict: order.Unavailable})
		}
	}
	s.inFlight.Reset()
	for l := range seen {
		l.Lost()
		done = s.p.advance(l, done)
	}
	return done
}

// reconnectDelay returns how long to wait before reopening the stream.
func (s *nodeStream) reconnectDelay(err error) time.Duration {
	retry := s.p.c.cfg.retry
	switch {
	case errors.Is(err, errForeignCluster):
		return foreignClusterBackoff
	case !s.isSeed && !s.everIdentified && s.p.leaderMap != nil:
		retry.Min, retry.Max = minUnreachableBackoff, maxUnreachableBackoff
		return retry.delay(s.failures, 0)
	}
	return retry.reconnectDelay(s.failures, err)
}

// isolateInvalid handles a stream that the node closed with INVALID_ARGUMENT, which does not
// identify the packet at fault. The first call switches to sending one packet at a time. At the
// second call the packet in flight is the invalid one, and it fails with the node's error.
func (p *publisher) isolateInvalid(s *nodeStream, err error, done []completion) []completion {
	if !p.isolate {
		p.isolate = s.inFlight.Len() > 0
		return done
	}
	var at *sentTry
	for _, t := range s.inFlight.All {
		at = &t
	}
	if at == nil {
		return done
	}
	p.isolate = false
	if pkt, ended := at.lane.Answer(at.key, order.Answer{Verdict: order.Refused}); ended {
		done = append(done, p.finish(pkt, Receipt{}, err))
		done = p.failRestOfBatch(pkt, done)
		done = p.advance(at.lane, done)
	}
	return done
}

// inFlight counts the unanswered tries on all streams.
func (p *publisher) inFlight() (n int) {
	for _, s := range p.streams {
		n += s.inFlight.Len()
	}
	return n
}
