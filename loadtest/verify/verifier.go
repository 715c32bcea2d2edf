// Package verify checks the relay's promises against what publishers and workers observed: no
// acknowledged packet is lost, no packet gets two sequences or is delivered after its settlement,
// order holds, and no stale lease token is accepted.
//
// Start with verifier.go. The caller reports one event at a time and calls Totals at the end. The
// package has no goroutine, clock or IO; time is passed as a Tick. Events may be reported
// concurrently, and those of one repository are judged in order of arrival. A packet costs 16
// bytes, so minutes of load at hundreds of thousands of packets per second fit in memory beside the
// node.
package verify

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/internal/prefetch"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// Tick counts steps of 10 µs since the test began. It overflows after about 11 hours.
type Tick uint32

// TickLength is the duration of one Tick.
const TickLength = 10 * time.Microsecond

// TickOf converts a time since the test began to a Tick.
func TickOf(d time.Duration) Tick { return Tick(d / TickLength) }

// Since returns the time from earlier to t, or 0 if t is not later.
func (t Tick) Since(earlier Tick) time.Duration {
	if t <= earlier {
		return 0
	}
	return time.Duration(t-earlier) * TickLength
}

// Priorities is how many priorities a repository's packets may have.
const Priorities = wire.Priorities

// Verifier tracks every packet of a test.
type Verifier struct {
	repos []repoState
	live  liveCounters
}

// liveCounters are the counters behind Live.
type liveCounters struct {
	acked, settled, open, failed atomic.Int64
}

// Live holds the counts of a running test.
type Live struct {
	// Acked and Settled are numbers of distinct packets. Open is the number of packets that are acknowledged, but neither
	// settled nor known to be dead. Failed is the number of packets that were refused permanently or whose outcome is
	// unknown.
	Acked, Settled, Open, Failed int64
}

// New returns a Verifier for repositories 0 to repos-1.
func New(repos int) *Verifier {
	return &Verifier{repos: make([]repoState, repos)}
}

// lock locks and returns the state of a repository. The caller must unlock the state's mutex.
func (v *Verifier) lock(r int) *repoState {
	p := &v.repos[r]
	p.mu.Lock()
	return p
}

// Live returns the counters so far. It takes no lock.
func (v *Verifier) Live() Live {
	return Live{
		Acked:   v.live.acked.Load(),
		Settled: v.live.settled.Load(),
		Open:    v.live.open.Load(),
		Failed:  v.live.failed.Load(),
	}
}

// Send records that the next packet of repository r, due at the given time, is about to be sent. It
// returns the packet's index in the repository, from 0, and whether the previous packet, if any,
// has its receipt. The caller must send a repository's packets in index order.
func (v *Verifier) Send(r int, at Tick) (index uint32, frontAcked bool) {
	p := v.lock(r)
	index = uint32(len(p.records))
	frontAcked = !p.newestUnacked
	p.newestUnacked = true
	switch {
	case p.records == nil:
		p.records = p.first[:0]
	case len(p.records) == cap(p.records):
		p.records = slices.Grow(p.records, max(4, len(p.records))) // append alone would copy each record four times
	}
	p.records = append(p.records, packetRecord{sent: at})
	p.mu.Unlock()
	return index, frontAcked
}

// Prefetch prefetches the state of repository r.
func (v *Verifier) Prefetch(r int) { prefetch.Object(&v.repos[r]) }

// PrefetchSend prefetches the record of repository r's next packet. Call it some time after
// Prefetch, and only from the goroutine that calls Send.
func (v *Verifier) PrefetchSend(r int) {
	p := &v.repos[r]
	if n := len(p.records); n < cap(p.records) {
		prefetch.Object(&p.records[:n+1][n])
	}
}

// PrefetchAck prefetches a packet's record. Call it some time after Prefetch, and only from the
// goroutine that calls Send.
func (v *Verifier) PrefetchAck(r int, index uint32) { prefetch.Object(&v.repos[r].records[index]) }

// Ack records a receipt with its sequence. Call it for every receipt, including those of resends.
func (v *Verifier) Ack(r int, index uint32, number uint64, duplicate bool) {
	p := v.lock(r)
	defer p.mu.Unlock()
	v.live.add(p.ack(index, number, duplicate))
}

// Reject records that a packet was refused permanently and is not stored.
func (v *Verifier) Reject(r int, index uint32) { v.markOutcome(r, index, markRejected) }

// Unknown records that a packet's outcome is unknown.
func (v *Verifier) Unknown(r int, index uint32) { v.markOutcome(r, index, markUnknown) }

func (l *liveCounters) add(c Live) {
	if c.Acked != 0 {
		l.acked.Add(c.Acked)
	}
	if c.Settled != 0 {
		l.settled.Add(c.Settled)
	}
	if c.Open != 0 {
		l.open.Add(c.Open)
	}
}

func (v *Verifier) markOutcome(r int, index uint32, m recordWord) {
	p := v.lock(r)
	p.records[index].word |= m
	p.mu.Unlock()
	v.live.failed.Add(1)
}

// Delivery describes a packet that a worker received.
type Delivery struct {
	// Index is read from the packet's mark. Number (the sequence), Token and Priority come from the
	// relay.
	Index    uint32
	Number   uint64
	Token    uint64
	Priority uint8
	// At is when it reached the worker.
	At Tick
}

// DeliveryInfo is what the verifier knows about a delivery.
type DeliveryInfo struct {
	// First is set for a packet's first delivery; Took is then the time since it was due to be sent.
	First bool
	Took  time.Duration
	// OldToken is the repository's previous lease token if this delivery has a newer one, and
	// otherwise 0.
	OldToken uint64
}

// Deliver records that a worker received a packet with the content that was sent.
func (v *Verifier) Deliver(r int, d Delivery) DeliveryInfo {
	p := v.lock(r)
	defer p.mu.Unlock()
	return p.deliver(d)
}

// Corrupt records that a delivered or read packet of repository r was not sent there, or not with
// that content. The packet does not count as delivered.
func (v *Verifier) Corrupt(r int) {
	p := v.lock(r)
	p.details().corrupt++
	p.mu.Unlock()
}

// Settle records that a settlement with the outcome done was accepted.
func (v *Verifier) Settle(r int, number, token uint64, at Tick) {
	p := v.lock(r)
	defer p.mu.Unlock()
	v.live.add(p.settle(number, token, at))
}

// Confirm records that the relay reports a delivered packet as done, although no settlement was
// seen to be accepted. That happens when the answer is lost with its connection and the lease has
// ended before the settlement is resent. Confirm ignores a packet that was never delivered.
func (v *Verifier) Confirm(r int, index uint32, at Tick) {
	p := v.lock(r)
	defer p.mu.Unlock()
	if rec := &p.records[index]; rec.is(markDelivered) {
		v.live.add(rec.settle(at))
	}
}

// StaleAccepted records that the relay accepted a deliberate settlement with an old token.
func (v *Verifier) StaleAccepted(r int) {
	p := v.lock(r)
	p.details().stale++
	p.mu.Unlock()
}

// Dead records that the relay lists this sequence as a dead letter.
func (v *Verifier) Dead(r int, number uint64) {
	p := v.lock(r)
	defer p.mu.Unlock()
	v.live.add(p.dead(number))
}

// Found records that a packet was read back with this sequence and the content that was sent.
func (v *Verifier) Found(r int, index uint32, number uint64) {
	p := v.lock(r)
	defer p.mu.Unlock()
	if int(index) >= len(p.records) {
		p.details().corrupt++
		return
	}
	p.checkNumber(&p.records[index], number)
	p.records[index].word |= markFound
}
