package fair

import (
	"fmt"
	"slices"
	"testing"

	"github.com/waystation/waystation/actors/repository"
)

func TestWindowOrder(t *testing.T) {
	w := NewReadyWindow(10, nil)
	w.Add(event("n1", repository.PriorityNormal, 0), 100)
	w.Add(event("l1", repository.PriorityLow, 0), 100)
	w.Add(event("n2", repository.PriorityNormal, 0), 100)
	w.Add(event("n1", repository.PriorityNormal, 0), 100) // known
	w.Add(event("h1", repository.PriorityNormal, 0), 100)
	w.Add(event("h1", repository.PriorityHigh, 0), 100) // moves up
	var got []string
	for r := range repository.Priority(repository.Priorities) {
		for n := w.Ready(r); n > 0; n-- {
			l, ok := w.Take(r)
			if !ok {
				t.Fatalf("priority %v: %d ready, and none to take", r, n)
			}
			got = append(got, l.Repo)
		}
		if l, ok := w.Take(r); ok {
			t.Fatalf("priority %v: %s beyond the count", r, l.Repo)
		}
	}
	if want := "[h1 n1 n2 l1]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestWindowEventWhileTaken(t *testing.T) {
	w := NewReadyWindow(10, nil)
	w.Add(event("r", repository.PriorityNormal, 0), 1)
	l, _ := w.Take(repository.PriorityNormal)
	if w.Add(event("r", repository.PriorityHigh, 0), 1) {
		t.Error("a taken lane counts as new")
	}
	if !w.Drop(l) {
		t.Error("the event was lost")
	}
	if l, ok := w.Take(repository.PriorityHigh); !ok || l.Repo != "r" {
		t.Error("the lane did not come back at its new priority")
	} else if w.Drop(l) {
		t.Error("the lane came back twice")
	}
	if l, ok := w.Claim("r", repository.PriorityNormal); !ok {
		t.Error("a lane that is gone can't be claimed")
	} else if _, twice := w.Claim("r", repository.PriorityNormal); twice {
		t.Error("a taken lane was claimed")
	} else if !w.Put(l) || w.Ready(repository.PriorityNormal) != 1 {
		t.Error("a claimed lane was not put back")
	}
}

func TestWindowPages(t *testing.T) {
	w := NewReadyWindow(4, nil)
	if !w.WantsPage(0) {
		t.Fatal("a new window wants no page")
	}
	w.BeginPage(0)
	if w.WantsPage(0) {
		t.Error("wants a page while one is read")
	}
	for i := range 4 {
		if w.Fill(event(fmt.Sprint(i), repository.PriorityNormal, 0)); (w.PlanRead()[repository.PriorityNormal] == 0) != (i < 3) {
			t.Errorf("after lane %d: room is wrong", i)
		}
	}
	w.EndPage(false, 50)
	if w.WantsPage(0) {
		t.Error("a full window wants a page")
	}
	if !w.WantsPage(50) {
		t.Error("a lane turned ready, and no page is wanted")
	}
	w.BeginPage(0)
	w.EndPage(true, 0)
	if w.WantsPage(0) {
		t.Error("a full window looks for lanes that are not indexed")
	}
	for range 4 {
		l, _ := w.Take(repository.PriorityNormal)
		w.Drop(l)
	}
	if !w.WantsPage(0) {
		t.Error("an empty window that knows of more wants no page")
	}
	w.BeginPage(0)
	w.EndPage(false, 0)
	if w.WantsPage(1 << 40) {
		t.Error("wants a page of an index that it knows to the end")
	}
}

// Lanes of one priority in the window do not prevent paging for another priority that has
// overflowed.
func TestWindowReadsOnForEachPriority(t *testing.T) {
	for r := range repository.Priority(repository.Priorities) {
		w := NewReadyWindow(8, nil)
		w.BeginPage(0)
		for i := range 8 {
			for other := range repository.Priority(repository.Priorities) {
				w.Fill(event(fmt.Sprint(other, i), other, 0))
			}
		}
		w.Fill(event("beyond", r, 0))
		w.EndPage(false, 0)
		for n := 8; n > 0; n-- {
			if wants := w.WantsPage(0); wants != (n < 2) {
				t.Fatalf("priority %v: %d left, wants a page: %v", r, n, wants)
			}
			l, _ := w.Take(r)
			w.Drop(l)
		}
	}
}

