package config

import (
	"errors"
	"time"
)

// ValidateNew joins what is wrong with the settings of a new cluster beside each other. One that exists keeps its own,
// whatever the flags say, so a node with a data folder need not be held up by them.
func (c *Config) ValidateNew() error {
	v, s := validator{c: c}, &c.Seed
	if wait := s.totalBackoff(); wait >= s.Retention {
		v.fail("retention", "%v: a packet that keeps failing waits for %v between its %d attempts (--backoff-base, --backoff-max, --max-attempts), and would expire before the last one: retain packets for longer",
			s.Retention, wait, s.MaxAttempts)
	}
	if share := s.RetentionBytes / Bytes(max(c.Partitions, 1)); s.RetentionBytes != 0 && share < c.Limits.ContentBytes {
		v.fail("retention-bytes", "%v: each of the %d partitions retains %v of it, less than one packet of --max-content-bytes %v, which would expire at once: want at least %v",
			s.RetentionBytes, c.Partitions, share, c.Limits.ContentBytes, c.Limits.ContentBytes*Bytes(c.Partitions))
	}
	return errors.Join(v.errs...)
}

// totalBackoff is how long a packet waits that fails each time, until its last attempt.
func (s *Seed) totalBackoff() (sum time.Duration) {
	delay := s.BackoffBase
	for range s.MaxAttempts - 1 {
		sum += delay
		delay = min(2*delay, s.BackoffMax)
	}
	return sum
}
