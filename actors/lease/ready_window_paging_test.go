package lease

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository"
)

func takeAll(w *ReadyWindow, r repository.Rank) (repos string) {
	for l, ok := w.Take(r); ok; l, ok = w.Take(r) {
		repos += l.Repo
		w.Drop(l)
	}
	return repos
}

func TestLanesThatArePutBackKeepTheirTurn(t *testing.T) {
	w := NewReadyWindow(9)
	for _, repo := range []string{"a", "b", "c", "d"} {
		w.Add(repo, 1, 5, 5)
	}
	a, _ := w.Take(1)
	c, _ := w.Claim("c", 2)
	equal(t, "ready", w.Ready(1), 2)
	w.Add("a", 0, 0, 0)
	equal(t, "put, put, and again", fmt.Sprint(w.Put(a), w.Put(c), w.Put(c), w.Drop(c)), "true true false false")
	equal(t, "order", takeAll(w, 0)+" "+takeAll(w, 1), "a cbd")
	equal(t, "left", [3]int{len(w.lanes), w.Ready(0), w.Ready(1)}, [3]int{})
	for _, at := range []int64{9, 7, 8} {
		w.WakeAt(at)
	}
	equal(t, "next", w.NextMs(), 7)
}

// A lane that overflows while a page is being read causes another page to be read.
func TestEventDuringAPageIsNotLost(t *testing.T) {
	for _, repo := range []string{"taken", "new"} {
		w := NewReadyWindow(1)
		w.Add("taken", 1, 0, 0)
		w.Add("beyond", 1, 0, 0)
		l, _ := w.Take(1)
		w.BeginPage()
		w.Add(repo, 1, 0, 0)
		w.Drop(l)
		w.EndPage(false, 0)
		equal(t, repo, w.Ready(1) == 0 && w.WantsPage(0), true)
	}
}

func TestEarliestDeadlineIsAnnounced(t *testing.T) {
	var q Deadlines[int]
	var a, b Deadline[int]
	equal(t, "earliest", fmt.Sprint(q.Set(&a, 5), q.Set(&b, 6), q.Set(&b, 4)), "true false true")
}
