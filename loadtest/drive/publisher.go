package drive

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/prefetch"
	"github.com/waystation/waystation/loadtest/history"
	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
	"github.com/waystation/waystation/loadtest/workload"
)

// Sender is what a publisher needs of a client.
type Sender interface {
	PublishAsync(ctx context.Context, p *client.Packet, done func(client.Receipt, error)) error
	Flush(ctx context.Context) error
}

// publisher sends a stream's packets and notes what becomes of each. It is one
// goroutine, so that a repository's packets leave in the order of their indexes.
type publisher struct {
	sender   Sender
	stream   workload.Stream
	verifier *verify.Verifier
	names    *runNames
	clock    clock
	// rate in packets per second; 0 is a closed loop.
	rate float64
	// burst is a time in which it is another one.
	burst burst
	// precise has packets sent when they are due, by a bell: real time only.
	precise bool
	sleeper *preciseSleeper // while it runs, if exact
	// together is how many packets are due at once, 0 for 1.
	together int
	withID   bool
	// resendBeforeShare and resendAfterShare are the shares of packets that go to resends as well: while
	// their receipt is on its way, and once it is there.
	resendBeforeShare, resendAfterShare float64
	resends                             resender
	// deferredResends is how many packets should have been resent before their receipt and
	// could not: others are, in their place.
	deferredResends int
	random          *rand.Rand
	// maxUnsettled bounds what is acknowledged and not settled in a closed loop; 0: no bound.
	maxUnsettled int64

	ackLatency *latencyMeter
	gap        *report.Gap
	outages    *outageTracker
	// onReceipt, if set, is told of each receipt.
	onReceipt func(due, latency time.Duration)
	history   *history.Recorder

	slots slotPool
	// lastErr is the newest packet's that got none but an error.
	lastErr atomic.Pointer[error]
}

// latencyMeter takes latencies of what was due while figures were taken, and all of them for the
// run's course, if recent is set.
type latencyMeter struct {
	latency    *report.Latency
	begin, end time.Duration
	recent     *report.Latency
}

func (m *latencyMeter) record(key int, due, latency time.Duration) {
	if m.recent != nil {
		m.recent.Record(key, latency)
	}
	if due >= m.begin && due < m.end {
		m.latency.Record(key, latency)
	}
}

// run sends until ctx ends. It errs when the stream does or the sender takes nothing any more.
func (p *publisher) run(ctx context.Context) error {
	if p.precise {
		b, end, err := newPreciseSleeper(ctx)
		if err != nil {
			return err
		}
		defer end()
		p.sleeper = b
	}
	p.slots.reset(p)
	defer func() { p.recordResults(p.slots.stop()) }()
	l := sendLoop{p: p, begin: p.clock.now()}
	for {
		free, results := p.slots.take(ctx)
		switch {
		case len(results) > 0:
			p.recordResults(results)
		case len(free) == 0:
			return nil
		default:
			if sent, err := l.send(ctx, free); sent < len(free) {
				p.slots.put(free[sent:]...)
				return err
			}
		}
	}
}

// sendLoop is a run's count of packets.
type sendLoop struct {
	p     *publisher
	begin time.Duration
	n     int
}

// prefetchDistance is how many packets are drawn before the one that is sent, in a closed loop: where they belong is
// fetched from memory meanwhile.
const prefetchDistance = 4

// send sends a packet with each of the slots. It says how many it has used when ctx ended or there was an error.
func (l *sendLoop) send(ctx context.Context, free []*sendSlot) (sent int, err error) {
	p, ahead := l.p, prefetchDistance
	if p.rate > 0 {
		ahead = 0 // the next one may be due much later
	}
	for drawn := 0; sent < len(free); sent++ {
		due := p.waitUntilDue(ctx, l.begin, l.n)
		for ; ctx.Err() == nil && drawn < len(free) && drawn <= sent+ahead; drawn++ {
			if err := p.loadNext(free[drawn]); err != nil {
				return sent, err
			}
		}
		if drawn == sent {
			return sent, nil // ctx has ended, and what was drawn is sent
		}
		p.prefetchNext(free, sent, drawn)
		if err := p.send(ctx, free[sent], due); err != nil {
			return sent, err
		}
		l.n++
	}
	return sent, nil
}

