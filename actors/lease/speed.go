package lease

import "time"

// SpeedEstimator estimates how fast one worker settles packets, from its recent leases. The zero value has
// no samples.
//
// It estimates the time that one additional packet adds to a batch. A batch also has a fixed cost:
// the wait for a free handler, the round trip, or a bulk request that takes as long for one packet
// as for thirty. Smaller batches do not reduce that cost. A plain mean per packet would include it,
// so each smaller batch would look slower, until all batches had one packet. SpeedEstimator therefore fits a
// line by least squares: the time per packet against 1 / batch size. While all samples have the
// same size, it assumes no fixed cost and tries a larger batch.
type SpeedEstimator struct {
	// Weighted sums over the samples, where x is 1 / batch size, y is the seconds per packet, and n
	// is the sum of the weights.
	n, x, y, xx, xy float64
}

const (
	// sampleDecay is each sample's weight relative to the next one. About the last 16 samples
	// count.
	sampleDecay = 1 - 1.0/16
	// varianceDamping is the relative variance of x (variance over squared mean) at which half of
	// the fitted fixed cost is trusted.
	varianceDamping = 0.002
	// sufficientVariance is the relative variance from which no larger batch is tried.
	sufficientVariance = 0.02
)

// Add records a sample. packets, at least 1, is how many leading packets of a lease the worker has
// settled, and took is the time since their delivery.
func (s *SpeedEstimator) Add(packets int, took time.Duration) {
	x, y := 1/float64(packets), took.Seconds()/float64(packets)
	s.n = s.n*sampleDecay + 1
	s.x = s.x*sampleDecay + x
	s.y = s.y*sampleDecay + y
	s.xx = s.xx*sampleDecay + x*x
	s.xy = s.xy*sampleDecay + x*y
}

// fitLine returns the seconds that each additional packet adds to a batch, and the relative
// variance of the sampled x.
func (s *SpeedEstimator) fitLine() (perPacket, variance float64) {
	if s.n == 0 {
		return 0, 0
	}
	x, y := s.x/s.n, s.y/s.n
	variance = max(s.xx/s.n/(x*x)-1, 0)
	fixed := (s.xy/s.n - x*y) / (x * x * (variance + varianceDamping))
	return max(y-max(fixed, 0)*x, 0), variance
}

// BatchSize returns how many packets the worker can settle in the duration within, at least 1 and
// no more than the argument most. If the sampled sizes vary too little, it doubles the number to
// get a different sample.
func (s *SpeedEstimator) BatchSize(within time.Duration, most int) int {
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
