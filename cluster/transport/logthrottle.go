package transport

import (
	"log/slog"
	"sync"
	"time"
)

// logThrottleInterval is the minimum interval between log lines about one subject.
const logThrottleInterval = 10 * time.Second

// maxLogSubjects limits the subjects that are remembered.
const maxLogSubjects = 256

// logThrottle limits the rate of log lines that remote hosts can trigger at will.
type logThrottle struct {
	logger *slog.Logger
	mu     sync.Mutex
	last   map[string]lastLogLine
}

type lastLogLine struct {
	at      time.Time
	skipped int
}

// loggerFor returns the logger for one line about subject. It discards the line if the subject was
// logged recently.
func (s *logThrottle) loggerFor(subject string) *slog.Logger {
	skipped, ok := s.allow(subject, time.Now())
	switch {
	case !ok:
		return slog.New(slog.DiscardHandler)
	case skipped > 0:
		return s.logger.With("skipped", skipped)
	default:
		return s.logger
	}
}

func (s *logThrottle) allow(subject string, now time.Time) (skipped int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l, seen := s.last[subject]
	if seen && now.Sub(l.at) < logThrottleInterval {
		l.skipped++
		s.last[subject] = l
		return 0, false
	}
	if s.last == nil || len(s.last) >= maxLogSubjects {
		s.last = map[string]lastLogLine{}
	}
	s.last[subject] = lastLogLine{at: now}
	return l.skipped, true
}
