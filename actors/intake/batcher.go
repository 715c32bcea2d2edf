package intake

import (
	"github.com/waystation/waystation/internal/fifo"
	"github.com/waystation/waystation/internal/prefetch"
)

// FlowItem is one queued element of a Flow.
type FlowItem[T any] struct {
	Value T
	Size  int // bytes
}

// Flow is one repository's queue in a Batcher. The zero value is ready for use. A Flow belongs to
// one Batcher as long as it holds items.
type Flow[T any] struct {
	items   fifo.Queue[FlowItem[T]]
	picked  int // how many of the oldest items are picked for the current entry
	deficit int // bytes that the flow may still take
	inTurn  bool
	quantum int // what the current turn added to deficit
}

// Len returns the number of queued items.
func (f *Flow[T]) Len() int { return f.items.Len() }

// Reuse prepares an empty flow for another repository. It keeps little memory, because there may be
// very many flows.
func (f *Flow[T]) Reuse() {
	*f = Flow[T]{items: f.items}
	f.items.Shrink(2)
}

// maxIdleCapacity is the largest capacity that an emptied flow keeps, because there may be very
// many flows.
const maxIdleCapacity = 64

func (f *Flow[T]) dropPicked() {
	f.items.Drop(f.picked)
	f.items.Shrink(maxIdleCapacity)
	f.picked = 0
}

// Batcher fills entries fairly from several flows, by deficit round-robin. In each round every flow
// gets the same number of bytes, whatever the sizes of its items, and saves the unused bytes for a
// large item. The zero value is ready for use.
type Batcher[T any] struct {
	queue   fifo.Queue[*Flow[T]] // the non-empty flows, in the order in which they are served
	packets int
	bytes   int
	touched []*Flow[T]
}

// Packets returns the number of queued items in all flows.
func (b *Batcher[T]) Packets() int { return b.packets }

// Bytes returns the size of the queued items in all flows.
func (b *Batcher[T]) Bytes() int { return b.bytes }

// Push appends an item of size bytes to its flow.
func (b *Batcher[T]) Push(f *Flow[T], v T, size int) {
	if f.Len() == 0 {
		b.queue.Push(f)
	}
	f.items.Push(FlowItem[T]{v, size})
	b.packets++
	b.bytes += size
}

// popFirst removes the first flow from the queue. It also prefetches later flows: with very many
// flows, they are not in the CPU caches.
func (b *Batcher[T]) popFirst() *Flow[T] {
	f := b.queue.Pop()
	if later := b.queue.Items(); len(later) > 2*prefetchDistance {
		prefetch.Object(later[2*prefetchDistance])
		prefetch.Slice(later[prefetchDistance].items.Items())
	}
	return f
}

// prefetchDistance is how many flows ahead the items are prefetched. The flows themselves are
// prefetched twice as far ahead.
const prefetchDistance = 4

// minQuantum is a flow's minimum share of a round, in bytes. With less, the extra rounds would cost
// more than fairness within one entry is worth.
const minQuantum = 1 << 10

// Fill hands out the next entry's items: at most count items and at most limit bytes, except that
// the first item may be larger. It calls take once per flow, with the oldest item first. take must
// not keep the slice or use the Batcher. Fill returns the totals that it handed out.
func (b *Batcher[T]) Fill(limit, count int, take func(f *Flow[T], items []FlowItem[T])) (bytes, items int) {
	return b.FillWhile(limit, count, take, nil)
}

// FillWhile is like Fill, but also ends the entry before the first item for which admit returns false.
// previous is the flow's item before it in this entry, or nil. admit must accept the entry's first item.
func (b *Batcher[T]) FillWhile(limit, count int, take func(f *Flow[T], items []FlowItem[T]), admit func(item, previous *T) bool) (bytes, items int) {
	bytes, items = b.pick(limit, count, admit)
	b.packets -= items
	b.bytes -= bytes
	for i, f := range b.touched {
		take(f, f.items.Items()[:f.picked])
		f.dropPicked()
		b.touched[i] = nil
	}
	b.touched = b.touched[:0]
	return bytes, items
}

// nextPick returns the flow's first item that is not picked, and its last picked item or nil.
func (f *Flow[T]) nextPick() (item, previous *T) {
	items := f.items.Items()
	if f.picked > 0 {
		previous = &items[f.picked-1].Value
	}
	return &items[f.picked].Value, previous
}

// pick runs the rounds and marks each flow's items for the entry. Nothing is handed out until the
// end, so that a flow with several turns still appears once in the entry: a repository's packets in
// one entry become one record.
func (b *Batcher[T]) pick(limit, count int, admit func(item, previous *T) bool) (bytes, items int) {
	quantum := max(minQuantum, limit/max(b.queue.Len(), 1))
	if f := b.queue.Peek(0); f != nil && f.inTurn && f.quantum > quantum {
		// The previous entry ended during this flow's turn. Its quantum was computed for fewer
		// flows and could now fill a whole entry, so reduce it.
		f.deficit = max(f.deficit-(f.quantum-quantum), 0)
		f.quantum = quantum
	}
	for f := b.queue.Peek(0); f != nil; f = b.queue.Peek(0) {
		if !f.inTurn {
			f.inTurn, f.quantum = true, quantum
			f.deficit += quantum
		}
		for f.picked < f.Len() {
			size := f.items.Items()[f.picked].Size
			if size > f.deficit {
				break
			}
			if items == count || items > 0 && bytes+size > limit || admit != nil && !admit(f.nextPick()) {
				return bytes, items // the flow's turn continues in the next entry
			}
			if f.picked == 0 {
				b.touched = append(b.touched, f)
			}
			f.picked++
			f.deficit -= size
			bytes, items = bytes+size, items+1
		}
		f.inTurn = false
		b.popFirst()
		if f.picked < f.Len() {
			b.queue.Push(f)
			continue
		}
		f.deficit = 0
	}
	return bytes, items
}

// DrainAll removes all items and passes them to take, flow by flow.
func (b *Batcher[T]) DrainAll(take func(items []FlowItem[T])) {
	for b.queue.Len() > 0 {
		f := b.popFirst()
		take(f.items.Items())
		f.picked = f.Len()
		f.dropPicked()
		f.deficit, f.inTurn = 0, false
	}
	b.packets, b.bytes = 0, 0
}
