package lease

import "time"

const (
	// leaseWork is how much of a worker's time a lease holds. It bounds how long the lease keeps a handler from other
	// repositories.
	leaseWork = 500 * time.Millisecond
	// maxExtrapolation bounds a lease relative to the largest measured lease. The factor must exceed the usual batch
	// size of 4, or a worker whose credit returns one packet at a time would never get a second packet in a lease.
	maxExtrapolation = 8
	// bytesPerCredit is the expected size of one packet that uses credit together with its extra
	// packets. It bounds the worker's memory.
	bytesPerCredit = 256 << 10
)

// Sizer decides the size of one worker's leases: as many packets as the worker has recently settled within leaseWork,
// but at least one batch (ADR 0051). A lane has one lease at a time, and each grant costs a round trip through the log,
// so this size limits how fast a lane is worked off.
//
// Unlike SpeedEstimator it includes the fixed cost of a lease, so it errs towards small leases. The zero value allows
// one batch.
type Sizer struct {
	packets     int // how many the worker settles within leaseWork
	packetBytes int // moving average
}

// Add records that the worker has settled the first n packets of a lease, took after their delivery.
// n is at least 1, and bytes is the size of these packets.
func (x *Sizer) Add(n, bytes int, took time.Duration) {
	inTime := int(min(time.Duration(n)*leaseWork/max(took, 1), time.Duration(n*maxExtrapolation)))
	if took > leaseWork {
		x.packets = min(x.packets, inTime)
	} else {
		x.packets = max(x.packets, inTime)
	}
	if x.packetBytes == 0 {
		x.packetBytes = bytes / n
	}
	x.packetBytes += (bytes/n - x.packetBytes) / 4
}

// Size returns the size of the worker's leases, from batch to limit packets. batch is at least 1. extra allows extra
// packets.
func (x *Sizer) Size(batch, limit int, extra bool) Size {
	z := Size{Batch: batch, Lease: max(min(x.packets, limit), batch), perCredit: 1}
	if extra {
		z.perCredit = max(bytesPerCredit/max(x.packetBytes, 1), 1)
	}
	return z
}

// Size is the number of packets in a worker's batch and in its lease. Use Sizer.Size to get one.
type Size struct {
	Batch, Lease int
	perCredit    int // packets for each unit of credit; 1: no extra packets
}

// Credit returns how much of the free credit a new lease uses. waiting is the number of the lane's packets, and
// otherLanes the number of other lanes that are ready. Each of those lanes is left one batch.
func (z Size) Credit(waiting, free, otherLanes int) int {
	return min(z.creditFrom(spareCredit(0, free-otherLanes*z.Batch)), waiting, free)
}

// Growth returns how much credit and how many packets to add to a lease. It returns zeros if less than one batch could
// be added. The arguments are the lease's number of packets, the credit that the lease holds, and the free credit.
func (z Size) Growth(size, held, free int) (credit, packets int) {
	spare := spareCredit(held, free)
	if z.Lease == z.Batch || min(z.Lease-size, spare) < z.Batch {
		return 0, 0
	}
	z.Lease -= size
	credit = z.creditFrom(spare)
	return credit, z.Packets(credit)
}

// spareCredit returns how much more credit a lease may take. A quarter of held+free stays unused, so that other lanes
// still get credit if a handler hangs.
func spareCredit(held, free int) int { return (3*free - held) / 4 }

// creditFrom returns the part of the spare credit that the lease needs, but at least one batch.
func (z Size) creditFrom(spare int) int {
	return max(min(spare, (z.Lease+z.perCredit-1)/z.perCredit), z.Batch)
}

// Packets returns the size of a grant that uses the given credit, with its extra packets. They are
// in proportion to the credit. So all leases of a worker together take as long as if each batch of
// its credit were one whole lease, however the credit is divided.
func (z Size) Packets(credit int) int {
	return max(credit, min(credit*z.Lease/z.Batch, credit*z.perCredit, z.Lease))
}
