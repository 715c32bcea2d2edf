package client

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/client/internal/order"
)

// sentTry is what a try's ordinal in the stream stands for.
type sentTry struct {
	lane       *publishLane
	packet     *pendingPacket
	key        uint64
	generation uint32 // of the lane, when it was sent
}

// nodeStream is a publisher's way to one address: one stream at a time, opened when
// there is something to send or a leader is thought to be there. What it has
// without a comment of its own is guarded by the publisher's mutex.
type nodeStream struct {
	p      *publisher
	addr   string
	isSeed bool // the caller named the address, nobody else

	running   bool      // there is a goroutine
	startedAt time.Time // when it began
	up        bool      // and a stream
	retryAt   time.Time // begin no other one before
	failures  int       // streams in a row that brought nothing
	outage    outageLog
	// cluster and node are what the other end says that it is: "" when it did not
	// yet, or is too old to. known says that it once did.
	cluster, node  string
	everIdentified bool

	ready            readyList // lanes that have something to send
	inFlight         order.Slots[sentTry]
	newPackets       int       // packets pushed since the last gathering
	unansweredFrames int       // frames sent since the last answer came
	waitingSince     time.Time // when the first of the tries without an answer was sent
	senderIdle       bool      // the sender sleeps

	refusals []repoRefusal // of the answers at hand

	sent   atomic.Uint64 // ordinals that were given to the stream
	wakeup chan struct{}
}

func (p *publisher) streamTo(addr string) *nodeStream {
	s := p.streams[addr]
	if s == nil {
		s = &nodeStream{p: p, addr: addr, isSeed: p.conns.isSeed(addr), wakeup: make(chan struct{}, 1)}
		p.streams[addr] = s
	}
	return s
}

// start opens a stream, unless there is one.
func (s *nodeStream) start(now time.Time) {
	if s.running || s.p.closed || s.p.c.ctx.Err() != nil {
		return
	}
	s.running, s.startedAt = true, now
	s.p.goroutines.Go(s.run)
}

// usable says whether packets may go there: what is not known to be of the cluster
// could be anybody's.
func (s *nodeStream) usable() bool {
	m := s.p.leaderMap
	return s.up && (m == nil || s.cluster == m.cluster || s.cluster == "" && s.isSeed)
}

// requestSend has something done about what is ready.
func (s *nodeStream) requestSend() {
	switch {
	case !s.running:
		s.p.wakeSupervisor()
	case s.senderIdle:
		s.wakeSender()
	}
}

// requestSendAll has all look who have something ready.
func (p *publisher) requestSendAll() {
	for _, s := range p.streams {
		if s.ready.head != nil {
			s.requestSend()
		}
	}
}

// wakeSender has the sender look again.
func (s *nodeStream) wakeSender() {
	s.senderIdle = false
	select {
	case s.wakeup <- struct{}{}:
	default:
	}
}

// onOpened notes that there is a stream.
func (s *nodeStream) onOpened() {
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	s.up, s.unansweredFrames = true, 0
	s.sent.Store(0)
	s.waitingSince = time.Now()
	s.p.routeAll()
}

// onIdentified notes who is at the other end.
func (s *nodeStream) onIdentified(cluster, node string) {
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	s.cluster, s.node, s.everIdentified, s.failures = cluster, node, true, 0
	s.p.refreshRouting()
}

// foreignClusterBackoff is how long an address rests behind which there was another
// cluster's node.
const foreignClusterBackoff = 30 * time.Second

// minUnreachableBackoff is how long an address rests at first, and at most, that a node
// is said to have and that nobody was met at.
const (
	minUnreachableBackoff = time.Second
	maxUnreachableBackoff = 30 * time.Second
)

// onEnded takes the end of a stream in: what has no answer may be accepted or not.
// A stream that was refused as a whole accepted nothing.
func (s *nodeStream) onEnded(answered bool, err error) {
	p := s.p
	if p.c.ctx.Err() != nil {
		return // all ends, and knows why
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
	done = s.failInFlight(isFatal(err) && !answered, done)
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
	if isFatal(err) && disconnected {
		p.failAll(err)
	}
}

// failInFlight ends the tries that have no answer. refused says that none was taken.
func (s *nodeStream) failInFlight(refused bool, done []completion) []completion {
	seen := make(map[*publishLane]bool)
	s.inFlight.Each(func(t sentTry) {
		if t.generation != t.lane.generation {
			return
		}
		seen[t.lane] = true
		if refused {
			t.lane.Answer(t.key, order.Answer{Verdict: order.Unavailable})
		}
	})
	s.inFlight.Reset()
	for l := range seen {
		l.Lost()
		done = s.p.advance(l, done)
	}
	return done
}

// reconnectDelay is how long the address rests.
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
