package actors

import (
	"slices"
	"time"

	"github.com/waystation/waystation/internal/distance"
	"github.com/waystation/waystation/internal/fifo"
)

const (
	// maxEntriesInFlight limits a partition's entries in flight. It exceeds entriesPerRoundTrip, because a commit
	// needs time for fsyncs in addition to the round trip.
	maxEntriesInFlight  = 16
	entriesPerRoundTrip = 12
	// nearEntries is how many entry buffers a partition needs on a local network: one is answered while the next is in flight.
	nearEntries = 2
	// roundTripRefresh is how long a partition caches the result of Config.QuorumRoundTrip.
	roundTripRefresh = 500 * time.Millisecond
)

// pipeline holds a partition's entries in flight, oldest first.
//
// On a local network only one entry is in flight, because CPU and disk dominate the commit time, and more entries would
// only be smaller. If the majority is far away, this rule would make a packet wait half a round trip for the previous
// entry. So such a partition proposes on every beat instead (ADR 0053).
type pipeline struct {
	entries    fifo.Queue[*entry]
	spare      []*entry
	roundTrip  time.Duration
	refreshAt  time.Duration
	proposedAt time.Duration // the time at which the newest entry was proposed
}

func (q *pipeline) isFar() bool { return distance.Far(q.roundTrip) }

// oldestIsReported reports whether the oldest entry can be finished. Entries are finished in order, although
// the Proposer may report a dropped entry before the earlier ones.
func (q *pipeline) oldestIsReported() bool { return q.entries.Len() > 0 && q.entries.Peek(0).reported }

// emptyEntry returns an entry to fill. The entry stays in the spare list until addInFlight is called.
func (p *Partition) emptyEntry() *entry {
	q := &p.loop.pipeline
	if len(q.spare) == 0 {
		e := &entry{partition: p}
		e.onDone = e.proposalDone // once, so that a proposal does not allocate it
		q.spare = append(q.spare, e)
	}
	return q.spare[len(q.spare)-1]
}

// addInFlight moves e from the spare list to the entries in flight. e must be the result of emptyEntry.
func (p *Partition) addInFlight(e *entry) {
	q := &p.loop.pipeline
	q.spare = slices.Delete(q.spare, len(q.spare)-1, len(q.spare))
	q.entries.Push(e)
	q.proposedAt = e.times.proposed
	p.relay.bytesInFlight.Add(int64(len(*e.data)))
	if measure := p.relay.cfg.QuorumRoundTrip; measure != nil && q.proposedAt >= q.refreshAt {
		q.roundTrip, q.refreshAt = measure(p.group), q.proposedAt+roundTripRefresh
	}
}

func (p *Partition) removeOldest() *entry {
	e := p.loop.pipeline.entries.Pop()
	p.relay.bytesInFlight.Add(-int64(len(*e.data)))
	return e
}

// recycle keeps an answered entry for reuse. If most replicas are close on the network, the partition keeps at most nearEntries spare entries.
func (q *pipeline) recycle(e *entry) {
	e.reset()
	if q.isFar() || len(q.spare) < nearEntries {
		q.spare = append(q.spare, e)
	}
}

// mayPropose reports whether the next entry may be proposed now. If only the minimum interval between entries prevents that, mayPropose
// sets a timer. Otherwise the next finished entry wakes the loop.
func (p *Partition) mayPropose() bool {
	q, r := &p.loop.pipeline, p.relay
	switch n := q.entries.Len(); {
	case n == 0:
		return true
	case !q.isFar() || n >= maxEntriesInFlight || r.bytesInFlight.Load() >= int64(r.cfg.IntakeBytes/2):
		return false
	case q.entries.Peek(n - 1).erases:
		return false // wait for the erase, so that the erased bytes can be kept out of later entries
	case q.entries.Peek(0).term != p.term.Load():
		return false // answer all entries of the earlier term before proposing in the new term
	}
	next := r.farBeat.beatAfter(q.proposedAt, q.roundTrip/entriesPerRoundTrip)
	if r.now() >= next {
		return true
	}
	r.beatTimer.wakeAt(p, next)
	return false
}
