package applied

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
)

func TestWatchesEndOnce(t *testing.T) {
	s := actorstest.Must(Open(0, actorstest.NewState(), Config{Leading: func() bool { return true }}))
	var all []*Watch
	for _, repo := range []string{"a", "a", "a", "b"} {
		all = append(all, actorstest.Must(s.Watch(1, repo, 0, 1)))
	}
	want := func(open ...bool) {
		t.Helper()
		for i, w := range all {
			select {
			case <-w.Done:
				actorstest.Equal(t, fmt.Sprint("watch ", i, " is open"), false, open[i])
			default:
				actorstest.Equal(t, fmt.Sprint("watch ", i, " is open"), true, open[i])
			}
		}
		actorstest.Equal(t, "table", s.CheckWatches(), nil)
	}
	s.Unwatch(all[0])
	s.Unwatch(all[0])
	want(false, true, true, true)
	s.EndWatches()
	want(false, false, false, false)
	actorstest.Equal(t, "watches, keys", []int{s.Watches(), len(s.watches.byKey)}, []int{0, 0})
}

func TestRefusedWatchIsCounted(t *testing.T) {
	var counted []*refuse.Refusal
	s := actorstest.Must(Open(0, actorstest.NewState(), Config{Leading: func() bool { return true }, Refused: func(r *refuse.Refusal) { counted = append(counted, r) }}))
	s.watches.count.Store(MaxWatches - 1)
	actorstest.Equal(t, "the last", actorstest.ErrOf(s.Watch(1, "r", 0, 1)), nil)
	actorstest.Equal(t, "one more", actorstest.CodeOf(actorstest.ErrOf(s.Watch(1, "r", 0, 1))), refuse.CodeResourceExhausted)
	actorstest.Equal(t, "counted", counted, []*refuse.Refusal{refusedTooManyWatches})
}

func TestInconsistentWatchesAreFound(t *testing.T) {
	for name, spoil := range map[string]func(*State){
		"on a follower":    func(s *State) { s.cfg.Leading = func() bool { return false } },
		"an empty key":     func(s *State) { s.watches.byKey["left"] = nil },
		"too many counted": func(s *State) { s.watches.count.Add(1) },
		"too few counted":  func(s *State) { s.watches.count.Add(-1) },
	} {
		s := actorstest.Must(Open(0, actorstest.NewState(), Config{Leading: func() bool { return true }}))
		actorstest.Must(s.Watch(1, "r", 0, 1))
		spoil(s)
		actorstest.Equal(t, name, s.CheckWatches() != nil, true)
	}
}
