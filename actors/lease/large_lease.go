package lease

import "time"

const (
	// largeLeaseTime is how long a worker may need for a large lease. It bounds how long the lease
	// keeps a handler from other repositories.
	largeLeaseTime = 500 * time.Millisecond
	// largeLeaseGrowth bounds a lease relative to the largest measured lease. The factor must
	// exceed the usual batch size of 4, or a worker whose credit returns one packet at a time would
	// never get a second packet in a lease.
	largeLeaseGrowth = 8
	// bytesPerCredit is the expected size of one packet that uses credit together with its extra
	// packets. It bounds the worker's memory.
	bytesPerCredit = 256 << 10
	// maxGrownLease limits the number of packets in a growing lease, because the leader and the entry node keep a record of each packet.
	maxGrownLease = 2048
)

// LargeLeaseLimit decides how far one worker's leases may exceed its batch size. A lane has one lease
// at a time, and each lease costs a round trip through the log, so the size of its leases limits how
// fast a lane is worked off.
//
// Unlike SpeedEstimator it includes the fixed cost of a lease, so it errs towards small leases. The
// zero value allows no large lease.
type LargeLeaseLimit struct {
	packets     int // how many the worker settles within largeLeaseTime
	packetBytes int // moving average
}

// Add records that the worker has settled the first n packets of a lease, took after their delivery.
// n is at least 1, and bytes is the size of these packets.
func (x *LargeLeaseLimit) Add(n, bytes int, took time.Duration) {
	inTime := int(min(time.Duration(n)*largeLeaseTime/max(took, 1), time.Duration(n*largeLeaseGrowth)))
	if took > largeLeaseTime {
		x.packets = min(x.packets, inTime)
	} else {
		x.packets = max(x.packets, inTime)
	}
	if x.packetBytes == 0 {
		x.packetBytes = bytes / n
	}
	x.packetBytes += (bytes/n - x.packetBytes) / 4
}

// Sizes returns the limits for the worker's next grants. batch is its batch size, at least 1, and
// most is the group's limit. extra allows extra packets.
func (x *LargeLeaseLimit) Sizes(batch, most int, extra bool) Sizes {
	z := Sizes{Batch: batch, Large: max(min(x.packets, most), batch)}
	if extra {
		z.perCredit = max(bytesPerCredit/max(x.packetBytes, 1), 1)
	}
	return z
}

// Grown returns the maximum number of packets to which a lease may grow. It depends on the worker's speed, because the worker must be able
// to settle all of them within largeLeaseTime.
func (x *LargeLeaseLimit) Grown() int { return min(x.packets, maxGrownLease) }

// Sizes are the limits of a worker's grants, in packets.
type Sizes struct {
	Batch     int // of an ordinary lease
	Large     int // of a large lease; not above Batch: the worker gets none
	Grown     int // the maximum size to which a lease may grow, or 0 if leases do not grow
	perCredit int // packets for each unit of credit; 0 or 1: no extra packets
}

// Credit returns how much of the free credit a grant uses. waiting is the number of the lane's
// packets, and otherLanes the number of other lanes that are ready. Beyond one batch, the grant gets
// half of the credit that those lanes do not need, so that the next lane finds credit too. It gets
// none of that for packets that can be extra packets.
func (z Sizes) Credit(waiting, free, otherLanes int) int {
	spare := (free - otherLanes*z.Batch) / 2
	if z.perCredit > 1 {
		spare = min(spare, (z.Large+z.perCredit-1)/z.perCredit)
	}
	return min(max(z.Batch, min(z.Large, spare)), waiting, free)
}

// Packets returns the size of a grant that uses the given credit, with its extra packets. They are
// in proportion to the credit. So all leases of a worker together take as long as if each batch of
// its credit were one large lease, however the credit is divided.
func (z Sizes) Packets(credit int) int {
	return max(credit, min(credit*z.Large/max(z.Batch, 1), credit*z.perCredit, z.Large))
}

// Growth returns how much credit and how many packets to add to a lease. It returns zeros if less than one batch could
// be added. The arguments are the lease's number of packets, the credit that the lease holds, and the free credit. A
// quarter of held+free stays unused, so that other lanes still get credit if a handler hangs.
func (z Sizes) Growth(size, held, free int) (credit, packets int) {
	z.Large, credit = z.Grown-size, (3*free-held)/4
	if credit = min(credit, z.Large); credit < z.Batch {
		return 0, 0
	}
	if z.perCredit > 1 { // extra packets need no credit
		credit = max(min(credit, (z.Large+z.perCredit-1)/z.perCredit), z.Batch)
	}
	return credit, z.Packets(credit)
}
