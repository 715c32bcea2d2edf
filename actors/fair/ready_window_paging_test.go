package fair

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

func takeAll(w *ReadyWindow, r repository.Priority) (repos string) {
	for l, ok := w.Take(r); ok; l, ok = w.Take(r) {
		repos += l.Repo
		w.Drop(l)
	}
	return repos
}

func TestLanesThatArePutBackKeepTheirTurn(t *testing.T) {
	w := NewReadyWindow(9, nil)
	for _, repo := range []string{"a", "b", "c", "d"} {
		w.Add(event(repo, 1, 5), 5)
	}
	a, _ := w.Take(1)
	c, _ := w.Claim("c", 2)
	testkit.Equal(t, "ready", w.Ready(1), 2)
	w.Add(event("a", 0, 0), 0)
	testkit.Equal(t, "put, put, and again", fmt.Sprint(w.Put(a), w.Put(c), w.Put(c), w.Drop(c)), "true true false false")
	testkit.Equal(t, "order", takeAll(w, 0)+" "+takeAll(w, 1), "a cbd")
	testkit.Equal(t, "left", [3]int{len(w.lanes), w.Ready(0), w.Ready(1)}, [3]int{})
	for _, at := range []int64{9, 7, 8} {
		w.WakeAt(at)
	}
	testkit.Equal(t, "next", w.NextMs(), 7)
}

// A lane that overflows while a page is being read causes another page to be read.
func TestEventDuringAPageIsNotLost(t *testing.T) {
	for _, repo := range []string{"taken", "new"} {
		w := NewReadyWindow(1, nil)
		w.Add(event("taken", 1, 0), 0)
		w.Add(event("beyond", 1, 0), 0)
		l, _ := w.Take(1)
		w.BeginPage(0)
		w.Add(event(repo, 1, 0), 0)
		w.Drop(l)
		w.EndPage(false, 0)
		testkit.Equal(t, repo, w.Ready(1) == 0 && w.WantsPage(0), true)
	}
}

func TestLaneIsSkippedOnlySoOften(t *testing.T) {
	w := NewReadyWindow(100, nil)
	w.Add(event("other", repository.PriorityNormal, 0), 0)
	for range 2 { // the count starts again when the lane has had its turn
		for i := range maxSkips + 1 {
			w.Add(event("own", repository.PriorityNormal, 0), 0)
			l, _ := w.TakePreferred(repository.PriorityNormal, func(repo string) bool { return repo == "own" })
			testkit.Equal(t, fmt.Sprint("skipped at turn ", i), l.Repo == "own", i < maxSkips)
			if l.Repo == "other" {
				own, _ := w.Take(repository.PriorityNormal)
				w.Drop(own)
				w.Add(event("other", repository.PriorityNormal, 0), 0)
			}
			w.Drop(l)
		}
	}
}

func TestWindowIsLowBelowAQuarter(t *testing.T) {
	w := NewReadyWindow(8, nil)
	w.Add(event("a", repository.PriorityHigh, 0), 0)
	testkit.Equal(t, "low and wants a page", w.IsLow() && w.WantsPage(0), true)
	w.Add(event("b", repository.PriorityLow, 0), 0)
	testkit.Equal(t, "low or wants a page", w.IsLow() || w.WantsPage(0), false)

	w = NewReadyWindow(8, nil)
	w.Postpone(5)
	testkit.Equal(t, "wants a page before and at its time", [2]bool{w.WantsPage(4), w.WantsPage(5)}, [2]bool{false, true})
	w.BeginPage(0)
	w.WakeAt(5)
	testkit.Equal(t, "wants a page or is idle during a page", w.WantsPage(5) || w.Idle(), false)
}

func TestDelayedLaneOnlySetsTheNextPage(t *testing.T) {
	w := NewReadyWindow(9, nil)
	testkit.Equal(t, "added before its time", w.Add(event("r", repository.PriorityNormal, 8), 7), false)
	w.EndPage(false, 0)
	testkit.Equal(t, "next page", w.NextMs(), 8)
	testkit.Equal(t, "added at its time", w.Add(event("r", repository.PriorityNormal, 7), 7), true)
	l, _ := w.Take(repository.PriorityNormal)
	_, again := w.ClaimAhead("r", repository.PriorityNormal)
	testkit.Equal(t, "claimed while it is taken", again, false)
	w.DropUntil(l, 5)
	testkit.Equal(t, "next page after a drop", w.NextMs(), 5)
	testkit.Equal(t, "a dropped lane is put back", w.Put(l), false)
}

func TestOnlyANewLaneWithRoomGrowsTheWindow(t *testing.T) {
	w := NewReadyWindow(2, nil)
	for i, c := range []struct {
		repo     string
		priority repository.Priority
		grown    bool
		ready    [repository.Priorities]int
	}{
		{"a", 0, true, [...]int{1, 0, 0}},
		{"a", 0, false, [...]int{1, 0, 0}},
		{"b", 2, true, [...]int{1, 0, 1}},
		{"c", 2, true, [...]int{1, 0, 2}},
		{"a", 2, false, [...]int{0, 0, 3}}, // a known lane may exceed the limit
		{"overflows", 2, false, [...]int{0, 0, 3}},
		{"behind the overflow", 2, false, [...]int{0, 0, 3}},
		{"d", 1, true, [...]int{0, 1, 3}},
	} {
		testkit.Equal(t, fmt.Sprint("grown at step ", i), w.Add(event(c.repo, c.priority, 0), 0), c.grown)
		testkit.Equal(t, fmt.Sprint("ready at step ", i), [...]int{w.Ready(0), w.Ready(1), w.Ready(2)}, c.ready)
	}
	testkit.Equal(t, "room for a page", w.Fill(event("e", 2, 0)), false)
	testkit.Equal(t, "lanes", takeAll(w, 0)+" "+takeAll(w, 1)+" "+takeAll(w, 2), " d bca")
}
