package lease

import (
	"cmp"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// LeasedPacket is one packet under a lease.
type LeasedPacket struct {
	repository.GrantedPacket
	// DeliveredAt is when the packet was delivered, on the caller's clock.
	DeliveredAt time.Duration
	// Extra is true if the packet was granted without credit.
	Extra bool

	done         bool // settled as done; Batch.durableEnd and durableAhead say whether that is durable
	mayGoAhead   bool // its settlement need not wait for those of earlier packets
	durableAhead bool // durably done before earlier packets
	creditFreed  bool
	mayHaveRun   bool    // true if the packet was delivered and its worker has not reported it as unstarted
	result       []byte  // an encoded repository.WorkerResult
	extras       *Extras // the optional parts of the packet's settlement; usually nil
}

// Batch tracks the packets of one lease, in order. A worker settles them in any order. A step settles the consecutive successes from the
// first unsettled packet on, and at most one failure. The Batch holds the other settlements back, unless they may go ahead (batch_ahead.go).
//
// This file handles the delivery and the end of a batch. batch_settle.go handles the worker's settlements,
// batch_step.go builds the commands to propose, and batch_grow.go adds later packets.
//
// T is the caller's ticket for one settlement. Call Reset before use.
type Batch[T any] struct {
	items              []LeasedPacket
	delivered          int // items before this index were delivered
	durableEnd         int // items before this index are durably settled
	stopIndex          int // items from this index on are not delivered any more, and return to the lane
	failIndex          int // the failed item, which is also at stopIndex; -1: none
	failOutcome        SettleOutcome
	failDetail         FailureDetail
	stepID             uint32
	stepInFlight       bool
	stepEnd            int // items before this index are done once the step in flight is applied
	stepReportsFailure bool
	stepAhead          []repository.Seq // the packets that the step in flight settles ahead
	stepReturnsFrom    repository.Seq   // the value of returnedFrom that the step in flight stores, or 0
	returnedFrom       repository.Seq   // the state says that the worker has given up the packets from here on; 0: none
	stepHasFailed      bool
	aheadEnd           int // no item from this index on may go ahead
	hasDurableAhead    bool
	acceptsLate        bool // see AcceptLate
	ended              bool
	suspended          bool // this node does not lead the partition, so nothing is delivered
	inherited          bool // earlier packets of the lease may have been settled before Reset
	tickets            []pendingTicket[T]
	results            []repository.SettleResult
}

// Reset initialises b for a new lease. It copies items.
func (b *Batch[T]) Reset(items []repository.GrantedPacket) {
	*b = Batch[T]{items: make([]LeasedPacket, len(items)), stopIndex: len(items), failIndex: -1}
	for i := range items {
		b.items[i].GrantedPacket = items[i]
	}
}

// MarkExtra marks the first n packets as granted without credit. The others keep the lease's credit
// in use until it is nearly settled. Call it right after Reset.
func (b *Batch[T]) MarkExtra(n int) {
	for i := range b.items[:n] {
		b.items[i].Extra, b.items[i].creditFreed = true, true
	}
}

// MarkInherited marks the batch as the unsettled remainder of an existing lease. Packets below its first
// one then count as done.
func (b *Batch[T]) MarkInherited() {
	b.inherited = true
	b.setMayHaveRun(0, true)
}

func (b *Batch[T]) setMayHaveRun(from int, yes bool) {
	for i := from; i < len(b.items); i++ {
		b.items[i].mayHaveRun = yes
	}
}

// Unstarted counts the unsettled packets on which no work has begun.
func (b *Batch[T]) Unstarted() (n uint32) {
	for i := b.durableEnd; i < len(b.items); i++ {
		if !b.items[i].mayHaveRun && !b.items[i].done {
			n++
		}
	}
	return n
}

// Ended reports whether the lease has ended.
func (b *Batch[T]) Ended() bool { return b.ended }

// NextDelivery returns the next packet to deliver and its index, and records the given time as its delivery time.
// The packet is read-only, and valid until Reset or Grow.
func (b *Batch[T]) NextDelivery(now time.Duration) (it *LeasedPacket, at int, ok bool) {
	for b.delivered < b.stopIndex && b.canDeliver() {
		at, it = b.delivered, &b.items[b.delivered]
		b.delivered++
		if !it.done {
			it.DeliveredAt, it.mayHaveRun = now, true
			return it, at, true
		}
	}
	return nil, 0, false
}

func (b *Batch[T]) canDeliver() bool { return !b.ended && !b.suspended }

// Place reports whether the item with the given index is the first that is not durably settled, and whether it is the lease's last.
func (b *Batch[T]) Place(at int) (first, last bool) { return at == b.durableEnd, at == len(b.items)-1 }

// NoneDelivered reports whether all unsettled packets are still undelivered.
func (b *Batch[T]) NoneDelivered() bool { return b.delivered <= b.durableEnd }

// Queued returns the items that NextDelivery has not reached yet. They are read-only.
func (b *Batch[T]) Queued() []LeasedPacket {
	if !b.canDeliver() {
		return nil
	}
	return b.items[min(b.delivered, b.stopIndex):b.stopIndex]
}

// QueuedCredit returns how many of the undelivered packets use credit.
func (b *Batch[T]) QueuedCredit() (n int) {
	queued := b.Queued()
	for i := range queued {
		if !queued[i].creditFreed {
			n++
		}
	}
	return n
}

// Undelivered returns the number of packets that NextDelivery has still to return.
func (b *Batch[T]) Undelivered() (n int) {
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
	return b.durableEnd, b.items[0].DeliveredAt
}

// Unsettled returns the packets that are not yet durably settled as done. They are read-only.
func (b *Batch[T]) Unsettled() []LeasedPacket { return b.withoutDurableAhead(b.items[b.durableEnd:]) }

// DoneBytes returns the size of the durably done prefix.
func (b *Batch[T]) DoneBytes() (n int) {
	for i := range b.items[:b.durableEnd] {
		n += int(b.items[i].Ref.Size())
	}
	return n
}

// HeldExtra returns the number of extra packets that the worker has still to settle.
func (b *Batch[T]) HeldExtra() (n int) {
	for i := b.durableEnd; i < b.stopIndex && b.canDeliver(); i++ {
		if b.items[i].Extra && !b.items[i].done {
			n++
		}
	}
	return n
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

// Rewind makes NextDelivery return all unsettled packets again, for a worker that has reconnected
// and may have missed them. They all use credit, extra ones too; held is their number.
func (b *Batch[T]) Rewind() (held int) {
	b.delivered = b.durableEnd
	for i := b.durableEnd; i < b.stopIndex && b.canDeliver(); i++ {
		b.items[i].Extra = false
		if !b.items[i].done {
			b.items[i].creditFreed = false
			held++
		}
	}
	return held
}

// Packet returns a packet as it was granted; ok is false if the packet is not in the lease.
func (b *Batch[T]) Packet(seq repository.Seq) (p repository.GrantedPacket, ok bool) {
	at, ok := b.find(seq)
	if !ok {
		return p, false
	}
	return b.items[at].GrantedPacket, true
}

// Suspend is called when this node stops leading the partition. It fails the step in flight and
// releases all credit; held and unseen are as for End. Nothing is delivered until Resume.
func (b *Batch[T]) Suspend(dst []SettleReply[T]) (answers []SettleReply[T], held, unseen int) {
	dst = b.StepFailed(dst)
	held, unseen = b.freeAllCredit()
	b.suspended = true
	return dst, held, unseen
}

// Resume is called when this node leads the partition again and the lease is still open. first is
// the lease's first unsettled packet. Resume returns how many packets use credit again.
// NextDelivery then continues with the undelivered ones.
func (b *Batch[T]) Resume(first repository.Seq) (held int) {
	b.suspended = false
	b.setMayHaveRun(0, true) // another leader may have delivered the packets
	b.durableEnd, _ = b.find(first)
	b.delivered, b.stopIndex = max(b.delivered, b.durableEnd), len(b.items)
	for i := b.durableEnd; i < len(b.items); i++ {
		if !b.items[i].durableAhead {
			b.items[i].creditFreed, b.items[i].Extra = false, false
			held++
		}
	}
	return held
}

// End is called when the lease has expired or the lane has another lease. It appends the answers to
// all open tickets to dst. It returns how many packets still used credit: held counts the delivered
// ones, unseen the undelivered ones.
func (b *Batch[T]) End(dst []SettleReply[T]) (answers []SettleReply[T], held, unseen int) {
	b.ended, b.stepInFlight = true, false
	held, unseen = b.freeAllCredit()
	for _, w := range b.tickets {
		dst = append(dst, b.ticketAnswer(w, true))
	}
	b.tickets = b.tickets[:0]
	return dst, held, unseen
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
	return slices.BinarySearchFunc(b.items, seq, func(it LeasedPacket, s repository.Seq) int {
		return cmp.Compare(it.Seq, s)
	})
}
