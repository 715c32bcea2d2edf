package lease

import "github.com/waystation/waystation/actors/repository"

// SettleOutcome is a worker's settlement of one packet.
type SettleOutcome uint8

// The outcomes, numbered as in the public API.
const (
	Done  SettleOutcome = 1
	Retry SettleOutcome = 2
	Dead  SettleOutcome = 3
	// Release returns a packet that the worker will not run. No attempt is counted.
	Release SettleOutcome = 4
)

// FailureDetail holds the details that a worker sends with a failure.
type FailureDetail struct {
	Text    []byte
	AfterMs uint64 // with Retry: the minimum delay before the next attempt
	// Uncharged makes a Retry not count as an attempt.
	Uncharged bool
	// Unstarted is true if the worker has started neither this packet nor the lease's later packets.
	Unstarted bool
}

// Extras holds the rarely used parts of a settlement.
type Extras struct {
	Cost                  *uint32 // the actual cost, or nil to keep the cost that the grant charged
	HoldGroup, HoldTenant bool    // used only with the outcome Retry
	Paid                  bool    // likewise

	// These fields are used only with the outcome Done. The batch sets the sequence and the result in Effects.
	Effects       repository.SettleResult
	WithFollowing bool // the packet is settled in one step with the following packet, or else returns to the lane with it
}

// Verdict is a Batch's response to one settlement.
type Verdict uint8

// The verdicts.
const (
	// Accepted means that the settlement waits for its Step. Its ticket is answered later, usually
	// by StepApplied or StepFailed.
	Accepted Verdict = iota
	// Repeated means that the same settlement is already durable.
	Repeated
	// Conflict means that the packet was already settled with a different outcome.
	Conflict
	// NotInLease means that the packet is not in the lease.
	NotInLease
	// LeaseEnded means that the lease ends before this packet, which returns to its lane.
	LeaseEnded
)

// SettleReply is the reply to one settlement's ticket.
type SettleReply[T any] struct {
	Ticket T
	Seq    repository.Seq
	// LeaseEnded is true if the settlement had no effect, because the lease ended before this packet. The
	// packet returns to its lane.
	LeaseEnded bool
}

type pendingTicket[T any] struct {
	ticket T
	at     int
}

// Settle records a worker's outcome for one packet. It keeps why and result until the lease ends.
// freed is the number of packets whose credit is released: this packet and, after a failure, the
// later ones that return to the lane.
func (b *Batch[T]) Settle(seq repository.Seq, o SettleOutcome, why FailureDetail, result []byte, ticket T) (v Verdict, freed int) {
	return b.SettleWith(seq, o, why, result, nil, false, ticket)
}

// SettleWith records a worker's settlement of one packet, with its extras. A repeated settlement does not replace the first extras.
// If ahead is true, the settlement need not wait for those of earlier packets.
func (b *Batch[T]) SettleWith(seq repository.Seq, o SettleOutcome, why FailureDetail, result []byte, extras *Extras, ahead bool, ticket T) (v Verdict, freed int) {
	at, ok := b.find(seq)
	switch {
	case !ok && b.inherited && at == 0 && o == Done:
		return Repeated, 0
	case !ok:
		return NotInLease, 0
	}
	if said := b.recordedOutcome(at); said != 0 {
		switch {
		case said != o:
			return Conflict, 0
		case b.isDurable(at):
			return Repeated, 0
		case ahead:
			b.allowAhead(at)
		}
		return b.addTicket(at, ticket), 0
	}
	late := at >= b.stopIndex
	if b.ended || late && (o != Done || !b.acceptsLate) {
		return LeaseEnded, 0
	}
	if extras != nil && at == len(b.items)-1 {
		extras.WithFollowing = false
	}
	freed, b.items[at].extras = b.freeCredit(at), extras
	if o == Done {
		if b.items[at].done, b.items[at].result = true, result; at+1 == b.stopIndex {
			freed += b.stopAt(b.stopIndex) // the following packet has failed already
		}
	} else {
		freed += b.failAt(at, o, why)
	}
	if ahead || late {
		b.allowAhead(at)
	}
	return b.addTicket(at, ticket), freed
}

// IsSettled reports whether the batch has received a settlement for the packet. The settlement need not be durable yet.
func (b *Batch[T]) IsSettled(seq repository.Seq) bool {
	at, ok := b.find(seq)
	return ok && b.recordedOutcome(at) != 0
}

// PendingNext returns the next packets of the settlements that are not durable yet.
func (b *Batch[T]) PendingNext() (list []repository.PublishPacket) {
	for at := b.durableEnd; at < len(b.items); at++ {
		if x := b.items[at].extras; x != nil && b.recordedOutcome(at) == Done {
			list = append(list, x.Effects.Next...)
		}
	}
	return list
}

// recordedOutcome returns the item's earlier settlement, or 0 if there is none that is still valid.
func (b *Batch[T]) recordedOutcome(at int) SettleOutcome {
	switch {
	case at == b.failIndex:
		return b.failOutcome
	case at < b.durableEnd, at < b.stopIndex && b.items[at].done, b.items[at].isDoneAhead():
		return Done
	}
	return 0
}

