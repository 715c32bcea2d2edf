package cluster

import (
	"errors"
	"slices"
	"testing"
)

// A waiter added after close is rejected, instead of waiting forever.
func TestWaitersAfterClose(t *testing.T) {
	var w proposalWaiters
	over, answers := errors.New("over"), 0
	done := func(_ any, err error) {
		if !errors.Is(err, over) {
			t.Errorf("answered with %v", err)
		}
		answers++
	}
	if !w.add(proposalWaiter{term: 1, proposal: 1, done: done}) {
		t.Fatal("an open list takes nobody")
	}
	w.close(over)
	if w.add(proposalWaiter{term: 1, proposal: 2, done: done}) {
		t.Error("a closed list takes another one, whom nobody answers")
	}
	if answers != 1 || w.take(1, 2) != nil {
		t.Errorf("%d answers", answers)
	}
}

func TestWaiterNeedsItsTermAndItsNumber(t *testing.T) {
	var w proposalWaiters
	var answered []waiterID
	for _, id := range []waiterID{{6, 1}, {6, 2}, {7, 3}, {6, 4}, {7, 5}} {
		w.add(proposalWaiter{id.term, id.proposal, func(any, error) { answered = append(answered, id) }})
	}
	if w.take(7, 1) != nil || w.take(6, 3) != nil {
		t.Error("another proposal's waiter was taken")
	}
	w.take(6, 2)(nil, nil)
	w.fail(7, ErrUnknown)
	w.take(7, 5)(nil, nil)
	expectPrinted(t, "answered, left", "[{6 2} {6 1} {6 4} {7 5}] 1 3", answered, w.count.Load(), w.list[0].proposal)
	if slices.ContainsFunc(w.list[1:cap(w.list)], func(x proposalWaiter) bool { return x.done != nil }) {
		t.Error("an answered waiter is kept")
	}
}
