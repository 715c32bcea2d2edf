package actors

import (
	"sync"
	"time"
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
