package audit

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/namespace"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	// A summary's first event is written at once. Further events are counted for firstPeriod, and each
	// following period is periodGrowth times as long, up to maxPeriod.
	firstPeriod  = 10 * time.Second
	periodGrowth = 6
	maxPeriod    = time.Hour
	// maxSummaries limits the distinct events of a namespace that a node counts. Further ones are counted
	// without their address and subject.
	maxSummaries = 256
	// Several is the address or detail of such a record.
	Several = "(several)"
)

// Event is a refused call, a read or a frequent change. Equal events are counted together.
type Event struct {
	// Namespace has the number meta.AuditOfCluster and no name for the cluster itself.
	Namespace                          namespace.Ref
	Kind, Key, Address, Action, Detail string
}

// summary counts equal events until it is due.
type summary struct {
	count       uint64
	first, last time.Time
	due         time.Time
	period      time.Duration
}

type summaries struct {
	mu          sync.Mutex
	byEvent     map[Event]*summary
	inNamespace map[namespace.ID]int
	added       chan struct{} // capacity 1
}

func newSummaries() summaries {
	return summaries{byEvent: map[Event]*summary{}, inNamespace: map[namespace.ID]int{}, added: make(chan struct{}, 1)}
}

// Count records an event. It does not block.
func (r *Recorder) Count(e Event) {
	now := time.Now()
	if r.summaries.count(&e, now) {
		r.write(meta.AuditQueue{Namespace: e.Namespace.ID, Summary: true}, e.record(&summary{count: 1, first: now, last: now}), nil)
		cadence.Wake(r.summaries.added)
	}
}

// count counts e, unless it is the first of its kind. It may make e less specific.
func (s *summaries) count(e *Event, now time.Time) (first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	x := s.byEvent[*e]
	if x == nil && s.inNamespace[e.Namespace.ID] >= maxSummaries {
		if e.Address = Several; e.Kind != KindRefused {
			e.Detail = Several
		}
		x = s.byEvent[*e]
	}
	if x == nil {
		e.Detail = strings.Clone(e.Detail) // it may be a part of a large request
		s.byEvent[*e] = &summary{due: now.Add(firstPeriod), period: firstPeriod}
		s.inNamespace[e.Namespace.ID]++
		return true
	}
	if x.count++; x.count == 1 {
		x.first = now
	}
	x.last = now
	return false
}

func (e *Event) record(s *summary) *waystationv1.AuditRecord {
	return &waystationv1.AuditRecord{
		At: timestamppb.New(s.last), FirstAt: timestamppb.New(s.first), Count: s.count,
		Kind: e.Kind, Namespace: e.Namespace.Name, Key: e.Key, Address: e.Address, Action: e.Action, Detail: e.Detail,
	}
}

type dueSummary struct {
	Event
	summary
}

// take resets and returns the summaries that are due, and those that early selects; early may be nil.
// It forgets those that had no event for a whole period.
func (s *summaries) take(now time.Time, early func(namespace.ID) bool) (list []dueSummary, remaining int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for e, x := range s.byEvent {
		due := !now.Before(x.due)
		switch {
		case due && x.last.Before(x.due.Add(-x.period)):
			delete(s.byEvent, e)
			if s.inNamespace[e.Namespace.ID]--; s.inNamespace[e.Namespace.ID] == 0 {
				delete(s.inNamespace, e.Namespace.ID)
			}
		case due:
			x.period = min(x.period*periodGrowth, maxPeriod)
			x.due = now.Add(x.period)
		}
		if x.count > 0 && (due || early != nil && early(e.Namespace.ID)) {
			list, x.count = append(list, dueSummary{e, *x}), 0
		}
	}
	slices.SortFunc(list, func(a, b dueSummary) int { return a.last.Compare(b.last) })
	return list, len(s.byEvent)
}

func (r *Recorder) flushSummaries(early func(namespace.ID) bool) (remaining int) {
	list, remaining := r.summaries.take(time.Now(), early)
	for i := range list {
		r.write(meta.AuditQueue{Namespace: list[i].Namespace.ID, Summary: true}, list[i].record(&list[i].summary), nil)
	}
	return remaining
}

// runSummaries writes the summaries when they are due. It sleeps while there are none.
func (r *Recorder) runSummaries(ctx context.Context) {
	for cadence.Receive(ctx, r.summaries.added) {
		for remaining := 1; remaining > 0; remaining = r.flushSummaries(nil) {
			if !cadence.Sleep(ctx, firstPeriod) {
				return
			}
		}
	}
}
