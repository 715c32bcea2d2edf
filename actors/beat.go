package actors

import (
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/internal/alarm"
)

// beatClock has the partitions of a node propose at the same moments while there is a
// steady flow. A small entry costs many times what its packets do: frames, syncs
// and wake-ups, here and on the followers. Entries of one moment share these, and
// hold more packets each.
//
// The beats are those of the wall clock, because leaders on other nodes have the
// same followers. It decides nothing else: a jump of it is harmless. Beats are
// short, because who waits for each receipt before the next packet pays for them.
type beatClock struct {
	period     time.Duration // 0: never wait
	wallOffset time.Duration // of the relay's clock to the wall's

	mu              sync.Mutex
	index           int64 // the beat at hand
	packets         int   // packets proposed in it
	previousPackets int   // and in the one before
}

const (
	// noLingerPackets make an entry worth its round at once.
	noLingerPackets = 64
	// steadyFlowPackets make it worth the partitions' while to wait for each other; fewer
	// a beat do not.
	steadyFlowPackets = 8
	// beatGraceDivisor is the part of a beat, one in so many, in which it is not missed yet.
	beatGraceDivisor = 2
)

// recordEntry counts an entry's packets, and returns the beat that it belongs to.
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

// nextProposal returns when a partition is to propose whose last entry was of the beat
// last: with the next beat, or at once, which is 0, if too little is going on or
// the beat at hand has only begun.
func (b *beatClock) nextProposal(now time.Duration, last int64) time.Duration {
	if b.period == 0 {
		return 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.advance(now)
	begun := now + b.wallOffset - time.Duration(b.index)*b.period
	if max(b.packets, b.previousPackets) < steadyFlowPackets || b.index != last && begun < b.period/beatGraceDivisor {
		return 0
	}
	return time.Duration(b.index+1)*b.period - b.wallOffset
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

// beatTimer wakes the partitions that rest until a beat. A beat is a millisecond or
// few, and a timer of Go's late by as much.
type beatTimer struct {
	relay *Relay
	alarm *alarm.Alarm

	mu        sync.Mutex
	ringsAt   time.Duration // when the alarm rings; 0: nobody rests
	lingering []*Partition
}

func newBeatTimer(r *Relay) (*beatTimer, error) {
	a, err := alarm.New()
	if err != nil {
		return nil, err
	}
	return &beatTimer{relay: r, alarm: a}, nil
}

// wakeAt has p's loop woken at until, a time of the relay's, or before: it looks at the
// clock itself, and rests again if that was for another one's sake.
func (m *beatTimer) wakeAt(p *Partition, until time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ringsAt == 0 || until < m.ringsAt {
		if m.alarm.Set(until-m.relay.now()) != nil {
			p.wakeLoop() // it is closed, and the loop about to be told to end
			return
		}
		m.ringsAt = until
	}
	if !slices.Contains(m.lingering, p) {
		m.lingering = append(m.lingering, p)
	}
}

// run wakes who rests until the alarm is closed.
func (m *beatTimer) run() {
	defer m.relay.loops.Done()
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