// Lanes that are served repeatedly do not starve those that did not fit into the window. Every lane
// is served before any is served again.
func TestWindowServesInTurn(t *testing.T) {
	const limit, lanes = 8, 50
	w := NewReadyWindow(limit, nil)
	var index []string // the replicated index, oldest first
	for i := range lanes {
		index = append(index, fmt.Sprint(i))
	}
	turns := map[string]int{}
	for i := range 20 * lanes {
		if w.WantsPage(0) {
			w.BeginPage(0)
			for _, name := range index {
				w.Fill(event(name, repository.PriorityNormal, 0))
			}
			w.EndPage(false, 0)
		}
		l, ok := w.Take(repository.PriorityNormal)
		if !ok {
			t.Fatal("nothing to take")
		}
		w.Drop(l) // granted
		index = slices.DeleteFunc(index, func(name string) bool { return name == l.Repo })
		if turns[l.Repo]++; turns[l.Repo] > i/lanes+2 {
			t.Fatalf("lane %s has its turn %d after %d grants to %d lanes", l.Repo, turns[l.Repo], i+1, lanes)
		}
		index = append(index, l.Repo) // settled, and it has more
		w.Add(event(l.Repo, repository.PriorityNormal, 0), 0)
	}
	for _, name := range index {
		if turns[name] < 18 {
			t.Errorf("lane %s had %d turns of 20", name, turns[name])
		}
	}
}

// A lane that is about to become ready may be claimed only if no lane is ready.
func TestWindowClaimsAheadOfNobody(t *testing.T) {
	claim := func(w *ReadyWindow) bool {
		l, ok := w.ClaimAhead("new", repository.PriorityNormal)
		if ok {
			w.Drop(l)
		}
		return ok
	}
	paged := func(limit int) *ReadyWindow {
		w := NewReadyWindow(limit, nil)
		w.BeginPage(0)
		w.EndPage(false, 0)
		return w
	}
	w := NewReadyWindow(1, nil)
	if claim(w) {
		t.Error("claimed before the index was looked at")
	}
	if w.BeginPage(0); claim(w) {
		t.Error("claimed while a page is read")
	}
	if w.EndPage(true, 0); claim(w) {
		t.Error("claimed though lanes may not be in the index yet")
	}
	w = paged(1)
	for range 2 {
		if !claim(w) {
			t.Error("not claimed though nobody waits")
		}
	}
	w.Add(event("ready", repository.PriorityLow, 0), 1)
	if claim(w) {
		t.Error("claimed though one is ready")
	}
	l, _ := w.Take(repository.PriorityLow)
	if !claim(w) {
		t.Error("not claimed though the only one is taken")
	}
	if _, ok := w.ClaimAhead("ready", repository.PriorityNormal); ok {
		t.Error("a taken lane was claimed")
	}
	w.Drop(l)
	w = paged(1)
	w.Add(event("one", repository.PriorityNormal, 0), 1)
	w.Add(event("beyond", repository.PriorityNormal, 0), 1)
	w.Take(repository.PriorityNormal)
	if claim(w) {
		t.Error("claimed though one is ready beyond the window")
	}
}

// TakePreferred returns preferred lanes out of order, but skips no lane for ever.
func TestWindowTakeFor(t *testing.T) {
	w := NewReadyWindow(100, nil)
	for i := range 40 {
		w.Add(event(fmt.Sprint(i), repository.PriorityNormal, 0), 0)
	}
	odd := func(repo string) bool { return repo[len(repo)-1]%2 == 1 }
	var got []string
	for w.Ready(repository.PriorityNormal) > 0 {
		l, ok := w.TakePreferred(repository.PriorityNormal, odd)
		if !ok {
			t.Fatalf("nothing to take, and %d ready", w.Ready(repository.PriorityNormal))
		}
		got = append(got, l.Repo)
		w.Drop(l)
	}
	at := map[string]int{}
	for i, repo := range got {
		at[repo] = i
	}
	if len(at) != 40 {
		t.Fatalf("%d of 40 lanes were taken: %v", len(at), got)
	}
	for i := range 15 {
		if got[i] != fmt.Sprint(2*i+1) {
			t.Errorf("lane %d is %s, want the odd ones first: %v", i, got[i], got)
			break
		}
	}
	if at["0"] > maxSkips {
		t.Errorf("the first lane came after %d others", at["0"])
	}
	if l, ok := w.TakePreferred(repository.PriorityNormal, odd); ok {
		t.Errorf("took %s of none", l.Repo)
	}
}
