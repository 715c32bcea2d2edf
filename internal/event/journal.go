package event

import (
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// MaxPerName is how many events of each kind are kept, so that a frequent kind cannot push out a rare one.
	MaxPerName = 8
	// repeatWithin is the longest gap at which an event counts as a repetition of an earlier one.
	repeatWithin = 10 * time.Minute
	// maxCause bounds a kept cause, in bytes. The log has all of it.
	maxCause = 1000
)

// Event is an incident that happened Count times in a row. At and Cause are those of the last time.
type Event struct {
	At    time.Time
	Name  Name
	Node  string // empty: this node
	Cause string // valid UTF-8
	Count uint32

	subject string
}

// Journal keeps a node's latest events in memory. The zero value is ready, and safe for concurrent use.
type Journal struct {
	mu     sync.Mutex
	latest map[Name][]Event // oldest first
	totals map[Name]uint64
}

func (j *Journal) add(at time.Time, m eventAttr) {
	if len(m.cause) > maxCause {
		m.cause = m.cause[:maxCause] + "…"
	}
	e := Event{At: at, Name: m.name, Node: m.node, Cause: strings.ToValidUTF8(m.cause, "?"), Count: 1, subject: m.subject}
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.latest == nil {
		j.latest, j.totals = map[Name][]Event{}, map[Name]uint64{}
	}
	list := j.latest[e.Name]
	repeated := func(old Event) bool {
		return old.Node == e.Node && old.subject == e.subject && at.Sub(old.At) <= repeatWithin
	}
	if i := slices.IndexFunc(list, repeated); i >= 0 {
		e.Count += list[i].Count
		list = slices.Delete(list, i, i+1)
	} else if len(list) == MaxPerName {
		list = slices.Delete(list, 0, 1)
	}
	j.latest[e.Name] = append(list, e)
	j.totals[e.Name]++
}

// Latest returns the kept events, oldest first.
func (j *Journal) Latest() (all []Event) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, name := range Names() {
		all = append(all, j.latest[name]...)
	}
	slices.SortStableFunc(all, func(a, b Event) int { return a.At.Compare(b.At) })
	return all
}

// Total is how many events of a kind were ever recorded.
func (j *Journal) Total(name Name) uint64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.totals[name]
}
