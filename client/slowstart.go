package client

// WithSlowStart starts the worker with a credit of 1 packet, so that a cold or broken service does
// not get the full load at once. The credit doubles each time that many packets have succeeded,
// until it reaches [WithCredit]. By default a worker starts with its full credit.
func WithSlowStart() WorkOption { return func(c *workConfig) { c.slowStart = true } }

// slowStart is the progress of a slow start. The zero value sets no limit.
type slowStart struct {
	credit      int // 0 means no limit
	done        int // successes at the current credit
	alreadyHeld int // packets held when the slow start began; they do not count against credit
}

// limit returns the current credit, at most full.
func (s *slowStart) limit(full int) int {
	if s.credit == 0 {
		return full
	}
	return min(s.credit+s.alreadyHeld, full)
}

// recordSuccess counts a success, and reports whether the credit grew.
func (s *slowStart) recordSuccess(full int) bool {
	if s.credit == 0 {
		return false
	}
	if s.done++; s.done < s.credit {
		return false
	}
	s.credit, s.done = 2*s.credit, 0
	if s.credit >= full {
		s.credit = 0
	}
	return true
}
