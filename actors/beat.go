package actors

import (
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/internal/alarm"
)

// beatClock makes the partitions of a node propose at the same moments, the beats, while packets
// flow steadily. A small entry costs many times more than its packets, in frames, fsyncs and
// wake-ups on the leader and the followers. Entries of one beat share these costs, and each holds
// more packets (ADR 0025).
//
// Beats follow the wall clock, because leaders on other nodes have the same followers. A jump of
// that clock is harmless. Beats are short, because they delay a sender that waits for each receipt.
type beatClock struct {
	period     time.Duration // 0: never linger
	wallOffset time.Duration // wall clock minus the relay's clock
	minPackets int           // partitions linger only if at least this many packets arrive per beat; it is never below steadyFlowPackets

	mu              sync.Mutex
	index           int64 // the current beat
	packets         int   // proposed in the current beat
	previousPackets int   // proposed in the previous beat
}

const (
	// noLingerPackets is the number of packets and commands from which an entry is proposed at
	// once.
	noLingerPackets = 64
	// steadyFlowPackets is the number of packets per beat below which lingering does not pay.
	steadyFlowPackets = 8
	// A partition without followers delays proposals to batch them if it gets at least noFollowerFlowPackets packets per beat. Its entries
	// are cheap, so batching helps only when the CPU is likely to be saturated.
	noFollowerFlowPackets = 48
	// beatGraceDivisor: during the first 1/n of a beat, a partition may still propose in that beat.
	beatGraceDivisor = 2
)

// recordEntry counts the packets of a proposed entry and returns its beat.
func (b *beatClock) recordEntry(now time.Duration, packets int) int64 {
	if b.period == 0 {
		return 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.advance(now)
	b.packets += packets
	return b.index
}

// nextProposal returns when a partition should propose, given the beat of its last entry. That is
// the next beat, or 0 for "now" if few packets flow or the partition can still join the current
// beat.
func (b *beatClock) nextProposal(now time.Duration, last int64) time.Duration {
	if b.period == 0 {
		return 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.advance(now)
	begun := now + b.wallOffset - time.Duration(b.index)*b.period
	if max(b.packets, b.previousPackets) < max(b.minPackets, steadyFlowPackets) || b.index != last && begun < b.period/beatGraceDivisor {
		return 0
	}
	return time.Duration(b.index+1)*b.period - b.wallOffset
}

// beatAfter rounds the given gap up to a whole number of beats, and returns the first multiple of that interval after
// t. Partitions that use the same gap therefore propose on the same beats.
func (b *beatClock) beatAfter(t, gap time.Duration) time.Duration {
	if b.period == 0 {
		return t
	}
	step := gap.Truncate(b.period) + b.period
	return (t + b.wallOffset).Truncate(step) + step - b.wallOffset
}

func (b *beatClock) advance(now time.Duration) {
	at := int64((now + b.wallOffset) / b.period)
	switch at {
	case b.index:
		return
	case b.index + 1:
		b.previousPackets = b.packets
	default:
		b.previousPackets = 0
	}
	b.index, b.packets = at, 0
}

// beatTimer wakes the partitions that linger until a beat. It uses an alarm of the operating
// system, because a Go timer is often late by a whole beat.
type beatTimer struct {
	relay *Relay
	alarm *alarm.Alarm

	mu        sync.Mutex
	ringsAt   time.Duration // 0: no partition lingers
	lingering []*Partition
}

func newBeatTimer(r *Relay) (*beatTimer, error) {
	a, err := alarm.New()
	if err != nil {
		return nil, err
	}
	return &beatTimer{relay: r, alarm: a}, nil
}

// wakeAt wakes p's loop at until, on the relay's clock, or earlier. A loop that was woken early
// checks the clock and lingers again.
func (m *beatTimer) wakeAt(p *Partition, until time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ringsAt == 0 || until < m.ringsAt {
		if m.alarm.Set(until-m.relay.now()) != nil {
			p.wakeLoop() // the alarm is closed: the relay is stopping
			return
		}
		m.ringsAt = until
	}
	if !slices.Contains(m.lingering, p) {
		m.lingering = append(m.lingering, p)
	}
}

// run wakes the lingering partitions at each alarm, until the alarm is closed.
func (m *beatTimer) run() {
	var woken []*Partition
	for m.alarm.Wait() == nil {
		m.mu.Lock()
		woken, m.lingering, m.ringsAt = m.lingering, woken[:0], 0
		m.mu.Unlock()
		for _, p := range woken {
			p.wakeLoop()
		}
	}
}
