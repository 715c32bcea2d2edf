package conformance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/waystation/waystation/internal/cadence"
)

// words is a line that is split into words, such as `stored b sequence=2`. It holds an event, a pattern of events, or the arguments of a step.
type words []string

func parseWords(line string) words { return strings.Fields(line) }

// matches reports whether the event has every word of the pattern.
func (w words) matches(pattern words) bool {
	return !slices.ContainsFunc(pattern, func(word string) bool { return !slices.Contains(w, word) })
}

func (w words) value(key string) string {
	for _, word := range w {
		if value, ok := strings.CutPrefix(word, key+"="); ok {
			return value
		}
	}
	return ""
}

func (w words) number(key string, otherwise uint64) uint64 {
	if n, err := strconv.ParseUint(w.value(key), 10, 64); err == nil {
		return n
	}
	return otherwise
}

// incidental lists the events that a script need not mention, because their number depends on a client's
// batching and timers. A script must expect or allow every other event.
var incidental = []words{{"publish"}, {"renew"}, {"drain"}, {"probe"}}

// eventLog collects the events from the nodes and the driver. It is safe for concurrent use.
type eventLog struct {
	added chan struct{}

	mu         sync.Mutex
	open       []words // the events that no `expect` has matched yet
	allowed    []words
	transcript strings.Builder // a log of the steps, the events and the driver's standard error
}

func newEventLog() *eventLog {
	return &eventLog{added: make(chan struct{}, 1), allowed: slices.Clone(incidental)}
}

func (l *eventLog) add(format string, args ...any) words {
	l.mu.Lock()
	defer l.mu.Unlock()
	event := parseWords(fmt.Sprintf(format, args...))
	l.open = append(l.open, event)
	fmt.Fprintln(&l.transcript, "    >", strings.Join(event, " "))
	cadence.Wake(l.added)
	return event
}

func (l *eventLog) allow(pattern words) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.allowed = append(l.allowed, pattern)
}

// await waits for an event that matches the pattern, and consumes the oldest match. It fails if the client has exited.
func (l *eventLog) await(ctx context.Context, pattern words) error {
	for {
		switch found, exited := l.take(pattern); {
		case found:
			return nil
		case exited:
			return errors.New("the driver has ended")
		}
		select {
		case <-l.added:
		case <-ctx.Done():
			return errors.New("it did not happen")
		}
	}
}

func (l *eventLog) take(pattern words) (found, exited bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, event := range l.open {
		if event.matches(pattern) {
			l.open = slices.Delete(l.open, i, i+1)
			return true, false
		}
		exited = exited || event.matches(words{"exited"})
	}
	return false, exited
}

// unexpected returns an error for the first event that the script has neither expected nor allowed.
func (l *eventLog) unexpected() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, event := range l.open {
		if !slices.ContainsFunc(l.allowed, event.matches) {
			return fmt.Errorf("unexpected: %s", strings.Join(event, " "))
		}
	}
	return nil
}

func (l *eventLog) note(line string) { _, _ = fmt.Fprintln(l, line) }

// Write appends to the transcript. A warning about another cluster also becomes an event.
func (l *eventLog) Write(b []byte) (int, error) {
	for _, event := range clusterWarnings(string(b)) {
		l.add("%s", event)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.transcript.Write(b)
}

func (l *eventLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.transcript.String()
}
