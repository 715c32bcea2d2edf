package config

import (
	"errors"
	"time"

	"github.com/waystation/waystation/internal/cadence"
)

// fewestAttempts is how many of the default attempts must fit into the retention.
const fewestAttempts = 5

// ValidateNew returns the contradictions among the settings of a new cluster, joined. An existing
// cluster keeps its own settings whatever the flags say, so a node that has a data folder skips
// this check.
func (c *Config) ValidateNew() error {
	v, s := validator{c: c}, &c.Seed
	attempts := s.MaxAttempts
	if c.HasDefaultAttempts() { // nobody has asked for them all, so a retention below an hour contradicts nothing
		attempts = fewestAttempts
	}
	if wait := s.totalBackoff(attempts); wait >= s.Retention {
		v.fail("retention", "%v: a packet that keeps failing waits for %v between its first %d attempts (--backoff-base, --backoff-max, --max-attempts), and would expire before the last one: retain packets for longer",
			s.Retention, wait, attempts)
	}
	if share := s.RetentionBytes / Bytes(max(c.Partitions, 1)); s.RetentionBytes != 0 && share < c.Limits.ContentBytes {
		v.fail("retention-bytes", "%v: each of the %d partitions retains %v of it, less than one packet of --max-content-bytes %v, which would expire at once: want at least %v",
			s.RetentionBytes, c.Partitions, share, c.Limits.ContentBytes, c.Limits.ContentBytes*Bytes(c.Partitions))
	}
	return errors.Join(v.errs...)
}

// totalBackoff returns the total time that an always failing packet waits before its last attempt.
func (s *Seed) totalBackoff(attempts int) (sum time.Duration) {
	delay := cadence.Backoff{Min: s.BackoffBase, Max: s.BackoffMax}
	for range attempts - 1 {
		sum += delay.Next()
	}
	return sum
}
