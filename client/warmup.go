package client

import (
	"context"
	"fmt"
)

// WithWarmUp has f called before the worker asks for its first packet, with Work's
// own context: what takes long to load times no packet out. Work waits for it, and
// returns its error, if it has one. It is called once a Work call, not for each
// stream.
func WithWarmUp(f func(ctx context.Context) error) WorkOption {
	return func(c *workConfig) { c.warmUp = f }
}

// WithSlowStart has the worker begin with a credit of 1 packet and double it each
// time as many were done as the credit is, until the credit is the full one: a
// service that is cold, or broken, gets a few packets, not all at once. What fails
// does not count. By default a worker begins with its full credit.
func WithSlowStart() WorkOption { return func(c *workConfig) { c.slowStart = true } }

func (w *worker) warmUp(ctx context.Context) error {
	if w.cfg.warmUp == nil {
		return nil
	}
	if err := w.cfg.warmUp(ctx); err != nil {
		return fmt.Errorf("warm up: %w", err)
	}
	return nil
}

// slowStart is how far a slow start has come. The zero value sets no limit.
type slowStart struct {
	credit      int // 0: no limit, or none any more
	done        int // with this credit
	alreadyHeld int // packets that were held before, and do not count
}

// limit is the credit, at most full.
func (s *slowStart) limit(full int) int {
	if s.credit == 0 {
		return full
	}
	return min(s.credit+s.alreadyHeld, full)
}

// recordSuccess takes note of a packet that is done, and says whether the credit grew.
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
