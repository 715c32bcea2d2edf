package lease

import (
	"cmp"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// Outcome is what a worker says of one packet.
type Outcome uint8

// The outcomes, as the public API numbers them.
const (
	Done  Outcome = 1
	Retry Outcome = 2
	Dead  Outcome = 3
	// Release: the worker will not run it. It goes back, and is not charged.
	Release Outcome = 4
)

// Verdict is what a Batch makes of one settlement.
type Verdict uint8

// The verdicts.
const (
	// Taken: it waits for its step; the ticket is answered by Applied or Failed.
	Taken Verdict = iota
	// Repeated: it was settled so before, and that is durable.
	Repeated
	// Conflict: it was settled otherwise before.
	Conflict
	// Foreign: the lease does not hold such a packet.
	Foreign
	// Over: the packet goes back, because the lease ended before it.
	Over
)

// maxStepBytes bounds the results and the error text of one step, so that one
// settlement is not an entry of 32 MiB. One result may exceed it alone.
const maxStepBytes = 512 << 10

// Item is one packet under a lease.
type Item struct {
	repository.GrantedItem
	// HandedAt is when it was handed out, on the caller's clock.
	HandedAt time.Duration

	done        bool   // settled as done; through says whether durably so
	creditFreed bool   // its credit was given back
	result      []byte // a repository.Left, encoded
}

// Answer is what a ticket is answered with.
type Answer[T any] struct {
	Ticket T
	Seq    repository.Seq
	// Over: it did not take effect and the packet goes back, because the lease
	// ended before it.
	Over bool
}

type pendingTicket[T any] struct {
	ticket T
	at     int
}

// Step is one settlement to propose. Its slices are the batch's: they stay as
// they are until Applied or Failed.
type Step struct {
	// ID tells this step from the batch's others, for Current.
	ID      uint32
	Through repository.Seq // 0: nothing new is done
	Kind    repository.SettleKind
	Failed  repository.Seq
	Error   []byte
	AfterMs uint64 // with SettleRetry: the least delay that the worker asks for
	// Uncharged, with SettleRetry: the attempt does not count.
	Uncharged bool
	Results   []repository.SettleResult
}

// Why is what a worker says with a failure.
type Why struct {
	Text    []byte
	AfterMs uint64 // with Retry: the least delay before the next attempt
	// Uncharged, with Retry: the attempt does not count.
	Uncharged bool
}

// Batch is one lease's packets in order. T is the caller's ticket for one
// settlement. The zero value holds nothing; use Reset.
type Batch[T any] struct {
	items              []Item
	delivered          int // items before it were handed out
	durableEnd         int // items before it are settled, durably
	stopIndex          int // items from it on are not handed out, and go back
	failIndex          int // the item that failed; -1: none. Then it is stop, too
	failOutcome        Outcome
	failDetail         Why
	stepID             uint32
	stepInFlight       bool // a step is under way
	stepEnd            int  // items before it are done with that step
	stepReportsFailure bool // that step reports the failure
	ended              bool // the lease ended
	suspended          bool // nobody leads: nothing is handed out
	inherited          bool // of a lease whose first packets were settled before Reset
	tickets            []pendingTicket[T]
	results            []repository.SettleResult
}

// Reset makes b the batch of a new lease. It copies items.
func (b *Batch[T]) Reset(items []repository.GrantedItem) {
	*b = Batch[T]{items: make([]Item, len(items)), stopIndex: len(items), failIndex: -1}
	for i := range items {
		b.items[i].GrantedItem = items[i]
	}
}

// Inherit says that the batch is what is left of a lease: what it does not hold
// below its first packet was settled under it.
func (b *Batch[T]) Inherit() { b.inherited = true }

// Len is the number of packets in the lease.
func (b *Batch[T]) Len() int { return len(b.items) }

// Over says whether the lease ended.
func (b *Batch[T]) Over() bool { return b.ended }

// Hand marks the next packet handed out at now and returns it. The item is valid
// until Reset; the caller must not change it.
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

// Untouched says whether no packet was handed out yet.
func (b *Batch[T]) Untouched() bool { return b.delivered == 0 }

// Pending is the number of packets that Hand has still to give.
func (b *Batch[T]) Pending() (n int) {
	for i := b.delivered; i < b.stopIndex && b.canDeliver(); i++ {
		if !b.items[i].done {
			n++
		}
	}
	return n
}

// Done is how many packets are durably settled as done, from the first on, and when the
// first one was handed out; 0: not by this batch.
func (b *Batch[T]) Done() (n int, since time.Duration) {
	if b.durableEnd == 0 {
		return 0, 0
	}
	return b.durableEnd, b.items[0].HandedAt
}

// Held is the number of packets that are not settled.
func (b *Batch[T]) Held() (n int) {
	for i := b.durableEnd; i < len(b.items); i++ {
		if !b.items[i].creditFreed {
			n++
		}
	}
	return n
}

// Rewind hands every packet out again that its worker has not settled: it came
// back and may not have got them. All of them count as held again; held is how many.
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

// Ref is where a packet of the lease lies; ok is false if it holds no such packet.
func (b *Batch[T]) Ref(seq repository.Seq) (ref repository.Ref, ok bool) {
	at, ok := b.find(seq)
	if !ok {
		return ref, false
	}
	return b.items[at].Ref, true
}

// Settle takes a worker's outcome of one packet. It keeps why and result until
// the lease is over. freed is the number of packets whose credit is free now:
// the packet itself, and with a failure those that go back.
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

// UnsettledBefore is the first packet before seq that the worker has still to settle; 0 if there is none.
func (b *Batch[T]) UnsettledBefore(seq repository.Seq) repository.Seq {
	for i := b.durableEnd; i < b.stopIndex && b.items[i].Seq < seq; i++ {
		if !b.items[i].done {
			return b.items[i].Seq
		}
	}
	return 0
}

// recordedOutcome is what was settled of the item before; 0: nothing that still counts.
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

// Lose gives up a packet that cannot be handed out: it fails as if the worker
// had said so. Nothing happens if the lease ends before it.
func (b *Batch[T]) Lose(at int, o Outcome, text []byte) (freed int) {
	if b.ended || at >= b.stopIndex || b.items[at].done {
		return 0
	}
	return b.failAt(at, o, Why{Text: text})
}

// Release lets everything that was not handed out go back, once what was is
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

// GiveUp lets everything go back from the first packet on that is not settled,
// handed out or not: the worker says that it will not run it.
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

// Stranded appends the tickets of settlements that cannot take effect any more,
// because the lease ends before their packets, and forgets them.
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

// Next returns the next step, if there is one and none is under way.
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

// donePrefix is how far the next step may settle, within the step's bytes.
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

// Flying says whether a step is under way.
func (b *Batch[T]) Flying() bool { return b.stepInFlight }

// Current says whether the step with this ID is still under way. If it is not, it
// was given up by End or Suspend, and its tickets were answered.
func (b *Batch[T]) Current(id uint32) bool { return b.stepInFlight && b.stepID == id }

// Ends says whether the step under way ends the lease with every packet done.
func (b *Batch[T]) Ends() bool { return b.stepInFlight && b.stepEnd == len(b.items) }

// Applied reports that the step under way took effect, and whether that ended
// the lease. It appends the answers to the tickets that this decides, and
// returns the items that were settled now, a failed one with them.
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

// Suspend is for a partition that is led no more: the step under way fails, and
// what is held counts as in End. Nothing is handed out until Resume.
func (b *Batch[T]) Suspend(dst []Answer[T]) (answers []Answer[T], held, unseen int) {
	dst = b.Failed(dst)
	held, unseen = b.freeAllCredit()
	b.suspended = true
	return dst, held, unseen
}

// Resume is for a partition that is led again, with the lease still open: first
// is its first unsettled packet. It returns how many are held again; what was
// not handed out will be.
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

// Failed reports that the step under way did not, or perhaps did not, take
// effect. Every settlement that is not durable is forgotten and its ticket
// returned, so that the worker may send it again.
func (b *Batch[T]) Failed(dst []Answer[T]) []Answer[T] {
	b.stepInFlight, b.stepReportsFailure = false, false
	for i := b.durableEnd; i < len(b.items); i++ {
		b.items[i].done, b.items[i].result = false, nil
	}
	// What the worker has may be settled again; what it has not stays away, since
	// its credit is given back.
	b.failIndex, b.failDetail, b.stopIndex = -1, Why{}, max(b.stopIndex, b.delivered)
	for _, w := range b.tickets {
		dst = append(dst, b.ticketAnswer(w, false))
	}
	b.tickets = b.tickets[:0]
	return dst
}

// End ends the lease: it ran out, or another holds the lane. It appends the
// tickets that are still open, and returns how many packets' credit was still
// held: unseen of packets that were never handed out, held of those that the
// worker has.
func (b *Batch[T]) End(dst []Answer[T]) (answers []Answer[T], held, unseen int) {
	b.ended, b.stepInFlight = true, false
	held, unseen = b.freeAllCredit()
	for _, w := range b.tickets {
		dst = append(dst, b.ticketAnswer(w, true))
	}
	b.tickets = b.tickets[:0]
	return dst, held, unseen
}
