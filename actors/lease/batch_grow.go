package lease

import "github.com/waystation/waystation/actors/repository"

// Len returns the number of packets in the lease, including settled packets.
func (b *Batch[T]) Len() int { return len(b.items) }

// Last returns the sequence of the lease's last packet.
func (b *Batch[T]) Last() repository.Seq { return b.items[len(b.items)-1].Seq }

// CanGrow reports whether packets may be added to the lease. It returns false once a packet has failed or was released.
func (b *Batch[T]) CanGrow() bool { return b.canDeliver() && b.stopIndex == len(b.items) }

// Grow appends packets that Apply has added to the lease. The packets in items[:extra] were granted without credit.
// CanGrow must be true.
func (b *Batch[T]) Grow(items []repository.GrantedPacket, extra int) {
	for i := range items {
		b.items = append(b.items, LeasedPacket{GrantedPacket: items[i], Extra: i < extra, creditFreed: i < extra})
	}
	b.stopIndex = len(b.items)
}

// GrowUnwanted appends packets that Apply has added to the lease, but that must not be delivered. They use no credit, and return to the
// lane when the lease's earlier packets are settled.
func (b *Batch[T]) GrowUnwanted(items []repository.GrantedPacket) {
	for i := range items {
		b.items = append(b.items, LeasedPacket{GrantedPacket: items[i], creditFreed: true})
	}
}