// prefetchNext has fetched from memory what the next packets need.
func (p *publisher) prefetchNext(free []*sendSlot, sent, drawn int) {
	if next := sent + prefetchDistance/2; next < drawn {
		p.verifier.PrefetchSend(free[next].repo)
		prefetch.String(p.names.repos[free[next].repo])
	}
	if next := sent + 2*prefetchDistance; next < len(free) {
		prefetch.Object(free[next])
	}
}

// sendInterval is how often packets are due at a given rate: those of about a millisecond together, at its beginning.
// To wake for each one would cost more than all that is done for it. It isn't a whole one, or all packets of a run
// would come as long before the nodes' beats: some runs had half a millisecond less than others.
const sendInterval = 1037 * time.Microsecond

// waitUntilDue waits until packet n is to be sent, or ctx ends, and returns that time.
func (p *publisher) waitUntilDue(ctx context.Context, begin time.Duration, n int) time.Duration {
	now := p.clock.now()
	if p.rate > 0 {
		due := begin + p.burst.due(n-n%max(p.together, 1), p.rate)
		if p.rate*sendInterval.Seconds() > 1 {
			due = due.Truncate(sendInterval)
		}
		if p.sleeper != nil {
			p.sleeper.sleep(due - now)
		} else {
			sleep(ctx, due-now)
		}
		return due
	}
	// The loop closes over the workers too: else their backlog would only grow.
	for p.maxUnsettled > 0 && p.verifier.Live().Open >= p.maxUnsettled {
		if !sleep(ctx, time.Millisecond) {
			break
		}
		now = p.clock.now()
	}
	return now
}

// loadNext has a slot carry the stream's next packet.
func (p *publisher) loadNext(s *sendSlot) error {
	packet, err := p.stream.Next(s.buf)
	if err != nil {
		return err
	}
	if packet.Writable {
		s.buf = packet.Content
	}
	s.repo, s.source = packet.Repo, packet
	prefetch.Slice(packet.Content)
	prefetch.Object(&p.names.repos[packet.Repo])
	p.verifier.Prefetch(packet.Repo)
	return nil
}

func (p *publisher) send(ctx context.Context, s *sendSlot, due time.Duration) error {
	packet := s.source
	s.due = due
	var safe bool
	s.index, safe = p.verifier.Send(packet.Repo, verify.TickOf(due))
	p.names.fillPacket(&s.packet, packet, s.index, p.withID)
	p.history.Send(packet.Repo, s.index, p.clock.now())
	p.planResend(s, p.random.Float64(), safe || p.withID)
	// The packet counts as sent from here on, so the end of the load must not
	// cut it short: the client has room for what there are slots for.
	if err := p.sender.PublishAsync(context.WithoutCancel(ctx), &s.packet, s.onResult); err != nil {
		p.verifier.Reject(s.repo, s.index)
		return fmt.Errorf("publish: %w", err)
	}
	if s.resend == resendBefore {
		p.resends.enqueue(s)
	}
	return nil
}

// planResend draws from u, uniform in [0, 1), whether and when a packet is sent again.
// Before its receipt, a second connection may carry it only if it is safe: if the
// packet in front has its receipt. Else it could come too early there, and be
// refused as a gap, for both copies.
func (p *publisher) planResend(s *sendSlot, u float64, safe bool) {
	s.tries, s.resend = 0, resendNever
	s.refs.Store(1)
	switch {
	case u < p.resendBeforeShare:
		p.deferredResends++
	case u < p.resendBeforeShare+p.resendAfterShare:
		s.resend = resendAfter
		return
	}
	switch {
	case p.deferredResends > 0 && safe:
		p.deferredResends--
		s.resend = resendBefore
		s.refs.Store(2)
	case p.deferredResends > maxDeferredResends:
		// With many of a repository in flight it hardly ever is. The share is what
		// was asked for.
		p.deferredResends--
		s.resend = resendAfter
	}
}

const maxDeferredResends = 16

// resender sends a slot's packet a second time under the same id or position,
// tells the verifier the answer, and releases the slot. again never blocks.
type resender interface{ enqueue(s *sendSlot) }