func (b *Batch[T]) isDurable(at int) bool {
	return at < b.durableEnd || b.items[at].durableAhead || b.ended && at == b.failIndex
}

func (b *Batch[T]) addTicket(at int, ticket T) Verdict {
	if b.ended {
		return LeaseEnded
	}
	if b.tickets == nil {
		b.tickets = make([]pendingTicket[T], 0, len(b.items))
	}
	b.tickets = append(b.tickets, pendingTicket[T]{ticket, at})
	return Accepted
}

// UnsettledBefore returns the first packet before seq that the worker has not settled, or 0.
func (b *Batch[T]) UnsettledBefore(seq repository.Seq) repository.Seq {
	for i := b.durableEnd; i < b.stopIndex && b.items[i].Seq < seq; i++ {
		if !b.items[i].done {
			return b.items[i].Seq
		}
	}
	return 0
}

// FailUndeliverable fails a packet that cannot be delivered, as if the worker had settled it with o. It does
// nothing if the lease ends before that packet.
func (b *Batch[T]) FailUndeliverable(at int, o SettleOutcome, why FailureDetail) (freed int) {
	if b.ended || at >= b.stopIndex || b.items[at].done {
		return 0
	}
	return b.failAt(at, o, why)
}

// ReleaseUndelivered returns the undelivered packets to the lane. The lease ends once the delivered ones are
// settled.
func (b *Batch[T]) ReleaseUndelivered() (freed int) {
	if b.ended || b.delivered >= b.stopIndex {
		return 0
	}
	if b.failIndex > b.delivered {
		b.failIndex = -1
	}
	return b.stopAt(b.delivered)
}

// ReleaseUnsettled gives the first unsettled packet and all later packets back to the lane, even if they were delivered. Call it when the
// worker reports that it will not process them. Pass true if the worker has started none of them.
func (b *Batch[T]) ReleaseUnsettled(unstarted bool) (freed int) {
	if b.ended {
		return 0
	}
	at := max(b.durableEnd, b.stepEnd)
	for at < b.stopIndex && b.items[at].done {
		at++
	}
	if at == b.stopIndex {
		return 0
	}
	for i := at; unstarted && i < b.stopIndex; i++ {
		b.items[i].mayHaveRun = false
	}
	if b.failIndex > at {
		b.failIndex = -1
	}
	return b.stopAt(at)
}

func (b *Batch[T]) failAt(at int, o SettleOutcome, why FailureDetail) (freed int) {
	b.failIndex, b.failOutcome, b.failDetail = at, o, why
	if why.Unstarted {
		b.setMayHaveRun(at, false)
	}
	return b.stopAt(at)
}

func (b *Batch[T]) stopAt(at int) (freed int) {
	b.stopIndex = min(b.stopIndex, at)
	b.stopBeforeJoined()
	for i := b.stopIndex; i < len(b.items); i++ {
		if freed += b.freeCredit(i); b.acceptsLate && b.items[i].done {
			b.allowAhead(i)
		}
	}
	return freed
}

// stopBeforeJoined ends the lease before the packets that cannot be done without the packet at stopIndex. If that packet has failed, the
// first of them is retried instead. It is then delivered alone, so the failing packet soon comes first, and uses up its own attempts.
func (b *Batch[T]) stopBeforeJoined() {
	first := b.stopIndex
	for first > b.durableEnd && b.stopIndex < len(b.items) && b.items[first-1].needsFollowing() {
		first--
	}
	if first == b.stopIndex {
		return
	}
	if b.failIndex == b.stopIndex && b.failOutcome != Release {
		b.items[first].extras = b.items[b.failIndex].extras
		b.failIndex, b.failOutcome, b.failDetail.Uncharged, b.failDetail.Unstarted = first, Retry, true, false
	} else {
		b.failIndex = -1
	}
	b.stopIndex = first
}

// TakeStranded removes the settlements that can no longer take effect, because the lease ends before
// their packets. It appends their answers to dst, and the answer to a failure that goes ahead.
func (b *Batch[T]) TakeStranded(dst []SettleReply[T]) []SettleReply[T] {
	kept, returnIsStored := b.tickets[:0], b.returnedFrom != 0 && b.failureAhead() == b.returnedFrom
	for _, w := range b.tickets {
		switch {
		case w.at == b.failIndex && returnIsStored:
			dst = append(dst, b.ticketAnswer(w, false))
		case w.at < b.stopIndex || w.at == b.failIndex && !b.items[w.at].done || b.items[w.at].isDoneAhead():
			kept = append(kept, w)
		default:
			dst = append(dst, b.ticketAnswer(w, true))
		}
	}
	b.tickets = kept
	return dst
}

func (b *Batch[T]) ticketAnswer(w pendingTicket[T], over bool) SettleReply[T] {
	return SettleReply[T]{Ticket: w.ticket, Seq: b.items[w.at].Seq, LeaseEnded: over}
}
