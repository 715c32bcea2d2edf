package lease

import (
	"cmp"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// Outcome is a worker's settlement of one packet.
type Outcome uint8

// The outcomes, numbered as in the public API.
const (
	Done  Outcome = 1
	Retry Outcome = 2
	Dead  Outcome = 3
	// Release returns a packet that the worker will not run. No attempt is counted.
	Release Outcome = 4
)

// Verdict is a Batch's response to one settlement.
type Verdict uint8

// The verdicts.
const (
	// Taken means that the settlement waits for its Step. Its ticket is answered later, usually by
	// Applied or Failed.
	Taken Verdict = iota
	// Repeated means that the same settlement is already durable.
	Repeated
	// Conflict means that the packet was already settled with a different outcome.
	Conflict
	// Foreign means that the packet is not in the lease.
	Foreign
	// Over means that the lease ends before this packet, which returns to its lane.
	Over
)

// maxStepBytes limits the results in one step, so that a settlement does not become an entry of 32
// MiB. A single result may exceed it.
const maxStepBytes = 512 << 10

// Item is one packet under a lease.
type Item struct {
	repository.GrantedItem
	// HandedAt is when the packet was delivered, on the caller's clock.
	HandedAt time.Duration

	done        bool // settled as done; Batch.durableEnd says whether that is durable
	creditFreed bool
	result      []byte // an encoded repository.Left
}

// Answer is the reply to one settlement's ticket.
type Answer[T any] struct {
	Ticket T
	Seq    repository.Seq
	// Over is true if the settlement had no effect, because the lease ended before this packet. The
	// packet returns to its lane.
	Over bool
}

type pendingTicket[T any] struct {
	ticket T
	at     int
}

// Step is one settle command to propose. Its slices belong to the batch, and are valid until
// Applied or Failed.
type Step struct {
	// ID identifies the step within its batch, for Current.
	ID      uint32
	Through repository.Seq // 0: no further packet is done
	Kind    repository.SettleKind
	Failed  repository.Seq
	Error   []byte
	AfterMs uint64 // with SettleRetry: the minimum delay that the worker requests
	// Uncharged makes a SettleRetry not count as an attempt.
	Uncharged bool
	Results   []repository.SettleResult
}

// Why holds the details that a worker sends with a failure.
type Why struct {
	Text    []byte
	AfterMs uint64 // with Retry: the minimum delay before the next attempt
	// Uncharged makes a Retry not count as an attempt.
	Uncharged bool
}

// Batch tracks the packets of one lease, in order. A worker settles them in any order, but Apply
// accepts only a done prefix and at most one failure. So the Batch holds settlements back until
// they extend that prefix.
//
// This file covers the batch's delivery and its end, batch_settle.go the worker's settlements, and
// batch_step.go the commands to propose.
//
// T is the caller's ticket for one settlement. Call Reset before use.
type Batch[T any] struct {
	items              []Item
	delivered          int // items before this index were delivered
	durableEnd         int // items before this index are durably settled
	stopIndex          int // items from this index on are not delivered any more, and return to the lane
	failIndex          int // the failed item, which is also at stopIndex; -1: none
	failOutcome        Outcome
	failDetail         Why
	stepID             uint32
	stepInFlight       bool
	stepEnd            int // items before this index are done once the step in flight is applied
	stepReportsFailure bool
	ended              bool
	suspended          bool // this node does not lead the partition, so nothing is delivered
	inherited          bool // earlier packets of the lease may have been settled before Reset
	tickets            []pendingTicket[T]
	results            []repository.SettleResult
}

// Reset initialises b for a new lease. It copies items.
func (b *Batch[T]) Reset(items []repository.GrantedItem) {
	*b = Batch[T]{items: make([]Item, len(items)), stopIndex: len(items), failIndex: -1}
	for i := range items {
		b.items[i].GrantedItem = items[i]
	}
}

// Inherit marks the batch as the unsettled remainder of an existing lease. Packets below its first
// one then count as done.
func (b *Batch[T]) Inherit() { b.inherited = true }

// Len returns the number of packets in the lease.
func (b *Batch[T]) Len() int { return len(b.items) }

// Over reports whether the lease has ended.
func (b *Batch[T]) Over() bool { return b.ended }

// Hand returns the next packet to deliver, with its index, and marks it as delivered at now. The
// item is read-only and valid until Reset.
func (b *Batch[T]) Hand(now time.Duration) (it *Item, at int, ok bool) {
	for b.delivered < b.stopIndex && b.canDeliver() {
		at, it = b.delivered, &b.items[b.delivered]
		b.delivered++
		if !it.done {
			it.HandedAt = now
			return it, at, true
		}
	}
	return nil, 0, false
}

func (b *Batch[T]) canDeliver() bool { return !b.ended && !b.suspended }

// Untouched reports whether no packet was delivered yet.
func (b *Batch[T]) Untouched() bool { return b.delivered == 0 }

// Pending returns the number of packets that Hand has still to return.
func (b *Batch[T]) Pending() (n int) {
	for i := b.delivered; i < b.stopIndex && b.canDeliver(); i++ {
		if !b.items[i].done {
			n++
		}
	}
	return n
}

// Done returns the length of the durably done prefix, and when its first packet was delivered.
// since is 0 if this batch did not deliver it.
func (b *Batch[T]) Done() (n int, since time.Duration) {
	if b.durableEnd == 0 {
		return 0, 0
	}
	return b.durableEnd, b.items[0].HandedAt
}

// Held returns the number of packets that still use the worker's credit.
func (b *Batch[T]) Held() (n int) {
	for i := b.durableEnd; i < len(b.items); i++ {
		if !b.items[i].creditFreed {
			n++
		}
	}
	return n
}

// Rewind makes Hand return all unsettled packets again, for a worker that has reconnected and may
// have missed them. They use credit again; held is their number.
func (b *Batch[T]) Rewind() (held int) {
	b.delivered = b.durableEnd
	for i := b.durableEnd; i < b.stopIndex && b.canDeliver(); i++ {
		if !b.items[i].done {
			b.items[i].creditFreed = false
			held++
		}
	}
	return held
}

// Ref returns the location of a packet's payload; ok is false if the packet is not in the lease.
func (b *Batch[T]) Ref(seq repository.Seq) (ref repository.Ref, ok bool) {
	at, ok := b.find(seq)
	if !ok {
		return ref, false
	}
	return b.items[at].Ref, true
}

// Settle records a worker's outcome for one packet. It keeps why and result until the lease ends.
// freed is the number of packets whose credit is released: this packet and, after a failure, the
// later ones that return to the lane.
func (b *Batch[T]) Settle(seq repository.Seq, o Outcome, why Why, result []byte, ticket T) (v Verdict, freed int) {
	at, ok := b.find(seq)
	switch {
	case !ok && b.inherited && at == 0 && o == Done:
		return Repeated, 0
	case !ok:
		return Foreign, 0
	}
	if said := b.recordedOutcome(at); said != 0 {
		switch {
		case said != o:
			return Conflict, 0
		case b.isDurable(at):
			return Repeated, 0
		}
		return b.addTicket(at, ticket), 0
	}
	if b.ended || at >= b.stopIndex {
		return Over, 0
	}
	freed = b.freeCredit(at)
	if o == Done {
		b.items[at].done, b.items[at].result = true, result
	} else {
		freed += b.failAt(at, o, why)
	}
	return b.addTicket(at, ticket), freed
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

// recordedOutcome returns the item's earlier settlement, or 0 if there is none that is still valid.
func (b *Batch[T]) recordedOutcome(at int) Outcome {
	switch {
	case at == b.failIndex:
		return b.failOutcome
	case at < b.durableEnd, at < b.stopIndex && b.items[at].done:
		return Done
	}
	return 0
}

func (b *Batch[T]) isDurable(at int) bool { return at < b.durableEnd || b.ended && at == b.failIndex }

func (b *Batch[T]) addTicket(at int, ticket T) Verdict {
	if b.ended {
		return Over
	}
	b.tickets = append(b.tickets, pendingTicket[T]{ticket, at})
	return Taken
}

func (b *Batch[T]) freeCredit(at int) int {
	if b.items[at].creditFreed {
		return 0
	}
	b.items[at].creditFreed = true
	return 1
}

func (b *Batch[T]) freeAllCredit() (held, unseen int) {
	for i := range b.items {
		switch {
		case b.freeCredit(i) == 0:
		case i < b.delivered:
			held++
		default:
			unseen++
		}
	}
	return held, unseen
}

func (b *Batch[T]) find(seq repository.Seq) (at int, ok bool) {
	return slices.BinarySearchFunc(b.items, seq, func(it Item, s repository.Seq) int {
		return cmp.Compare(it.Seq, s)
	})
}

func (b *Batch[T]) failAt(at int, o Outcome, why Why) (freed int) {
	b.failIndex, b.failOutcome, b.failDetail = at, o, why
	return b.stopAt(at)
}

func (b *Batch[T]) stopAt(at int) (freed int) {
	b.stopIndex = min(b.stopIndex, at)
	for i := b.stopIndex; i < len(b.items); i++ {
		freed += b.freeCredit(i)
	}
	return freed
}

// Lose fails a packet that cannot be delivered, as if the worker had settled it with o. It does
// nothing if the lease ends before that packet.
func (b *Batch[T]) Lose(at int, o Outcome, text []byte) (freed int) {
	if b.ended || at >= b.stopIndex || b.items[at].done {
		return 0
	}
	return b.failAt(at, o, Why{Text: text})
}

// Release returns the undelivered packets to the lane. The lease ends once the delivered ones are
// settled.
func (b *Batch[T]) Release() (freed int) {
	if b.ended || b.delivered >= b.stopIndex {
		return 0
	}
	if b.failIndex > b.delivered {
		b.failIndex = -1
	}
	return b.stopAt(b.delivered)
}

// GiveUp returns all packets from the first unsettled one on to the lane, delivered or not. Call it
// when the worker says that it will not run them.
func (b *Batch[T]) GiveUp() (freed int) {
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
	if b.failIndex > at {
		b.failIndex = -1
	}
	return b.stopAt(at)
}

// Stranded removes the settlements that can no longer take effect, because the lease ends before
// their packets. It appends their answers to dst.
func (b *Batch[T]) Stranded(dst []Answer[T]) []Answer[T] {
	kept := b.tickets[:0]
	for _, w := range b.tickets {
		if w.at < b.stopIndex || w.at == b.failIndex {
			kept = append(kept, w)
			continue
		}
		dst = append(dst, b.ticketAnswer(w, true))
	}
	b.tickets = kept
	return dst
}

func (b *Batch[T]) ticketAnswer(w pendingTicket[T], over bool) Answer[T] {
	return Answer[T]{Ticket: w.ticket, Seq: b.items[w.at].Seq, Over: over}
}

// Next returns the next step to propose. ok is false if there is none, or if a step is in flight.
func (b *Batch[T]) Next() (s Step, ok bool) {
	if b.stepInFlight || b.ended {
		return Step{}, false
	}
	to := b.donePrefix()
	ends := to == b.stopIndex && b.stopIndex < len(b.items)
	if to == b.durableEnd && !ends {
		return Step{}, false
	}
	if to > b.durableEnd {
		s.Through = b.items[to-1].Seq
	}
	b.results = b.results[:0]
	for i := b.durableEnd; i < to; i++ {
		if len(b.items[i].result) > 0 {
			b.results = append(b.results, repository.SettleResult{Seq: b.items[i].Seq, Result: b.items[i].result})
		}
	}
	s.Results = b.results
	b.stepID++
	s.ID = b.stepID
	b.stepEnd, b.stepInFlight, b.stepReportsFailure = to, true, ends && b.failIndex >= 0
	switch {
	case !ends:
		s.Kind = repository.SettleDone
	case b.failIndex < 0, b.failOutcome == Release:
		s.Kind = repository.SettleRelease
	default:
		s.Kind, s.Failed, s.Error, s.AfterMs = repository.SettleRetry, b.items[b.failIndex].Seq, b.failDetail.Text, b.failDetail.AfterMs
		s.Uncharged = b.failDetail.Uncharged
		if b.failOutcome == Dead {
			s.Kind, s.AfterMs, s.Uncharged = repository.SettleDead, 0, false
		}
	}
	return s, true
}

// donePrefix returns the end of the done items that the next step can settle within maxStepBytes.
func (b *Batch[T]) donePrefix() (to int) {
	size := 0
	for to = b.durableEnd; to < b.stopIndex && b.items[to].done; to++ {
		size += len(b.items[to].result)
		if size > maxStepBytes && to > b.durableEnd {
			break
		}
	}
	return to
}

// Flying reports whether a step is in flight.
func (b *Batch[T]) Flying() bool { return b.stepInFlight }

// Current reports whether the step with this ID is still in flight. If End or Suspend has cancelled
// it, its tickets are already answered.
func (b *Batch[T]) Current(id uint32) bool { return b.stepInFlight && b.stepID == id }

// Ends reports whether the step in flight ends the lease with every packet done.
func (b *Batch[T]) Ends() bool { return b.stepInFlight && b.stepEnd == len(b.items) }

// Applied records that the step in flight took effect; ended says whether it ended the lease. It
// appends the answers that are now decided to dst, and returns the newly settled items, including a
// failed one.
func (b *Batch[T]) Applied(ended bool, dst []Answer[T]) (answers []Answer[T], settled []Item) {
	from, last := b.durableEnd, b.stepEnd
	settledTo := last
	if b.stepReportsFailure {
		last++
	}
	if b.failOutcome != Release {
		settledTo = last
	}
	b.durableEnd, b.stepInFlight, b.ended = b.stepEnd, false, ended
	kept := b.tickets[:0]
	for _, w := range b.tickets {
		switch {
		case w.at < last:
			dst = append(dst, b.ticketAnswer(w, false))
		case b.ended:
			dst = append(dst, b.ticketAnswer(w, true))
		default:
			kept = append(kept, w)
		}
	}
	b.tickets = kept
	return dst, b.items[from:settledTo]
}

// Suspend is called when this node stops leading the partition. It fails the step in flight and
// releases all credit; held and unseen are as for End. Nothing is delivered until Resume.
func (b *Batch[T]) Suspend(dst []Answer[T]) (answers []Answer[T], held, unseen int) {
	dst = b.Failed(dst)
	held, unseen = b.freeAllCredit()
	b.suspended = true
	return dst, held, unseen
}

// Resume is called when this node leads the partition again and the lease is still open. first is
// the lease's first unsettled packet. Resume returns how many packets use credit again. Hand then
// continues with the undelivered ones.
func (b *Batch[T]) Resume(first repository.Seq) (held int) {
	b.suspended = false
	b.durableEnd, _ = b.find(first)
	b.delivered, b.stopIndex = max(b.delivered, b.durableEnd), len(b.items)
	for i := b.durableEnd; i < len(b.items); i++ {
		b.items[i].creditFreed = false
		held++
	}
	return held
}

// Failed records that the step in flight did not take effect, or that its outcome is unknown. It
// forgets all settlements that are not durable and appends their tickets to dst, so that the worker
// can send them again.
func (b *Batch[T]) Failed(dst []Answer[T]) []Answer[T] {
	b.stepInFlight, b.stepReportsFailure = false, false
	for i := b.durableEnd; i < len(b.items); i++ {
		b.items[i].done, b.items[i].result = false, nil
	}
	// Delivered packets may be settled again. Undelivered packets after stopIndex stay excluded,
	// because their credit was released.
	b.failIndex, b.failDetail, b.stopIndex = -1, Why{}, max(b.stopIndex, b.delivered)
	for _, w := range b.tickets {
		dst = append(dst, b.ticketAnswer(w, false))
	}
	b.tickets = b.tickets[:0]
	return dst
}

// End is called when the lease has expired or the lane has another lease. It appends the answers to
// all open tickets to dst. It returns how many packets still used credit: held counts the delivered
// ones, unseen the undelivered ones.
func (b *Batch[T]) End(dst []Answer[T]) (answers []Answer[T], held, unseen int) {
	b.ended, b.stepInFlight = true, false
	held, unseen = b.freeAllCredit()
	for _, w := range b.tickets {
		dst = append(dst, b.ticketAnswer(w, true))
	}
	b.tickets = b.tickets[:0]
	return dst, held, unseen
}
