package cluster

import (
	"errors"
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
