package lease

import "time"

// Speed is how fast one worker settles packets, measured over its last leases. The zero
// value has measured nothing.
//
// What counts is the time that one packet more in a batch takes. A batch also has a part
// that does not depend on its size: the wait for a free handler, the round trip, a bulk
// request that costs as much for one packet as for thirty. Smaller batches make none of
// that shorter, and a mean over the packets would count it: each smaller batch would look
// slower than the one before, until all are of one packet. So Speed fits a line through
// what it saw: the time for each packet, over the part that each has of the fixed one. As
// long as it has seen batches of one size only, it takes the fixed part for nothing, and
// tries a larger one.
type Speed struct {
	// Sums over the samples, times their weights: of 1; of x, the part that a packet has of
	// its batch; of y, the seconds that a packet took; and of products.
	n, x, y, xx, xy float64
}

const (
	// sampleDecay is how much less each sample weighs than the next one: about the last 16
	// count.
	sampleDecay = 1 - 1.0/16
	// varianceDamping is how much the sizes must differ, as the variance of x over its mean
	// squared, for half of a fixed part to be believed in.
	varianceDamping = 0.002
	// sufficientVariance is how much they must differ for no other size to be tried.
	sufficientVariance = 0.02
)

// Add notes that a worker had settled the first packets of a lease, 1 or more, when it
// had had them for took.
func (s *Speed) Add(packets int, took time.Duration) {
	x, y := 1/float64(packets), took.Seconds()/float64(packets)
	s.n = s.n*sampleDecay + 1
	s.x = s.x*sampleDecay + x
	s.y = s.y*sampleDecay + y
	s.xx = s.xx*sampleDecay + x*x
	s.xy = s.xy*sampleDecay + x*y
}

// fitLine is the seconds that a batch takes longer for each packet more, and how much the
// sizes differ that this was learnt from.
func (s *Speed) fitLine() (perPacket, variance float64) {
	if s.n == 0 {
		return 0, 0
	}
	x, y := s.x/s.n, s.y/s.n
	variance = max(s.xx/s.n/(x*x)-1, 0)
	fixed := (s.xy/s.n - x*y) / (x * x * (variance + varianceDamping))
	return max(y-max(fixed, 0)*x, 0), variance
}

// Fit is how many packets the worker settles within a time, between 1 and most. Now and
// then it is twice as many, to learn from.
func (s *Speed) Fit(within time.Duration, most int) int {
	perPacket, variance := s.fitLine()
	if perPacket*float64(most) <= within.Seconds() {
		return most
	}
	n := max(int(within.Seconds()/perPacket), 1)
	if variance < sufficientVariance {
		n *= 2
	}
	return min(n, most)
}
