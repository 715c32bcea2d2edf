package cluster

import (
	"slices"
	"testing"
)

func TestWorkQueueWakesOnlyForWork(t *testing.T) {
	q := newWorkQueue[int]()
	q.push()
	q.wakeIfPending()
	if first, second := q.pushQuietly(1), q.pushQuietly(2); !first || second || len(q.wakeup) != 0 {
		t.Errorf("first: %v and %v; %d wake-ups", first, second, len(q.wakeup))
	}
	if q.wakeIfPending(); len(q.wakeup) != 1 {
		t.Error("no wake-up for queued items")
	}
	quit := make(chan struct{})
	close(quit)
	for range 64 { // a select between both would choose at random
		if q.wait(quit) {
			t.Fatal("the consumer continues after quit")
		}
	}
}

func TestWorkQueueReusesASliceOnce(t *testing.T) {
	q := newWorkQueue[int]()
	q.push(1, 2)
	first := q.take()
	if q.recycle(first); !slices.Equal(first, []int{0, 0}) {
		t.Errorf("a recycled slice keeps %v", first)
	}
	q.take()
	q.push(3)
	second := q.take()
	q.push(4)
	if third := q.take(); !slices.Equal(second, []int{3}) || !slices.Equal(third, []int{4}) || &second[0] != &first[0] {
		t.Errorf("taken: %v and %v", second, third)
	}
}
