package timing

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

const (
	// SlowFrom is the total time from which a packet counts as slow.
	SlowFrom = 100 * time.Millisecond
	// RememberFor is how long a slow packet is listed.
	RememberFor = 15 * time.Minute
	// slowestKept is the maximum number of repositories that Slowest lists.
	slowestKept = 10
)

// Attempt describes a finished attempt to process a packet. It includes the duration of each stage.
type Attempt struct {
	Repo    string // stored name
	Seq     repository.Seq
	Number  uint32
	Outcome Outcome
	Worker  string
	EndedAt time.Time

	Commit, Wait, Process, Settle time.Duration
	CommitKnown                   bool
}

// Total is the time from the packet's arrival to the end of the attempt.
func (a *Attempt) Total() time.Duration { return a.Commit + a.Wait + a.Process + a.Settle }

// Slowest holds one group's slowest attempts, and forgets each attempt after the time RememberFor. It keeps at most one attempt per
// repository, so that a repository with a backlog does not hide the others. The zero value is empty. It is safe for concurrent use.
type Slowest struct {
	// bar is the total time that an attempt needs to enter the list once the list is full. bar is valid until barUntilNs.
	bar, barUntilNs atomic.Int64

	mu   sync.Mutex
	list []Attempt // slowest first
}

// Wants reports whether an attempt with the given total time is slow enough to be added to the list now. It takes no lock.
func (s *Slowest) Wants(total time.Duration, now time.Time) bool {
	return total >= SlowFrom && (int64(total) >= s.bar.Load() || now.UnixNano() >= s.barUntilNs.Load())
}

// Add adds an attempt for which Wants has returned true.
func (s *Slowest) Add(a *Attempt) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forget(a.EndedAt)
	switch i := slices.IndexFunc(s.list, func(x Attempt) bool { return x.Repo == a.Repo }); {
	case i < 0:
		s.list = append(s.list, *a)
	case a.Total() >= s.list[i].Total():
		s.list[i] = *a
	default:
		return
	}
	slices.SortFunc(s.list, func(x, y Attempt) int { return cmp.Compare(y.Total(), x.Total()) })
	if len(s.list) < slowestKept {
		return
	}
	s.list = s.list[:slowestKept]
	oldest := slices.MinFunc(s.list, func(x, y Attempt) int { return x.EndedAt.Compare(y.EndedAt) })
	// Add 1/16 to the threshold. Otherwise, in a growing backlog, every packet would be slightly slower and would update the list.
	last := s.list[slowestKept-1].Total()
	s.bar.Store(int64(last + last/16))
	s.barUntilNs.Store(oldest.EndedAt.Add(RememberFor).UnixNano())
}

// List returns a copy of the attempts, slowest first.
func (s *Slowest) List(now time.Time) []Attempt {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forget(now)
	return slices.Clone(s.list)
}

func (s *Slowest) forget(now time.Time) {
	s.list = slices.DeleteFunc(s.list, func(x Attempt) bool { return now.Sub(x.EndedAt) >= RememberFor })
}
