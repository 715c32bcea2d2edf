package drive

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/alarm"
	"github.com/waystation/waystation/internal/prefetch"
	"github.com/waystation/waystation/loadtest/history"
	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
	"github.com/waystation/waystation/loadtest/workload"
)

// Sender is the part of a client that a publisher needs.
type Sender interface {
	PublishAsync(ctx context.Context, p *client.Packet, done func(client.Receipt, error)) error
}

// publisher sends a stream's packets and records each result. One goroutine sends, so a
// repository's packets leave in the order of their indexes.
type publisher struct {
	sender   Sender
	stream   workload.Stream
	verifier *verify.Verifier
	names    *runNames
	clock    clock
	// rate in packets per second; 0 is a closed loop.
	rate float64
	// precise selects an alarm that is accurate to about 0.05 ms, but does not work with a fake clock. A Go timer can be 2
	// ms late, which would increase each packet's measured latency.
	precise bool
	alarm   *alarm.Alarm // nil unless precise is set; closed when the context of run ends
	withID  bool
	// resendBeforeShare and resendAfterShare are the shares of packets that are resent before and
	// after their receipt arrives.
	resendBeforeShare, resendAfterShare float64
	resends                             *resendQueue
	// deferredResends counts the packets that could not safely be resent before their receipt.
	// Later packets are resent instead.
	deferredResends int
	random          *rand.Rand
	// maxUnsettled limits the acknowledged but unsettled packets in a closed loop; 0 means no
	// limit.
	maxUnsettled int64

	ackLatency *latencyMeter
	gap        *report.Gap
	outages    *outageTracker
	// onReceipt, if set, is called for each receipt.
	onReceipt func(due, latency time.Duration)
	history   *history.Recorder

	slots slotPool
	// lastErr is the error of the latest packet that failed.
	lastErr atomic.Pointer[error]
}

// latencyMeter records the latency of the packets that were due in the measured period.
type latencyMeter struct {
	latency    *report.Latency
	begin, end time.Duration
}

func (m *latencyMeter) record(key int, due, latency time.Duration) {
	if due >= m.begin && due < m.end {
		m.latency.Record(key, latency)
	}
}

// run sends until ctx ends. It returns an error if the stream or the sender fails.
func (p *publisher) run(ctx context.Context) error {
	if p.precise {
		a, err := alarm.New()
		if err != nil {
			return err
		}
		defer a.Close()
		defer context.AfterFunc(ctx, func() { _ = a.Close() })()
		p.alarm = a
	}
	p.slots.reset(p)
	defer func() { p.recordResults(p.slots.stop()) }()
	for begin, n := p.clock.now(), 0; ; {
		free, results := p.slots.take(ctx)
		switch {
		case len(results) > 0:
			p.recordResults(results)
		case len(free) == 0:
			return nil
		default:
			if sent, err := p.sendAll(ctx, free, begin, n); sent < len(free) {
				p.slots.put(free[sent:]...)
				return err
			}
			n += len(free)
		}
	}
}

// prefetchDistance is how many packets a closed loop loads ahead of the one it sends, so that their
// memory can be prefetched.
const prefetchDistance = 4

// sendAll sends one packet per free slot, and returns the number of slots used. Some slots stay unused if ctx ends or an error occurs.
// The last two arguments are the load's start time and the number of packets sent so far. They determine when each packet is due.
func (p *publisher) sendAll(ctx context.Context, free []*sendSlot, begin time.Duration, n int) (sent int, err error) {
	ahead := prefetchDistance
	if p.rate > 0 {
		ahead = 0 // the next packet may be due much later
	}
	// Once a packet is counted as sent, it must not be canceled when the load ends.
	sending := context.WithoutCancel(ctx)
	for drawn := 0; sent < len(free); sent++ {
		due := p.waitUntilDue(ctx, begin, n+sent)
		for ; ctx.Err() == nil && drawn < len(free) && drawn <= sent+ahead; drawn++ {
			if err := p.loadNext(free[drawn]); err != nil {
				return sent, err
			}
		}
		if drawn == sent {
			return sent, nil // ctx has ended, and all loaded packets are sent
		}
		p.prefetchNext(free, sent, drawn)
		if err := p.send(sending, free[sent], due); err != nil {
			return sent, err
		}
	}
	return sent, nil
}

// prefetchNext prefetches the memory that the next packets need.
func (p *publisher) prefetchNext(free []*sendSlot, sent, drawn int) {
	if next := sent + prefetchDistance/2; next < drawn {
		p.verifier.PrefetchSend(free[next].repo)
		prefetch.String(p.names.repos[free[next].repo])
	}
	if next := sent + 2*prefetchDistance; next < len(free) {
		prefetch.Object(free[next])
	}
}

// waitUntilDue waits until packet n is due or ctx ends, and returns the due time.
func (p *publisher) waitUntilDue(ctx context.Context, begin time.Duration, n int) time.Duration {
	now := p.clock.now()
	if p.rate > 0 {
		due := begin + time.Duration(float64(n)/p.rate*float64(time.Second))
		if p.rate*workload.SendInterval.Seconds() > 1 {
			due = due.Truncate(workload.SendInterval)
		}
		if !p.precise {
			sleep(ctx, due-now)
		} else if due > now && p.alarm.Set(due-now) == nil {
			_ = p.alarm.Wait() // fails only when the alarm is closed
		}
		return due
	}
	// A closed loop also waits for the workers. Otherwise their backlog would grow without limit.
	for p.maxUnsettled > 0 && p.verifier.Live().Open >= p.maxUnsettled && sleep(ctx, time.Millisecond) {
		now = p.clock.now()
	}
	return now
}

// loadNext loads the stream's next packet into a slot.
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
	// PublishAsync does not block here, because the client allows more packets in flight than the publisher ever sends.
	if err := p.sender.PublishAsync(ctx, &s.packet, s.onResult); err != nil {
		p.verifier.Reject(s.repo, s.index)
		return fmt.Errorf("publish: %w", err)
	}
	if s.resend == resendBefore {
		p.resends.enqueue(s)
	}
	return nil
}

// planResend decides whether and when a packet is resent; u is uniform in [0, 1). A resend before
// the receipt uses a second connection, so it is safe only if the previous packet has its receipt.
// Otherwise the resend could overtake that packet, and both copies would be refused as a gap.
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
		// With many packets of a repository in flight, an early resend is rarely safe. Resend after
		// the receipt instead, to keep the requested share.
		p.deferredResends--
		s.resend = resendAfter
	}
}

const maxDeferredResends = 16

// recordResults records a batch of results. Their slots and verifier records were last used about
// 20 ms ago and have left the cache, so the loop prefetches them in three steps.
func (p *publisher) recordResults(results []publishResult) {
	for i := range results {
		if next := i + 12; next < len(results) {
			prefetch.Object(results[next].slot)
		}
		if next := i + 8; next < len(results) {
			p.verifier.Prefetch(results[next].slot.repo)
		}
		if next := i + 4; next < len(results) {
			p.verifier.PrefetchAck(results[next].slot.repo, results[next].slot.index)
		}
		results[i].slot.recordResult(&results[i], 0)
	}
}

// recordFailure counts a packet as rejected only after an explicit refusal. After other errors it
// may be stored.
func (p *publisher) recordFailure(s *sendSlot, err error) {
	p.lastErr.Store(&err)
	switch client.ErrorCode(err) {
	case client.CodeUnknown, "":
		p.verifier.Unknown(s.repo, s.index)
	default:
		p.verifier.Reject(s.repo, s.index)
	}
}
