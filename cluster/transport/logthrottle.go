package transport

import (
	"log/slog"
	"sync"
	"time"
)

// logThrottleInterval is the time between two lines about the same.
const logThrottleInterval = 10 * time.Second

// maxLogSubjects bounds the subjects that are told apart.
const maxLogSubjects = 256

// logThrottle logs what strangers can cause as often as they like.
type logThrottle struct {
	logger *slog.Logger
	mu     sync.Mutex
	last   map[string]lastLogLine
}

type lastLogLine struct {
	at      time.Time
	skipped int
}

// loggerFor returns a logger for a subject, which says nothing if there was
// something loggerFor it a moment ago.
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
