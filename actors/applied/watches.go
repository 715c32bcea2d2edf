package applied

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// MaxWatches bounds those who wait for a packet of one partition.
const MaxWatches = 1 << 14

var refusedTooManyWatches = &refuse.Refusal{
	Code: refuse.CodeResourceExhausted, RetryAfter: refuse.RetrySoon, Reason: refuse.ReasonCallers,
	Message: "too many calls wait for packets of this partition; call again later with the same packet id",
}

// Watch is one who waits for what becomes of a packet. Done is closed once there may be
// something to see, or the partition is led here no more.
type Watch struct {
	Done <-chan struct{}

	done chan struct{}
	keys [2]string // the lane's, and that of the packet's dead letter
	rank repository.Rank
	seq  repository.Seq
}

// watchTable are those who wait for packets of one partition. Applying an entry costs
// nothing while nobody waits, and a look at each lane that it writes otherwise.
type watchTable struct {
	count atomic.Int32

	mu    sync.Mutex
	byKey map[string][]*Watch
}

// Watch has w.Done closed once the group has settled the packet of this number and
// priority, or given it up. The caller looks at the state after it has called Watch,
// and calls Unwatch in any case. It is refused when too many wait, or the partition
// is not led here.
func (s *State) Watch(g repository.GroupID, repo string, rank repository.Rank, seq repository.Seq) (*Watch, error) {
	w := &Watch{done: make(chan struct{}), rank: rank, seq: seq}
	w.Done = w.done
	_ = s.View(func(m *repository.Machine) error { // the callback has no error
		w.keys = [2]string{string(m.LaneKey(g, nocopy.Bytes(repo))), string(m.DeadKey(g, nocopy.Bytes(repo), seq))}
		return nil
	})
	x := &s.watches
	x.mu.Lock()
	defer x.mu.Unlock()
	if int(x.count.Load()) >= MaxWatches {
		s.cfg.Refused(refusedTooManyWatches)
		return nil, refusedTooManyWatches
	}
	if !s.cfg.Leading() { // looked at under mu: endAll comes after it is cleared
		return nil, refuse.NotLeader
	}
	if x.byKey == nil {
		x.byKey = map[string][]*Watch{}
	}
	for _, key := range w.keys {
		x.byKey[key] = append(x.byKey[key], w)
	}
	x.count.Add(1)
	return w, nil
}

// Unwatch ends a watch. A second call does nothing.
func (s *State) Unwatch(w *Watch) {
	x := &s.watches
	x.mu.Lock()
	defer x.mu.Unlock()
	if w.done != nil {
		x.endLocked(w)
	}
}

// endLocked is Unwatch for who holds mu.
func (x *watchTable) endLocked(w *Watch) {
	for _, key := range w.keys {
		list := x.byKey[key]
		for i := range list {
			if list[i] == w {
				list[i] = list[len(list)-1]
				list[len(list)-1] = nil
				list = list[:len(list)-1]
				break
			}
		}
		if x.byKey[key] = list; len(list) == 0 {
			delete(x.byKey, key)
		}
	}
	close(w.done)
	w.done = nil
	x.count.Add(-1)
}

// notify wakes those who wait for what an entry did.
func (x *watchTable) notify(eff *repository.Effects) {
	if x.count.Load() == 0 {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	eff.Watched(func(key []byte, cursors [repository.Ranks]repository.Seq, dead bool) {
		list := x.byKey[string(key)]
		for i := len(list) - 1; i >= 0; i-- { // end puts the last one, which was looked at, in its place
			if w := list[i]; dead || w.seq <= cursors[w.rank] {
				x.endLocked(w)
				list = list[:len(list)-1]
			}
		}
	})
}

// endAll wakes everybody: the partition is led here no more.
func (s *State) EndWatches() {
	x := &s.watches
	x.mu.Lock()
	defer x.mu.Unlock()
	for len(x.byKey) > 0 {
		for _, list := range x.byKey {
			x.endLocked(list[0])
			break
		}
	}
}

// Watches is the number of open watches.
func (s *State) Watches() int { return int(s.watches.count.Load()) }

// CheckWatches verifies the table of watches. It is valid only while the leadership does not change.
func (s *State) CheckWatches() error {
	x := &s.watches
	x.mu.Lock()
	defer x.mu.Unlock()
	keys := 0
	for _, list := range x.byKey {
		if len(list) == 0 || !s.cfg.Leading() {
			return errors.New("a key has no watch, or is watched on a follower")
		}
		keys += len(list)
	}
	if n := s.Watches(); keys != 2*n {
		return fmt.Errorf("%d watches have %d keys, want two each", n, keys)
	}
	return nil
}
